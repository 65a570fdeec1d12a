/**
 * Selects the orders that a run checks: those of its window, a share of all others in rotation, and
 * those with open findings.
 */
import type { Executor } from '../../postgres/executor.ts'
import type { Discrepancy, Resolution } from '../findings/discrepancy.ts'
import { openFindings } from '../findings/read.ts'
import { IdSet } from '../id-set.ts'
import { inSlices } from '../in-slices.ts'
import { readByTime } from '../read-by-time.ts'
import type { CheckDeps, CheckResult, CheckWindow } from './check.ts'
import { checkOrders, orderKinds } from './orders.ts'
import { UnreadableOrders } from './unreadable.ts'
import { readPosition, savePosition } from './positions.ts'
import { inSnapshot } from '../../postgres/transactions.ts'

export const batchSize: number = 500

/** How many unchanged orders a run checks again. They are most of what a quiet run reads. */
export function rotatedPerRun(isRoutine: boolean | undefined): number {
  return isRoutine === true ? batchSize : 5000
}

/** Receives a batch of order ids in a read-only snapshot. */
export type Visit = (tx: Executor, ids: readonly string[]) => Promise<void>

export async function checkSelectedOrders(
  deps: CheckDeps,
  window: CheckWindow,
): Promise<CheckResult> {
  const found = new Map<string, Discrepancy>()
  const checked = new IdSet()
  const unreadable = new UnreadableOrders('orders')
  let compared = 0
  const check: Visit = async (tx, ids) => {
    const unchecked = [...new Set(ids)].filter((id) => !checked.has('', id))
    for (const batch of inSlices(unchecked, batchSize)) {
      await unreadable.isolate(tx, batch, async (some) => {
        for (const each of await checkOrders(deps, tx, some))
          found.set(deps.findings.idOf(each), each)
      })
      for (const id of batch) checked.add('', id)
      compared += batch.length
    }
  }
  await visitDecided(deps, window, 'orders', check)
  // These orders became old enough in the window to be stuck.
  const opened = `select o.order_id, o.opened_at as at from ${deps.db.schema}orders o where o.opened_at >= $1::timestamptz and o.opened_at < $2::timestamptz`
  await visitPeriod(
    deps,
    window,
    { name: 'stuck', statement: opened, backMs: deps.settings.stuckAfterMs },
    check,
  )
  await visitInRotation(deps, window, 'orders', check)

  const resolved: Resolution[] = []
  const added = deps.featureChecks.flatMap(({ orders }) => orders ?? [])
  for await (const page of openFindings(deps.db, [
    ...orderKinds,
    ...added.flatMap(({ kinds }) => kinds),
    'order_unreadable',
  ])) {
    const own = page.filter(
      ({ kind, evidence }) =>
        orderKinds.includes(kind) || added.some((each) => each.owns(kind, evidence)),
    )
    const ids = page.flatMap(({ orderId }) => orderId ?? [])
    await inSnapshot(deps.db, (tx) => check(tx, ids))
    for (const { id, orderId } of own)
      if (!found.has(id) && !unreadable.has(orderId))
        resolved.push({ id, because: 'the rows match the decisions' })
  }
  return unreadable.report(deps, { found: [...found.values()], resolved, compared })
}

/** Visits the orders with a decision in the window. An order may be visited more than once. */
export function visitDecided(
  deps: CheckDeps,
  window: CheckWindow,
  name: string,
  visit: Visit,
): Promise<void> {
  const decided = `select d.order_id, d.decided_at as at from ${deps.db.schema}ledger_decisions d
    where d.decided_at >= $1::timestamptz and d.decided_at < $2::timestamptz and d.order_id is not null`
  return visitPeriod(deps, window, { name, statement: decided, backMs: 0 }, visit)
}

/** Goes oldest first, and stops early only after it has advanced. */
async function visitPeriod(
  { db }: CheckDeps,
  { from, to, progress }: CheckWindow,
  { name, statement, backMs }: { name: string; statement: string; backMs: number },
  visit: Visit,
): Promise<void> {
  const startMs = progress?.startMs(name, backMs === 0) ?? from.getTime()
  const period = [startMs, to.getTime()].map((ms) => new Date(ms - backMs).toISOString())
  const text = `select order_id, floor(extract(epoch from at) * 1000)::float8 as ms from (${statement}) t order by ms`
  let isFirst = true
  let stoppedMs: number | undefined
  await readByTime<{ order_id: string; ms: number }>(db, text, period, async (rows, tx) => {
    const atMs = Number(rows[0]?.ms) + backMs
    if (!isFirst && atMs > startMs && progress?.isOver) stoppedMs = atMs
    else
      await visit(
        tx,
        rows.map((row) => row.order_id),
      )
    isFirst = false
    return stoppedMs === undefined
  })
  progress?.reached(name, stoppedMs)
}

/** Visits the next share of all orders. Each `name` has its own position, which concurrent runs may repeat. */
export async function visitInRotation(
  { db }: CheckDeps,
  { progress, isRoutine }: CheckWindow,
  name: string,
  visit: Visit,
): Promise<void> {
  const start = (await readPosition(db, name)) ?? ''
  let after = start
  for (let left = rotatedPerRun(isRoutine); left > 0; left -= batchSize) {
    const ids = await inSnapshot(db, async (tx) => {
      const rows = await tx.query<{ order_id: string }>({
        text: `select order_id from ${db.schema}orders where order_id > $1 collate "C" order by order_id limit ${batchSize}`,
        values: [after],
      })
      const batch = rows.map((row) => row.order_id)
      await visit(tx, batch)
      return batch
    })
    after = ids[batchSize - 1] ?? ''
    if (after === '' || progress?.isOver) break
  }
  if (after !== start) await savePosition(db, name, after)
}
