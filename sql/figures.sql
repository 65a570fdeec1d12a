-- Reads amounts from stored provider bodies. The money checks use these, so they share no code with billing.

create or replace function /* schema */stripe_figures(event_type text, event jsonb, fetched jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  o jsonb := event #> '{data,object}';
  sale jsonb;
begin
  if event is null or event_type in ('customer.subscription.created', 'customer.subscription.updated') then
    o := coalesce(o, fetched);
    return (select jsonb_build_object('subscription', jsonb_build_object('status', o ->> 'status',
        'pause', o #>> '{pause_collection,behavior}',
        'endsAt', coalesce(o ->> 'cancel_at', case when o -> 'cancel_at_period_end' = 'true'
          then greatest(o ->> 'current_period_end', max(i ->> 'current_period_end')) end),
        'items', jsonb_agg(jsonb_build_object('quantity', coalesce(i ->> 'quantity', '1'),
          'ids', array[p ->> 'lookup_key', p ->> 'id', coalesce(p #>> '{product,id}', p ->> 'product')],
          'isUsage', coalesce(p #>> '{recurring,usage_type}', p ->> 'usage_type') = 'metered')),
        'bills', (select jsonb_object_agg(b ->> 'id', b ->> 'status') from jsonb_path_query(o, '$.recent_invoices[*]') b)))
      from jsonb_path_query(o, '$.items.data[*]') i, coalesce(nullif(i -> 'price', 'null'), i -> 'plan') p
      where i -> 'deleted' is distinct from 'true');
  end if;
  if event_type = 'invoice.paid' or event_type like 'checkout.session.%' then
    select jsonb_build_object('id', o ->> 'id', 'status', coalesce(o ->> 'payment_status', o ->> 'status'),
        'total', coalesce(o ->> 'amount_total', o ->> 'total'), 'currency', o ->> 'currency',
        'paidAt', case when event_type = 'invoice.paid' then o #>> '{status_transitions,paid_at}' else event ->> 'created' end,
        'subscription', coalesce(o #>> '{parent,subscription_details,subscription,id}', o #>> '{parent,subscription_details,subscription}',
          o #>> '{subscription,id}', o ->> 'subscription'),
        'isRepeat', fetched ->> 'checkout' is not null or o ->> 'mode' <> 'payment',
        'balance', case when o ->> 'ending_balance' is not null
          then least(0, (o ->> 'starting_balance')::numeric) - least(0, (o ->> 'ending_balance')::numeric) end,
        'lines', jsonb_agg(jsonb_build_object('id', l ->> 'id', 'amount', coalesce(l ->> 'amount_subtotal', l ->> 'amount'),
          'total', l ->> 'amount_total', 'quantity', coalesce(l ->> 'quantity', '1'),
          'start', l #>> '{period,start}', 'end', l #>> '{period,end}',
          'ids', array[l #>> '{price,lookup_key}', coalesce(l #>> '{price,id}', l #>> '{pricing,price_details,price,id}', l #>> '{pricing,price_details,price}')],
          'isUsage', l #>> '{price,recurring,usage_type}' = 'metered',
          'isRecurring', case when l #>> '{price,recurring,interval}' is not null then true when l #>> '{price,type}' = 'one_time' then false end,
          'isProration', coalesce(l #> '{parent,subscription_item_details,proration}', l #> '{parent,invoice_item_details,proration}', l -> 'proration') = 'true',
          'isTrial', (l #>> '{period,start}')::numeric >= coalesce((fetched #>> '{subscription,trial_start}')::numeric, 0)
            and (l #>> '{period,start}')::numeric < coalesce((fetched #>> '{subscription,trial_end}')::numeric, 0)
            or l ? 'trial_offer' or jsonb_path_exists(coalesce(fetched, '{}'),
              '$.subscription.items.data[*] ? (@.id == $item).current_trial ? (@.start_date <= $start && $start < @.end_date)',
              jsonb_build_object('start', l #> '{period,start}', 'item', coalesce(l #> '{parent,subscription_item_details,subscription_item}', l -> 'subscription_item'))))))
      into sale
      from jsonb_array_elements(coalesce(fetched -> 'lines', o #> '{lines,data}')) l;
  end if;
  return jsonb_build_object('sale', sale, 'returns', (select jsonb_agg(r) from (
    select jsonb_build_object('kind', 'refund', 'id', r ->> 'id', 'status', r ->> 'status', 'amount', r ->> 'amount')
      from (select o where event_type ~ '^(charge[.])?refund[.]' union all select jsonb_path_query(fetched, '$.refunds[*]')
        union all select jsonb_path_query(fetched, '$.creditNotes[*].refunds[*]')) refunds(r)
    union all
    -- A credit note returns what its refunds leave of its total.
    select jsonb_build_object('kind', 'refund', 'id', n #>> '{note,id}', 'status', n #>> '{note,status}',
        'amount', greatest(0, coalesce(n #>> '{note,total}', n #>> '{note,amount}')::numeric - coalesce(
          (select sum((r ->> 'amount_refunded')::numeric) from jsonb_path_query(n, '$.note.refunds[*]') r where r ->> 'refund' is not null),
          (select sum((r ->> 'amount')::numeric) from jsonb_path_query(n, '$.refunds[*]') r), 0)))
      from (select coalesce(fetched, jsonb_build_object('note', o)) where event_type like 'credit_note.%'
        union all select jsonb_path_query(fetched, '$.creditNotes[*]')) notes(n)
    union all
    select jsonb_build_object('kind', 'dispute', 'id', r ->> 'id', 'status', r ->> 'status', 'amount', r ->> 'amount', 'currency', r ->> 'currency')
      from (select fetched where event_type like 'charge.dispute.%' union all select jsonb_path_query(fetched, '$.disputes[*]')) disputes(r)
  ) returned(r)));
end $$;

create or replace function /* schema */paddle_figures(event_type text, event jsonb, fetched jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  o jsonb := coalesce(event -> 'data', fetched);
  sale jsonb;
begin
  if event is null or event_type like 'subscription.%' then
    return jsonb_build_object('subscription', jsonb_build_object('status', o ->> 'status',
      'endsAt', case when o #>> '{scheduled_change,action}' = 'cancel' then o #>> '{scheduled_change,effective_at}' end,
      'items', (select jsonb_agg(jsonb_build_object('quantity', i ->> 'quantity', 'ids', array[i #>> '{price,id}', i #>> '{price,product_id}']))
        from jsonb_path_query(o, '$.items[*]') i),
      'bills', (select jsonb_object_agg(b ->> 'id', b ->> 'status') from jsonb_path_query(o, '$.fetched.transactions[*]') b)));
  end if;
  if event_type like 'transaction.%' then
    select jsonb_build_object('id', o ->> 'id', 'status', o ->> 'status', 'total', o #>> '{details,totals,total}', 'currency', o ->> 'currency_code',
        'paidAt', o ->> 'billed_at', 'ids', jsonb_path_query_array(o, '$.items[*].price.id') || jsonb_path_query_array(o, '$.items[*].price.product_id'),
        'subscription', o ->> 'subscription_id', 'isRepeat', o ->> 'origin' = 'subscription_payment_method_change',
        'balance', case when o #>> '{details,totals,credit}' = '0' then o #>> '{details,totals,credit_to_balance}' end,
        'lines', jsonb_agg(jsonb_build_object('id', l ->> 'id', 'amount', l #>> '{totals,subtotal}', 'total', l #>> '{totals,total}',
          'quantity', l ->> 'quantity', 'rate', coalesce(l #>> '{proration,rate}', '1'), 'ids', array[l ->> 'price_id'],
          'start', period ->> 'starts_at', 'end', period ->> 'ends_at', 'isUsage', false,
          'isRecurring', l ->> 'proration' is not null or price ->> 'billing_cycle' is not null,
          'isTrial', price ->> 'trial_period' is not null and o ->> 'origin' in ('web', 'api'))))
      into sale
      from jsonb_path_query(o, '$.details.line_items[*]') l,
        coalesce(nullif(l #> '{proration,billing_period}', 'null'), o -> 'billing_period') period
      left join lateral (select p from jsonb_path_query(o, '$.items[*].price') p where p -> 'id' = l -> 'price_id' limit 1) prices(price) on true;
  end if;
  -- A reversal does not name what it reverses, so the status of every candidate is in doubt.
  return jsonb_build_object('sale', sale, 'returns', (select jsonb_agg(jsonb_build_object('id', a ->> 'id', 'amount', a #>> '{totals,total}',
      'kind', case when a ->> 'action' like 'chargeback%' then 'dispute' else 'refund' end,
      'status', case when a ->> 'action' not in ('refund', 'credit', 'chargeback', 'chargeback_warning')
        or a ->> 'status' = 'approved' and fetched -> 'adjustments' @> jsonb_build_array(jsonb_build_object('action', a ->> 'action' || '_reverse'))
        then 'in doubt' else a ->> 'status' end,
      'parts', (select jsonb_agg(jsonb_build_object('line', i ->> 'item_id', 'type', i ->> 'type', 'amount', i #>> '{totals,total}'))
        from jsonb_path_query(a, '$.items[*]') i where i ->> 'totals' is not null)))
    from jsonb_path_query(fetched, '$.adjustments[*]') a where a ->> 'action' !~ '_reverse$'));
end $$;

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
        'paidAt', o ->> 'created_at', 'subscription', o #>> '{subscription,id}', 'mergesLines', true, 'ids', array[o ->> 'product_id'],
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

create or replace function /* schema */lemon_squeezy_figures(event_type text, event jsonb, fetched jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  o jsonb := coalesce(event #> '{data,attributes}', fetched -> 'attributes');
  latest jsonb := coalesce(fetched #> '{latest,attributes}', o);
  price jsonb := fetched #> '{plan,attributes}';
  first_item jsonb := fetched #> '{first,attributes,first_order_item}';
  item jsonb := coalesce(o -> 'first_order_item', nullif(o -> 'first_subscription_item', 'null'), first_item);
  is_usage boolean := coalesce(item -> 'is_usage_based' = 'true', false) or price ->> 'usage_aggregation' is not null;
  is_order boolean := o ? 'first_order_item';
begin
  if event is null then
    return jsonb_build_object('subscription', jsonb_build_object('status', o ->> 'status', 'endsAt', o ->> 'ends_at',
      'pause', case when o ->> 'status' = 'paused' and o #>> '{pause,mode}' = 'free' then 'free' end,
      'items', jsonb_build_array(jsonb_build_object('ids', array[o ->> 'variant_id', 'product:' || (o ->> 'product_id')],
        'quantity', coalesce(nullif(item ->> 'quantity', '0'), '1'), 'isUsage', is_usage)),
      'bills', (select jsonb_object_agg('invoice-' || (b ->> 'id'), b #>> '{attributes,status}') from jsonb_path_query(fetched, '$.bills[*]') b)));
  end if;
  return jsonb_build_object(
    'sale', jsonb_build_object('id', case when is_order then 'order-' else 'invoice-' end || (event #>> '{data,id}'),
      'status', o ->> 'status', 'total', o ->> 'total', 'currency', o ->> 'currency', 'paidAt', o ->> 'created_at',
      'subscription', coalesce(o ->> 'subscription_id', fetched #>> '{current,id}'), 'isRepeat', o ->> 'billing_reason' = 'initial',
      'subtotal', (o ->> 'subtotal')::numeric - coalesce((o ->> 'setup_fee')::numeric, 0), 'tax', o ->> 'tax',
      'isChange', o ->> 'billing_reason' = 'updated', 'ids', array[item ->> 'variant_id', 'product:' || (item ->> 'product_id')],
      'line', jsonb_build_object('isRecurring', not is_order or price ->> 'category' = 'subscription',
        'quantity', case when is_order then nullif(item ->> 'quantity', '0') end, 'isUsage', case when is_order then is_usage end,
        'isTrial', case when not is_order or (o ->> 'total')::numeric > coalesce((o ->> 'tax')::numeric, 0) + coalesce((o ->> 'setup_fee')::numeric, 0) then false
          when fetched #>> '{current,attributes,trial_ends_at}' is not null then true when price ->> 'trial_interval_unit' is null then false end),
      'plans', (select jsonb_agg(jsonb_build_object('id', variant, 'unit', p ->> 'renewal_interval_unit', 'count', p ->> 'renewal_interval_quantity',
          'price', case when coalesce(p ->> 'scheme', 'standard') = 'standard' then p ->> 'unit_price' end))
        from (values (case when is_order then item ->> 'variant_id' else fetched #>> '{current,attributes,variant_id}' end, price),
          (first_item ->> 'variant_id', fetched #> '{firstPlan,attributes}')) plans(variant, p) where variant is not null)),
    'returns', (select jsonb_agg(jsonb_build_object('kind', kind, 'id', kind, 'status', 'approved', 'amount', amount))
      from (select 'refund', latest ->> case when latest ->> 'status' = 'refunded' then 'total' else 'refunded_amount' end
        union all select 'dispute', latest ->> 'total' where latest ->> 'status' = 'fraudulent') returned(kind, amount) where amount is not null));
end $$;

-- The figures of each pair of an event and a response, by position. A null event selects the response alone,
-- which must be a subscription. A pair has no row if a body is gone or has an unexpected shape.
create or replace function /* schema */provider_figures(event_keys bigint[], evidence_ids bigint[])
returns table (place integer, figures jsonb)
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_hashjoin = off set enable_mergejoin = off set jit = off
set plan_cache_mode = force_generic_plan as $$
declare
  stored record;
  event jsonb;
  fetched jsonb;
begin
  for stored in
    select k.n, s.provider, e.event_type, p.body, v.body as response
    from unnest(event_keys, evidence_ids) with ordinality k(event_key, evidence_id, n)
    left join /* schema */inbox_events e on e.event_key = k.event_key
    left join lateral (select p.body from /* schema */payloads p
      where p.event_key = e.event_key and p.received_on = (e.received_at at time zone 'UTC')::date offset 0) p on true
    left join /* schema */evidence v on v.evidence_id = k.evidence_id and not v.is_late
    join /* schema */sources s on s.source_id = coalesce(e.source_id, v.source_id)
    where (k.event_key is null) = (p.body is null) and (k.evidence_id is null) = (v.body is null)
  loop
    begin
      event := /* schema */readable_json(convert_from(stored.body, 'UTF8'));
      fetched := coalesce(event #> '{hookledger_command,fetched}', /* schema */readable_json(convert_from(stored.response, 'UTF8')) -> 'value');
      figures := jsonb_strip_nulls(case stored.provider
        when 'stripe' then /* schema */stripe_figures(stored.event_type, event, fetched)
        when 'paddle' then /* schema */paddle_figures(stored.event_type, event, fetched)
        when 'polar' then /* schema */polar_figures(stored.event_type, event, fetched)
        when 'lemonsqueezy' then /* schema */lemon_squeezy_figures(stored.event_type, event, fetched) end);
    exception when data_exception or program_limit_exceeded then
      figures := null;
    end;
    place := stored.n;
    if figures is not null then return next; end if;
  end loop;
end $$;
