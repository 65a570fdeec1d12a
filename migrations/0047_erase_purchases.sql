-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- What has to come to its end first, as rows of a report. Ignored events are finished.
create or replace function /* schema */erasure_unfinished(subjects text[], event_keys bigint[], operation_ids uuid[])
returns table (kind text, id text, state text, can_give_up boolean)
language sql stable security definer set search_path = pg_catalog, pg_temp as $$
  select 'event', 'event:' || u.event_key, u.state, u.can_give_up from (
    select event_key, 'pending' as state, false as can_give_up from /* schema */inbox_ready
    union all select event_key, 'pending', false from /* schema */inbox_delayed
    union all select event_key, 'pending', false from /* schema */inbox_suspects
    union all select event_key, 'pending', false from /* schema */inbox_gathers where waiting
    union all select event_key, 'deferred', true from /* schema */inbox_deferred
    union all select event_key, 'dead', true from /* schema */inbox_dead) u
  where u.event_key = any (event_keys)
    and not exists (select from /* schema */ledger_decisions d where d.event_key = u.event_key and d.final)
  union all
  select 'operation', o.operation_id::text, o.state, false from /* schema */outbox_operations o
  where o.operation_id = any (operation_ids) and o.state in ('pending', 'sending', 'uncertain', 'dead')
  union all
  -- A charge that completes after the erasure would bring the subject back with its invoice.
  select 'operation', o.operation_id::text, o.state, false from /* schema */credit_accounts a
  join /* schema */card_purchases c on c.account_id = a.account_id join /* schema */outbox_operations o on o.operation_id = c.operation_id
  where a.subject = any (subjects) and c.order_id is not null and o.finished_at is null
  union all
  select 'change', 'change:' || c.change_id, 'untold', false from /* schema */entitlement_changes c
  where c.subject = any (subjects)
$$;

-- A requested erasure can wait for weeks, and nothing must be bought meanwhile.
create or replace function /* schema */drop_erased_top_ups() returns trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  perform /* schema */remove_top_up(a.subject, null, 'an erasure was requested', new.actor) from /* schema */credit_accounts a
  where a.subject = any (/* schema */erasure_subjects(new.subject collate "default", '{}')) and a.has_top_ups;
  return null;
end $$;

-- End of the generated section.
