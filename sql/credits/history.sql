-- A subject's credit history as its account page shows it: one event, however many lots it touched.

-- The lots that have a grant, take-back, start or expiry in a span of time, and the lots that share one of those events.
create or replace function /* schema */lots_in_span(account /* schema */credit_accounts, credits text[], since timestamptz, until timestamptz)
returns setof bigint language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query with touched as materialized (
    select l.lot_id, l.credit, l.order_id, l.expires_at from /* schema */credit_lots l where l.lot_id = any (array(
      -- One probe per credit and kind. With arrays in the condition, the scan would pass over all of the account's spends.
      select e.lot_id from unnest(account.merged_ids || account.account_id) id, unnest(credits) c, unnest('{grant,revoke,restore}'::text[]) k, lateral (
        select x.lot_id from /* schema */credit_entries x
        where x.account_id = id and x.credit = c and x.kind = k and x.part = 1 and x.recorded_at between since and until offset 0) e
      union all select x.lot_id from /* schema */credit_lots x where x.account_id = account.account_id and x.credit = any (credits)
        and x.starts_at > '-infinity' and x.starts_at between since and until
      union all select x.lot_id from /* schema */credit_lots x where x.account_id = account.account_id and x.credit = any (credits)
        and x.expires_at < 'infinity' and x.expires_at between since and until)))
  select t.lot_id from touched t
  -- The lots of one sale are one grant.
  union select l.lot_id from /* schema */credit_lots l where l.order_id = any (array(select t.order_id from touched t))
    and l.account_id + 0 = account.account_id and l.credit = any (credits)
  -- Lots with one expiry are one event. It is in the span if one of them was recorded there after it had expired.
  union select l.lot_id from (select distinct t.credit, t.expires_at from touched t where t.expires_at < since) t, lateral (
    select x.lot_id from /* schema */credit_lots x
    where x.account_id = account.account_id and x.credit = t.credit and x.expires_at = t.expires_at and x.expires_at < 'infinity' offset 0) l
  -- Lots that expired since the last write decide together how much of each pays off debt.
  union select l.lot_id from /* schema */credit_lots l where l.account_id = account.account_id and l.credit = any (credits) and l.live
    and not l.closed and l.expires_at <= /* schema */billing_time();
end $$;

-- Up to `most` events before a cursor, newest first. The cursor is a time and a place. An event's place is twice its
-- entry's id, plus one for the expiry of that entry's lot.
-- It reads only the span back to the `most` newest spends and grants, so its cost does not grow with the account's age.
-- That span can hold fewer events. If older ones may exist, a last row without a kind has the cursor to continue from.
create or replace function /* schema */credit_events(asked text, credit_name text, until timestamptz, until_place bigint, most integer)
returns table (at timestamptz, place bigint, credit text, kind text, amount numeric, key text, reason text, order_id text)
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
#variable_conflict use_column
declare
  account constant /* schema */credit_accounts := /* schema */find_credit_account(asked);
  credits text[] := '{}';
  next_credit text := coalesce(credit_name, (select min(l.credit) from /* schema */credit_lots l where l.account_id = account.account_id));
  newest /* schema */credit_entries[];
  since timestamptz;
begin
  -- One probe per credit, where `distinct` would read every lot.
  while next_credit is not null loop
    credits := credits || next_credit;
    exit when credit_name is not null;
    next_credit := (select min(l.credit) from /* schema */credit_lots l where l.account_id = account.account_id and l.credit > next_credit);
  end loop;
  newest := array(
    select n.entry from unnest(account.merged_ids || account.account_id) id, unnest(credits) c, unnest('{spend,unspend,grant}'::text[]) k, lateral (
      select e as entry from /* schema */credit_entries e
      where e.account_id = id and e.credit = c and e.kind = k and e.part = 1 and e.recorded_at <= until and (e.recorded_at, 2 * e.entry_id) < (until, until_place)
      order by e.recorded_at desc, e.entry_id desc limit most) n
    order by (n.entry).recorded_at desc, (n.entry).entry_id desc);
  since := coalesce(newest[most].recorded_at, '-infinity');
  return query with booked as materialized (
    select e.entry_id, e.credit, e.amount, e.key, e.recorded_at, l.order_id, l.lot_id, l.starts_at, l.expires_at, l.remaining,
      e.kind = 'grant' as is_grant, not (l.closed or l.frozen) as pays_debt,
      case when l.free then 'free plan' else (select o.reason from /* schema */operator_acts o where o.act_id = e.act_id) end as reason,
      case when e.recorded_at < l.starts_at then 'grant' else e.kind end as kind
    from /* schema */lots_in_span(account, credits, since, until) id,
      lateral (select * from /* schema */credit_lots x where x.lot_id = id offset 0) l,
      lateral (select * from /* schema */credit_entries x where x.lot_id = id and x.kind in ('grant', 'revoke', 'restore') offset 0) e
    where e.part = 1),
  debts as (
    select l.credit, sum(greatest(-l.remaining, 0) - l.repaid) as debt
    from /* schema */credit_lots l where l.account_id = account.account_id and l.credit = any (credits) and l.live group by l.credit),
  -- What paid off debt did not expire. A lot that expired since the last write has not booked that yet.
  expired as (
    select b.*, least(b.remaining, case when b.pays_debt then greatest(0, sum(b.remaining) filter (where b.pays_debt)
      over (partition by b.credit order by b.expires_at, b.lot_id) - d.debt) end) as lost
    from booked b left join debts d using (credit) where b.is_grant and b.remaining > 0 and b.expires_at <= /* schema */billing_time()),
  events as (
    select e.recorded_at as at, 2 * e.entry_id as place, e.credit, e.kind,
      -- A day's total has no key, and no further parts.
      case when e.key is null then e.amount else (select sum(p.amount) from /* schema */credit_entries p
        where p.account_id = e.account_id and p.credit = e.credit and p.key = e.key and p.kind = e.kind) end as amount,
      e.key, null as reason, null as order_id
    from unnest(newest) e where e.kind <> 'grant' and e.recorded_at >= since
    union all
    select min(greatest(recorded_at, starts_at)), 2 * min(entry_id), credit, kind, sum(amount), min(key), min(reason),
      case when min(order_id) = max(order_id) then min(order_id) end from booked
    where starts_at <= /* schema */billing_time()
    group by credit, kind, case when kind = 'grant' then coalesce(order_id, lot_id::text) end,
      case when kind <> 'grant' then recorded_at when recorded_at < starts_at then starts_at end
    union all
    select max(greatest(expires_at, recorded_at)), 2 * max(entry_id) + 1, credit, 'expire', -sum(lost), null, null, null
    from expired group by credit, expires_at
    union all
    select since, 0, null, null, null, null, null, null where since > '-infinity')
  select at, place, credit collate "default", kind collate "default", amount, key collate "default", reason, order_id collate "default" from events
  where amount is distinct from 0 and at >= since and (at, place) < (until, until_place) order by 1 desc, 2 desc limit most;
end $$;
