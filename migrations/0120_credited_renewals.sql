-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- `verdict` is the outcome before the grace period, in which an unexplained line is still waiting.
create or replace view /* schema */takings_verdicts as
select l.source_id, a.source, a.account, l.kind, l.id,
  -- The payments of an invoice that was served are not fetched, so its order names them.
  coalesce(l.payments[1], (select min(x.payment_id) from /* schema */ledger_payments x where l.payments is null and x.order_id = o.order_id)) as payment,
  coalesce(v.accepted[1], k.session, k.invoice, v.declined, substring(o.order_id from '^(?:stripe:sale:)?((?:cs|in)_\w+)$')) as sale,
  coalesce(k.session, k.invoice, k.object) as about,
  o.order_id, l.amount, l.currency, l.occurred_at, coalesce(f.finding_id, own.finding_id) as finding_id,
  j.verdict, greatest(l.seen_at, v.accepted_at) > now() - s.grace or z.is_stale as is_young, l.status, l.fetched_at, l.outcome as counted_as,
  -- A line whose status can still change is fetched daily. Some others are fetched once: those that nothing explains,
  -- sales that billing may have overlooked, invoices whose tag or finding must reach their payments or whose refund no order would show,
  -- and refunded payments that may belong to an order's invoice. A line that the ledger has overtaken is fetched again.
  coalesce(l.status in ('pending', 'open', 'appealed') or m.is_deposit or j.verdict is null and z.is_stale
    or u.over_at > coalesce(l.summed_at, '-infinity') or l.fetched_at is null and (j.verdict is null
    or l.status = 'refunded' and s.orders_from is not null and coalesce(p.order_id, k.session, k.invoice, t.app, v.declined) is null
    or j.verdict = 'unclaimed' and s.billing_from is not null and (l.kind = 'sale'
      -- A checkout that is captured later has no line of its own.
      or l.kind = 'payment' and k.invoice is null and k.session is not null and not exists (
        select from /* schema */takings_lines x where (x.source_id, x.id) = (l.source_id, k.session) offset 0))
    or l.payments is null and (c.is_rows or j.verdict in ('other_app', 'declined', 'unclaimed')
      or j.verdict in ('reported', 'dismissed') and not d.is_served)), false) as wants_fetch,
  l.wants_fetch as wanted_fetch,
  -- These two only say why a line has no verdict.
  coalesce(w.flaw, case when j.verdict is not null then null when r.is_known then 'status'
    when l.kind = 'payment' and d.is_served and (p.amount, upper(p.currency)) <> (l.amount, l.currency) then 'paid' end) as flaw,
  l.lacks_verdict as lacked_verdict
from /* schema */takings_lines l
join /* schema */takings_accounts a on a.source_id = l.source_id
join /* schema */takings_sources s on s.source = a.source
-- The session and the invoice that it belongs with.
cross join lateral (
  select n.object, n.sources, coalesce(case when l.id like 'cs\_%' then l.id end, x.session, (
      select y.session from /* schema */takings_objects y where (y.source_id, y.object_id) = (l.source_id, x.invoice))) as session,
    case when l.id like 'in\_%' then l.id else x.invoice end as invoice
  from (select case l.kind when 'sale' then l.id else l.payments[1] end as object,
    case when a.account is null then s.own_ids || s.former_ids else array[l.source_id] end as sources) n
  left join lateral (select * from /* schema */takings_objects x where (x.source_id, x.object_id) = (l.source_id, n.object) offset 0) x on true
  offset 0) k
-- A tag counts for a sale and its payments. That of `orders` comes before billing's.
cross join lateral (
  select (array_agg(x.app order by x.rank) filter (where x.app is not null))[1] as app,
    (array_agg(x.order_ids::text order by x.rank) filter (where x.app is not null))[1]::text[] as order_ids,
    array_agg(x.items_total) filter (where x.object_id in (k.session, k.invoice)) as items_totals,
    array_agg(x.event_id) as events, coalesce(bool_or(x.is_listed), false) as is_listed,
    -- A subscription's tag comes before its checkout's reference.
    coalesce(bool_or(x.has_other_subject and x.app is not null) or bool_or(x.has_other_subject) and count(x.app) = 0, false) as has_other_subject
  from (select x.*, (x.app like 'billing:%', x.object_id <> k.object, x.object_id) as rank
    from /* schema */takings_objects x
    where x.source_id = l.source_id and x.object_id = any (array[k.session, k.invoice] || coalesce(l.payments,
      -- A receipt does not name its payment, but its checkout does.
      (select y.payments from /* schema */takings_lines y where (y.source_id, y.id) = (l.source_id, k.session)))) offset 0) x) t
