-- `billing import --rows`: matches balances to the app's own rows.

-- For each {subject, credit, balance}: what the subject has, and what it should have. Credits that a dispute has frozen
-- count, because they return if it is won. Credits that an open hold needs are never taken.
create or replace function /* schema */import_balances(given jsonb)
returns table (subject text, credit text, has bigint, wanted bigint, spent bigint)
language sql stable security definer set search_path = pg_catalog, pg_temp set jit = off as $$
  select k.subject, k.credit, o.available + o.frozen,
    greatest(k.balance - o.spent - o.held, least(o.available + o.frozen, 0), -o.held), o.spent
  from jsonb_to_recordset(given) k(subject text, credit text, balance bigint), /* schema */owned_credits(k.subject, k.credit) o
$$;

-- Those of the subjects that have a sale, refund or dispute from `since` or later. An imported sale counts by its payment.
create or replace function /* schema */subjects_sold_since(subjects text[], since timestamptz) returns setof text
language sql stable security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
  select k.subject from unnest(subjects) k(subject) where exists (
    select from unnest(k.subject || array(select m.from_subject from /* schema */subject_merges m where m.into_subject = k.subject)) n(name),
      lateral (select o.order_id from /* schema */orders o where o.subject = n.name and o.workflow like 'billing-%' offset 0) o,
      lateral (select * from /* schema */fulfillment_effects f where f.order_id = o.order_id and f.recorded_at >= since
        and f.effect_type in ('sale', 'period', 'refund', 'refund:reversed', 'dispute') offset 0) f,
      lateral (select d.event_key from /* schema */ledger_decisions d where d.decision_id = f.decision_id offset 0) d
      left join lateral (select * from /* schema */inbox_events e where e.event_key = d.event_key offset 0) e on true
    where case when e.event_id like 'object:import:%' then (f.data ->> 'paidAt')::timestamptz between since and e.received_at
      else coalesce(e.received_at, f.recorded_at) >= since end offset 0)
$$;

-- The subjects whose customer or payment is named by an unprocessed event of these types. Such an event may have no
-- order yet, so its body is searched.
create or replace function /* schema */subjects_with_open_events(types text[]) returns setof text
language sql stable security definer set search_path = pg_catalog, pg_temp set jit = off as $$
  select distinct coalesce((select m.into_subject from /* schema */subject_merges m where m.from_subject = s.subject), s.subject)
  from (select event_key from /* schema */inbox_ready union select event_key from /* schema */inbox_delayed
    union select event_key from /* schema */inbox_deferred union select event_key from /* schema */inbox_dead
    union select event_key from /* schema */inbox_suspects union select event_key from /* schema */inbox_gathers where waiting) k,
  lateral (select * from /* schema */inbox_events e where e.event_key = k.event_key and e.event_type = any (types) offset 0) e,
  regexp_matches(encode(coalesce(
      (select p.body from /* schema */payloads p where p.event_key = e.event_key and p.received_on = (e.received_at at time zone 'UTC')::date),
      (select h.body from /* schema */payloads_held h where h.event_key = e.event_key)), 'escape'),
    '"(?:customer|customer_id|payment_intent|order_id)"\s*:\s*"?([\w-]+)', 'g') id,
  lateral (select l.subject from /* schema */customer_links l where l.source_id = e.source_id and l.customer_id = id[1]
    union all select o.subject from /* schema */ledger_payments p join /* schema */orders o using (order_id)
    where p.source_id = e.source_id and p.payment_id = id[1]) s
  where s.subject is not null
$$;

-- Books what `import_balances` finds, under the accounts' locks, so that a repeated or concurrent call books nothing
-- twice. `booked` is null for a subject that has had a sale or refund since `since`.
create or replace function /* schema */match_balances(given jsonb, since timestamptz, why text, who text)
returns table (subject text, credit text, booked bigint)
language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  subjects constant jsonb := jsonb_path_query_array(given, '$[*].subject');
  busy text[];
  entry_key text;
  outcome text;
begin
  perform /* schema */lock_credit_accounts(subjects);
  busy := array(select /* schema */subjects_sold_since(array(select jsonb_array_elements_text(subjects)), since));
  for subject, credit, booked in select b.subject, b.credit, b.wanted - b.has from /* schema */import_balances(given) b loop
    entry_key := 'import:' || gen_random_uuid();
    if subject = any (busy) then
      booked := null;
    elsif booked > 0 then
      outcome := (/* schema */grant_credits(subject, credit, booked, entry_key, why, who, null)).outcome;
      if outcome <> 'done' then raise exception 'an opening balance was not granted: %', outcome using errcode = '22003'; end if;
    elsif booked < 0 then
      perform /* schema */withdraw_credits(/* schema */find_credit_account(subject), credit, -booked, entry_key, why, who, '[]');
    end if;
    return next;
  end loop;
end $$;

-- Makes `due` the total that the refunds of an imported sale have taken from the subject's opening balance. It takes
-- only what remains of that, so it leaves no debt and no later sale loses credits. A lower `due` returns the difference.
create or replace function /* schema */take_opening_credits(asked text, credit_name text, sale_id text, due bigint) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
declare
  account constant /* schema */credit_accounts := /* schema */lock_credit_account(asked, false);
  prefix constant text := 'returned:' || sale_id || ':';
  balances constant jsonb := /* schema */top_up_balances(account);
  missing numeric;
  lot record;
  amount bigint;
begin
  perform /* schema */settle_credit_debt(account.account_id);
  -- `moved_from` counts what was taken before the sale's subscription moved to this subject.
  for lot in
    select l.lot_id, l.account_id, l.remaining, t.taken, sum(t.taken) over () as total from /* schema */credit_entries e,
      lateral (select * from /* schema */credit_lots x where x.lot_id = e.lot_id offset 0) l,
      lateral (select coalesce(-sum(x.amount), 0) as taken from /* schema */credit_entries x
        where x.lot_id = e.lot_id and x.kind in ('revoke', 'restore') and starts_with(x.key, prefix)) t
    where e.account_id = any (account.merged_ids || account.account_id || account.moved_from) and e.credit = credit_name
      and e.key > 'import:' and e.key < 'import;' and e.kind = 'grant' order by l.lot_id
  loop
    missing := coalesce(missing, least(due - lot.total, greatest(0, (/* schema */owned_credits(asked, credit_name)).available)));
    amount := greatest(least(missing, lot.remaining), -lot.taken);
    continue when amount = 0 or lot.account_id <> account.account_id;
    missing := missing - amount;
    update /* schema */credit_lots l set revoked = l.revoked + amount where l.lot_id = lot.lot_id;
    insert into /* schema */credit_entries (account_id, credit, lot_id, kind, amount, key)
    values (account.account_id, credit_name, lot.lot_id, case when amount > 0 then 'revoke' else 'restore' end, -amount, prefix || gen_random_uuid());
  end loop;
  if balances is not null then perform /* schema */stop_drained_top_ups(account, balances); end if;
end $$;
