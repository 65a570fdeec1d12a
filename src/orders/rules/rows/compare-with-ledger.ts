/** Reads orders beside their rows, and finds what differs. It writes and locks nothing. */
import { inSnapshot } from '../../../base/postgres/transactions.ts'
import { readOrders } from '../../../engine/ledger/read-orders.ts'
import type { Database, Executor } from '../../../base/postgres/executor.ts'
import type { OrderLedger } from '../../../engine/workflow/order.ts'
import { addUnseenRequests } from '../requests/open.ts'
import { approvals, underWay } from '../facts/attempts.ts'
import { OrderFacts } from '../facts/order-facts.ts'
import { ordersWorkflowName } from '../options/options.ts'
import type { AppRow, AppRows } from './app-rows.ts'
import { balanceOf, moneyKinds, problemsOf, keptProblems } from '../decide/state.ts'
import { refusalOf, rowDifference } from '../decide/row-difference.ts'
import { expiryWarning } from '../decide/changes-without-event.ts'
import { rowOf } from '../sales/row.ts'
import { unmarkedRow } from '../finding-kinds.ts'
import { isFinishedSql } from '../../../engine/inbox/event-failures.ts'

export interface InspectedOrder {
  readonly id: string
  /** Undefined for a row about which no event has arrived. */
  readonly order: OrderLedger | undefined
  readonly row: AppRow | undefined
  readonly facts: OrderFacts
  /** The reason of a `row_differs` finding, or null. */
  readonly difference: string | null
  /** The approvals that nobody has captured in time. */
  readonly uncaptured: readonly string[]
  /** A finding may follow without any event, so reconciliation must look again. */
  readonly isWaiting: boolean
}

const waitingStates: readonly (string | undefined)[] = ['processing', 'partly_paid', 'held']
/** An app captures within seconds of the approval, unless the buyer has closed the page. */
const approvalMs = 15 * 60_000

/** The kinds of finding that {@link stillHolds} can judge. */
export const inspectedKinds: readonly string[] = [
  ...moneyKinds,
  'row_differs',
  'approval_uncaptured',
]

/** `tx` must be one snapshot. Ids that belong to an order of another workflow are left out. */
export async function inspectOrders(
  db: Database,
  tx: Executor,
  rows: AppRows,
  given: readonly string[],
): Promise<InspectedOrder[]> {
  const orders = await readOrders(db.schema, tx, given)
  const ids = [...new Set(given)].filter(
    (id) => (orders.get(id)?.workflow ?? ordersWorkflowName) === ordersWorkflowName,
  )
  const found = await rows.read(tx, ids)
  const inspected: InspectedOrder[] = []
  const factsById = new Map(ids.map((id) => [id, OrderFacts.of(orders.get(id))]))
  await addUnseenRequests(db.schema, tx, factsById)
  for (const [id, facts] of factsById) {
    const [order, row] = [orders.get(id), rowOf(rows, id, facts, found.get(id))]
    const seen =
      rowDifference(facts, row, Date.now()) ??
      expiryWarning(facts, row, Date.now()) ??
      (await canceledWork(db, tx, id, facts))
    const isWorking =
      seen === unmarkedRow
        ? await isUndoFailing(db, tx, id)
        : seen !== null && (await awaitsOperations(db, tx, id, facts))
    const awaitsPayment = row?.state === 'open' && underWay(facts).length === 0
    const approved = awaitsPayment && balanceOf(facts, row) > 0n ? approvals(facts) : []
    const overdue = approved.filter(({ approvedMs }) => Date.now() - approvedMs >= approvalMs)
    inspected.push({
      id,
      order,
      row,
      facts,
      difference: isWorking ? null : seen,
      uncaptured: overdue.map(({ payment }) => payment),
      isWaiting:
        waitingStates.includes(order?.state) || isWorking || overdue.length < approved.length,
    })
  }
  return inspected
}

/** The same, in a snapshot of its own. */
export function inspectNow(
  db: Database,
  rows: AppRows,
  ids: readonly string[],
): Promise<InspectedOrder[]> {
  return inSnapshot(db, (tx) => inspectOrders(db, tx, rows, ids))
}

/** Whether a finding of this kind still applies. Null if it is not one that these rules open. */
export function stillHolds(kind: string, inspected: InspectedOrder | undefined): boolean | null {
  if (inspected === undefined) return null
  const { order, row, facts, difference } = inspected
  if (kind === 'row_differs') return difference !== null
  if (kind === 'approval_uncaptured') return inspected.uncaptured.length > 0
  if (order === undefined || !moneyKinds.includes(kind)) return null
  // Until the order is decided again, a row that has become usable has fulfilled nothing.
  if (facts.lastChange?.state === 'held' && keptProblems(facts, row).length === 0) return true
  return problemsOf(facts, row).some((each) => each.kind === kind)
}

/** The order still shows a delivery by hand that the owner has taken back, so nobody must mark its row. */
async function isUndoFailing({ schema: s }: Database, tx: Executor, id: string): Promise<boolean> {
  const failing = await tx.query({
    text: `select from ${s}event_failures f join ${s}inbox_events e using (event_key)
      where f.order_id = $1 and starts_with(e.event_id, 'undelivered:') and not ${isFinishedSql(s, 'f.event_key')} limit 1`,
    values: [id],
  })
  return failing.length > 0
}

/** Whether the hooks left the row unpaid, and an operation of `fulfill` may still mark it. */
async function awaitsOperations(
  { schema }: Database,
  tx: Executor,
  id: string,
  facts: OrderFacts,
): Promise<boolean> {
  if (facts.lastChange?.state !== 'paid' || refusalOf(facts) !== undefined) return false
  const running = await tx.query({
    text: `select from ${schema}waiting_orders w join ${schema}outbox_operations o using (order_id)
      where w.order_id = $1 and w.fetched_at = 'infinity' and o.while_states is not null
        and o.state in ('pending', 'sending', 'uncertain') limit 1`,
    values: [id],
  })
  return running.length > 0
}

/** A refund that fails makes the order paid again, but a shipment that it canceled stays canceled. */
async function canceledWork(
  { schema }: Database,
  tx: Executor,
  id: string,
  facts: OrderFacts,
): Promise<string | null> {
  const wasReturned = facts
    .all('change')
    .some(({ data }) => data.fulfilled && (data.kept === '0' || data.state === 'held'))
  if (!wasReturned || facts.lastChange?.state !== 'paid') return null
  const canceled = await tx.query({
    text: `select from ${schema}outbox_operations where order_id = $1 and state = 'canceled' and while_states is not null limit 1`,
    values: [id],
  })
  return canceled.length === 0
    ? null
    : 'the order is paid again, but the operations of fulfill were canceled while its money was gone'
}