-- An invoice that only shares its payment with a checkout does not share that checkout's answer.
cross join lateral (
  select array_agg(x.sale order by x.object_id <> k.object, x.answered_at) filter (where x.accepted) as accepted,
    max(x.answered_at) filter (where x.accepted) as accepted_at, min(x.sale) filter (where not x.accepted) as declined
  from /* schema */creates_answers x where x.source_id = any (k.sources) and x.object_id = any (array[k.object, k.session, k.invoice])) v
-- A payment stays with its first order. Its refunds go to a billing sale that has taken that order over.
left join lateral (
  select p.applied, p.amount, p.currency, coalesce((select n.order_id from /* schema */order_names n
      where (n.source_id, n.kind, n.name) = (p.source_id, 'payment_intent', p.payment_id) and n.order_id <> p.order_id
        and exists (select from /* schema */fulfillment_effects e
          where (e.order_id, e.effect_type, e.effect_reference) = (n.order_id, 'takeOver', p.order_id) offset 0)), p.order_id) as order_id
  from /* schema */ledger_payments p where l.kind <> 'sale' and p.payment_id = l.payments[1]
    -- Two merchants can have keys to one account. Both list each payment, and its order has it under one of them.
    and p.source_id = any (k.sources || case when a.account is not null then array(
      select x.source_id from /* schema */orders x where x.order_id = any (array[k.session, k.invoice, k.object] || t.order_ids)
        and (select provider from /* schema */sources where source_id = x.source_id)
          = (select provider from /* schema */sources where source_id = l.source_id and provider like '%@%')) end)
  order by p.source_id <> l.source_id limit 1) p on true
-- The ids that its order may have. A sale of `orders` must have an order of its own, so only the names that
-- billing and other workflows have learned count. While lists lag, the order of a purchase can get the id of its payment.
cross join lateral (
  select case when p.order_id is not null then array[p.order_id]
      when t.app = any (s.apps) and t.order_ids is not null then t.order_ids
      else coalesce(v.accepted, array[k.session, k.invoice, k.object, 'stripe:sale:' || k.session, 'stripe:sale:' || k.invoice])
        || case when k.session is not null and l.subscription is null then l.payments end
        -- The first charged invoice after a trial pays the row that its checkout named.
        || case when l.subscription is not null and v.accepted is null and t.app is null and not t.is_listed then array(
          select x.order_id from /* schema */ledger_payments x where x.source_id = any (k.sources) and x.payment_id = l.payments[1]
            and not exists (select from /* schema */fulfillment_effects e where e.order_id = x.order_id and e.effect_type = 'sale' offset 0)) end
        || n.repeated end as ids, n.repeated,
    l.kind = 'sale' and v.accepted is null and t.order_ids is null as may_be_named
  -- An app's own invoice for a checkout of billing repeats the sale that has its payment.
  from (select (select x.order_id from /* schema */ledger_payments x
    where l.id like 'in\_%' and k.session is null and x.source_id = any (k.sources) and x.payment_id = l.payments[1] and x.amount = l.amount
      and exists (select from /* schema */orders y where y.order_id = 'stripe:sale:' || l.id and y.state = 'receipt') limit 1) as repeated offset 0) n
  offset 0) i
