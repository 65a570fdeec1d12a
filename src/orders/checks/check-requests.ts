/**
 * Opens and closes the findings about refunds that are owed, or that exceed their requests.
 *
 * `request_failed` opens if less has gone back than the requests asked for, and the order still
 * keeps the money. It waits up to 15 days for an unfinished request. `refund_excess` opens if the
 * refunds of a request and its retries exceed its amount. Neither opens beside an open finding of
 * its kind, and both close when the sums agree.
 */
import type { ResolvedOrders } from '../../library/config/orders.ts'
import { formatMoney, money } from '../../base/core/money.ts'
import type { Database } from '../../base/postgres/executor.ts'
import {
  discrepancy,
  type Discrepancy,
} from '../../recovery/reconciliation/findings/discrepancy.ts'
import type { SourceRun } from '../../recovery/reconciliation/schedule/source-run.ts'
import { finding } from '../rules/finding-kinds.ts'
import { inspectNow } from '../rules/rows/compare-with-ledger.ts'
import { openFailures } from '../rules/requests/failures.ts'
import { isTemporary, noHistory, readHistories } from '../rules/requests/history.ts'
import { lostOperations, requestSumsSql } from './request-sums.ts'
import type { OrdersCheckSetup } from '../with-orders.ts'
import { inSnapshot } from '../../base/postgres/transactions.ts'
import { storedValues } from '../../base/postgres/stored-values.ts'
import type { CheckRun } from '../../recovery/reconciliation/checks/runner.ts'
import type { Batch } from '../../recovery/reconciliation/checks/check.ts'
import { batchSize } from '../../recovery/reconciliation/checks/select.ts'
import { closeSql, resumeDismissalSql } from '../../base/core/finding-states.ts'

interface Sum extends Readonly<Record<'order_id' | 'key' | 'amount' | 'currency', string>> {
  readonly kind: 'request_failed' | 'refund_excess'
  readonly source_id: number
  readonly requests: number
  readonly through: number
  readonly is_under_way: boolean
  readonly may_be_retried: boolean
  readonly reported_by: readonly string[]
}

type SeenFinding = Readonly<Record<'id' | 'order_id' | 'state' | 'times_seen', string>>

/**
 * Checks the orders beyond the highest id that it has reached, so the first run reads all requests, and one that runs
 * out of time is continued. Afterwards, an order is checked whenever its row is.
 */
export function checkOldRequests(deps: OrdersCheckSetup, check: CheckRun): Promise<void> {
  return check.visit(unchecked(deps.db), (ids) => checkRequests(deps, check.run, ids))
}

async function* unchecked(db: Database): AsyncGenerator<Batch> {
  const position = storedValues.requestsAfter
  const text = `select distinct order_id as id from ${db.schema}order_requests
    where order_id > coalesce(${position.sql(db.schema)}, '') order by 1 limit ${batchSize}`
  for (;;) {
    const ids = (await db.query<{ id: string }>({ text })).map(({ id }) => id)
    const last = ids.at(-1)
    if (last === undefined) return
    yield {
      ids,
      save: (tx) => position.save(db, last, tx),
      ...(ids.length === batchSize && { rest: 'due' }),
    }
  }
}

export async function checkRequests(
  { db, orders, findings }: OrdersCheckSetup,
  run: SourceRun,
  ids: readonly string[],
): Promise<void> {
  if (ids.length === 0) return
  run.signal.throwIfAborted()
  const s = db.schema
  const { sums, known } = await inSnapshot(db, async (tx) => ({
    sums: await tx.query<Sum>({
      text: requestSumsSql(
        s,
        `select distinct order_id from ${s}order_requests where order_id = any ($2::text[]) and kind = 'refund'`,
      ),
      values: [await lostOperations(tx, orders, ids), ids],
    }),
    known: await tx.query<SeenFinding & { kind: string; is_postponed: boolean | null }>({
      text: `select finding_id::text as id, kind, order_id, state, times_seen::text, ${isTemporary} as is_postponed
          from ${s}findings where order_id = any ($1::text[]) and kind in ('request_failed', 'refund_excess')`,
      values: [ids],
    }),
  }))
  const idOf = (each: { kind: string; order_id: string }): string =>
    findings.id(each.kind, 'app', `requests:${each.order_id}`)
  const found = sums
    .filter((each) => !each.is_under_way && each.reported_by.every((id) => id === idOf(each)))
    .map(discrepancyOf)
  const holding = new Set(sums.map(idOf))
  const resolved = known
    .filter(({ state }) => state === 'open' || state === 'repairing')
    .filter((each) => each.id === idOf(each) && !holding.has(each.id))
    .map(({ id }) => ({ id, because: 'the refunds and the requests agree' }))
  run.count(await findings.write({ found, resolved }))
  const postponed = known.filter(
    (each) => each.is_postponed && each.kind === 'request_failed' && each.id !== idOf(each),
  )
  await checkDismissals(db, orders, postponed)
}

/** It has another id than the rules' finding of its kind, so that a fault in the rules cannot close it. */
function discrepancyOf(sum: Sum): Discrepancy {
  const { order_id: order, kind, key, requests, through } = sum
  const amount = formatMoney(money(sum.amount, sum.currency))
  const doubt = sum.may_be_retried ? ', unless an equal request that failed too was its retry' : ''
  const figures =
    kind === 'request_failed'
      ? {
          request: 'refund',
          reason: `${amount} was requested and has not gone back${doubt}`,
          requests,
          through,
        }
      : { excess: amount, reason: 'more was refunded than requested' }
  return discrepancy(finding(kind, `requests:${order}`, { order, key, ...figures }), {
    orderId: order,
    sourceId: sum.source_id,
  })
}

/**
 * Keeps a dismissed `request_failed` ready for the end of its dismissal. Decisions close only open findings, and close
 * them although a dismissed failure is left. The end would then report a retried failure, or miss an owed one.
 * `findings` are the rules' own, with a temporary dismissal. One that a decision has found again since is left alone.
 */
async function checkDismissals(
  db: Database,
  orders: ResolvedOrders,
  findings: readonly SeenFinding[],
): Promise<void> {
  for (const { id, order_id: order, state, times_seen: timesSeen } of findings) {
    const [inspected] = await inspectNow(db, orders.rows, [order])
    if (inspected === undefined) continue
    const history = (await readHistories(db, orders, [order])).get(order) ?? noHistory
    const lasting = { ...history, dismissed: history.dismissed.filter(({ isKept }) => isKept) }
    const failures = openFailures(inspected.facts, inspected.row, lasting)
    // A finding that 0.6.0 has closed stays closed.
    const isOwed = failures.some(({ needsRetry }) => needsRetry || state !== 'closed')
    if (isOwed !== (state === 'closed')) continue
    const change = isOwed ? resumeDismissalSql(db.schema) : closeSql(db.schema)
    await db.query({
      text: `${change} where finding_id = $1::uuid and state = $2 and times_seen = $3::bigint`,
      values: [id, state, timesSeen],
    })
  }
}
