/**
 * The pure part of a batch: which event belongs to which order, and what every event's outcome is.
 * It touches no database; what it needs of one is given to it, read under the orders' locks.
 */
import { foldOrder, type FoldFailure, type FoldResult } from '../fold/fold.ts'
import type { FoldContext } from '../fold/fold-context.ts'
import type { InboxEvent } from '../events/event.ts'
import { unopenedOrder } from '../opening.ts'
import { inSource, nameKey, type Name, type OrderLedger, type SourceName } from '../order.ts'
import type { Outcome } from '../outcome.ts'
import {
  settleWaiting,
  usesFetch,
  type Claim,
  type NamedOrder,
  type Resolved,
} from './resolve-event.ts'
import type { Workflow } from '../workflow.ts'

/** Names bound to orders, by key. */
export type BoundNames = ReadonlyMap<string, NamedOrder>

/** The names whose orders must be looked up before events can be settled. */
export function namesOf(resolved: readonly Resolved[]): SourceName[] {
  return resolved.flatMap((each): SourceName[] => {
    const names =
      each.kind === 'claim'
        ? each.learned
        : each.kind === 'waiting'
          ? each.waits.flatMap((wait) => [...wait.names, ...wait.learned])
          : []
    const own = inSource(each.event, names)
    if (each.kind === 'waiting' && each.otherwise?.kind === 'claim')
      own.push(...namesOf([each.otherwise]))
    // whether an order exists that only the app may open decides whether its events can teach names
    return each.kind === 'claim' && own.length > 0 && each.candidate.workflow.opens === 'app'
      ? [...own, idName(each.orderId)]
      : own
  })
}

/** An order's own id stands among the names once the app has opened it. */
export function idName(orderId: string): SourceName {
  return { sourceId: 0, kind: 'order', value: orderId }
}

/**
 * Settles waiting events by names that are bound already or that an event of this very batch brings,
 * whichever of the two arrived first. One that may have to ask its provider first settles nobody else: what it
 * teaches is written once it is decided, and wakes who waits for it then.
 */
export function routeByNames(
  resolved: readonly Resolved[],
  bound: BoundNames,
): { readonly resolved: readonly Resolved[]; readonly names: BoundNames } {
  const names = new Map(bound)
  let current = resolved
  for (;;) {
    for (const each of current)
      if (each.kind === 'claim' && !usesFetch(each) && canTeach(each, bound)) teach(each, names)
    const lookup = (sourceId: number, name: Name): NamedOrder | null =>
      names.get(nameKey({ sourceId, kind: name.kind, value: name.value })) ?? null
    const next = current.map((each) => {
      if (each.kind !== 'waiting') return each
      const result = settleWaiting(each, lookup)
      const leads = each.waits.some(({ precedence }) => precedence?.leads)
      if (leads && result.kind === 'claim' && canTeach(result, bound)) teach(result, names)
      return result
    })
    const settled = next.some((each, index) => each !== current[index])
    current = next
    if (settled) continue
    for (const each of current)
      if (each.kind === 'claim' && usesFetch(each) && canTeach(each, bound)) teach(each, names)
    return { resolved: current, names }
  }
}

/** An event binds names only to an order that exists, or that it may open itself. */
function canTeach(claim: Claim, bound: BoundNames): boolean {
  const { workflow } = claim.candidate
  return (
    claim.event.accountAllowed &&
    (workflow.opens === 'event' || bound.has(nameKey(idName(claim.orderId))))
  )
}

function teach(claim: Claim, names: Map<string, NamedOrder>): void {
  for (const name of claim.learned) {
    const at = nameKey({ sourceId: claim.event.sourceId, kind: name.kind, value: name.value })
    if (!names.has(at))
      names.set(at, { orderId: claim.orderId, workflow: claim.candidate.workflow.name })
  }
}

/** Maps `sourceId\npaymentId` to the order that owns the payment. */
export type Payers = ReadonlyMap<string, string>

/** What folding a batch needs. */
export interface FoldBatchInput extends Pick<FoldContext, 'derive' | 'outbox'> {
  readonly claims: readonly Claim[]
  /** Never modified. Orders that do not exist are absent. */
  readonly ledgers: ReadonlyMap<string, OrderLedger>
  readonly names: BoundNames
  readonly decisionId: (event: InboxEvent) => bigint
  /** Payments known to be recorded for orders outside the batch. */
  readonly payers: Payers
}

/** The decisions of a batch. */
export interface FoldedBatch extends FoldResult {
  /** Copies of the input orders with the decisions applied. */
  readonly after: ReadonlyMap<string, OrderLedger>
}

/** Folds every order of a batch, in the order of its first event. */
export function foldBatch(input: FoldBatchInput): FoldedBatch {
  const after = new Map<string, OrderLedger>()
  for (const [id, ledger] of input.ledgers) after.set(id, snapshotOf(ledger))
  const outcomes: Outcome[] = []
  const failures: FoldFailure[] = []
  const asks: Claim[] = []
  const payers = new Map<string, string>()
  const context: FoldContext = {
    allocate: input.decisionId,
    derive: input.derive,
    outbox: input.outbox,
    ownerOf: (sourceId, name) =>
      input.names.get(nameKey({ sourceId, kind: name.kind, value: name.value }))?.orderId ?? null,
    payerOf: (sourceId, paymentId) => {
      const key = `${sourceId}\n${paymentId}`
      return payers.get(key) ?? input.payers.get(key) ?? null
    },
  }
  for (const [orderId, claims] of Map.groupBy(input.claims, (claim) => claim.orderId)) {
    const [first] = claims
    if (first === undefined) continue
    // an order that does not exist and that no event may open: its events wait for the app to open it
    const ledger = after.get(orderId) ?? unopenedOrder(orderId, first.candidate.workflow)
    for (const { candidate } of claims) adoptRenames(ledger, candidate.workflow)
    const result = foldOrder(ledger, claims, context)
    outcomes.push(...result.outcomes)
    failures.push(...result.failures)
    asks.push(...result.asks)
    for (const payment of ledger.payments)
      payers.set(`${payment.sourceId}\n${payment.id}`, ledger.id)
  }
  return { outcomes, failures, asks, after }
}

/** States and effects recorded under a name that the workflow has renamed since are read under the new one. */
function adoptRenames(ledger: OrderLedger, workflow: Workflow): void {
  if (ledger.workflow !== workflow.name) return
  if (!workflow.states.has(ledger.state)) {
    for (const [name, options] of workflow.states)
      if (options.renamedFrom === ledger.state) ledger.state = name
  }
  const renamed = new Map<string, string>()
  for (const [name, { renamedFrom }] of workflow.effects)
    if (renamedFrom !== undefined) renamed.set(renamedFrom, name)
  if (renamed.size === 0) return
  ledger.operations = ledger.operations.map((row) => {
    const type = renamed.get(row.effect.type)
    return type === undefined ? row : { ...row, effect: { ...row.effect, type } }
  })
  ledger.effects = ledger.effects.map((row) => {
    const [base = '', suffix] = row.type.split(':')
    const name = renamed.get(base)
    return name === undefined
      ? row
      : { ...row, type: suffix === undefined ? name : `${name}:${suffix}` }
  })
}

function snapshotOf(ledger: OrderLedger): OrderLedger {
  return {
    ...ledger,
    payments: [...ledger.payments],
    effects: [...ledger.effects],
    entitlements: [...ledger.entitlements],
    operations: [...ledger.operations],
  }
}