left join lateral (
  select x.order_id, x.state, x.updated_at, case when x.workflow = 'app-orders' then 'orders' when x.workflow like 'billing-stripe-%' then 'billing' end as feature
  from /* schema */orders x
  where x.order_id = coalesce(
    (select y.order_id from /* schema */orders y where y.order_id = any (i.ids) and y.state <> 'receipt'
      order by array_position(i.ids, y.order_id) limit 1),
    (select n.order_id from /* schema */order_names n where i.may_be_named and n.source_id = any (k.sources)
      and n.kind in ('invoice', 'session') and n.name = l.id order by n.kind desc limit 1),
    -- A workflow of the app's own need not record a payment. An effect that is keyed by it or by its sale counts too.
    (select n.order_id from /* schema */order_names n where l.kind = 'payment' and v.accepted is null and t.app is null
      and n.source_id = any (k.sources) and n.kind = 'payment_intent' and n.name = k.object
      and exists (select from /* schema */orders y where y.order_id = n.order_id and y.workflow !~ '^(app-orders|billing-)' offset 0)
      and exists (select from /* schema */fulfillment_effects e
        where e.order_id = n.order_id and e.effect_reference in (k.object, k.session, k.invoice) offset 0) limit 1),
    -- A subscription can begin without an invoice.
    (select n.order_id from /* schema */order_names n where i.may_be_named and l.id like 'cs\_%'
      and n.source_id = any (k.sources) and n.kind = 'subscription' and n.name = l.subscription limit 1))
  offset 0) o on true
-- An order that has changed since the line was read, as by a refund, cannot contradict it yet.
cross join lateral (select coalesce(l.finding_id is null and o.updated_at > greatest(l.seen_at, l.fetched_at), false) as is_stale) z
-- The sale as billing recorded it. Today's catalogue says nothing about a sale that an earlier one decided, but a
-- new catalogue does not close a finding.
left join lateral (
  select e.effect_reference as sale, e.data, e.amount, e.decision_id, (e.recorded_at >= s.catalogue_from or l.finding_id is not null)
    -- The app has served what an import or the shadow mode recorded, and nothing else may be marked as imported.
    and (e.data -> 'imported' is distinct from 'true' or exists (
      select from /* schema */ledger_decisions x join /* schema */inbox_events y using (event_key)
      where x.decision_id = e.decision_id and x.evidence -> 'shadow' is null and y.event_id not like 'object:import:%' offset 0)) as is_current
  from /* schema */fulfillment_effects e where o.feature = 'billing' and e.order_id = o.order_id and e.effect_type = 'sale' limit 1) b on true
left join lateral (select e.decision_id, e.data from /* schema */fulfillment_effects e
  where o.feature = 'orders' and e.order_id = o.order_id and e.effect_type = 'fulfillment'
    -- A delivery by hand can be taken back.
    and (e.effect_reference = '' or not exists (select from /* schema */fulfillment_effects x
      where (x.order_id, x.effect_type, x.effect_reference) = (e.order_id, 'fulfillment:reversed', e.effect_reference) offset 0)) limit 1) done on true
-- An order is not a delivery. This looks for the delivery of this very sale.
cross join lateral (select case
    when o.feature is null then o.order_id is not null
    -- A tag names the row to serve. `fulfill` is skipped only for a row that the app itself has marked as paid, or after a delivery by hand.
    when o.feature = 'orders' then (l.kind = 'sale' or coalesce(o.order_id = any (t.order_ids), true)) and done.decision_id is not null
      and (done.data -> 'isShipped' is null or done.data ? 'byHand' or not exists (select from /* schema */ledger_decisions x
        where x.decision_id = done.decision_id and x.evidence ->> 'row_state' = 'open' offset 0))
    when t.has_other_subject or b.is_current and b.data -> 'imported' = 'true' then false
    when b.sale is null then l.id like 'cs\_%' and exists (
      select from /* schema */fulfillment_effects e where e.order_id = o.order_id and e.effect_type = 'subscribed')
    when l.kind = 'sale' and b.sale <> l.id and b.sale is distinct from k.session and i.repeated is null then false
    when not (o.state = 'paid' and l.amount = 0 and not (t.is_listed and b.is_current)) and not exists (
      select from /* schema */fulfillment_effects e where e.order_id = o.order_id and e.effect_type = 'item') then false
    -- Money that goes back takes access and credits with it, perhaps before they were granted.
    when not b.is_current or o.state <> 'paid' or exists (
      select from /* schema */fulfillment_effects e where e.order_id = o.order_id and e.effect_type = 'refund') then true
    -- A subject gets a trial's credits only once, so a later invoice of the trial rightly has no lots.
    when exists (select from /* schema */fulfillment_effects e
        where e.order_id = o.order_id and e.effect_type = 'item' and e.data @? '$.lots[*] ? (@.amount > 0 && !exists(@.trial))')
      and not exists (select from /* schema */credit_lots x where x.order_id = o.order_id offset 0) then false
    -- A subscription's own order has the access for a recurring line, unless it has stopped since, or had already
    -- changed to a plan without access when it was first fetched. An invoice that only the credit of a returned payment
    -- has paid rightly gives no access.
    else not exists (
      select from jsonb_path_query(b.data, '$.lines[*]') x
      where x -> 'ids' ?| s.access_ids and x -> 'quantity' > '0' and x -> 'share' > '0' and not exists (
        select from /* schema */orders y
        where y.order_id = case when x -> 'recurring' = 'true' then (select n.order_id from /* schema */order_names n
            where n.source_id = any (k.sources) and n.kind = 'subscription' and n.name = b.data ->> 'subscription' limit 1) else o.order_id end
          and (y.state in ('ended', 'paused', 'past_due', 'unpaid') or y.workflow not like 'billing-stripe-%' or exists (
            select from /* schema */entitlements e where e.order_id = y.order_id and e.granted_by is not null
              and (not e.stated or coalesce(e.valid_until > l.occurred_at, true)) offset 0)
            or (select prices <> '[]' and not prices ?| s.access_ids or l.payments = '{}' and e.evidence -> 'memo' ? 'returned'
              from (select * from /* schema */ledger_decisions e where e.order_id = y.order_id offset 0) e,
                jsonb_path_query_array(e.evidence, '$.memo.items[*].price') prices
              where e.evidence ? 'memo' order by e.decision_id desc limit 1))
        offset 0))
  end as is_served offset 0) d
