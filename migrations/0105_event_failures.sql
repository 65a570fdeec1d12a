-- What is known about each event that has failed, in whichever queue it is. The queues lose these facts during a retry.
create table /* schema */event_failures (
  event_key bigint not null,
  -- These describe the decision that the failure has undone.
  order_id text collate "C",
  workflow text collate "C",
  subject text collate "C",
  -- The order of the subscription that the sale belongs to.
  parent_id text collate "C",
  payment_id text collate "C",
  amount bigint,
  currency text,
  -- The function that has failed, and its effect.
  hook text,
  effect_type text collate "C",
  effect_reference text collate "C",
  -- The ids of the sale that the event's body reports.
  sale_ids text[] not null default '{}',
  -- The object whose state the event reports to a handler, such as a subscription.
  object_id text collate "C",
  -- The last error, without numbers and ids.
  cause text not null,
  first_at timestamptz not null default now(),
  tried_at timestamptz not null default now(),
  -- Set while each attempt ends in a wait for a lock.
  locked_since timestamptz,
  -- Null if only an operator may retry the event once it is dead.
  retry_until timestamptz,
  -- Whether a slow retry is under way, and when the event had died before it.
  is_sent boolean not null default false,
  died_at timestamptz,
  -- When it was last retried to learn whether its error has ended.
  probed_at timestamptz,
  -- Its handler was stopped, because the payment is refunded or disputed.
  is_returned boolean not null default false,
  -- The order's effects, as `type:reference`, whose function a person has replaced.
  done_effects text[] not null default '{}',
  constraint event_failures_pkey primary key (event_key)
);
create index event_failures_order_idx on /* schema */event_failures (order_id);
create index event_failures_parent_idx on /* schema */event_failures (parent_id) where parent_id is not null;
create index event_failures_object_idx on /* schema */event_failures (object_id) where object_id is not null;
create index event_failures_sent_idx on /* schema */event_failures (event_key) where is_sent;

-- Generated from sql/ by "npm run migration". Edit the definitions there.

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
revoke execute on function /* schema */inherit_reminder from public;

create or replace function /* schema */erase_step_failures(names text[], pseudonyms text[], subjects integer) returns void
language sql set search_path = pg_catalog, pg_temp as $$
  update /* schema */event_failures f
  set subject = coalesce(pseudonyms[array_position(names, f.subject)], f.subject), cause = /* schema */erased_text(f.cause, names, pseudonyms, subjects, false)
  where f.subject = any (names) or f.cause like any (/* schema */name_patterns(names))
$$;
revoke execute on function /* schema */erase_step_failures from public;

-- Walks the history once for what earlier releases left. It keeps following the attempts an hour behind, because a late
-- response can arrive after its request was dropped. Returns how far it went.
create or replace function /* schema */drop_leftovers(at_most integer) returns integer
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
declare
  state /* schema */retention;
  attempt /* schema */outbox_attempts;
  events bigint[];
  operations uuid[] := '{}';
begin
  select * into state from /* schema */retention for update skip locked;
  if not found then return 0; end if;
  events := array(select event_key from /* schema */ledger_decisions where not final and event_key < state.swept_event order by 1 desc limit at_most);
  for attempt in select * from /* schema */outbox_attempts where attempt_id > state.swept_attempt order by attempt_id limit at_most loop
    exit when attempt.started_at > now() - interval '1 hour';
    operations := operations || attempt.operation_id;
    state.swept_attempt := attempt.attempt_id;
  end loop;
  perform /* schema */drop_history(events, operations);
  delete from /* schema */event_failures where event_key = any (array(
    select f.event_key from /* schema */event_failures f
    where exists (select from /* schema */ledger_decisions d where d.event_key = f.event_key and d.final offset 0)
      or exists (select from /* schema */inbox_ignored i where i.event_key = f.event_key offset 0)
      or not exists (select from /* schema */inbox_events e where e.event_key = f.event_key offset 0)
    for update skip locked))
    -- A slow retry that has just succeeded has yet to release the others.
    and not (is_sent and tried_at > now() - interval '1 hour');
  update /* schema */retention set swept_event = coalesce(events[at_most], 0), swept_attempt = state.swept_attempt;
  return greatest(cardinality(events), cardinality(operations));
end $$;

-- End of the generated section.

create trigger findings_reminder before insert on /* schema */findings for each row
when (new.order_id is not null and new.kind in ('dead_event', 'paid_there', 'event_missing', 'fetch_overdue'))
execute function /* schema */inherit_reminder();
