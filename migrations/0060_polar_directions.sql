-- Generated from sql/ by "npm run migration". Edit the definitions there.

create or replace function /* schema */polar_figures(event_type text, event jsonb, fetched jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  o jsonb := coalesce(event -> 'data', fetched);
  sale jsonb;
begin
  if event is null or event_type like 'subscription.%' then
    return jsonb_build_object('subscription', jsonb_build_object('status', o ->> 'status', 'endsAt', o ->> 'ends_at',
      'items', jsonb_build_array(jsonb_build_object('ids', array[o ->> 'product_id'], 'quantity', coalesce(o ->> 'seats', o ->> 'units', '1'),
        'isUsage', (select bool_and(p ->> 'amount_type' like 'metered%') from jsonb_path_query(o, '$.prices[*]') p))),
      'bills', (select jsonb_object_agg(b ->> 'id', b ->> 'status') from jsonb_path_query(o, '$.orders[*]') b)));
  end if;
  if event_type like 'order.%' then
    select jsonb_build_object('id', o ->> 'id', 'status', o ->> 'status', 'total', o ->> 'total_amount', 'currency', o ->> 'currency',
        'paidAt', o ->> 'created_at', 'subscription', o #>> '{subscription,id}', 'mergesLines', true,
        'balance', case when (o ->> 'total_amount')::numeric < 0 then -(o ->> 'total_amount')::numeric else (o ->> 'applied_balance_amount')::numeric end,
        'lines', jsonb_agg(jsonb_build_object('id', l ->> 'id', 'amount', l ->> 'amount', 'start', l ->> 'start_timestamp', 'end', l ->> 'end_timestamp',
          'quantity', case when l -> 'proration' = 'false' and price ->> 'amount_type' is distinct from 'fixed' then coalesce(o ->> 'seats', o ->> 'units') end,
          'ids', array[coalesce(price ->> 'product_id', case when l -> 'proration' = 'false' then o ->> 'product_id' end)],
          'isUsage', case when o ->> 'billing_reason' = 'subscription_meter_cycle' then true
            when price is not null then price ->> 'amount_type' like 'metered%'
            when (l ->> 'end_timestamp')::timestamptz > (o ->> 'created_at')::timestamptz then false end,
          -- Counts outrank the amount. But a charge for fewer seats may restart the period, and then bills them all.
          'sign', case when l -> 'proration' = 'false' then null when counts[2] > counts[1] then 1
            when l ->> 'label' like 'Remaining time on %' and (l ->> 'amount')::numeric <= 0 or (l ->> 'amount')::numeric < 0 then -1
            when counts is null then 1
            when (l ->> 'start_timestamp')::timestamptz > (o #>> '{subscription,current_period_start}')::timestamptz then -1 else 0 end,
          'isRecurring', o ->> 'subscription' is not null, 'isProration', l -> 'proration' = 'true',
          'isTrial', case when o ->> 'total_amount' <> '0' then false
            when o ->> 'billing_reason' = 'subscription_create' and not o @? '$.items[*] ? (@.product_price_id != null)' then true end)))
      into sale
      from jsonb_path_query(o, '$.items[*]') l
      cross join lateral (select regexp_match(l ->> 'label', '[(]([0-9]+) [^()]*\u2192 ([0-9]+) [^()]+[)][^()]*$')::numeric[]) labeled(counts)
      left join lateral (select p from (select jsonb_path_query(fetched, '$.prices[*]') union all select jsonb_path_query(fetched, '$.products[*].prices[*]')) listed(p)
        where p -> 'id' = l -> 'product_price_id' limit 1) prices(price) on true
      where coalesce(o ->> 'product_id', o ->> 'subscription') is not null;
  end if;
  return jsonb_build_object('sale', sale, 'returns', (select jsonb_agg(jsonb_build_object('kind', kind, 'id', r ->> 'id', 'status', r ->> 'status',
      'amount', (r ->> 'amount')::numeric + (r ->> 'tax_amount')::numeric, 'currency', r ->> 'currency',
      'parts', case when r ->> 'amount' = '0' then jsonb_build_array(jsonb_build_object('type', 'tax', 'amount', r ->> 'tax_amount')) end))
    from (select 'refund', o where event_type like 'refund.%' union all select 'refund', jsonb_path_query(fetched, '$.refunds[*]')
      union all select 'dispute', fetched where event_type like 'dispute.%'
      union all select 'dispute', jsonb_path_query(fetched, '$.disputes[*]')) returned(kind, r)));
end $$;

-- End of the generated section.
