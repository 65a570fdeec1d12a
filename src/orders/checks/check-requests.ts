/** Opens and closes the findings about refunds that are owed, or that exceed their requests. */
import { formatMoney, money } from '../../core/money.ts'
import { readOnlySetup } from '../../postgres/keyed-plans.ts'
import { discrepancy, type Discrepancy } from '../../reconciliation/findings/discrepancy.ts'
import type { SourceRun } from '../../reconciliation/schedule/source-run.ts'
import { finding } from '../../workflow/finding-kinds.ts'
import { isTemporary } from '../rules/requests/history.ts'
import { checkDismissals, type SeenFinding } from './check-dismissals.ts'
import { lostOperations, requestSumsSql } from './request-sums.ts'
import type { WaitingDeps } from './waiting-orders.ts'

interface Sum extends Readonly<Record<'order_id' | 'key' | 'amount' | 'currency', string>> {
  readonly kind: 'request_failed' | 'refund_excess'
  readonly source_id: number
  readonly requests: number
  readonly through: number
  readonly is_under_way: boolean
  readonly may_be_retried: boolean
  readonly reported_by: readonly string[]
}

const batchSize = 500

/** SQL for the orders whose requests {@link checkOldRequests} has not reached. */
export function uncheckedSql(s: string): string {
  return `select distinct order_id as id from ${s}order_requests
    where order_id > coalesce((select after_order from ${s}check_rotations where name = 'order-requests'), '') order by 1 limit ${batchSize}`
}

/**
 * Checks the orders beyond the highest id that it has reached, so the first run reads all requests, and one that runs
 * out of time is continued. Afterwards, an order is checked whenever its row is.
 */
export async function checkOldRequests(deps: WaitingDeps, run: SourceRun): Promise<void> {
  const { db } = deps
  const s = db.schema
  for (;;) {
    const rows = await db.query<{ id: string }>({ text: uncheckedSql(s) })
    const last = rows.at(-1)
    if (last === undefined) return
    await checkRequests(
      deps,
      run,
      rows.map(({ id }) => id),
    )
    await db.query({
      text: `insert into ${s}check_rotations values ('order-requests', $1) on conflict (name) do update set after_order = excluded.after_order`,
      values: [last.id],
    })
  }
}

export async function checkRequests(
  { db, orders, findings }: WaitingDeps,
  run: SourceRun,
  ids: readonly string[],
): Promise<void> {
  if (orders === null || ids.length === 0) return
  run.signal.throwIfAborted()
  const s = db.schema
  const { sums, known } = await db.transaction(
    async (tx) => ({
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
    }),
    { setup: readOnlySetup },
  )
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
function discrepancyOf({
  order_id: order,
  kind,
  key,
  requests,
  through,
  ...sum
}: Sum): Discrepancy {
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
