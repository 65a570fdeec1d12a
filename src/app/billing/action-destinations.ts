/** The outbox destinations of actions. Every attempt first fetches what the provider has. */
import { isSamePlan, reachedBy } from '../../billing/actions.ts'
import type { BillingActions, Command, CurrentSale } from '../../billing/actions.ts'
import type { CurrentSubscription, Ending, Plan, RecordName } from '../../billing/actions.ts'
import type { ResolvedConfig } from '../../config/options.ts'
import { findingsPart } from '../../ledger/findings.ts'
import { defaultContract } from '../../outbox/destination.ts'
import type { CallOutcome, Destination, DestinationContract } from '../../outbox/destination.ts'
import type { LookupOutcome, OutgoingRequest } from '../../outbox/destination.ts'
import type { Destinations } from '../../outbox/outbox-port.ts'
import { runParts } from '../../postgres/write-parts.ts'
import { finding } from '../../workflow/finding-kinds.ts'
import type { ProviderApi } from '../../workflow/provider-api.ts'
import type { BillingParts } from './sellers.ts'

/** The request of a subscription's operation: the command, and the state in which it was given. */
export interface SubscriptionRequest {
  readonly subscription: string
  readonly command: Command
  readonly from: Plan
  /** The targets of changes that were still under way, and that this command may follow. */
  readonly follows?: readonly Plan[]
  readonly periodEnd: string | undefined
  readonly latestSale: string | undefined
}

/** The request of a refund's operation. `isFull` if it leaves nothing, so that the provider refuses a repeat. */
export interface RefundOperation {
  readonly sale: RecordName
  readonly amount: number
  readonly isFull: boolean
}

type Parts = Pick<BillingParts, 'config' | 'database' | 'installation'>

/** One attempt at an operation. */
interface Attempt {
  readonly parts: Parts
  readonly actions: BillingActions
  readonly api: unknown
  readonly operation: string
  readonly key: string
  readonly order: string
  readonly ageMs: number
  readonly sinceCallMs: number
  /** How often a lookup has found that a call had no effect. */
  readonly absences: number
}

/** What the provider's present state means for an operation. */
interface Assessment {
  /** Set if the provider has what was asked for. */
  readonly reached: Ending | undefined
  /** Set if it must not be sent any more. */
  readonly obsolete: 'superseded' | 'expired' | undefined
  readonly isRepeatable: boolean
  /** Undefined if only another fetch shows the ending. */
  send(): Promise<Ending | undefined>
}

type Assess = (attempt: Attempt, request: never) => Promise<Assessment>

/** A call that timed out may still be running at the provider for this long. */
const inFlightMs = 10 * 60_000
const expiryMs = 60 * 60_000
const mostResends = 5

/** The attempts outlast Paddle's lock of 30 minutes around a renewal, and an outage of an hour or two. */
const unkeyed: DestinationContract = {
  ...defaultContract,
  idempotency: 'none',
  retentionMs: 0,
  marginMs: 0,
  sequence: 'order',
  callMs: 20_000,
  maxAttempts: 200,
  firstRetryMs: 500,
  maxRetryMs: 60_000,
  // One locked subscription fails many times in a row, and must not delay the other customers.
  breakerFailures: Number.MAX_SAFE_INTEGER,
}
const keyed: DestinationContract = {
  ...unkeyed,
  idempotency: 'key',
  retentionMs: 24 * 3_600_000,
  marginMs: 2 * 3_600_000,
  replaysFailures: true,
  maxAttempts: 20,
  maxRetryMs: 600_000,
}

/** The name of a source's destination. */
export function actionDestination(source: string, of: 'subscriptions' | 'refunds'): string {
  return `billing:${source}:${of}`
}

/** Whether a destination is one of these. The app's own names have no colon. */
export function isActionDestination(name: string): boolean {
  return name.startsWith('billing:')
}

