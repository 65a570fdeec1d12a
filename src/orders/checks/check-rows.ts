/**
 * Compares the app's rows with the ledger. A run reads the orders that were decided since the last one, those
 * that wait or have a finding, and a fixed share of the others, so its cost does not grow with the table.
 */
import type { Database } from '../../postgres/executor.ts'
import {
  inspectedKinds,
  inspectNow,
  stillHolds,
  type InspectedOrder,
} from '../rules/rows/compare-with-ledger.ts'
import { ordersWorkflowName } from '../rules/options/options.ts'
import { finding } from '../rules/finding-kinds.ts'
import { rotatedPerRun } from '../../reconciliation/checks/select-orders.ts'
import { discrepancy } from '../../reconciliation/findings/discrepancy.ts'
import { openFindings } from '../../reconciliation/findings/read.ts'
import { inSlices } from '../../reconciliation/in-slices.ts'
import { readByTime } from '../../reconciliation/read-by-time.ts'
import type { SourceRun } from '../../reconciliation/schedule/source-run.ts'
import { checkOldRequests, checkRequests, uncheckedSql } from './check-requests.ts'
import { MarkedRows } from './marked-rows.ts'
import { savePosition } from '../../reconciliation/checks/positions.ts'
import { WaitingOrders } from './waiting-orders.ts'
import type { OrdersCheckSetup } from '../with-orders.ts'
import { inSnapshot } from '../../postgres/transactions.ts'

const batchSize = 500
/** A decision's time is that of its transaction's start, so it can become visible this much later. */
const overlapMs = 120_000

interface RowCheck {
  readonly deps: OrdersCheckSetup
  readonly run: SourceRun
  readonly waiting: WaitingOrders
  readonly marked: MarkedRows | undefined
  readonly visited: Set<string>
}

export async function checkAppRows(deps: OrdersCheckSetup, run: SourceRun): Promise<void> {
  // The daily fetches are stored first, because the time may end before them. Every finding's id follows '0'.
  if (!run.isRoutine) await savePosition(deps.db, 'app-doubts', '0')
  const waiting = new WaitingOrders(deps, run)
  const marked = deps.orders.options.acceptPaidRows ? new MarkedRows(deps.db, run) : undefined
  const check: RowCheck = { deps, run, waiting, marked, visited: new Set() }
  await visit(check, [...new Set([...(await waiting.load()), ...((await marked?.load()) ?? [])])])
  const start = await readPositions(deps.db)
  await visitDecided(check, start.decided)
  await visitInRotation(check, start.rotated)
  await waiting.fetchProcessing()
  await waiting.fetchUnsettled()
  if (start.doubted !== '') await waiting.fetchDoubted(start.doubted)
  await waiting.settle()
  await closeFindings(check)
  if (start.has_requests) await checkOldRequests(deps, run)
}

async function visit(check: RowCheck, ids: readonly string[]): Promise<void> {
  const { deps, run, waiting, marked, visited } = check
  const fresh = ids.filter((id) => !visited.has(id))
  for (const batch of inSlices(fresh, batchSize)) {
    const inspected = await inspectAndTrack(check, batch)
    const judged = (await marked?.excuse(inspected)) ?? inspected
    const found = judged.flatMap(({ id, order, difference: reason, uncaptured }) => {
      const [about, payments] = [`order:${id}`, uncaptured.join(', ')]
      const drafts = [
        ...(reason === null ? [] : [finding('row_differs', about, { order: id, reason })]),
        ...(payments ? [finding('approval_uncaptured', about, { order: id, payments })] : []),
      ]
      return drafts.map((draft) =>
        discrepancy(draft, { orderId: id, sourceId: waiting.sourceFor(order) }),
      )
    })
    run.count(await deps.findings.write({ found }))
    const asking = inspected.flatMap(({ id, facts }) => (facts.last('request') ? id : []))
    await checkRequests(deps, run, asking)
    for (const id of batch) visited.add(id)
  }
}

/** Saves its position after each batch, so that runs with a short time budget still get through a busy day. */
async function visitDecided(check: RowCheck, position: string): Promise<void> {
  const { db } = check.deps
  const settledMs = check.run.now.getTime() - overlapMs
  const from = new Date(Number(position)).toISOString()
  const times = new Map<string, number>()
  const statement = `select d.order_id, floor(extract(epoch from d.decided_at) * 1000)::text as ms from ${db.schema}ledger_decisions d
      where d.decided_at >= greatest($1::timestamptz, (select recorded_at from ${db.schema}earlier_paid_rows where bucket = -1))
        and d.workflow = '${ordersWorkflowName}'`
  await readByTime<{ order_id: string; ms: string }>(db, statement, [from], (rows) => {
    for (const { order_id: id, ms } of rows) times.set(id, Number(ms))
    return true
  })
  const oldestFirst = [...times].sort((a, b) => a[1] - b[1])
  for (const batch of inSlices(oldestFirst, batchSize)) {
    const ids = batch.map(([id]) => id)
    await visit(check, ids)
    await savePosition(db, 'app-orders', String(Math.min(settledMs, batch.at(-1)?.[1] ?? 0)))
    check.run.advanced()
  }
  if (times.size > 0) await savePosition(db, 'app-orders', String(settledMs))
}

async function visitInRotation(check: RowCheck, position: string): Promise<void> {
  const { deps, run } = check
  const { rows } = deps.orders
  let after = position
  for (let left = rotatedPerRun(run.isRoutine); left > 0; left -= batchSize) {
    const ids = await inSnapshot(deps.db, (tx) => rows.idsAfter(tx, after, batchSize))
    await visit(check, ids)
    const next = ids.length < batchSize ? '' : (ids.at(-1) ?? '')
    if (next !== after) await savePosition(deps.db, 'app-rows', next)
    if (next === '' || performance.now() >= (run.options.checkUntil ?? Infinity)) return
    after = next
  }
}

/** Closes the findings whose cause has ended. */
async function closeFindings(check: RowCheck): Promise<void> {
  const { db, findings } = check.deps
  for await (const page of openFindings(db, inspectedKinds)) {
    const ids = page.flatMap(({ orderId }) => orderId ?? [])
    const inspected = await inspectAndTrack(check, ids)
    const resolved = page.flatMap(({ id, kind, orderId }) => {
      const own = inspected.find((each) => each.id === orderId)
      return stillHolds(kind, own) === false
        ? { id, because: 'the row and the payments agree' }
        : []
    })
    check.run.count(await findings.write({ resolved }))
  }
}

async function inspectAndTrack(check: RowCheck, ids: readonly string[]): Promise<InspectedOrder[]> {
  check.run.signal.throwIfAborted()
  const inspected = await inspectNow(check.deps.db, check.deps.orders.rows, ids)
  await check.waiting.track(inspected)
  return inspected
}

type Positions = Readonly<{
  decided: string
  rotated: string
  doubted: string
  has_requests: boolean
}>

/** Where the last run stopped, and whether it left requests unchecked. */
async function readPositions(db: Database): Promise<Positions> {
  const at = (name: string): string =>
    `coalesce((select after_order from ${db.schema}check_rotations where name = '${name}'), '')`
  const text = `select ${at('app-orders')} as decided, ${at('app-rows')} as rotated, ${at('app-doubts')} as doubted, exists (${uncheckedSql(db.schema)}) as has_requests`
  return (await db.query<Positions>({ text }))[0] as Positions
}
