-- Only other functions call it, and they are replaced below.
drop function /* schema */erasure_scan_range;
-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- A subscription replaces an older one of its plan at another source, once that has an end, or for as long as the new
-- one has paid for no period. Of quantities that add up, only the larger of the two then counts. The rule is no
-- function, because every role that reads the view would need the right to call it.
--
-- The planner charges every row for the rule, although few need it, and would compile a read of 60 rows with JIT. Taking
-- the first of a million copies divides that estimate, and computes the rule once. `k` keeps it out of the startup cost,
-- which a limit does not divide.
create or replace view /* schema */current_entitlements as
select
  g.subject, g.entitlement,
  case when r.combine is distinct from 'sum' then g.largest
    when cardinality(g.subscriptions) > 1 then (g.total - (select replaced from (select (
      with held as materialized (
        select o.order_id, o.subject, o.opened_at, h.quantity, h.valid_until, o.source_id, d.memo ? 'isUnreadable' as is_unreadable,
          array(select jsonb_array_elements_text(coalesce(d.memo -> 'plans', '[]') || jsonb_path_query_array(d.memo, '$.items[*].product'))) as plans
        from (select order_id, quantity, valid_until from /* schema */entitlements
          where order_id = any (k.subscriptions) and entitlement = g.entitlement and active offset 0) h
        cross join lateral (select order_id, subject, opened_at, source_id from /* schema */orders where order_id = h.order_id offset 0) o
        cross join lateral (select evidence -> 'memo' as memo from /* schema */ledger_decisions
          where order_id = h.order_id and evidence ? 'memo' order by decision_id + 0 desc limit 1) d),
      pairs as materialized (
        select older.order_id as older, newer.order_id as newer from held older join held newer
          on older.opened_at < newer.opened_at and older.plans && newer.plans
            and (older.source_id <> newer.source_id or older.is_unreadable <> newer.is_unreadable)
            -- This is tested once, and saves comparing thousands of subscriptions of one source with each other.
            and (select count(distinct (source_id, is_unreadable)) from held) > 1
        where older.valid_until is not null or not exists (
          select from (select order_id from /* schema */orders where subject = newer.subject offset 0) p
          cross join lateral (select amount, data from /* schema */fulfillment_effects
            where order_id = p.order_id and effect_type = 'sale' offset 0) f
          where f.amount > 0 and f.data ->> 'reason' = 'period'
            and split_part(p.order_id, ':', 1) || ':subscription:' || (f.data ->> 'subscription') = newer.order_id))
      select least(coalesce(sum(quantity) filter (where order_id in (select older from pairs)), 0),
        coalesce(sum(quantity) filter (where order_id in (select newer from pairs)), 0))
      from held) as replaced, generate_series(1, 1000000)
      from (select g.subscriptions offset 0) k) copies limit 1))::bigint
    else g.total::bigint end as quantity,
  g.valid_until
from (
  select e.subject, e.entitlement, max(e.quantity) as largest, sum(e.quantity) as total,
    array_agg(e.order_id) filter (where e.order_id like '%:subscription:%') as subscriptions,
    case when bool_or(e.valid_until is null) then null else max(e.valid_until) end as valid_until
  from (
    select own.subject, own.entitlement, own.quantity, own.valid_until, own.order_id
    from /* schema */entitlements own
    where own.active and (own.valid_until is null or own.valid_until > /* schema */billing_time())
      and not exists (select 1 from /* schema */subject_merges m where m.from_subject = own.subject)
    union all
    select m.into_subject, had.entitlement, had.quantity, had.valid_until, had.order_id
    from /* schema */subject_merges m
    -- by the index for each of the few merged ones, whatever statistics say
    cross join lateral (
      select of_it.entitlement, of_it.quantity, of_it.valid_until, of_it.order_id
      from /* schema */entitlements of_it
      where of_it.subject = m.from_subject and of_it.active and (of_it.valid_until is null or of_it.valid_until > /* schema */billing_time())
      offset 0) had
  ) e
  group by e.subject, e.entitlement
) g
left join /* schema */entitlement_rules r on r.entitlement = g.entitlement;

-- Searches the text, JSON and byte columns of one range, with both forms of `spelling_pattern`. If `rough` matches
-- nothing but the `literals`, a page is searched for those, which takes a tenth of the time. Otherwise they are empty.
create or replace function /* schema */erasure_scan_range(relation oid, first_page bigint, last_page bigint, rough text, exact text, literals text[])
returns table (place text, cell tid, spelling text)
language plpgsql stable strict set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
declare
  col record;