/** The names of all of them. */
export function actionDestinationNames({ billing }: ResolvedConfig): string[] {
  return [...(billing?.catalogue.byId.keys() ?? [])].flatMap((source) => [
    actionDestination(source, 'subscriptions'),
    actionDestination(source, 'refunds'),
  ])
}

/** The configured destinations and those of actions, which are registered only by their first operation. */
export function allDestinations(parts: Parts): Destinations {
  const { billing, sources, destinations } = parts.config
  const all = new Map(destinations)
  for (const { name, account, source } of sources.values()) {
    const { calls, billing: { actions } = {} } = source
    if (!billing?.catalogue.byId.has(name) || calls === undefined || actions === undefined) continue
    const seller = { parts, actions, calls, account }
    const contract = actions.hasIdempotencyKeys === true ? keyed : unkeyed
    all.set(actionDestination(name, 'refunds'), destinationOf(seller, contract, assessRefund))
    all.set(actionDestination(name, 'subscriptions'), destinationOf(seller, unkeyed, assessCommand))
  }
  return all
}

function destinationOf(
  seller: Pick<Attempt, 'parts' | 'actions'> & { calls: ProviderApi; account: string },
  contract: DestinationContract,
  assess: Assess,
): Destination {
  const { parts, actions, calls, account } = seller
  const begin = async (
    { operationId: operation, key, request }: OutgoingRequest,
    signal: AbortSignal,
  ): Promise<Attempt & Assessment> => {
    const api = calls.client(account, signal)
    const attempt = { parts, actions, api, operation, key, ...(await historyOf(parts, operation)) }
    const body = JSON.parse(Buffer.from(request).toString()) as never
    return { ...attempt, ...(await assess(attempt, body)) }
  }
  const failure = (cause: unknown): { error: string; retryAfterMs?: number } => {
    const found = calls.failureOf(cause)
    const retryAfterMs = found.kind === 'later' ? found.retryAfterMs : null
    return { error: found.text, ...(retryAfterMs !== null && { retryAfterMs }) }
  }
  const ended = (receipt: Ending): CallOutcome => ({ kind: 'sent', receipt })
  return {
    kind: 'billing',
    contract,
    isOnDemand: true,
    encode: ({ body }) => Buffer.from(JSON.stringify(body)),
    async call(request, signal) {
      let step: 'before' | 'call' | 'after' = 'before'
      try {
        const { reached, obsolete, send } = await begin(request, signal)
        if (reached !== undefined) return ended(reached)
        if (obsolete !== undefined) return ended({ status: 'refused', code: obsolete })
        step = 'call'
        const sent = await send()
        step = 'after'
        const ending = sent ?? (await begin(request, signal)).reached
        if (ending !== undefined) return ended(ending)
        return { kind: 'uncertain', error: 'the provider accepted the call, but does not show it' }
      } catch (cause) {
        if (step === 'before') return { kind: 'retry', ...failure(cause) }
        const kind = step === 'call' ? actions.failureOf(cause) : 'uncertain'
        if (kind === 'retry' || kind === 'uncertain') return { kind, ...failure(cause) }
        const code = kind === 'declined' ? kind : 'provider'
        return ended({ status: 'refused', code, detail: failure(cause).error })
      }
    },
    lookup: (request, signal) =>
      begin(request, signal).then(lookupOutcome, (cause: unknown) => ({
        kind: 'no_answer',
        ...failure(cause),
      })),
  }
}

function lookupOutcome(found: Attempt & Assessment): LookupOutcome {
  const { reached, sinceCallMs, isRepeatable, absences } = found
  if (reached !== undefined) return { kind: 'present', receipt: reached }
  const error = 'the provider does not show it'
  if (sinceCallMs < inFlightMs) return { kind: 'no_answer', error: `${error} yet` }
  if (isRepeatable && absences < mostResends) return { kind: 'absent' }
  return { kind: 'no_answer', error, needsOperator: true }
}

