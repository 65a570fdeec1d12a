/**
 * Selects the orders that a run checks: those of its window, a share of all others in rotation, and
 * those with open findings.
 */
import type { Executor } from '../../postgres/executor.ts'
import type { Discrepancy, Resolution } from '../findings/discrepancy.ts'
import { openFindings } from '../findings/read.ts'
import { IdSet } from '../id-set.ts'
import { inSlices } from '../in-slices.ts'
import { readOnlySetup } from '../preview/preview.ts'
import { readByTime } from '../read-by-time.ts'
import { billingKinds, isBillingFinding } from './billing.ts'
import type { CheckDeps, CheckResult, CheckWindow } from './check.ts'
import { checkOrders, orderKinds } from './orders.ts'

const batchSize = 500
const rotatedPerRun = 5000

type CheckBatch = (tx: Executor, ids: readonly string[]) => Promise<void>

export async function checkSelectedOrders(
  deps: CheckDeps,
  window: CheckWindow,
): Promise<CheckResult> {
  const found = new Map<string, Discrepancy>()
  const checked = new IdSet()
  let compared = 0
  const check: CheckBatch = async (tx, ids) => {
    const unchecked = [...new Set(ids)].filter((id) => !checked.has('', id))
    for (const batch of inSlices(unchecked, batchSize)) {
      for (const each of await checkOrders(deps, tx, batch))
        found.set(deps.findings.idOf(each), each)
      for (const id of batch) checked.add('', id)
      compared += batch.length
    }
  }
  await checkRecent(deps, window, check)
  deps.rotation.after = await checkInRotation(deps, window.signal, check)

  const resolved: Resolution[] = []
  for await (const page of openFindings(deps.db, [...orderKinds, ...billingKinds])) {
    const own = page.filter(
      ({ kind, evidence }) => orderKinds.includes(kind) || isBillingFinding(kind, evidence),
    )
    const ids = own.flatMap(({ orderId }) => orderId ?? [])
    await deps.db.transaction((tx) => check(tx, ids), { setup: readOnlySetup })
    for (const { id } of own)
      if (!found.has(id)) resolved.push({ id, because: 'the rows match the decisions' })
  }
  return { found: [...found.values()], resolved, compared }
}

/** Checks the orders with a decision in the window, and those that became old enough in it to be stuck. */
async function checkRecent(
  { db, settings }: CheckDeps,
  { from, to, signal }: CheckWindow,
  check: CheckBatch,
): Promise<void> {
  const period = (backMs: number): string[] =>
    [from, to].map((time) => new Date(time.getTime() - backMs).toISOString())
  const take = async (rows: readonly { order_id: string }[], tx: Executor): Promise<boolean> => {
    const ids = rows.map((row) => row.order_id)
    await check(tx, ids)
    return !signal.aborted
  }
  await readByTime(db, decidedStatement(db.schema), period(0), take)
  await readByTime(db, openedStatement(db.schema), period(settings.stuckAfterMs), take)
}

/** Returns the order id after which the next run continues. */
async function checkInRotation(
  { db, rotation }: CheckDeps,
  signal: AbortSignal,
  check: CheckBatch,
): Promise<string> {
  let { after } = rotation
  for (let left = rotatedPerRun; left > 0; left -= batchSize) {
    const ids = await db.transaction(
      async (tx) => {
        const rows = await tx.query<{ order_id: string }>({
          text: `select order_id from ${db.schema}orders where order_id > $1 collate "C" order by order_id limit ${batchSize}`,
          values: [after],
        })
        const batch = rows.map((row) => row.order_id)
        await check(tx, batch)
        return batch
      },
      { setup: readOnlySetup },
    )
    if (signal.aborted) return after
    if (ids.length < batchSize) return ''
    after = ids.at(-1) ?? ''
  }
  return after
}

function decidedStatement(s: string): string {
  return `select d.order_id from ${s}ledger_decisions d
    where d.decided_at >= $1::timestamptz and d.decided_at < $2::timestamptz and d.order_id is not null`
}

function openedStatement(s: string): string {
  return `select o.order_id from ${s}orders o where o.opened_at >= $1::timestamptz and o.opened_at < $2::timestamptz`
}
