-- Events that have failed, and their problems.

-- A sale's reminder also covers the problems that open later for the same reason. A dispute or a failed refund is news.
create or replace function /* schema */inherit_reminder() returns trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  reminded timestamptz;
begin
  -- A settlement and the repair `keep` are stored as distant dismissals, and are no reminders.
  select max(f.dismissed_until) into reminded from /* schema */findings f
  where f.order_id = new.order_id and f.state = 'dismissed' and f.dismissed_until > now() and f.dismissed_until <= now() + interval '31 days'
    and f.kind in ('dead_event', 'payment_held', 'unknown_price', 'paid_there')
    and not exists (select from /* schema */fulfillment_effects e where e.order_id = new.order_id and e.effect_type in ('fulfillment', 'item'));
  if reminded is not null then
    new.state := 'dismissed';
    new.dismissed_until := reminded;
    new.dismissed_evidence := new.evidence;
  end if;
  return new;
end $$;

create or replace function /* schema */erase_step_failures(names text[], pseudonyms text[], subjects integer) returns void
language sql set search_path = pg_catalog, pg_temp as $$
  update /* schema */event_failures f
  set subject = coalesce(pseudonyms[array_position(names, f.subject)], f.subject), cause = /* schema */erased_text(f.cause, names, pseudonyms, subjects, false)
  where f.subject = any (names) or f.cause like any (/* schema */name_patterns(names))
$$;
