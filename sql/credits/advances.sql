-- After the answer "Give the rest", billing grants a sale and takes back what the owner gave in advance.

-- The manual grants since a payment. The owner states only the sum, so `advanced` is the part of each that is taken to
-- be the advance: a grant of exactly that size, or else the earliest ones.
create or replace function /* schema */grants_since(account /* schema */credit_accounts, credit_name text, paid timestamptz, given bigint)
returns table (lot_id bigint, advanced numeric, remaining bigint, closed boolean)
language sql stable set search_path = pg_catalog, pg_temp as $$
  select l.lot_id, greatest(0, least(l.granted, given - (sum(l.granted) over (order by l.granted <> given, l.lot_id) - l.granted))), l.remaining, l.closed
  from /* schema */credit_entries e, lateral (select * from /* schema */credit_lots x where x.lot_id = e.lot_id offset 0) l
  where e.account_id = any (account.merged_ids || account.account_id) and e.credit = credit_name and e.kind = 'grant' and e.part = 1
    and e.recorded_at >= paid and e.key is not null and e.act_id is not null
$$;

-- Leaves the buyer the lots that they would have if the sale had been granted on time. Its own lots would then have
-- paid for their spends, so those go first, as far as the buyer has used the advance or credits that last longer. The
-- unspent advance goes next. It takes no more than the buyer has, and nothing twice.
--
-- An advance that expired unspent is not taken. Neither is one that stood in for lots of the sale that have expired:
-- an answer in the second month must not take that month's credits for the first one's.
create or replace function /* schema */take_back_advance(asked text, credit_name text, given bigint, given_key text, why text,
  sale_id text, lot_keys text[], paid timestamptz) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
declare
  account constant /* schema */credit_accounts := /* schema */lock_credit_account(asked, false);
  own record;
  manual record;
  due bigint;
  used numeric;
  own_lots jsonb;
begin
  perform /* schema */settle_credit_debt(account.account_id);
  select coalesce(sum(l.granted - l.revoked) filter (where l.closed), 0) as expired, array_agg(l.lot_id) filter (where u.is_usable) as ids,
    min(l.starts_at) filter (where u.is_usable) as starts_at, min(l.expires_at) filter (where u.is_usable) as expires_at into own
  from /* schema */credit_lots l, lateral (select l.remaining > 0 and not l.closed and l.starts_at <= /* schema */billing_time(statement_timestamp()) as is_usable) u
  where l.order_id = sale_id and l.credit = credit_name and l.lot_key = any (lot_keys);
  select coalesce(sum(least(g.advanced, g.remaining)) filter (where g.closed), 0) as expired, coalesce(sum(g.remaining) filter (where not g.closed), 0) as unspent,
    array_agg(g.lot_id) filter (where g.advanced > 0) as ids,
    coalesce(jsonb_agg(jsonb_build_object('lot', g.lot_id) order by g.advanced = 0, g.lot_id desc), '[]') as lots into manual
  from /* schema */grants_since(account, credit_name, paid, given) g;
  due := least(given - greatest(own.expired, manual.expired), (/* schema */owned_credits(asked, credit_name)).available);
  if due <= 0 or (/* schema */take_back_credits(asked, credit_name, due, given_key, null, null, false)).outcome <> 'done' then return; end if;
  select -sum(e.amount) into used from /* schema */credit_entries e, lateral (select * from /* schema */credit_lots x where x.lot_id = e.lot_id offset 0) l
  where e.account_id = any (account.merged_ids || account.account_id) and e.credit = credit_name and e.kind in ('spend', 'unspend')
    and e.recorded_at >= greatest(paid, own.starts_at) and e.act_id is null and not starts_with(coalesce(e.key, ''), 'taken-back:')
    and not l.free and (l.expires_at > own.expires_at or l.lot_id = any (manual.ids));
  select coalesce(jsonb_agg(to_jsonb(o) order by o.place), '[]') into own_lots from (
    select l.lot_id as lot, greatest(used, due - manual.unspent) - (sum(l.remaining) over earlier - l.remaining) as most, row_number() over earlier as place
    from /* schema */credit_lots l where l.lot_id = any (own.ids) window earlier as (order by l.expires_at, l.lot_id)) o;
  perform /* schema */withdraw_credits(account, credit_name, due, 'taken-back:' || given_key, why, 'billing', own_lots || manual.lots);
end $$;
