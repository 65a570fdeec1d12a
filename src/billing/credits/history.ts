/** A subject's credit history as its account page shows it: one entry per event, however many lots it touched. */
import { presentSubject } from '../../postgres/present-subject.ts'
import type { Queryable } from './call.ts'
import { checkedName, invalidCredit } from './input.ts'
import { isoTimeSql } from './reads.ts'

/** Which page to read. */
export interface HistoryRequest<Credit extends string = string> {
  readonly subject: string
  /** Default: all credits. */
  readonly credit?: Credit | undefined
  /** From 1 to 1,000. Default: 50. */
  readonly limit?: number | undefined
  /** From the previous page. */
  readonly cursor?: string | null | undefined
}

/** One page, newest first. */
export interface HistoryPage<Credit extends string = string> {
  readonly entries: readonly {
    /** ISO 8601. */
    readonly at: string
    readonly credit: Credit
    readonly kind: 'grant' | 'spend' | 'unspend' | 'revoke' | 'restore' | 'expire'
    /** Negative if the balance fell. */
    readonly amount: number
    /** Of a spend or a manual grant. */
    readonly key: string | null
    /** Of a manual grant, or `free plan`. */
    readonly reason: string | null
    /** The sale that granted or took back the credits, as `overview` lists it. */
    readonly order: string | null
  }[]
  /** Null on the last page. */
  readonly cursor: string | null
}

/** @throws HookledgerError HKL_CREDIT_INVALID */
export async function historyOf(
  schema: string,
  q: Queryable,
  { subject, credit, limit = 50, cursor }: HistoryRequest,
): Promise<HistoryPage> {
  if (!(Number.isInteger(limit) && limit >= 1 && limit <= 1000))
    throw invalidCredit('the limit is not an integer from 1 to 1000: pass one, or omit it')
  const position = /^(\d{1,16})\.(\d{1,18})$/.exec(String(cursor ?? '9000000000000000.0'))
  if (position === null) throw invalidCredit('the cursor is invalid: request the first page again')
  const rows = await q.query<{ line: string; cursor: string }>({
    text: historySql(schema),
    values: [checkedName(subject, 'subject'), credit ?? null, ...position.slice(1), `${limit + 1}`],
  })
  return {
    entries: rows.slice(0, limit).map(({ line }) => JSON.parse(line) as HistoryPage['entries'][0]),
    cursor: rows.length > limit ? (rows[limit - 1]?.cursor ?? null) : null,
  }
}

/** An event's place is its time and twice its entry's id, plus one for the expiry of that entry's lot. */
function historySql(s: string): string {
  const before = `timestamptz 'epoch' + $3::text::bigint * interval '1 microsecond'`
  const ofCredit = `($2::text is null or e.credit = $2::text)`
  return `with account as (
      select merged_ids || account_id as ids from ${s}credit_accounts where subject = ${presentSubject(s, '$1::text')}),
    booked as (
      select e.entry_id, e.credit, e.amount, e.key, e.recorded_at, l.order_id, l.lot_id, l.starts_at, l.expires_at, l.remaining, l.repaid,
        e.kind = 'grant' as is_grant, not (l.closed or l.frozen) as pays_debt,
        case when l.free then 'free plan' else (select o.reason from ${s}operator_acts o where o.act_id = e.act_id) end as reason,
        case when e.recorded_at < l.starts_at then 'grant' else e.kind end as kind
      from account a join ${s}credit_entries e on e.account_id = any (a.ids) and e.part = 1 and e.kind in ('grant', 'revoke', 'restore')
      cross join lateral (select * from ${s}credit_lots x where x.lot_id = e.lot_id offset 0) l where ${ofCredit}),
    debts as (
      select l.credit, sum(greatest(-l.remaining, 0) - l.repaid) as debt
      from account a join ${s}credit_lots l on l.account_id = any (a.ids) and l.live group by l.credit),
    -- What paid off debt did not expire. A lot that expired since the last write has not booked that yet.
    expired as (
      select b.*, least(b.remaining, case when b.pays_debt then greatest(0, sum(b.remaining) filter (where b.pays_debt)
        over (partition by b.credit order by b.expires_at, b.lot_id) - d.debt) end) as lost
      from booked b left join debts d using (credit) where b.is_grant and b.remaining > 0 and b.expires_at <= ${s}billing_time()),
    events as (
      select e.recorded_at as at, 2 * e.entry_id as place, e.credit, e.kind, e.key, null as reason, null as order_id,
        (select sum(p.amount) from ${s}credit_entries p
          where p.account_id = e.account_id and p.credit = e.credit and p.key = e.key and p.kind = e.kind) as amount
      from account a, unnest(a.ids) id, unnest(array['spend', 'unspend']) k, lateral (
        select * from ${s}credit_entries e
        where e.account_id = id and e.kind = k and e.part = 1 and ${ofCredit}
          and e.recorded_at <= ${before} and (e.recorded_at, 2 * e.entry_id) < (${before}, $4::text::bigint)
        order by e.recorded_at desc, e.entry_id desc limit $5::text::int) e
      union all
      select min(greatest(recorded_at, starts_at)), 2 * min(entry_id), credit, kind, min(key), min(reason),
        case when min(order_id) = max(order_id) then min(order_id) end, sum(amount) from booked
      where starts_at <= ${s}billing_time()
      group by credit, kind, case when kind = 'grant' then coalesce(order_id, lot_id::text) end,
        case when kind <> 'grant' then recorded_at when recorded_at < starts_at then starts_at end
      union all
      select max(greatest(expires_at, recorded_at)), 2 * max(entry_id) + 1, credit, 'expire', null, null, null, -sum(lost)
      from expired group by credit, expires_at)
    select json_build_object('at', ${isoTimeSql('at')}, 'credit', credit, 'kind', kind, 'amount', amount, 'key', key, 'reason', reason,
        'order', order_id)::text as line,
      (extract(epoch from at) * 1000000)::bigint || '.' || place as cursor
    from events where amount <> 0 and (at, place) < (${before}, $4::text::bigint) order by at desc, place desc limit $5::text::int`
}
