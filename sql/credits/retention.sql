-- The optional retention of spends and holds. It changes no lot, so balances and debts stay as they are.

-- Replaces the next old spends by one entry per lot and UTC day, which has no key, and does the same for unspends.
-- Returns how many entries it has passed. It stops before an account that is locked, and the next step starts there.
create or replace function /* schema */roll_up_entries(cutoff timestamptz, most integer) returns integer
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  reached constant bigint := (select r.entry_id from /* schema */credit_retention r for update skip locked);
  ids bigint[];
begin
  with next as (
    select e.entry_id, e.recorded_at, (select l.account_id from /* schema */credit_lots l where l.lot_id = e.lot_id) as owner
    from /* schema */credit_entries e where e.entry_id > reached order by e.entry_id limit most),
  locked as materialized (
    select a.account_id from /* schema */credit_accounts a
    where a.account_id = any (array(select n.owner from next n where n.recorded_at < cutoff)) for no key update skip locked),
  checked as (
    select n.entry_id, bool_and(n.recorded_at < cutoff and n.owner in (select account_id from locked)) over (order by n.entry_id) as is_due from next n)
  select array_agg(c.entry_id order by c.entry_id) into ids from checked c where c.is_due;
  if ids is null then return 0; end if;
  update /* schema */credit_retention set entry_id = ids[cardinality(ids)], xid = pg_current_xact_id();
  with due as (
    -- An entry that an operator or an import made stays, so that repeating that action changes nothing.
    select e.account_id, e.credit, e.key, e.kind, date_trunc('day', e.recorded_at, 'UTC') + interval '23:59:59.999' as day_end
    from /* schema */credit_entries e
    where e.entry_id = any (ids) and e.kind in ('spend', 'unspend') and e.part = 1 and e.key is not null and e.act_id is null),
  replaced as materialized (
    -- All parts of a spend go together, or a repeat would find a smaller amount under its key.
    select p.entry_id, d.day_end from due d, lateral (select x.entry_id from /* schema */credit_entries x
      where x.account_id = d.account_id and x.credit = d.credit and x.key = d.key and x.kind = d.kind offset 0) p
    union all
    -- The totals that earlier steps made for these days.
    select t.entry_id, d.day_end from (select distinct account_id, credit, kind, day_end from due) d, lateral (
      select x.entry_id, x.key from /* schema */credit_entries x
      where x.account_id = d.account_id and x.credit = d.credit and x.kind = d.kind and x.part = 1 and x.recorded_at = d.day_end offset 0) t
    where t.key is null),
  settled as (
    delete from /* schema */credit_holds h where h.ctid = any (array(
      select (select x.ctid from /* schema */credit_holds x where x.account_id = d.account_id and x.credit = d.credit and x.key = d.key)
      from due d where d.kind = 'spend'))),
  removed as (
    delete from /* schema */credit_entries e where e.entry_id = any (array(select r.entry_id from replaced r)) returning e.*)
  -- A total takes the id of its first entry, which keeps its place in the order of entries.
  insert into /* schema */credit_entries (entry_id, account_id, credit, lot_id, kind, amount, recorded_at) overriding system value
  select min(e.entry_id), e.account_id, e.credit, e.lot_id, e.kind, sum(e.amount), r.day_end
  from removed e join replaced r using (entry_id) group by e.account_id, e.credit, e.lot_id, e.kind, r.day_end;
  return cardinality(ids);
end $$;

-- Removes old holds that were released or have expired, and returns their number.
create or replace function /* schema */drop_finished_holds(cutoff timestamptz, most integer) returns integer
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  dropped integer;
begin
  with old as materialized (
    select h.ctid as place, h.account_id from /* schema */credit_holds h
    where h.settled is null and h.held_at < cutoff and h.expires_at < cutoff order by h.held_at limit most),
  -- A late settlement locks the account that took this one over, if it was merged.
  owners as materialized (
    select o.account_id, (/* schema */find_credit_account(a.subject)).account_id as owner
    from (select distinct account_id from old) o join /* schema */credit_accounts a using (account_id)),
  locked as materialized (
    select a.account_id as owner from /* schema */credit_accounts a where a.account_id = any (array(select owner from owners)) for no key update skip locked)
  delete from /* schema */credit_holds h
  where h.ctid = any (array(select place from old join owners using (account_id) join locked using (owner))) and h.settled is null and h.expires_at < cutoff;
  get diagnostics dropped = row_count;
  return dropped;
end $$;

-- One step of the retention, over at most `most` rows of each kind. Returns 0 if nothing is due. It waits for no lock.
create or replace function /* schema */roll_up_credits(days integer, most integer) returns integer
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
declare
  cutoff constant timestamptz := date_trunc('day', /* schema */billing_time() - least(days, 36600) * interval '24 hours', 'UTC');
begin
  if (days >= 35) is not true then
    raise exception 'spends are kept for at least 35 days' using errcode = '22023';
  end if;
  return /* schema */roll_up_entries(cutoff, most) + /* schema */drop_finished_holds(cutoff, most) + /* schema */roll_up_usage(cutoff, most);
end $$;
