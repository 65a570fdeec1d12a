-- How erasure recognizes a name in stored text.

-- Whether a name can be looked for in prose and in bodies: a number or a very short word stands there for other things.
create or replace function /* schema */is_telling(name text) returns boolean
language sql immutable set search_path = pg_catalog, pg_temp as $$
  select char_length(name) >= 4 and name ~ '[^0-9]'
$$;

-- Whether anyone's body may hold this name in another sense, as with `paid`, `last4` or `billingEmail`. An address, a
-- prefixed name such as `user:ada` or `team_7`, and a generated id are no plain words.
create or replace function /* schema */is_plain_word(name text) returns boolean
language sql immutable set search_path = pg_catalog, pg_temp as $$
  select name collate "C" !~ '[@:/|%\\&= ]|[_-][0-9]|([0-9].*){5}|([a-z][A-Z].*){2}'
$$;

-- The address of `ada@example.com` or `email:ada@example.com`; otherwise null.
create or replace function /* schema */address_in(name text) returns text
language sql immutable set search_path = pg_catalog, pg_temp as $$
  select substring(name from '^(?:[^:@]+:)?([^\s:@]+@[^\s:@]+\.[^\s:@]+)$')
$$;

create or replace function /* schema */regexp_quote(value text) returns text
language sql immutable set search_path = pg_catalog, pg_temp as $$
  select regexp_replace(value, '([\\.^$*+?(){}\[\]|\-])', '\\\1', 'g')
$$;

-- Adds word boundaries. An escape such as `\n` or `%3A` is one, and an address also ends at `/` or `:`.
create or replace function /* schema */bounded_pattern(pattern text, name text) returns text
language sql immutable set search_path = pg_catalog, pg_temp as $$
  select '(?:(?<![[:alnum:]_@]|[[:alnum:]_][.-])|(?<=\\[nrt]|(?:%|%25|\\u00)(?:0[9aAdD]|2[0278cCfF]|3[a-fA-F])))(?:' || pattern
    || ')(?![[:alnum:]_@]|' || case when name ~ '@|%40' then '[.-]' else '[.:/-]' end || '[[:alnum:]_])'
$$;

-- A pattern for a name as a word of its own: `user:4` is no part of `user:42`, nor of `user:4.1` or `a.user:4`.
create or replace function /* schema */word_pattern(name text) returns text
language sql immutable set search_path = pg_catalog, pg_temp as $$
  select /* schema */bounded_pattern(/* schema */regexp_quote(name), name)
$$;

-- One character: plain, or as a JSON, URL, quoted-printable or HTML escape.
create or replace function /* schema */character_pattern(letter text) returns text
language sql immutable set search_path = pg_catalog, pg_temp as $$
  select concat_ws('|', /* schema */regexp_quote(letter), '\\+u' || lpad(to_hex(ascii(letter)), 4, '0'),
    regexp_replace(encode(convert_to(letter, 'UTF8'), 'hex'), '..', '(?:%|%25|=)\&', 'g'),
    '&#0*' || ascii(letter) || ';', '&#x0*' || to_hex(ascii(letter)) || ';',
    case letter when '@' then '&commat;' when ' ' then '\+' when '/' then '\\+/' end)
$$;

-- An address inside base64 (at its three alignments) or hex. A character of either holds at most one case bit, so
-- the encodings of the lower and upper case address together cover every mixture.
create or replace function /* schema */encoded_pattern(address text) returns text
language sql immutable set search_path = pg_catalog, pg_temp as $$
  select string_agg(pattern, '|') from (
    select string_agg('[' || replace(replace(substr(low, n, 1) || substr(high, n, 1), '+', '+\-'), '/', '/_') || ']', '' order by n) as pattern
    from (values ('base64', 6, 0), ('base64', 6, 1), ('base64', 6, 2), ('hex', 4, 0)) f(format, bits, shift),
      replace(encode(convert_to(repeat(' ', shift) || lower(address collate "C"), 'UTF8'), format), E'\n', '') low,
      replace(encode(convert_to(repeat(' ', shift) || upper(address collate "C"), 'UTF8'), format), E'\n', '') high,
      generate_series((shift * 8 + bits - 1) / bits + 1, (shift + octet_length(address)) * 8 / bits) n
    group by format, shift) p
$$;

-- Every spelling of these names. Addresses and names with a space match in any case and encoding. Ids match
-- exactly, since `user:aB` and `user:Ab` are two people. Without `bounded` it is a fast prefilter.
create or replace function /* schema */spelling_pattern(names text[], bounded boolean) returns text
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
declare
  name text;
  pattern text;
  letter text;
  patterns text[];
