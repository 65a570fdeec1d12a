-- Generated from sql/ by "npm run migration". Edit the definitions there.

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

-- End of the generated section.