/** Without idempotency keys every call starts a new window, so `first_attempt_at` is the last call. */
async function historyOf(
  parts: Parts,
  operation: string,
): Promise<Pick<Attempt, 'order' | 'ageMs' | 'sinceCallMs' | 'absences'>> {
  const db = parts.database()
  const s = db.schema
  const [row] = await db.query<Attempt>({
    text: `select o.order_id as "order", extract(epoch from now() - o.created_at)::float8 * 1000 as "ageMs",
        extract(epoch from now() - o.first_attempt_at)::float8 * 1000 as "sinceCallMs",
        (select count(*)::integer from ${s}outbox_attempts a join ${s}outbox_answers w using (attempt_id)
          where a.operation_id = o.operation_id and w.outcome = 'absent') as absences
      from ${s}outbox_operations o where o.operation_id = $1::uuid`,
    values: [operation],
  })
  return row as Attempt
}

async function assessCommand(attempt: Attempt, request: SubscriptionRequest): Promise<Assessment> {
  const { actions, api, key, ageMs, absences } = attempt
  const { command, from, follows = [] } = request
  const current = await actions.subscription(api, request.subscription)
  const isCancel = command.kind === 'cancel'
  if (isCancel) await reportRenewal(attempt, request, current)
  const isMoved =
    current.ends === 'ended' || ![from, ...follows].some((each) => isSamePlan(current.plan, each))
  const lateness = ageMs > expiryMs ? 'expired' : undefined
  const reached = reachedBy(command, from, current)
  // An earlier invoice may be from before billing was installed, and must not be fulfilled again.
  const isBilled = command.kind === 'change' && current.latestSale?.id !== request.latestSale
  return {
    reached:
      isBilled && reached?.status === 'done' ? { ...reached, ...current.latestSale } : reached,
    obsolete: isCancel ? undefined : isMoved ? 'superseded' : lateness,
    isRepeatable: true,
    async send() {
      // A provider replays a key's failure, so a call that is known to have had no effect gets a new one.
      await actions.update(api, current, command, absences === 0 ? key : `${key}:${absences + 1}`)
      return undefined
    },
  }
}

/** The buyer canceled in time and was billed again. Whether to refund that is the seller's decision. */
async function reportRenewal(
  { parts, operation, order }: Attempt,
  { periodEnd: due, from }: SubscriptionRequest,
  { periodEnd, plan }: CurrentSubscription,
): Promise<void> {
  // A new price can start a new period without a renewal.
  if (due === undefined || (periodEnd ?? '') <= due || plan.price !== from.price) return
  const db = parts.database()
  const draft = finding('late_cancellation', `operation:${operation}`, { operation, due })
  const part = findingsPart(db.schema, (await parts.installation()).id, parts.config.findings, [
    { draft, source: 'outbox', orderId: order, eventKey: null },
  ])
  if (part !== null) await db.transaction((tx) => runParts(tx, [part]))
}

async function assessRefund(attempt: Attempt, request: RefundOperation): Promise<Assessment> {
  const { actions, api, operation, key } = attempt
  const { amount, isFull } = request
  const current = await actions.sale(api, request.sale)
  const made = madeRefund(current, request, operation)
  const done = ({ id, record }: NonNullable<typeof made>): Ending => ({
    status: 'done',
    id,
    ...(record !== undefined && { record }),
  })
  return {
    reached: made && done(made),
    obsolete: current.isDisputed || current.rest < amount ? 'superseded' : undefined,
    isRepeatable: isFull || actions.hasIdempotencyKeys === true,
    send: async () => done(await actions.refund(api, current, { amount, operation, key })),
  }
}

/** Where refunds have no ids, the total proves a full refund and nothing proves a partial one. */
function madeRefund(
  { refunds, rest }: CurrentSale,
  { sale, isFull }: RefundOperation,
  operation: string,
): { readonly id: string; readonly record?: string | undefined } | undefined {
  if (refunds !== undefined) return refunds.find((each) => each.operation === operation)
  return isFull && rest === 0 ? sale : undefined
}
