/** A customer's orders, subscriptions, payments, refunds, credits and messages, newest first. */
import type { Database, Row } from '../../postgres/executor.ts'
import { refundsSql } from '../ledger/export.ts'
import type { CustomerMatch } from './find-customer.ts'

/** The most rows of each list. */
export const activityLimit = 100

/** The newest events that name the customer or belong to their orders. */
export async function recentEventKeys(
  db: Database,
  { orderIds, eventKeys }: CustomerMatch,
): Promise<string[]> {
  const rows = await db.query<{ key: string }>({
    text: `select event_key::text as key from (
        select d.event_key from unnest($1::text[]) k(id)
        cross join lateral (select event_key from ${db.schema}ledger_decisions where order_id = k.id offset 0) d
        union select unnest($2::bigint[])) e
      where event_key is not null order by event_key desc limit 10`,
    values: [orderIds, eventKeys],
  })
  return rows.map(({ key }) => key)
}

/** Reads the lists by name, in the shape that the API returns. */
export async function customerActivity(
  db: Database,
  { orderIds, subjects }: CustomerMatch,
): Promise<Record<string, Row[]>> {
  const s = db.schema
  const source = `concat_ws(':', n.provider, n.provider_account, n.environment) as source`
  const mine = (rows: string): string =>
    `unnest($1::text[]) k(id) cross join lateral (select * from ${rows} r where r.order_id = k.id offset 0) t`
  const list = (text: string, keys = orderIds): Promise<Row[]> =>
    db.query({ text: `${text} limit ${activityLimit}`, values: [keys] })
  const lists = {
    orders:
      list(`select order_id, workflow, state, coalesce(w.entitles, false) as entitles, opened_at
      from ${mine(`${s}orders`)} left join ${s}workflow_states w using (workflow, state) order by opened_at desc`),
    subscriptions: list(`select t.object_id as subscription_id, ${source}, order_id, o.state,
        (select max(valid_until) from ${s}entitlements e where e.order_id = t.order_id and e.active) as access_until
      from ${mine(`${s}looked_at`)} join ${s}sources n using (source_id) join ${s}orders o using (order_id)
      where t.kind = 'subscription' order by o.opened_at desc`),
    payments:
      list(`select payment_id, source, order_id, amount::text, currency, applied, recorded_at
      from ${mine(`${s}payments`)} order by recorded_at desc`),
    refunds:
      list(`select refund_id, effect_type, order_id, amount::text, currency, reversed, recorded_at
      from ${mine(`(${refundsSql(s)})`)} order by recorded_at desc`),
    credits: list(
      `select subject, credit, balance::text, frozen::text, upcoming::text
      from ${s}credit_balances where subject = any ($1::text[]) order by subject, credit`,
      subjects,
    ),
    messages: list(`select operation_id::text, name, destination, state, created_at
      from ${mine(`${s}outbox_operations`)} order by sequence desc`),
  }
  return Object.fromEntries(
    await Promise.all(
      Object.entries(lists).map(async ([name, rows]) => [name, await rows] as const),
    ),
  )
}
