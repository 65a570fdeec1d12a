-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- The usual round of a dispatcher in one round trip: results of first calls that were sent go in, operations
-- that were never called go out. It answers `slow`, with nothing written, where the destination's row says
-- that there is more to think about (failures, a breaker); operations that are anything but new are left
-- where they are, and told. What it writes is what the longer way (round.ts) would write.
create or replace function /* schema */dispatch_round(to_destination text, by_dispatcher text, lock_ms integer,
  lease_ms double precision, most_under_way integer, wanted integer, due_from timestamptz, in_sequence boolean,
  ended uuid[], leases bigint[], attempts bigint[], statuses integer[], receipts text[], answers text[], order_ids text[])
returns table (kind text, operation_id text, attempt_id text, lease text, order_id text, age_ms text, request bytea)
language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_hashjoin = off set enable_mergejoin = off set enable_bitmapscan = off
set max_parallel_workers_per_gather = 0 set jit = off set plan_cache_mode = force_generic_plan as $$
#variable_conflict use_column
declare
  figures record;
  settled integer := 0;
  free integer;
  chosen uuid[];
  seen integer := 0;
  others boolean := false;
  last_due text;
  leased integer := 0;
begin
  perform set_config('lock_timeout', lock_ms::text, true);
  select d.under_way, d.failures, d.closed_until, d.blocked_until into figures
  from /* schema */outbox_destinations d where d.destination = to_destination for no key update;
  if not found or figures.failures <> 0 or figures.closed_until is not null then
    return query select 'slow', null::text, null::text, null::text, null::text, null::text, null::bytea;
    return;
  end if;
  if cardinality(ended) > 0 then
    update /* schema */outbox_operations o set state = 'sent', next_attempt_at = null, receipt = k.receipt::jsonb,
      last_error = null, lookups = 0, finished_at = now(), uncertain_since = null, lease = null,
      leased_until = null, leased_by = null
    from unnest(ended, leases, receipts) as k(operation_id, lease, receipt)
    where o.operation_id = k.operation_id and o.lease = k.lease and o.state = 'sending' and o.attempts = 1;
    get diagnostics settled = row_count;
    if settled <> cardinality(ended) then
      raise exception 'a lease is lost' using errcode = 'HL001';
    end if;
    insert into /* schema */outbox_answers (attempt_id, outcome, status, answer)
    select k.attempt_id, 'sent', k.status, decode(k.answer, 'hex')
    from unnest(attempts, statuses, answers) as k(attempt_id, status, answer);
    insert into /* schema */outbox_wakes (order_id) select k.order_id from unnest(order_ids) as k(order_id) where k.order_id is not null;
    if in_sequence then
      perform /* schema */unpark_orders(to_destination, array_remove(order_ids, null));
    end if;
  end if;
  free := least(wanted, most_under_way - greatest(0, figures.under_way - settled));
  if free > 0 then
    select array_agg(c.operation_id) filter (where c.is_new), coalesce(bool_or(not c.is_new), false), count(*), max(c.next_attempt_at)::text
    into chosen, others, seen, last_due
    from (
      select o.operation_id, o.next_attempt_at,
        o.state = 'pending' and o.attempts = 0 and o.first_attempt_at is null and o.while_states is null and not o.flagged
          and o.last_error is null and (o.created_at < figures.blocked_until) is not true
          and not (in_sequence and o.order_id is not null and coalesce((
            select true from /* schema */outbox_operations e
            where e.order_id = o.order_id and e.destination = o.destination and e.sequence < o.sequence
              and e.state not in ('sent', 'canceled', 'discarded') limit 1), false)) as is_new
      from /* schema */outbox_operations o
      where o.destination = to_destination and o.next_attempt_at is not null
        and o.next_attempt_at <= statement_timestamp() and o.next_attempt_at >= due_from
      order by o.next_attempt_at, o.sequence limit free for no key update skip locked) c;
    if chosen is not null then
      return query
      with taken as (
        update /* schema */outbox_operations o set state = 'sending', next_attempt_at = null, attempts = 1, calls = o.calls + 1,
          first_attempt_at = clock_timestamp(), lease = nextval('/* schema */outbox_lease_seq'), leased_by = by_dispatcher,
          leased_until = clock_timestamp() + lease_ms * interval '1 millisecond'
        where o.operation_id = any (chosen)
        returning o.operation_id, o.key_generation, o.lease),
      made as (
        insert into /* schema */outbox_attempts (operation_id, number, kind, key_generation, lease, dispatcher)
        select t.operation_id, 1, 'call', t.key_generation, t.lease, by_dispatcher from taken t
        returning operation_id, attempt_id, lease)
      select 'leased', m.operation_id::text, m.attempt_id::text, m.lease::text, i.order_id,
        (extract(epoch from statement_timestamp() - i.created_at) * 1000)::text,
        (select r.request from /* schema */outbox_requests r where r.operation_id = m.operation_id)
      from made m cross join lateral (
        select o.order_id, o.created_at from /* schema */outbox_operations o where o.operation_id = m.operation_id offset 0) i;
      leased := cardinality(chosen);
    end if;
  end if;
  if leased <> settled then
    update /* schema */outbox_destinations d
    set under_way = greatest(0, figures.under_way - settled) + leased, refilled_at = clock_timestamp()
    where d.destination = to_destination;
  end if;
  return query select 'round', case when free > 0 and seen = free then last_due end,
    seen::text, others::text, null::text, null::text, null::bytea;