cross join lateral (
  select coalesce(o.feature = 'orders', false) or v.accepted is not null as is_known,
    coalesce(t.app = any (s.apps) and t.app not like 'billing:%', false) as is_rows,
    -- Billing has nothing to grant for a sale without a price from the catalogue. Its own record does not prove that.
    case when s.billing_from is null or o.order_id is not null and o.feature is distinct from 'billing' then false
      when d.is_served or t.is_listed and b.is_current is not false then true
      when b.sale is not null and not exists (select from jsonb_path_query(b.data, '$.lines[*]') x where x -> 'ids' ?| s.catalogue_ids) then false
      else coalesce(t.app like 'billing:%' or o.feature = 'billing' and o.state <> 'foreign', false) or exists (
        select from /* schema */order_names n
        cross join lateral (select from /* schema */fulfillment_effects e where e.order_id = n.order_id and e.effect_type = 'subscribed' offset 0) e
        where n.source_id = any (k.sources) and n.kind = 'subscription' and n.name = l.subscription)
    end as is_billings
  offset 0) c
-- Only the provider's own lines show that money went back. A sale is returned when all its payments are. A dispute can be
-- for a part of a payment, or a little below it because of an exchange rate, so nine tenths count as the whole.
cross join lateral (
  select l.kind in ('payment', 'sale') and l.status in ('refunded', 'failed') or (
      select bool_and(coalesce((
        select x.is_refunded or x.has_loss and greatest(x.refunds + x.losses, x.losses_as_refunds) >= 0.9 * coalesce(x.paid, 0)
          or x.refunds >= x.paid and not x.is_restored and 'sale' <> all (s.lists)
        from /* schema */takings_sums x where x.source_id = l.source_id and x.payment = n.payment), false))
      from unnest(coalesce(l.payments, case when o.state in ('refunded', 'lost') then array(
        select x.payment_id from /* schema */ledger_payments x where x.order_id = o.order_id) end)) n(payment)
      where l.kind in ('payment', 'sale'))
    as is_returned,
    l.is_deposit and not exists (select from /* schema */takings_lines x
      where (x.source_id, x.id) = (l.source_id, k.invoice) and x.status = 'paid') as is_deposit
  offset 0) m
left join lateral (select * from /* schema */takings_sums x
  where l.kind in ('refund', 'dispute') and x.source_id = l.source_id and x.payment = l.payments[1] offset 0) h on true
