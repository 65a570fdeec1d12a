-- Triggers that keep history unchanged, and restricted access to the secret.

-- Refuses every change except an update by an erasure, which `refuse_all_but_texts` limits, the removal of credit
-- entries by `roll_up_entries`, and `drop_history`. No runtime role has the privileges for any of these.
create or replace function /* schema */refuse_change() returns trigger language plpgsql
security definer set search_path = pg_catalog, pg_temp as $$
begin
  if tg_op = 'UPDATE' and tg_level = 'STATEMENT'
    and exists (select from /* schema */erasures e where e.xid = pg_current_xact_id()) then
    return null;
  end if;
  if tg_op = 'DELETE' and tg_table_name = 'credit_entries'
    and exists (select from /* schema */credit_retention r where r.xid = pg_current_xact_id()) then
    return null;
  end if;
  if (tg_op, tg_table_name) in (('DELETE', 'ledger_decisions'), ('UPDATE', 'outbox_answers'))
    and current_setting('hookledger_retention.running', true) = 'on' then
    return null;
  end if;
  raise exception '% is append-only: record a new row instead', tg_table_name using errcode = '42501';
end $$;

create or replace function /* schema */refuse_all_but_texts() returns trigger language plpgsql
set search_path = pg_catalog, pg_temp as $$
declare
  texts constant text[] := coalesce(tg_argv::text[], '{}');
begin
  if to_jsonb(new) - texts is distinct from to_jsonb(old) - texts then
    raise exception '% is append-only: an erasure changes texts, and nothing else', tg_table_name using errcode = '42501';
  end if;
  return new;
end $$;

create or replace function /* schema */refuse_repair_change() returns trigger language plpgsql
security definer set search_path = pg_catalog, pg_temp as $$
begin
  if tg_op = 'UPDATE' and old.verified_at is null and new.verified_at is not null
    and to_jsonb(new) - 'verified_at' = to_jsonb(old) - 'verified_at' then
    return new;
  end if;
  if tg_op = 'UPDATE'
    and to_jsonb(new) - '{plan,reason,previous_state,new_state}'::text[] = to_jsonb(old) - '{plan,reason,previous_state,new_state}'::text[]
    and exists (select from /* schema */erasures e where e.xid = pg_current_xact_id()) then
    return new;
  end if;
  raise exception 'repairs is append-only: record a new row instead' using errcode = '42501';
end $$;

-- What somebody has read and approved is what is done: only how far it has come changes.
create or replace function /* schema */refuse_bulk_change() returns trigger language plpgsql
set search_path = pg_catalog, pg_temp as $$
begin
  if tg_op = 'DELETE' then
    raise exception '% are kept: cancel it instead', tg_table_name using errcode = '42501';
  end if;
  if to_jsonb(new) - tg_argv::text[] is distinct from to_jsonb(old) - tg_argv::text[] then
    raise exception 'what was planned does not change: plan anew instead' using errcode = '42501';
  end if;
  return new;
end $$;

-- What the console signs its own tokens with: made from the installation's secret, which stays where it is.
create or replace function /* schema */console_secret() returns bytea
language sql stable security definer set search_path = pg_catalog, pg_temp as $$
  select sha256(convert_to('hookledger console', 'UTF8') || secret) from /* schema */installation
$$;
