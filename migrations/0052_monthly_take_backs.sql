-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- Takes `need` credits for the negative line `minus` from the candidate lots, latest first, and returns what it could
-- not find. `taken` is the total so far, by lot id. Lots of the line's own product give units, so if the line was
-- priced at 3,000 credits a unit and the lot at 1,000, a need of 1,500 takes 500.
create or replace function /* schema */take_from_lots(minus /* schema */credit_lots, candidates bigint[], own_product_only boolean,
  inout need numeric, inout taken jsonb)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  lot record;
  amount bigint;
begin
  for lot in
    select l.lot_id::text as id, l.granted - l.refunded as kept, coalesce((taken ->> l.lot_id::text)::bigint, 0) as lost,
      case when own_product_only then coalesce(l.per_unit::numeric / minus.per_unit, 1) else 1 end as rate
    from /* schema */credit_lots l
    where l.lot_id = any (candidates) and l.granted > l.refunded and not l.superseded and (minus.old_rules or not l.trial)
      and (not own_product_only or (l.aliases || l.product) && (minus.aliases || minus.product))
    -- With monthly credits, what this change and later ones sold goes last. Otherwise more seats in mid-year would
    -- empty the last months of both sales, and leave the credits of both in the first.
    order by case when bool_or(isfinite(l.starts_at)) over () then (greatest(l.period_start, minus.period_start), l.order_id = minus.order_id) end,
      greatest(l.starts_at, l.period_start) desc, l.order_id desc, l.lot_key desc
  loop
    amount := least(lot.kept - lot.lost, round(need * lot.rate));
    taken := taken || jsonb_build_object(lot.id, lot.lost + amount);
    need := case when amount = round(need * lot.rate) then 0 else need - amount / lot.rate end;
    exit when need = 0;
  end loop;
end $$;

-- End of the generated section.
