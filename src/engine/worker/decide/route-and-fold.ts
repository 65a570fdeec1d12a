/**
 * The three steps that decide events: route each event to its order, lock or load the orders, and fold the events
 * over them. To fold means to apply an order's events one after another, in memory.
 *
 * The worker, dry runs, re-evaluation, repairs and previews all use these steps, and differ only in how they load
 * the orders. This file adds the database reads. The pure rules are in `workflow/route/plan-batch.ts`.
 *
 * Two terms recur:
 *
 * - A *claim* is an event together with the order and the workflow that it belongs to.
 * - A *name* is a provider's id that leads to an order. For example, a refund mentions only `pi_123`, and finds its
 *   order because the payment's event has *bound* that name to it.
 */
import type { Ledger, PaymentKey } from '../../ledger/ledger.ts'
import type { LockedOrders } from '../../ledger/lock-orders.ts'
import type { Executor } from '../../../base/postgres/executor.ts'
import type { Environment } from '../../../base/core/environment.ts'
import type { InboxEvent } from '../../workflow/events/event.ts'
import type { OrderLedger } from '../../workflow/order.ts'
import type { OutboxPort } from '../../workflow/outbox-port.ts'
import { foldBatch, namesOf, routeByNames } from '../../workflow/route/plan-batch.ts'
import type {
  BoundNames,
  FoldBatchInput,
  FoldedBatch,
  Payers,
} from '../../workflow/route/plan-batch.ts'
import type { Registry } from '../../workflow/define/registry.ts'
import { resolveEvent, type Claim, type Resolved } from '../../workflow/route/resolve-event.ts'
import type { Workflow } from '../../workflow/workflow.ts'

/** What the three steps need. */
export interface DecideContext {
  readonly ledger: Ledger
  readonly registry: Registry
  readonly environment: Environment
  readonly outbox: OutboxPort
}

/** Events matched to their orders. */
export interface Routed {
  /** One entry per event, in input order. */
  readonly resolved: readonly Resolved[]
  /** Names that were bound before this batch. */
  readonly bound: BoundNames
  /** `bound` plus the names that this batch would bind. */
  readonly names: BoundNames
}

interface RouteOptions {
  /** False leaves unknown sources and event types to a process with a newer configuration. Default: true. */
  readonly mayIgnore?: boolean
  /** Names to treat as bound in addition to the stored ones. */
  readonly assumed?: BoundNames
  /** Called while the names are being read, so that the caller can send other reads in the same round trip. */
  readonly whileReadingNames?: ((resolved: readonly Resolved[]) => void) | undefined
}

/** A tuple with one result per batch, so that `const [result] = await step([batch])` is typed. */
type PerBatch<Batches, Result> = { readonly [Index in keyof Batches]: Result }

/**
 * Step 1: finds each event's order, with one query for all batches.
 * Each batch is routed on its own, so it does not see the names that another would bind.
 */
export async function routeEvents<const Batches extends readonly (readonly InboxEvent[])[]>(
  { ledger, registry, environment }: Omit<DecideContext, 'outbox'>,
  tx: Pick<Executor, 'query'>,
  batches: Batches,
  { mayIgnore = true, assumed, whileReadingNames }: RouteOptions = {},
): Promise<PerBatch<Batches, Routed>> {
  // An event either states its order, or mentions names that must be looked up.
  const context = { registry, environment, mayIgnore }
  const resolved = batches.map((events) => events.map((event) => resolveEvent(event, context)))

  const readingNames = ledger.lookupNames(tx, resolved.flatMap(namesOf), registry.sharedNames)
  whileReadingNames?.(resolved.flat())
  const storedNames = await readingNames

  const bound = assumed === undefined ? storedNames : new Map([...assumed, ...storedNames])
  return resolved.map((each) => ({ ...routeByNames(each, bound), bound })) as PerBatch<
    Batches,
    Routed
  >
}

/**
 * Step 2: locks the claims' orders. An order that does not exist has no row to lock, so it is inserted if
 * `mayInsert` allows. Another transaction that inserts the same order then waits for this one.
 */
export function lockClaimed(
  ledger: Ledger,
  tx: Executor,
  claims: readonly Claim[],
  mayInsert: (claim: Claim) => boolean,
): Promise<LockedOrders> {
  const orderIds = claims.map((claim) => claim.orderId)
  const insertIfMissing = claims
    .filter((claim) => claim.event.accountAllowed && mayInsert(claim))
    .map(({ orderId: id, candidate: { workflow } }) => ({
      id,
      workflow: workflow.name,
      initial: workflow.initial,
      // If the app creates such orders itself, this one probably exists, so locking is tried before inserting.
      isExpected: workflow.opens === 'app',
    }))
  return ledger.lockOrders(tx, orderIds, insertIfMissing)
}

/** Claims with the orders loaded for them. */
export type LoadedBatch = Omit<FoldBatchInput, 'payers' | 'derive' | 'outbox'>

/**
 * Step 3: decides each batch on its own copies of the orders.
 *
 * A payment may belong to only one order, its *payer*. But only a fold reveals which payments the events record. So
 * this folds once, reads the payers of those payments, and folds again if any payment already has one.
 *
 * @param readPayers - Default: read them from the ledger. `null` folds once, without a query. The worker tries that
 * first: its write fails if a payment has another order, and the batch then runs again with the query.
 */
export async function foldClaims<const Batches extends readonly LoadedBatch[]>(
  { ledger, outbox }: Pick<DecideContext, 'ledger' | 'outbox'>,
  tx: Executor,
  batches: Batches,
  readPayers?: ((payments: readonly PaymentKey[]) => Promise<Payers>) | null,
): Promise<PerBatch<Batches, FoldedBatch>> {
  const derive = ledger.derive.bind(ledger)
  const foldAll = (payers: Payers): FoldedBatch[] =>
    batches.map((batch) => foldBatch({ ...batch, payers, derive, outbox }))

  let folded = foldAll(new Map())
  if (readPayers !== null) {
    const payments = folded.flatMap(recordedPayments)
    const payers = await (readPayers?.(payments) ?? ledger.payers(tx, payments))
    if (payers.size > 0) folded = foldAll(payers)
  }
  return folded as PerBatch<Batches, FoldedBatch>
}

function recordedPayments({ outcomes }: FoldedBatch): PaymentKey[] {
  return outcomes.flatMap(({ event, payment }) =>
    payment === null ? [] : [{ sourceId: event.sourceId, id: payment.id }],
  )
}

/**
 * Whether an order is in a state that this version of its workflow does not know, under its present or a former
 * name. A newer deploy has then written it, and its events are left to a worker of that deploy.
 */
export function hasUnknownState(workflow: Workflow, order: OrderLedger | undefined): boolean {
  if (order === undefined || order.workflow !== workflow.name) return false
  const isKnown =
    workflow.states.has(order.state) ||
    [...workflow.states.values()].some((state) => state.renamedFrom === order.state)
  return !isKnown
}