-- A refund or dispute as the ledger has it. Outside Stripe, an appeal reopens a dispute, and the ledger keeps its verdict.
left join lateral (
  select case l.kind
      when 'dispute' then (array_agg(e.data ->> 'status' order by coalesce(e.data -> 'number', e.data -> 'turn') desc))[1]
        = any (case when l.status = 'appealed' then array['open', 'lost']
          when l.status = 'open' and 'sale' <> all (s.lists) then array['open', 'won', 'lost'] else array[l.status] end)
      else bool_or(e.effect_type = 'release' or e.effect_type = 'reversal' and h.is_restored) or l.status <> 'pending'
        and (l.status = 'paid') = (count(*) filter (where e.effect_type = 'refund') > count(*) filter (where e.effect_type = 'refund:reversed'))
    end as agrees, count(*) > 0 as is_known,
    case when l.status = 'paid' then bool_and(coalesce(e.data ->> 'amount', e.amount::text) <> l.amount::text) filter (where e.effect_type = 'refund')
      when l.status = 'lost' and l.detail is null and l.refunded = 0 then bool_and(least(coalesce(e.data ->> 'amount', e.amount::text)::numeric, p.amount) <> least(l.amount, p.amount))
        filter (where e.data ->> 'status' = 'lost') end as has_other_amount,
    bool_or(e.effect_type = 'reversal') as is_reversal,
    min(e.decision_id) filter (where e.effect_type = 'refund:reversed') as failed_by,
    min(e.recorded_at) filter (where e.effect_type = 'refund:reversed') as failed_at
  from /* schema */fulfillment_effects e, replace(l.id, l.payments[1] || '/' || l.kind || '/', '') n(id)
  where e.order_id = p.order_id and e.effect_type in ('refund', 'refund:reversed', 'dispute', 'release', 'reversal')
    and (e.effect_type = 'dispute') = (l.kind = 'dispute')
    and coalesce(n.id = e.data ->> 'refund', starts_with(e.effect_reference || ':', n.id || ':'))
    and (n.id = l.id or coalesce(e.data ->> 'payment' = l.payments[1], true))
  having l.kind in ('refund', 'dispute') and p.order_id is not null) r on true
-- Since when the ledger has more refunded than the provider. A refund that two sources brought counts once.
cross join lateral (
  select case when count(*) > 0 and sum(e.amount) > l.refunded and sum(e.amount) > (
    select x.refunds from /* schema */takings_sums x where x.source_id = l.source_id and x.payment = l.payments[1]) then max(e.recorded_at) end as over_at
  from (select max(e.amount) as amount, max(e.recorded_at) as recorded_at from /* schema */fulfillment_effects e
    where l.kind = 'payment' and l.refunded is not null and o.feature is not null and e.order_id = p.order_id and e.effect_type = 'refund' and e.data ->> 'payment' = l.payments[1]
      and not exists (select from /* schema */fulfillment_effects x
        where (x.order_id, x.effect_type, x.effect_reference) = (e.order_id, 'refund:reversed', e.effect_reference) offset 0)
    group by split_part(e.effect_reference, ':', 1)) e
  offset 0) u