begin
  foreach name in array names loop
    pattern := /* schema */regexp_quote(name);
    if name ~ '[@ ]' then
      select string_agg('(?:' || (select string_agg(distinct /* schema */character_pattern(v), '|')
        from unnest(array[c, /* schema */with_case(c, true), /* schema */with_case(c, false)]) v) || ')', '' order by n)
      into pattern from string_to_table(name, null) with ordinality t(c, n);
      foreach letter in array '{a,b,c,d,e,f}'::text[] loop
        pattern := replace(pattern, letter, '[' || letter || upper(letter) || ']');
      end loop;
    end if;
    patterns := patterns || case when bounded then /* schema */bounded_pattern(pattern, name) else pattern end;
    if /* schema */address_in(name) is not null then
      patterns := patterns || format('%1$s(?:%2$s)%1$s', case when bounded then '[[:alnum:]+/_.-]*' end, /* schema */encoded_pattern(name));
    end if;
  end loop;
  return array_to_string(patterns, '|');
end $$;

-- A text with every name replaced. `exact` is for what other records are compared with (`user:42 team`): only a text
-- that is the name, or begins with it and a space, and only the first `subjects` of the names.
create or replace function /* schema */erased_text(value text, names text[], pseudonyms text[], subjects integer, exact boolean) returns text
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
declare
  changed text := value;
begin
  if value is null then return null; end if;
  for i in 1 .. cardinality(names) loop
    if exact then
      if i <= subjects and (value = names[i] or starts_with(value, names[i] || ' ')) then
        return pseudonyms[i] || substr(value, char_length(names[i]) + 1);
      end if;
    end if;
    -- An address, plain or encoded, also goes from fields such as `from`, unless it is part of another subject.
    if position(names[i] in changed) > 0
        and (not exact or (i > subjects and names[i] ~ '[@%\\&=]|^[[:alnum:]+/_.-]{16,}$' and strpos(changed, ':' || names[i]) = 0)) then
      if /* schema */is_telling(names[i]) then
        changed := regexp_replace(changed collate "C", /* schema */word_pattern(names[i]), pseudonyms[i], 'g');
      elsif i <= subjects and value = names[i] then
        return pseudonyms[i];
      end if;
    end if;
  end loop;
  return changed;
end $$;

-- The same for every text in a document, keys too, but for the plain words that are fields of ours; numbers stay as they are.
create or replace function /* schema */erased_json(value jsonb, names text[], pseudonyms text[], subjects integer, field text) returns jsonb
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
declare
  exact constant boolean := field in ('granted', 'revoked', 'stated', 'subject', 'into', 'from', 'before');
