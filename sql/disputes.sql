-- Whose turn it is in each dispute and inquiry. Only the alarm reads this, and no decision depends on it.

-- The customer index calls this for new events. A status that is not known to need no response counts as needing one.
create or replace function /* schema */keep_dispute_turns(keys bigint[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  event record;
begin
  for event in
    select e.source_id, coalesce(e.occurred_at, e.received_at) as at, /* schema */readable_json(/* schema */readable_text(p.body)) as body
    from /* schema */inbox_events e, lateral (select body from /* schema */payloads
      where event_key = e.event_key and received_on = (e.received_at at time zone 'UTC')::date offset 0) p
    where e.event_key = any (keys) and (e.event_type like 'charge.dispute.%' or e.event_type like 'CUSTOMER.DISPUTE.%') order by e.event_key
  loop
    begin
      insert into /* schema */dispute_turns as t (source_id, occurred_at, dispute_id, payment_id, is_inquiry, needs_response, due_at)
      select event.source_id, event.at, d ->> 'id', coalesce(d ->> 'payment_intent', d ->> 'charge'), d ->> 'status' like 'warning\_%',
        d ->> 'status' !~ 'under_review$|^(warning_closed|won|lost|prevented|charge_refunded)$',
        -- Stripe gives 0 if the bank allows no response, which is a deadline in the past.
        to_timestamp((d #>> '{evidence_details,due_by}')::bigint)
      from jsonb_path_query(event.body, '$.data.object') d
      union all
      select event.source_id, event.at, d ->> 'dispute_id', d #>> '{disputed_transactions,0,seller_transaction_id}',
        d ->> 'dispute_life_cycle_stage' is not distinct from 'INQUIRY', d ->> 'status' not in ('WAITING_FOR_BUYER_RESPONSE', 'UNDER_REVIEW', 'RESOLVED'),
        (d ->> 'seller_response_due_date')::timestamptz
      from jsonb_path_query(event.body, '$.resource') d
      on conflict (source_id, dispute_id) do update
      set (occurred_at, is_inquiry, needs_response, due_at) = (excluded.occurred_at, excluded.is_inquiry, excluded.needs_response, excluded.due_at)
      where excluded.occurred_at >= t.occurred_at;
    -- An unreadable body must not stop the index. The ledger's own record of the dispute still raises the alarm.
    exception when data_exception or integrity_constraint_violation or program_limit_exceeded then null;
    end;
  end loop;
  if found then delete from /* schema */dispute_turns where occurred_at < now() - interval '180 days'; end if;
end $$;