-- The checks of sums. `src/takings/finding-kinds.ts` describes each.
cross join lateral (select case
    when o.feature is null then null
    when u.over_at <= l.summed_at then 'refunded'
    when l.kind in ('payment', 'sale') then case when m.is_returned then null
      when o.feature = 'billing' then case when t.has_other_subject then 'subject' end
      when done.data ->> 'itemsOf' in (k.session, k.invoice) and not (done.data ->> 'itemsTotal')::bigint <@ any (t.items_totals) then 'items' end
    -- The other checks concern a refund or dispute that is recorded, and not one of another app's sale.
    when r.agrees is not true or l.currency <> upper(p.currency) or o.feature = 'billing' and (s.billing_from = 'infinity' or not exists (
      select from /* schema */fulfillment_effects e where e.order_id = o.order_id and e.effect_type = 'item')) then null
    when r.has_other_amount then 'amount'
    -- Refunds alone exceed a payment only on purpose, as for return postage on Mollie.
    when l.status = 'lost' and h.has_one_currency and h.refunds > 0 and (
      h.losses > h.reinstated and (h.losses - h.reinstated >= p.amount or h.refunds + 0.9 * (h.losses - h.reinstated) > p.amount)
      or l.detail = 'as_refund' and not h.is_restored and h.refunds - 0.1 * h.losses_as_refunds > p.amount) then 'excess'
    when o.feature = 'billing' and (l.status = 'lost' or l.status = 'paid' and h.refunds >= b.amount) and (
      exists (select from /* schema */entitlements e where e.order_id = o.order_id and e.active and e.stated)
      or exists (select from /* schema */credit_lots x where x.order_id = o.order_id and x.subscription_id is null and h.refunds + h.losses >= b.amount
        and x.remaining > 0 and x.revoked = 0 and x.expires_at > now() and not (x.closed or x.frozen) and x.moved_to is null)) then 'access'
    when l.detail is distinct from 'owed' or r.is_reversal or h.is_refunded or h.is_disputed or h.refunds + h.losses >= p.amount
      or o.state in ('refunded', 'lost', 'disputed', 'partly_paid') or b.data -> 'imported' = 'true' and b.decision_id >= r.failed_by
      -- Money whose refund failed before the fulfillment has paid for the order.
      or done.decision_id >= r.failed_by
      or exists (select from /* schema */findings g where g.order_id = o.order_id
        and (g.kind = 'request_failed' or g.kind = 'refund_failed' and g.dismissed_until is not null) and g.last_seen_at >= r.failed_at) then null
    -- Refunds that only add up to the debt end it as retries, or where release 0.8 has counted them.
    -- An equal one that began and was recorded before the failure is for another item.
    when (select bool_or(x.amount = l.amount and not exists (
            select from /* schema */fulfillment_effects e, /* schema */ledger_decisions y join /* schema */inbox_events n using (event_key)
            where e.order_id = o.order_id and e.effect_type = 'refund' and split_part(e.effect_reference, ':', 1) = x.id
              and e.decision_id < r.failed_by and y.decision_id = r.failed_by and n.event_id not like 'object:%'
              and (x.occurred_at = n.occurred_at or x.occurred_at + interval '1 second' <= n.occurred_at) offset 0))
        or sum(x.amount) >= l.amount and (
          r.failed_at < (select applied_at from /* schema */migrations where migration_id = 82)
          or exists (select from /* schema */order_requests y where y.order_id = o.order_id and y.retries is not null)
          or exists (select from /* schema */findings g where g.order_id = o.order_id and g.kind = 'refund_failed'))
        from /* schema */takings_lines x
        where x.source_id = l.source_id and x.payments[1] = any (l.payments || array(select y.payment_id from /* schema */ledger_payments y where y.order_id = o.order_id))
          and x.kind = 'refund' and x.status <> 'failed' and x.occurred_at >= l.occurred_at) is not true then 'owed'
  end as flaw offset 0) w
-- The findings are collected once per statement, because most of them have no index on the ids that they name.
left join lateral (
  select (x.found ->> 0)::boolean as is_open, (x.found ->> 1)::uuid as finding_id
  from (select (select jsonb_object_agg(g.name, jsonb_build_array(g.is_open, g.finding_id, g.last_seen_at) order by g.is_open, g.last_seen_at) from /* schema */takings_findings g) -> n.name as found
    from unnest(array[l.id, k.session, k.invoice, regexp_replace(o.order_id, '^stripe:sale:', '')] || l.payments || t.order_ids || t.events || v.accepted) n(name) offset 0) x
  -- A row can be paid again, and any order can be refunded. A dismissal does not cover what happens afterwards.
  where x.found is not null and (x.found -> 0 = 'true' or l.kind in ('payment', 'sale') and not c.is_rows and w.flaw is distinct from 'refunded'
    or greatest(l.occurred_at, r.failed_at, case when w.flaw = 'refunded' then u.over_at end) < (x.found ->> 2)::timestamptz + s.grace)
  order by 1 desc, 2 limit 1) f on true
