/** A buyer's payments that `orders` ignored because they lack its tag, as when a deploy has dropped it from the checkout. */
import { formatMoney } from '../../base/core/money.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { sqlstateOf } from '../../base/postgres/sqlstate.ts'
import type { ResolvedConfig } from '../../library/config/options.ts'
import { ordersWorkflowName, tagKey } from '../../orders/rules/options/options.ts'
import { readReport } from '../../orders/rules/route/read-report.ts'
import { hasRows, queryTexts } from '../shared/row-values.ts'
import { takingsStory } from '../takings/lines.ts'

export interface UntaggedPayment {
  readonly id: string
  /** Such as `49.00 USD`. */
  readonly paid: string
}

/** The newest of these events that were ignored for that reason. With `creates`, the reason goes on, because a sale needs no tag. */
export function untaggedEvents(db: Database, eventKeys: readonly string[]): Promise<string[]> {
  const sql = `select event_key::text from ${db.schema}inbox_ignored i
    where event_key = any ($1::bigint[]) and reason ~ 'it has no ${tagKey} tag($|; (?!a sale needs none))' order by i.event_key desc limit 50`
  return queryTexts(db, sql, [eventKeys])
}

/** What those events show as paid, oldest first, unless it has been served or returned since. */
export async function untaggedPayments(
  db: Database,
  config: ResolvedConfig,
  eventKeys: readonly string[],
  actor: string,
): Promise<UntaggedPayment[]> {
  const found = new Map<string, UntaggedPayment>()
  for (const key of eventKeys.toReversed()) {
    const payment = await paymentIn(db, config, key, actor)
    if (payment !== null && !(await isExplained(db, payment.id))) found.set(payment.id, payment)
  }
  return [...found.values()]
}

/** Only the body has the amount, and reading it is logged. Null if it has expired, or this login may not read it. */
async function paymentIn(
  db: Database,
  { sources }: ResolvedConfig,
  key: string,
  actor: string,
): Promise<UntaggedPayment | null> {
  const s = db.schema
  const [row] = await db
    .query<{ provider: string; body: Uint8Array | null }>({
      text: `select provider, ${s}read_payload(event_key, 'explain a payment without its tag', $2) as body
        from ${s}inbox_events join ${s}sources using (source_id) where event_key = $1::bigint`,
      values: [key, actor],
    })
    .catch((error: unknown) => {
      // A standby cannot log the read.
      if (['42501', '25006'].includes(sqlstateOf(error) ?? '')) return []
      throw error
    })
  if (!row?.body) return null
  const own = [...sources.values()].find(({ source }) => source.provider === row.provider)
  const event = JSON.parse(new TextDecoder().decode(row.body)) as Parameters<typeof readReport>[0]
  const { payment } = readReport(event, own?.source.payments, false)
  if (payment?.status !== 'paid' || payment.amount === undefined) return null
  return { id: payment.id, paid: formatMoney(payment.amount) }
}

/** A checkout's event lacks the tag that its payment has. An event that fails for an order shows that the tag is there. */
function failsForOrder(db: Database, id: string): Promise<boolean> {
  const s = db.schema
  const sql = `select from ${s}events_of_sale(array[$1::text], '{}') e where $1 = any (e.ids) and e.event_key in (
    select event_key from (select event_key, workflow, order_id from ${s}inbox_dead
      union all select event_key, workflow, order_id from ${s}inbox_delayed) x
    where workflow = '${ordersWorkflowName}' and order_id is not null)`
  return hasRows(db, sql, [id]).catch((error: unknown) => {
    // Only a worker's login may search the bodies.
    if (sqlstateOf(error) === '42501') return false
    throw error
  })
}

async function isExplained(db: Database, id: string): Promise<boolean> {
  const s = db.schema
  const sql = `select from ${s}sources n where
    exists (select from ${s}ledger_payments p where (p.source_id, p.payment_id) = (n.source_id, $1))
    or exists (select from ${s}hand_deliveries h where (h.scope, h.object_id) = (n.provider, $1))`
  if ((await hasRows(db, sql, [id])) || (await failsForOrder(db, id))) return true
  const { lines } = await takingsStory(db, id, false)
  return lines.some(
    ({ kind, outcome }) =>
      kind === 'payment' && !['unclaimed', 'waiting', 'unexplained'].includes(outcome),
  )
}
