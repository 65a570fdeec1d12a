-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- Whether another subscription of the account's subject has paid for the moment at which a trial starts. Such a trial
-- only delays a charge, as after a move to another provider. It reads the sales, because an imported one has no lots.
-- `names` has the trial's product and group, and their ids as `source:id`. Those find a product that was renamed.
create or replace function /* schema */is_paid_elsewhere(account bigint, sale_id text, subscription text, names text[], moment timestamptz)
returns boolean language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  owner constant text := (select a.subject from /* schema */credit_accounts a where a.account_id = account);
begin
  return exists (
    select from /* schema */orders o
    cross join lateral (
      select e.data from /* schema */fulfillment_effects e where e.order_id = o.order_id and e.effect_type = 'sale' offset 0) sale
    cross join lateral jsonb_array_elements(sale.data -> 'lines') line
    -- A sale that the owner gives by hand has no items.
    left join lateral (
      select e.data from /* schema */fulfillment_effects e
      where e.order_id = o.order_id and e.effect_type = 'item' and e.data -> 'line' = line -> 'id' offset 0) item on true
    where o.subject = any (array(select owner union all select m.from_subject from /* schema */subject_merges m where m.into_subject = owner))
      and o.workflow like 'billing-%-sale' and o.state in ('paid', 'disputed')
      -- Two providers can give the same id.
      and (split_part(o.order_id, ':', 1), sale.data ->> 'subscription') <> (split_part(sale_id, ':', 1), subscription)
      and (line ->> 'quantity')::numeric > 0 and coalesce((line ->> 'share')::numeric, 1) >= 0
      and not coalesce((line ->> 'trial')::boolean, sale.data ->> 'reason' = 'trial')
      -- The clocks of two providers can differ a little.
      and (line #>> '{period,start}')::timestamptz - interval '1 minute' <= moment and moment < (line #>> '{period,end}')::timestamptz
      and (item.data ->> 'product' = any (names) or line -> 'ids' ?| array(select substring(name from ':(.+)') from unnest(names) name)));
end $$;

-- What negative lines take, by lot id. In the example, the downgrade takes 2,400 of the 2,700 credits that the month
-- has kept. Had the month never been paid, it would take the 600 of its own positive line instead.
create or replace function /* schema */reduced_credit_lots(account bigint) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  taken jsonb := '{}';
  needs numeric[] := '{}';
  minus record;
  missing numeric;
  uncapped /* schema */credit_lots;
begin
  for minus in
    with lots as (
      select l as lot, l.lot_id, array_agg(l.lot_id) over (partition by coalesce(l.subscription_id, l.order_id), l.credit, l.period_end) as same_period,
        array_agg(l.lot_id) over change as same_change, min(l.expires_at) over change as change_expiry,
        array_agg(l.lot_id) filter (where l.expires_at <= l.paid_at) over change as never_usable
      from /* schema */credit_lots l where l.account_id = account and l.order_id is not null
      window change as (partition by l.order_id, l.credit, l.period_start)),
    lines as (
      select l.*, row_number() over (order by (l.lot).period_start, (l.lot).order_id, (l.lot).lot_key)::integer as n
      from lots l where (l.lot).reduces > (l.lot).refunded)
    select l.*, step from lines l, generate_series(1, 2) step order by step, l.n
  loop
    if minus.step = 1 then
      -- Every line first takes from its own product in its own period.
      select t.need, t.taken into missing, taken
      from /* schema */take_from_lots(minus.lot, minus.same_period, true, minus.change_expiry, (minus.lot).reduces - (minus.lot).refunded, taken) t;
      needs[minus.n] := missing;
    elsif needs[minus.n] <> 0 and not (minus.lot).old_rules then
      -- The rest comes from any product in that period, or in the same change.
      select t.need, t.taken into missing, taken
      from /* schema */take_from_lots(minus.lot, minus.same_period || minus.same_change, false, minus.change_expiry, needs[minus.n], taken) t;
      continue when missing = 0 or (minus.lot).per_month is null;
      uncapped := minus.lot;
      uncapped.per_month := null;
      -- A change that was billed late has kept expired months only to offset this line, so its last month stays usable.
      select t.need, t.taken into missing, taken
      from /* schema */take_from_lots(uncapped, minus.never_usable, false, minus.change_expiry, missing, taken) t;
      select t.taken into taken
      from /* schema */take_from_lots(uncapped, minus.same_period || minus.same_change, false, minus.change_expiry, missing, taken) t;
    end if;
  end loop;
  return taken;
end $$;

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

-- End of the generated section.

-- Earlier releases did not record these providers' keys, so one may have been swapped. A hash that no key has makes the
-- next reconciliation check the present one.
update /* schema */source_accounts set key_digest = 'unchecked ' || name
where key_digest is null and provider in ('paddle', 'polar', 'lemonsqueezy');