begin
  if value is null then return null; end if;
  if jsonb_typeof(value) = 'object' then
    return coalesce((select jsonb_object_agg(
        case when field is null and e.key ~ '^[a-z_]+$' then e.key else /* schema */erased_text(e.key, names, pseudonyms, subjects, exact) end,
        /* schema */erased_json(e.value, names, pseudonyms, subjects, e.key))
      from jsonb_each(value) e), '{}');
  elsif jsonb_typeof(value) = 'array' then
    return coalesce((select jsonb_agg(/* schema */erased_json(e.value, names, pseudonyms, subjects, coalesce(field, '')) order by e.n)
      from jsonb_array_elements(value) with ordinality e(value, n)), '[]');
  -- Amounts are stored as text, and a subject such as `4900` must not take them from every order of that total.
  elsif field in ('amount', 'total', 'kept', 'due', 'authorized', 'capturable', 'refunded', 'restored', 'upTo', 'row_total')
      and value #>> '{}' ~ '^[0-9]+$' then
    return value;
  elsif jsonb_typeof(value) = 'string' and (exact or field is null or field not in ('order', 'order_id', 'orders', 'name', 'names')) then
    return to_jsonb(/* schema */erased_text(value #>> '{}', names, pseudonyms, subjects, exact));
  end if;
  return value;
end $$;

-- The names, without the subjects that can also mean something else: a number, a plain word such as `paid`, or a
-- provider's account or customer. The pseudonym takes the place of each, so that it matches nothing.
create or replace function /* schema */distinctive_names(names text[], pseudonyms text[], subjects integer) returns text[]
language sql stable set search_path = pg_catalog, pg_temp as $$
  select array_agg(case when n <= subjects and (not /* schema */is_telling(name) or name ~ '^[A-Za-z_-]{1,24}$'
      or exists (select from /* schema */sources s where s.provider_account = name
        or exists (select from /* schema */customer_links l where l.source_id = s.source_id and l.customer_id = name offset 0)))
    then pseudonyms[n::integer] else name end order by n)
  from unnest(names) with ordinality k(name, n)
$$;

-- A document whose values may route money or be compared later. All names go from the fields that hold a subject and
-- from `fields`, and only the `distinctive` ones from the rest. With null `fields`, all names go from everywhere.
create or replace function /* schema */erased_record(value jsonb, names text[], pseudonyms text[], subjects integer,
  distinctive text[], fields text[], field text) returns jsonb
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  if fields is null or names = distinctive or field = any (fields || '{subject,subjects,granted,revoked,stated}')
      and (field like 'subject%' or field = any (fields) or jsonb_typeof(value) <> 'string') then
    return /* schema */erased_json(value, names, pseudonyms, subjects, field);
  end if;
  if field is null then value := /* schema */erased_json(value, distinctive, pseudonyms, subjects, null); end if;
  return coalesce(case jsonb_typeof(value)
    when 'object' then (select jsonb_object_agg(e.key, /* schema */erased_record(e.value, names, pseudonyms, subjects, distinctive, fields, e.key))
      from jsonb_each(value) e)
    when 'array' then (select jsonb_agg(/* schema */erased_record(e.value, names, pseudonyms, subjects, distinctive, fields, '') order by e.n)
      from jsonb_array_elements(value) with ordinality e(value, n)) end, value);
end $$;

-- The `fields` for a record of this order. An app's own workflow can put the subject anywhere in the subject's orders.
create or replace function /* schema */personal_fields(id text, own text[]) returns text[]
language sql stable set search_path = pg_catalog, pg_temp as $$
  select case when (id = any (own)) is not true then '{}'::text[]
    when exists (select from /* schema */orders o where o.order_id = id and o.workflow ~ '^(app-orders$|billing-)') then '{reason}' end
$$;

-- Where a name may stand, as LIKE patterns for text and JSON. One that tells nothing by itself counts only where it is
-- the whole of a text, or its beginning before a space.
create or replace function /* schema */name_patterns(names text[]) returns text[]
language sql stable set search_path = pg_catalog, pg_temp as $$
  select array_agg(distinct replace(p.pattern, '?', replace(replace(replace(w.word, '\', '\\'), '%', '\%'), '_', '\_')))
  from unnest(names) as k(name) cross join lateral (values (k.name), (trim('"' from to_json(k.name)::text))) as w(word)
  cross join lateral unnest(case when /* schema */is_telling(k.name) then array['%?%'] else array['?', 'subject:?', '%"?"%', '%"? %'] end) as p(pattern)
$$;

-- A fact of the `orders` option. Only its free texts can hold personal data. Its ids, accounts and statuses route money,
-- and stay even if one equals the subject, as merchant `7` equals buyer `7`.
create or replace function /* schema */erased_order_fact(fact jsonb, names text[], pseudonyms text[], subjects integer) returns jsonb
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
declare
  path text;
begin
  foreach path in array array['{reason}', '{refused}', '{standing,reason}'] loop
    if jsonb_typeof(fact #> path::text[]) = 'string' then
      fact := jsonb_set(fact, path::text[], to_jsonb(/* schema */erased_text(fact #>> path::text[], names, pseudonyms, subjects, false)));
    end if;
  end loop;
  return fact;
end $$;

-- The final scan. It returns only counts, so the privacy role reads nothing through it.
create or replace function /* schema */erasure_remaining(names text[]) returns jsonb
language sql stable security definer set search_path = pg_catalog, pg_temp as $$
  select coalesce(jsonb_agg(jsonb_build_object('column', s.place, 'rows', s.matches)), '[]') from /* schema */erasure_scan(names) s
$$;

-- Whether stored bytes hold one of these texts as a word of its own. Bytes of any kind: they need not be text.
create or replace function /* schema */holds_word(bytes bytea, texts text[]) returns boolean
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
declare
  content constant text collate "C" := /* schema */readable_text(bytes);
  word text;
begin
  foreach word in array texts loop
    if strpos(content, word) > 0 then
      if content ~ /* schema */word_pattern(word) then return true; end if;
    end if;
  end loop;
  return false;
end $$;

-- An `error_code` ends in the hash of its text. This keeps it valid for the erased text, and drops the earlier hash.
create or replace function /* schema */rebound_code(stored text, earlier text, erased text) returns text
language sql immutable set search_path = pg_catalog, pg_temp as $$
  select split_part(stored, ':', 1) || ':' || hashtext(erased collate "C")
  where split_part(stored, ':', 2) = hashtext(earlier collate "C")::text
$$;

-- Whether stored bytes mention the person. One of the `plain` words counts only as the value of a field for a person,
-- such as `client_reference_id` or `userId`, or of billing's tag.
create or replace function /* schema */mentions_person(bytes bytea, words text[], plain text[]) returns boolean
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  if /* schema */holds_word(bytes, words) then return true; end if;
  if plain = '{}' or not /* schema */holds_word(bytes, plain) then return false; end if;
  return /* schema */readable_text(bytes) collate "C" ~ (
    select '(([sS]ubject|[uU]ser(_?[nN]ame)?|[cC]ustomer|client_reference|external)(_id|Id|ID)?":\s*"|"hookledger":\s*"[^":]+:)('
      || string_agg(/* schema */regexp_quote(word), '|') || ')"' from unnest(plain) word);
end $$;
