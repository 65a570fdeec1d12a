/**
 * Compares the app's rows with the ledger. A run reads the orders that were decided since the last one, those
 * that wait or have a finding, and a fixed share of the others, so its cost does not grow with the table.
 * It runs even if no source has an API key. `hookledger audit` compares all rows at once.
 */
import {
  inspectedKinds,
  inspectNow,
  stillHolds,
  type InspectedOrder,
} from '../rules/rows/compare-with-ledger.ts'
import { ordersWorkflowName } from '../rules/options/options.ts'
import { finding } from '../rules/finding-kinds.ts'
import { discrepancy } from '../../recovery/reconciliation/findings/discrepancy.ts'
import { openFindings } from '../../recovery/reconciliation/findings/read.ts'
import type { SourceRun } from '../../recovery/reconciliation/schedule/source-run.ts'
import { checkRequests } from './check-requests.ts'
import { GrantedRows } from './granted-rows.ts'
import { MarkedRows } from './marked-rows.ts'
import { WaitingOrders } from './waiting-orders.ts'
import type { OrdersCheckSetup } from '../with-orders.ts'
import { storedValues } from '../../base/postgres/stored-values.ts'
import type { CheckRun } from '../../recovery/reconciliation/checks/runner.ts'
import type { Batch, CheckResult } from '../../recovery/reconciliation/checks/check.ts'
import { inPeriod, inRotation, listed } from '../../recovery/reconciliation/checks/select.ts'

/** A decision's time is that of its transaction's start, so it can become visible this much later. */
const overlapMs = 120_000

interface RowCheck {
  readonly deps: OrdersCheckSetup
  readonly run: SourceRun
  readonly waiting: WaitingOrders
  readonly marked: MarkedRows | undefined
  readonly granted: GrantedRows
  readonly visited: Set<string>
}

export async function checkAppRows(deps: OrdersCheckSetup, check: CheckRun): Promise<void> {
  const { db, orders } = deps
  const { run } = check
  // The daily fetches are stored first, because the time may end before them. Every finding's id follows '0'.
  if (!run.isRoutine) await storedValues.doubtsAfter.save(db, '0')
  const waiting = new WaitingOrders(deps, check)
  const marked = orders.options.acceptPaidRows ? new MarkedRows(db, run) : undefined
  const granted = new GrantedRows(deps, run)
  const rows: RowCheck = { deps, run, waiting, marked, granted, visited: new Set() }
  const selections = [
    listed([
      ...(await waiting.load()),
      ...((await marked?.load()) ?? []),
      ...(await granted.load()),
    ]),
    decided(rows),
    inRotation(db, run.isRoutine, storedValues.rotation('app-rows'), (tx, after, limit) =>
      orders.rows.idsAfter(tx, after, limit),
    ),
  ]
  for (const selection of selections) await check.visit(selection, (ids) => judge(rows, ids))
  await waiting.fetchProcessing()
  await waiting.fetchUnsettled()
  await waiting.fetchDoubted()
  await waiting.fetchHiddenDebts()
  await waiting.settle()
  await closeFindings(rows)
}

async function judge(check: RowCheck, ids: readonly string[]): Promise<CheckResult> {
  const { deps, run, waiting, marked, granted, visited } = check
  const fresh = ids.filter((id) => !visited.has(id))
  if (fresh.length === 0) return {}
  const inspected = await inspectAndTrack(check, fresh)
  const { judged, ...progress } = marked?.excuse(inspected) ?? { judged: inspected }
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
  const sourceOf = (id: string): number =>
    waiting.sourceFor(inspected.find((each) => each.id === id)?.order)
  found.push(...(await granted.judge(fresh, sourceOf)))
  const asking = inspected.flatMap(({ id, facts }) => (facts.last('request') ? id : []))
  await checkRequests(deps, run, asking)
  for (const id of fresh) visited.add(id)
  return { found, ...progress }
}

async function* decided({ deps: { db }, run }: RowCheck): AsyncGenerator<Batch> {
  const position = storedValues.rowsThroughMs
  yield* inPeriod(db, {
    statement: `select order_id, decided_at as at from ${db.schema}ledger_decisions
      where decided_at >= greatest($1::timestamptz, (select recorded_at from ${db.schema}earlier_paid_rows where bucket = -1))
        and workflow = '${ordersWorkflowName}'`,
    fromMs: (await position.read(db)) ?? 0,
    settledMs: run.now.getTime() - overlapMs,
    reached: (ms) => (tx) => position.save(db, ms, tx),
  })
}

/** Closes the findings whose cause has ended. */
async function closeFindings(check: RowCheck): Promise<void> {
  const { db, findings } = check.deps
  for await (const page of openFindings(db, [...inspectedKinds, 'access_differs'])) {
    const ids = page.flatMap(({ orderId }) => orderId ?? [])
    const inspected = await inspectAndTrack(check, ids)
    const resolved = page.flatMap(({ id, kind, orderId }) => {
      const own = inspected.find((each) => each.id === orderId)
      return stillHolds(kind, own) === false
        ? { id, because: 'the row and the payments agree' }
        : []
    })
    resolved.push(...(await check.granted.resolved(page)))
    check.run.count(await findings.write({ resolved }))
  }
}

async function inspectAndTrack(check: RowCheck, ids: readonly string[]): Promise<InspectedOrder[]> {
  check.run.signal.throwIfAborted()
  const inspected = await inspectNow(check.deps.db, check.deps.orders.rows, ids)
  await check.waiting.track(inspected)
  return inspected
}
