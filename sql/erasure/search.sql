-- The search of the whole history that precedes an erasure. It works in ranges, so that it can stop and continue.

-- The schema's tables and partitions, in ranges of pages.
create or replace function /* schema */erasure_ranges() returns table (relation oid, first_page bigint, last_page bigint)
language sql set search_path = pg_catalog, pg_temp as $$
  select c.oid, page, least(page + 256, pages) - 1
  from pg_class c, int8(pg_relation_size(c.oid) / current_setting('block_size')::integer) pages, generate_series(0, pages - 1, 256) page
  where c.relnamespace = (select relnamespace from pg_class where oid = '/* schema */erasures'::regclass)
    and c.relkind = 'r' and has_table_privilege(c.oid, 'select')
    -- These grow with every request. Erasure replaces all keys of its subject there, and leaves those of other subjects.
    and c.relname not in ('credit_entries', 'credit_holds', 'usage_records')
$$;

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