end $$;

-- Whether a full refund or a dispute of this event's payment is stored, and has neither failed nor been won. It is null
-- if no refund or dispute is found at all, which can also mean that their bodies have expired.
--
-- For a handler, pass no order. Only an event that reports a payment can then have one. For `orders` and billing, pass
-- the event's order: it may know a payment that the body lacks, and it needs no warning of what it has recorded.
create or replace function /* schema */is_payment_returned(key bigint, of_order text) returns boolean
language plpgsql stable security definer set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  origin text;
  own record;
  payments text[];
  paid numeric;
begin
  select n.provider into origin from /* schema */inbox_events e join /* schema */sources n using (source_id) where e.event_key = key;
  select r.* into own from /* schema */inbox_events e, /* schema */payment_reports(origin, e.event_type, /* schema */stored_body(key)) r
  where e.event_key = key and (r.kind = 'paid' or of_order is not null);
  select array_agg(distinct k.payment_id), max(k.amount) into payments, paid from (
    select f.payment_id, f.amount from /* schema */event_failures f where f.order_id = of_order
    -- An event that died under an earlier release has no row of failures.
    union all select d.evidence ->> 'payment', x.amount from /* schema */inbox_dead x join /* schema */ledger_decisions d using (event_key)
      where x.event_key = key and x.order_id = of_order and not d.final
    union all select p.payment_id, p.amount from /* schema */ledger_payments p where p.order_id = of_order) k
  where k.payment_id is not null and (own.payment is null or k.payment_id = own.payment);
  if own.kind = 'paid' then paid := coalesce(own.amount, paid); end if;
  if own.payment is not null then
    payments := array[own.payment];
  elsif payments is null and own.id is not null then
    -- Stripe names an invoice's payment in another event.
    payments := array(select distinct r.payment from /* schema */related_events(key, array[own.id], '^invoice(_payment)?\.paid$') e,
      /* schema */payment_reports(origin, e.event_type, e.body) r where r.id = own.id and r.payment is not null);
  end if;
  if (cardinality(payments) > 0) is not true then return null; end if;
  return (with reports as materialized (
      select r.*, e.event_key, e.happened_at
      from /* schema */related_events(key, payments, case when origin like 'mollie%' then '' else 'refund|dispute|charged?_?back|reversed|adjustment|arbitration|cancellation' end) e,
        /* schema */payment_reports(origin, e.event_type, e.body) r
      where r.kind <> 'paid' and r.payment = any (payments) and (origin not like 'lemonsqueezy%' or r.id = coalesce(own.id, r.id))),
    -- A failure and a win are final, so the order of arrival does not matter.
    returns as (select kind, max(coalesce(amount, paid)) as amount, min(happened_at) filter (where is_undone) as undone_at
      from reports where kind <> 'total' group by kind, id),
    -- A total still includes the refunds that have failed since.
    totals as (select coalesce(t.amount, paid, 1) - coalesce((select sum(r.amount) from returns r where r.kind = 'refund' and r.undone_at >= t.happened_at), 0) as amount,
      t.amount is null as is_whole from reports t where t.kind = 'total')
    select (exists (select from returns where kind = 'dispute' and undone_at is null)
        or (select sum(amount) from returns where kind = 'refund' and undone_at is null) >= paid
        or exists (select from totals where amount >= coalesce(paid, case when is_whole then 1 end))) is true
      and (of_order is null or exists (select from reports r where r.event_key <> key
        and not exists (select from /* schema */ledger_decisions d where d.event_key = r.event_key and d.final)
        -- An ignored event is decided only if it waits for the payment.
        and (not exists (select from /* schema */inbox_ignored i where i.event_key = r.event_key)
          or exists (select from /* schema */inbox_waits w where w.event_key = r.event_key))))
    where exists (select from reports));
end $$;

-- End of the generated section.
