/** The product and the cause of a credit history's entries. Nothing stores a cause, so it is derived from the sales. */
import { mergedSubjectsSql, rowsOfSubjectsSql } from '../overview.ts'
import type { Queryable } from './call.ts'

/**
 * Joins `label.product`, `label.cause` and `label.reason` to the row `v` of `credit_events`. The cause `sale`
 * stands for a value of {@link saleKinds}.
 */
export const labelSql = (s: string): string => `left join lateral (
    select case when v.kind = 'expire' then ${soleProduct(s, `x.account_id = l.account_id and x.expires_at = l.expires_at and x.expires_at < 'infinity' and x.remaining > 0`)}
        when v.order_id is not null then ${soleProduct(s, 'x.order_id = v.order_id')} end as product,
      case when v.kind in ('expire', 'unspend') then null
        when v.kind = 'grant' and l.free then 'free'
        when v.kind = 'grant' and v.order_id is not null then 'sale'
        when e.act_id is not null then 'manual'
        when v.kind in ('revoke', 'restore') then ${takeBackCause(s)} end as cause,
      case when v.kind = 'spend' and starts_with(v.key, 'taken-back:')
        then (select h.reason from ${s}credit_history h where h.entry_id = e.entry_id) else v.reason end as reason
    from ${s}credit_entries e, lateral (select * from ${s}credit_lots x where x.lot_id = e.lot_id offset 0) l
    where e.entry_id = v.place / 2 offset 0) label on true`

/** One entry can cover several products, as when a checkout had two packs. It then names none. */
const soleProduct = (s: string, lots: string): string =>
  `(select case when count(x.product) = count(*) and min(x.product) = max(x.product) then min(x.product) end
    from ${s}credit_lots x where ${lots} and x.credit = v.credit and x.granted > 0)`

/** Null if several things have taken from the lot `l`, because the entry does not say which one it was. */
const takeBackCause = (s: string): string =>
  `(select case when count(*) = 1 then min(cause) end from (
      select f.effect_type::text collate "default" as cause from ${s}fulfillment_effects f
        where f.order_id = l.order_id and (f.effect_type = 'refund' or f.effect_type = 'dispute' and f.data ->> 'status' = 'lost')
      union select 'trial' where l.superseded
      union select 'change' from ${s}credit_lots x where x.account_id = l.account_id and x.credit = l.credit and x.reduces > 0
        and (x.order_id = l.order_id or x.subscription_id = l.subscription_id and x.period_end = l.period_end)) causes)`

/** What each of the subject's sales billed, by order: `purchase`, `trial`, `subscription`, `renewal` or `change`. */
export async function saleKinds(
  s: string,
  q: Queryable,
  subject: string,
): Promise<Map<string, string>> {
  const rows = await q.query<{ order_id: string; kind: string }>({
    text: `select o.order_id, case when e.data ->> 'reason' <> 'period' then e.data ->> 'reason'
        when row_number() over (partition by e.data ->> 'subscription', e.data ->> 'reason' order by e.data ->> 'paidAt', e.decision_id) = 1
        then 'subscription' else 'renewal' end as kind
      from ${rowsOfSubjectsSql(s, 'orders', mergedSubjectsSql(s, '$1::text'))} o cross join lateral (
        select * from ${s}fulfillment_effects e where e.order_id = o.order_id and e.effect_type = 'sale' and e.data ? 'lines' offset 0) e
      where o.workflow like 'billing-%-sale'`,
    values: [subject],
    repeated: true,
  })
  return new Map(rows.map(({ order_id: id, kind }) => [id, kind]))
}
