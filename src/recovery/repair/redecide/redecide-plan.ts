/**
 * Decides one event with the current code under its order's lock, and returns the changes as a plan. It refuses a
 * plan that would repeat something or change nothing.
 */
import { HookledgerError, PermanentError } from '../../../base/core/errors.ts'
import { customersFor } from '../../../engine/worker/decide/customer-links.ts'
import { readEvidence } from '../../../engine/worker/decide/evidence.ts'
import { foldClaims, lockClaimed } from '../../../engine/worker/decide/route-and-fold.ts'
import { hasUnknownState, routeEvents } from '../../../engine/worker/decide/route-and-fold.ts'
import { OrderHeld } from '../../../engine/ledger/lock-orders.ts'
import type { Executor } from '../../../base/postgres/executor.ts'
import { genericKinds } from '../../../engine/workflow/finding-kinds.ts'
import type { InboxEvent } from '../../../engine/workflow/events/event.ts'
import type { LedgerEffect, OrderLedger } from '../../../engine/workflow/order.ts'
import type { Outcome, PaymentOutcome } from '../../../engine/workflow/outcome.ts'
import type { Claim, Resolved } from '../../../engine/workflow/route/resolve-event.ts'
import type { FetchState } from '../../../engine/worker/shared/fetch-targets.ts'
import { usesFetch } from '../../../engine/workflow/route/resolve-event.ts'
import { askAnew, OutdatedResponse } from './ask-anew.ts'
import type { BoundNames } from '../../../engine/workflow/route/plan-batch.ts'
import type { RedecisionTarget } from './redecide-target.ts'
import type { WorkContext } from '../../../engine/worker/batch.ts'
import { printableMessage } from '../../../base/telemetry/printable.ts'
import { sourceText } from '../../../engine/worker/write/ledger-parts.ts'

/** What a re-evaluation would change. `--json` prints these keys, and they are stored. */
export interface RedecisionPlan {
  readonly event: { readonly id: string; readonly type: string; readonly source: string }
  readonly supersedes: {
    readonly decision_id: string
    readonly kind: string
    readonly reason: string
  }
  /** What the current code decides, and why. */
  readonly kind: string
  readonly because: string
  readonly workflow_version: string | null
  readonly order: {
    readonly id: string
    readonly workflow: string | null
    readonly from: string | null
    readonly to: string | null
    /** The version of the order that the plan is based on. */
    readonly version: string
  }
  readonly payment: PaymentOutcome | null
  readonly effects: readonly Pick<LedgerEffect, 'type' | 'reference' | 'amount' | 'currency'>[]
  readonly granted: readonly string[]
  readonly revoked: readonly string[]
  readonly operations: readonly {
    readonly operation_id: string
    readonly destination: string
    readonly name: string
  }[]
  /** The kinds of finding that it opens, and the ids of those that it closes. */
  readonly findings: readonly string[]
  readonly closes: readonly string[]
}

/** The plan, with the data needed to write it. */
export interface DecidedAnew {
  readonly plan: RedecisionPlan
  readonly outcome: Outcome
  readonly bound: BoundNames
  readonly before: ReadonlyMap<string, OrderLedger>
  readonly after: ReadonlyMap<string, OrderLedger>
  /** The state of the event's fetch, if it is decided from provider data. */
  readonly fetches: ReadonlyMap<bigint, FetchState>
}

/**
 * If the current code needs provider data for the event, this requests a fetch under the order's lock, and returns
 * the waiting claim. Otherwise it returns null.
 *
 * @throws OrderHeld, or HookledgerError HKL_REPAIR_IMPOSSIBLE with the reason for refusing
 */
export async function askingClaim(
  ctx: WorkContext,
  tx: Executor,
  { event }: RedecisionTarget,
): Promise<Claim | null> {
  const { claim } = await claimOf(ctx, tx, event)
  if (!usesFetch(claim)) return null
  const { held } = await ctx.ledger.lockOrders(tx, [claim.orderId], [])
  if (held.has(claim.orderId)) throw new OrderHeld(claim.orderId)
  try {
    await askAnew(ctx, tx, claim)
  } catch (error) {
    throw error instanceof PermanentError ? codeFails(error) : error
  }
  return claim
}

/**
 * Locks the order for the rest of `tx`, and decides the event.
 *
 * @throws OrderHeld, or HookledgerError HKL_REPAIR_IMPOSSIBLE with the reason for refusing
 */
export async function decideAnew(
  ctx: WorkContext,
  tx: Executor,
  target: RedecisionTarget,
): Promise<DecidedAnew> {
  const { event } = target
  const { claim, bound, names } = await claimOf(ctx, tx, event)
  const { workflow } = claim.candidate
  const { ledgers: before, held } = await lockClaimed(ctx.ledger, tx, [claim], () => true)
  if (held.has(claim.orderId)) throw new OrderHeld(claim.orderId)
  const order = before.get(claim.orderId)
  if (hasUnknownState(workflow, order)) {
    throw impossible(
      `order ${claim.orderId} is in state ${order?.state ?? ''}, which this version of workflow ${workflow.name} does not know: use the newest`,
    )
  }
  const evidence = await readEvidence(ctx.db, tx, [claim], ctx.reading, ctx.limits.evidenceMs)
  if (evidence.failures[0]) throw codeFails(evidence.failures[0].error)
  const { fetches } = evidence
  const linked = await customersFor(ctx.db, tx, evidence.claims, 'repair')
  if (linked.failures[0]) throw codeFails(linked.failures[0].error)
  const [ready = claim] = linked.claims
  const [decisionId = 0n] = await ctx.ledger.newDecisionIds(tx, 1)
  const batch = { claims: [ready], ledgers: before, names, decisionId: () => decisionId }
  const [{ outcomes, failures, asks, after }] = await foldClaims(ctx, tx, [batch])
  const [outcome] = outcomes
  if (outcome === undefined) {
    if (asks.length > 0) throw new OutdatedResponse(claim.orderId, fetches.get(event.key))
    throw codeFails(failures[0]?.error)
  }
  const concerned = await aboutEvent(ctx, tx, target)
  refuse(target, outcome, concerned.isRepaired)
  const made = new Set(
    outcome.findings.map((each) => ctx.ledger.findingId(each.kind, sourceText(event), each.about)),
  )
  const closes = concerned.open.filter((id) => !made.has(id))
  const plan = planOf(target, outcome, before, closes)
  return { plan, outcome, bound, before, after, fetches }
}

