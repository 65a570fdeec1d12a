-- Credit accounts. Every write first locks the account of its subject.
-- Lock order: orders, then credit accounts sorted by subject, then the app's own rows.

-- The account of a subject, or of the subject it was merged into, without a lock.
create or replace function /* schema */find_credit_account(asked text) returns /* schema */credit_accounts
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  account /* schema */credit_accounts;
begin
  select * into account from /* schema */credit_accounts a
  where a.subject = coalesce((select m.into_subject from /* schema */subject_merges m where m.from_subject = asked), asked);
  return account;
end $$;

-- Locks the account of a subject, or of the subject it was merged into. Null if there is none and `opens` is false.
create or replace function /* schema */lock_credit_account(asked text, opens boolean) returns /* schema */credit_accounts
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  account /* schema */credit_accounts;
  present text := coalesce((select m.into_subject from /* schema */subject_merges m where m.from_subject = asked), asked);
  moved text;
begin
  loop
    -- An update, not only a row lock: at REPEATABLE READ a transaction with a stale balance must fail.
    update /* schema */credit_accounts a set merged_ids = a.merged_ids where a.subject = present returning * into account;
    -- A merge may have committed during the wait.
    select m.into_subject into moved from /* schema */subject_merges m where m.from_subject = present;
    if found then
      present := moved;
    elsif account.account_id is not null or not opens then
      return account;
    else
      insert into /* schema */credit_accounts (subject) values (present) on conflict (subject) do nothing;
    end if;
  end loop;
end $$;

create or replace function /* schema */lock_credit_accounts(subjects jsonb) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  present text;
begin
  for present in
    select distinct coalesce(m.into_subject, k.subject) collate "C" from jsonb_array_elements_text(subjects) k(subject)
    left join /* schema */subject_merges m on m.from_subject = k.subject order by 1
  loop
    perform /* schema */lock_credit_account(present, true);
  end loop;
end $$;

-- A trigger, so that a merge by a process of an older version moves credits too.
create or replace function /* schema */merge_credit_accounts() returns trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  source /* schema */credit_accounts;
  target bigint;
begin
  -- Opening both accounts makes a concurrent first grant wait for the merge, or the merge for it.
  insert into /* schema */credit_accounts as a (subject)
  select k.subject from unnest(array[new.from_subject, new.into_subject]) k(subject) order by k.subject collate "C"
  on conflict (subject) do update set merged_ids = a.merged_ids;
  select * into source from /* schema */credit_accounts a where a.subject = new.from_subject;
  update /* schema */credit_accounts a set merged_ids = a.merged_ids || source.merged_ids || source.account_id, moved_from = a.moved_from || source.moved_from
  where a.subject = new.into_subject returning a.account_id into target;
  perform /* schema */settle_credit_debt(source.account_id), /* schema */settle_credit_debt(target);
  update /* schema */credit_lots l set account_id = target where l.account_id = source.account_id;
  perform /* schema */revoke_credit_lots(target);
  perform /* schema */settle_credit_debt(target);
  return null;
end $$;

-- Called by erase_subject. Keys are the app's text and can hold a name in any form, so all of the subject's are replaced.
create or replace function /* schema */erase_step_credits(names text[], pseudonyms text[], subjects integer) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  salt constant text := gen_random_uuid();
  accounts constant bigint[] := array(
    select a.account_id from /* schema */credit_accounts a where a.subject = any (names[1:subjects]) order by a.subject for update);
begin
  update /* schema */credit_accounts a set subject = pseudonyms[array_position(names, a.subject)] where a.account_id = any (accounts);
  update /* schema */credit_entries e set key = 'erased:' || encode(sha256(convert_to(salt || e.key, 'UTF8')), 'hex')
  where e.account_id = any (accounts) and e.key is not null;
  update /* schema */credit_holds h set key = 'erased:' || encode(sha256(convert_to(salt || h.key, 'UTF8')), 'hex'), expires_at = '-infinity'
  where h.account_id = any (accounts);
end $$;