left join lateral (select g.finding_id, g.state from /* schema */findings g where g.finding_id = l.finding_id and g.state <> 'closed' offset 0) own on true
cross join lateral (select
  case
    when f.is_open then 'reported'
    when w.flaw is not null and f.is_open is null then case when own.state = 'dismissed' then 'dismissed' end
    when r.agrees then 'recorded'
    when m.is_returned then 'returned'
    when d.is_served and l.status = 'paid' and (l.kind = 'sale' or l.kind = 'payment' and o.feature is null and p.order_id is null and o.order_id <> all (array_remove(i.ids, null))
      or l.kind = 'payment' and p.applied and (p.amount, upper(p.currency)) = (l.amount, l.currency)) then 'served'
    -- An order of `orders` records a delivery by hand as its fulfillment.
    when l.kind in ('payment', 'sale') and l.status = 'paid' and o.feature is distinct from 'orders' and exists (
      select from /* schema */hand_deliveries x where x.scope = (select provider from /* schema */sources where source_id = l.source_id)
        and x.object_id = any (array[k.object, k.session, k.invoice, l.payments[1]]) offset 0) then 'served'
    when not f.is_open or own.state = 'dismissed' then 'dismissed'
    when l.status = 'pending' or m.is_deposit and not c.is_known and not c.is_rows then 'waiting'
    -- A dispute delays the fulfillment until it is won.
    when o.feature = 'orders' and o.state = 'disputed' and not d.is_served and l.kind in ('payment', 'sale') and (
      select bool_and(e.data ->> 'status' = 'open') from /* schema */fulfillment_effects e
      where e.order_id = o.order_id and e.effect_type = 'dispute') then 'waiting'
    -- So does that of a sale which billing has withheld at a retry.
    when o.feature = 'billing' and l.kind in ('payment', 'sale') and exists (
      select from /* schema */fulfillment_effects e where (e.order_id, e.effect_type, e.effect_reference) = (o.order_id, 'sync', 'returned') offset 0)
      and (o.state = 'disputed' or (select x.is_disputed from /* schema */takings_sums x where x.source_id = l.source_id and x.payment = l.payments[1])) then 'waiting'
    -- Only a row is paid in installments. An order that a sale created has all its money from the start.
    when o.state = 'partly_paid' and (l.kind = 'sale' or l.kind = 'payment' and p.amount = l.amount)
      and (c.is_rows or v.accepted is null) and (
        exists (select from /* schema */fulfillment_effects e where e.order_id = o.order_id and e.effect_type in ('refund', 'dispute', 'reversal'))
        or coalesce((select sum(x.amount) from /* schema */ledger_payments x where x.order_id = o.order_id) < (
          select substring(x.evidence ->> 'row_total' from '^\d+')::numeric from /* schema */ledger_decisions x
          where x.decision_id = (select max(e.decision_id) from (select * from /* schema */fulfillment_effects e
            where e.order_id = o.order_id and e.effect_type = 'change' offset 0) e)), true)) then 'waiting'
    -- An invoice that was reopened and paid again keeps its order, which must hear of this payment's refund.
    when l.status in ('paid', 'open', 'lost') and l.kind in ('refund', 'dispute') and p.order_id is null and o.feature = 'orders' and o.state = 'paid'
      and k.invoice is not null and (o.order_id in (k.invoice, k.session) or exists (
        select from /* schema */ledger_payments x cross join lateral (select from /* schema */takings_objects y
          where (y.source_id, y.object_id, y.invoice) = (l.source_id, x.payment_id, k.invoice) offset 0) y
        where x.order_id = o.order_id)) then null
    -- A refund or dispute of another payment that the ledger lacks says nothing beyond that payment's own line.
    when l.kind in ('refund', 'dispute') and (p.order_id is null or o.feature is null) then 'unclaimed'
    -- The app itself settles a row whose sale took neither money nor credit, as after a coupon or a credit note.
    when l.kind = 'sale' and c.is_rows and v.accepted is null and (l.amount = 0 or l.payments = '{}' and l.detail = 'no_credit') then 'unclaimed'
    when l.kind in ('refund', 'dispute') or c.is_known then null
    when t.app <> all (s.apps) and t.app <> '?' then 'other_app'
    -- A sale of a row or of billing is not for `creates` to decline.
    when v.declined is not null and not (l.kind = 'sale' and (c.is_rows or c.is_billings)) then 'declined'
    when l.occurred_at < greatest(a.started_at, case when c.is_rows then s.orders_from when c.is_billings then s.billing_from
      else coalesce(s.creates_from, least(s.orders_from, s.billing_from)) end) then 'too_early'
    -- Billing ignores a free invoice without a subscription.
    when l.amount = 0 and c.is_billings and l.id like 'in\_%' and l.subscription is null then 'unclaimed'
    -- `creates` gets no sale with a tag, and no charge without a PaymentIntent.
    when not c.is_rows and not c.is_billings and (s.creates_from is null or t.app is not null or l.payments[1] = l.id) then 'unclaimed'
  end as verdict offset 0) j;

-- End of the generated section.