async function claimOf(
  ctx: WorkContext,
  tx: Executor,
  event: InboxEvent,
): Promise<{ readonly claim: Claim; readonly bound: BoundNames; readonly names: BoundNames }> {
  const [{ resolved, bound, names }] = await routeEvents(ctx, tx, [[event]])
  const [only] = resolved
  if (only?.kind !== 'claim') throw impossible(unclaimedText(only))
  return { claim: only, bound, names }
}

function unclaimedText(resolved: Exclude<Resolved, Claim> | undefined): string {
  switch (resolved?.kind) {
    case 'waiting':
      return 'no name that it carries leads to an order: under the current code it would wait'
    case 'plain':
      return 'a plain handler takes it under the current code, and those are not run a second time'
    case 'failed':
      return `the current code fails on it: ${printableMessage(resolved.error)}`
    case 'ignored':
    case 'dead':
    case 'contradicted':
      return `under the current code it would be ${resolved.kind}: ${resolved.reason}`
    default:
      return 'nothing handles it'
  }
}

/** Refuses an outcome that would repeat something, wait, or add nothing new. */
function refuse(target: RedecisionTarget, outcome: Outcome, isRepaired: boolean): void {
  const { supersedes } = target
  if (isRepaired) {
    throw impossible('a problem about it was repaired: re-evaluating it could repeat the repair')
  }
  if (outcome.kind === 'deferred')
    throw impossible(`under the current code it ${outcome.reason}: it cannot be decided now`)
  if (outcome.kind === 'absorbed')
    throw impossible(`what the current code decides is done: ${outcome.reason}`)
  if (outcome.findings.some(({ kind }) => kind === 'paid_twice')) {
    throw impossible(
      `order ${outcome.orderId ?? ''} was fulfilled for another payment since: this one would be taken for the same a second time; see "hookledger problems list"`,
    )
  }
  if (outcome.kind === supersedes.kind && outcome.reason === supersedes.reason)
    throw impossible(`the current code decides the same: ${outcome.kind}, ${outcome.reason}`)
}

/** The open findings about the event, and whether one of its findings was ever repaired. */
async function aboutEvent(
  { ledger, db }: WorkContext,
  tx: Executor,
  { event, supersedes }: RedecisionTarget,
): Promise<{ readonly open: readonly string[]; readonly isRepaired: boolean }> {
  const ids = Object.keys(genericKinds).map((kind) =>
    ledger.findingId(kind, sourceText(event), `event:${event.key}`),
  )
  // The ids also find the findings of an event without an order.
  const found = await tx.query<{ finding_id: string; is_open: boolean; is_repaired: boolean }>({
    text: `select f.finding_id::text as finding_id, f.state in ('open', 'repairing') as is_open,
        exists (select 1 from ${db.schema}repairs r where r.finding_id = f.finding_id) as is_repaired
      from ${db.schema}findings f
      where f.finding_id = any ($1::uuid[]) or (f.order_id = $2 and f.event_key = $3::bigint)
      order by f.finding_id`,
    values: [ids, supersedes.decision.order_id, event.key.toString()],
  })
  return {
    open: found.filter((each) => each.is_open).map((each) => each.finding_id),
    isRepaired: found.some((each) => each.is_repaired),
  }
}

function planOf(
  { event, source, supersedes }: RedecisionTarget,
  outcome: Outcome,
  before: ReadonlyMap<string, OrderLedger>,
  closes: readonly string[],
): RedecisionPlan {
  const { payment } = outcome
  return {
    event: { id: event.eventId, type: event.eventType, source },
    supersedes: {
      decision_id: supersedes.decision.decision_id,
      kind: supersedes.kind,
      reason: supersedes.reason,
    },
    kind: outcome.kind,
    because: outcome.reason,
    workflow_version: outcome.workflowVersion,
    order: {
      id: outcome.orderId ?? '',
      workflow: outcome.workflow,
      from: outcome.from,
      to: outcome.to,
      version: (before.get(outcome.orderId ?? '')?.version ?? 0n).toString(),
    },
    payment: payment === null ? null : { ...payment },
    effects: outcome.effects.map(({ type, reference, amount, currency }) => ({
      type,
      reference,
      amount,
      currency,
    })),
    granted: outcome.granted,
    revoked: outcome.revoked,
    operations: outcome.operations.map(({ operationId, destination, name }) => ({
      operation_id: operationId,
      destination,
      name,
    })),
    findings: outcome.findings.map(({ kind }) => kind),
    closes,
  }
}

function impossible(why: string): HookledgerError {
  return new HookledgerError('HKL_REPAIR_IMPOSSIBLE', `not re-evaluated: ${why}`)
}

function codeFails(error: unknown): HookledgerError {
  return impossible(`the current code fails on it: ${printableMessage(error)}`)
}