begin
  select c.relname, string_agg(content, ', ') as contents,
    string_agg(format('(%L, %s)', root.relname || '.' || a.attname, content), ', ') as places into col
  from pg_class c join pg_class root on root.oid = coalesce(pg_partition_root(c.oid), c.oid)
    join pg_attribute a on a.attrelid = c.oid and a.attnum > 0 and not a.attisdropped,
    format(case a.atttypid when 'bytea'::regtype then '/* schema */readable_text(t.%I)' else 't.%I::text' end || ' collate "C"', a.attname) content
  where c.oid = relation and a.atttypid = any ('{text,text[],varchar,json,jsonb,bytea}'::regtype[]) and a.attname !~ '_sha256$'
  group by c.relname;
  if not found then return; end if;
  -- Starting a large pattern costs more than running it, so a page's rows are first tested as one text, unless they are huge.
  -- JSON doubles a backslash, so both forms are returned.
  return query execute format($scan$
    with near as materialized (
      select low, high from generate_series($1, $2) page, cast('(' || page || ',0)' as tid) low, cast('(' || page + 1 || ',0)' as tid) high
      where (select p.has_huge or case when $5 = '{}' then p.content ~ $3 else exists (select from unnest($5) name where strpos(p.content, name) > 0) end
        from (select max(octet_length(r.content)) > 100000 as has_huge, string_agg(r.content, ' ') filter (where octet_length(r.content) <= 100000) as content
          from (select concat_ws(' ', %2$s) as content from /* schema */%1$I t where t.ctid > low and t.ctid < high offset 0) r) p))
    select f.place, f.ctid, spelling from near, lateral (
        select t.ctid, v.* from /* schema */%1$I t, lateral (values %3$s offset 0) v(place, content)
        where t.ctid > low and t.ctid < high and v.content ~ $3 offset 0) f,
      regexp_matches(f.content, $4, 'g') m, unnest(array[m[1], replace(m[1], '\\', '\')]) spelling$scan$,
    col.relname, col.contents, col.places) using first_page, last_page, rough, exact, literals;
-- Retention has dropped the partition.
exception when undefined_table then return;
end $$;
revoke execute on function /* schema */erasure_scan_range from public;

-- Searches every text, JSON and byte column of the schema.
create or replace function /* schema */erasure_scan(names text[]) returns table (place text, matches bigint, spellings text[])
language sql stable set search_path = pg_catalog, pg_temp set jit = off as $$
  select s.place, count(distinct (r.relation, s.cell)), array_agg(distinct s.spelling)
  from /* schema */spelling_pattern(names, false) rough, /* schema */spelling_pattern(names, true) exact, /* schema */erasure_ranges() r,
    /* schema */erasure_scan_range(r.relation, r.first_page, r.last_page, rough, exact,
      case when array_to_string(names, '') ~ '[@ ]' then '{}' else names end) s
  group by s.place order by s.place collate "C"
$$;

-- Collects the stored spellings of the person's names, and then the rows that mention one. It continues the search of a
-- pending request for the same names. If `deadline` passes first, it returns only the `progress` to store there.
create or replace function /* schema */erasure_search(asked text, also text[], reason text, deadline timestamptz,
  out sought text[], out stored text[], out spellings text[], out mentions jsonb, out progress jsonb)
language plpgsql stable set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  targets constant text[] := /* schema */erasure_subjects(asked, also);
  earlier jsonb;
  part record;
begin
  sought := array(select distinct coalesce(/* schema */address_in(word), word) from unnest(targets || also) word where /* schema */is_telling(word) order by 1);
  select r.search into earlier from /* schema */erasure_requests r where r.subject = asked and r.search -> 'sought' = to_jsonb(sought);
  stored := array(select jsonb_array_elements_text(earlier -> 'stored'));
  mentions := earlier -> 'mentions';
  -- An id has one spelling, so only a name with an @, a space or a backslash needs the scan.
  if mentions is null and array_to_string(sought, '') ~ '[@ \\]' then
    for part in select * from /* schema */erasure_ranges() r, /* schema */spelling_pattern(sought, false) rough, /* schema */spelling_pattern(sought, true) exact
      -- A restore or `vacuum full` moves the rows to another file, so the scan then starts over.
      where (pg_relation_filenode((earlier ->> 'relation')::oid) = (earlier ->> 'file')::oid) is not true
        or (r.relation, r.last_page) > ((earlier ->> 'relation')::oid, (earlier ->> 'page')::bigint) order by r.relation, r.last_page
    loop
      stored := array(select unnest(stored)
        union select s.spelling from /* schema */erasure_scan_range(part.relation, part.first_page, part.last_page, part.rough, part.exact, '{}') s);
      if clock_timestamp() > deadline then
        progress := jsonb_build_object('sought', sought, 'stored', stored, 'relation', part.relation, 'page', part.last_page,
          'file', pg_relation_filenode(part.relation));
        return;
      end if;
    end loop;
  end if;
  spellings := array(
    select unnest(also || sought || stored)
    union select m[1] from regexp_matches(reason collate "C", /* schema */spelling_pattern(sought, true), 'g') m);
  loop
    mentions := /* schema */erasure_mentions(targets, spellings, mentions, case when deadline is not null then 5000 end);
    exit when not (mentions -> 'has_more')::boolean;
    if clock_timestamp() > deadline then
      progress := jsonb_build_object('sought', sought, 'stored', stored, 'mentions', mentions);
      return;
    end if;
  end loop;
end $$;

-- The country is that of the billing address, or else of the shipping address. As a function in SQL, `order_buyer` would plan it for each sale.
create or replace function /* schema */sale_buyer(sale jsonb) returns jsonb
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  return jsonb_strip_nulls(jsonb_build_object('email', sale #>> '{buyer,email}', 'name', sale #>> '{buyer,name}',
    'country', coalesce(sale #>> '{buyer,country}', sale #>> '{raw,session,customer_details,address,country}', sale #>> '{raw,invoice,customer_address,country}',
      sale #>> '{raw,intents,0,latest_charge,billing_details,address,country}', sale #>> '{shipping,country}')));
end $$;

-- End of the generated section.
