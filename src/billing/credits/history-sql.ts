/**
 * The statement behind `history`. It reads only the span of time that one page needs, so its cost does
 * not grow with the account's age.
 *
 * It takes the subject, the credit or null, the cursor's time in microseconds and its place, and a
 * number of entries. An event's place is twice its entry's id, plus one for the expiry of that entry's lot.
 * Every row has `since`, the start of the span. It is null if the span reaches back to the beginning.
 */
import { presentSubject } from '../../postgres/present-subject.ts'
import { isoTimeSql } from './reads.ts'

const before = `timestamptz 'epoch' + $3::text::bigint * interval '1 microsecond'`
const cursor = `(${before}, $4::text::bigint)`
const most = '$5::text::int'
const since = `coalesce((select at from span), '-infinity')`
const inSpan = (time: string): string => `${time} between ${since} and ${before}`
const microseconds = (time: string): string => `(extract(epoch from ${time}) * 1000000)::bigint`

/** `span` starts at the oldest of the `most` newest spends and grants before the cursor. */
const spanSql = (s: string): string => `
  account as (select account_id, merged_ids || account_id as ids from ${s}credit_accounts where subject = ${presentSubject(s, '$1::text')}),
  names(credit) as (
    select coalesce($2::text collate "C", (select min(l.credit) from ${s}credit_lots l where l.account_id = a.account_id)) from account a
    union all
    select (select min(l.credit) from ${s}credit_lots l where l.account_id = a.account_id and l.credit > n.credit)
    from account a, names n where n.credit is not null and $2::text is null),
  credits as materialized (select a.*, n.credit from account a, names n where n.credit is not null),
  newest as materialized (
    select e.* from credits c, unnest(c.ids) id, unnest(array['spend', 'unspend', 'grant']) k, lateral (
      select * from ${s}credit_entries e
      where e.account_id = id and e.credit = c.credit and e.kind = k and e.part = 1
        and e.recorded_at <= ${before} and (e.recorded_at, 2 * e.entry_id) < ${cursor}
      order by e.recorded_at desc, e.entry_id desc limit ${most}) e),
  span as materialized (select recorded_at as at from newest order by 1 desc offset ${most} - 1 limit 1)`

/** `booked` has the grants and take-backs of each lot with an event in the span, and of the lots that share that event. */
const bookedSql = (s: string): string => `
  live as materialized (
    select l.* from credits c, lateral (select lot_id, credit, remaining, repaid, closed, expires_at from ${s}credit_lots l
      where l.account_id = c.account_id and l.credit = c.credit and l.live offset 0) l),
  touched as materialized (
    select l.lot_id, l.account_id, l.credit, l.order_id, l.expires_at from ${s}credit_lots l where l.lot_id = any (array(
      select e.lot_id from credits c, lateral (
        select e.lot_id from ${s}credit_entries e where e.account_id = any (c.ids) and e.credit = c.credit
          and e.kind in ('grant', 'revoke', 'restore') and e.part = 1 and ${inSpan('e.recorded_at')}
        union all select l.lot_id from ${s}credit_lots l where l.account_id = c.account_id and l.credit = c.credit
          and l.starts_at > '-infinity' and ${inSpan('l.starts_at')}
        union all select l.lot_id from ${s}credit_lots l where l.account_id = c.account_id and l.credit = c.credit
          and l.expires_at < 'infinity' and ${inSpan('l.expires_at')}) e))),
  needed as (
    select lot_id from touched
    union select lot_id from live where not closed and expires_at <= ${s}billing_time()
    union select l.lot_id from (select distinct account_id, credit, order_id from touched where order_id is not null) t, lateral (
      select lot_id, account_id, credit from ${s}credit_lots l where l.order_id = t.order_id offset 0) l
      where l.account_id = t.account_id and l.credit = t.credit
    union select l.lot_id from (select distinct account_id, credit, expires_at from touched where expires_at < ${since}) t, lateral (
      select lot_id from ${s}credit_lots l where l.account_id = t.account_id and l.credit = t.credit
        and l.expires_at = t.expires_at and l.expires_at < 'infinity' offset 0) l),
  booked as materialized (
    select e.entry_id, e.credit, e.amount, e.key, e.recorded_at, l.order_id, l.lot_id, l.starts_at, l.expires_at, l.remaining,
      e.kind = 'grant' as is_grant, not (l.closed or l.frozen) as pays_debt,
      case when l.free then 'free plan' else (select o.reason from ${s}operator_acts o where o.act_id = e.act_id) end as reason,
      case when e.recorded_at < l.starts_at then 'grant' else e.kind end as kind
    from needed n, lateral (select * from ${s}credit_lots x where x.lot_id = n.lot_id offset 0) l,
      lateral (select * from ${s}credit_entries x where x.lot_id = n.lot_id and x.kind in ('grant', 'revoke', 'restore') and x.part = 1 offset 0) e)`

/** The statement for a schema prefix. */
export const historySql = (s: string): string => `with recursive ${spanSql(s)}, ${bookedSql(s)},
  debts as (select credit, sum(greatest(-remaining, 0) - repaid) as debt from live group by credit),
  -- What paid off debt did not expire. A lot that expired since the last write has not booked that yet.
  expired as (
    select b.*, least(b.remaining, case when b.pays_debt then greatest(0, sum(b.remaining) filter (where b.pays_debt)
      over (partition by b.credit order by b.expires_at, b.lot_id) - d.debt) end) as lost
    from booked b left join debts d using (credit) where b.is_grant and b.remaining > 0 and b.expires_at <= ${s}billing_time()),
  events as (
    select e.recorded_at as at, 2 * e.entry_id as place, e.credit, e.kind, e.key, null as reason, null as order_id,
      case when e.key is null then e.amount else (select sum(p.amount) from ${s}credit_entries p
        where p.account_id = e.account_id and p.credit = e.credit and p.key = e.key and p.kind = e.kind) end as amount
    from newest e where e.kind <> 'grant' and e.recorded_at >= ${since}
    union all
    select min(greatest(recorded_at, starts_at)), 2 * min(entry_id), credit, kind, min(key), min(reason),
      case when min(order_id) = max(order_id) then min(order_id) end, sum(amount) from booked
    where starts_at <= ${s}billing_time()
    group by credit, kind, case when kind = 'grant' then coalesce(order_id, lot_id::text) end,
      case when kind <> 'grant' then recorded_at when recorded_at < starts_at then starts_at end
    union all
    select max(greatest(expires_at, recorded_at)), 2 * max(entry_id) + 1, credit, 'expire', null, null, null, -sum(lost)
    from expired group by credit, expires_at)
  select (select ${microseconds('at')}::text from span) as since, p.line, p.cursor from (select) one left join (
    select at, place, ${microseconds('at')} || '.' || place as cursor,
      json_build_object('at', ${isoTimeSql('at')}, 'credit', credit, 'kind', kind, 'amount', amount, 'key', key, 'reason', reason,
        'order', order_id)::text as line
    from events where amount <> 0 and at >= ${since} and (at, place) < ${cursor} order by at desc, place desc limit ${most}) p on true
  order by p.at desc, p.place desc`
