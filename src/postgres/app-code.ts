/**
 * Reads the code that the app keeps in its database, such as functions, triggers, views and defaults. A batch does
 * so in the statement that claims its events, at most once a second, and receives it only if it has changed.
 */
import type { Executor } from './executor.ts'

/** One piece of code, and what makes it run. */
export interface CodePiece {
  /** A name in lower case, alone or after `call`, `insert`, `update`, `delete` or `default`. */
  readonly on: string
  /**
   * Whose rights it has. A `view` reads tables as its owner, but calls functions as the caller. `rare` is the
   * ON UPDATE of a foreign key, which runs only if the key changes.
   */
  readonly rights: 'caller' | 'view' | 'owner' | 'rare'
  /** A function's source. For any other object, text that names what it uses. */
  readonly body: string
  /** The column of a default. */
  readonly field: string | null
  /** A write to it is a write to the tables in its body. */
  readonly forwards: boolean
}

/** One reading. It is replaced and never changed. */
export interface Code {
  readonly mark: string
  readonly pieces: readonly CodePiece[]
  /** The names of the settings that any role may change. */
  readonly settings: readonly string[]
  /** The default level of Hookledger's pool, which may be the app's too, is above READ COMMITTED. */
  readonly hasHigherIsolation?: boolean
}

/** An SQL expression that gives text, the value of its one parameter, and the function that takes its result. */
export interface CodeReading {
  sql(parameter: string): string
  readonly value: string
  take(result: string): void
}

/** A migration of the app takes effect after at most this many milliseconds. */
const freshMs = 1000

export const noCode: Code = { mark: '', pieces: [], settings: [] }
/** A new instance starts from this, so that one for each request does not receive the same code again. */
let latest = noCode
const known = new WeakMap<object, { readonly code: Code; readonly at: number }>()

/** What this instance has read last. */
export function appCodeOf(instance: object): Code {
  return known.get(instance)?.code ?? noCode
}

/** Undefined while the instance's last reading is fresh. */
export function codeReading(instance: object): CodeReading | undefined {
  const at = performance.now()
  const last = known.get(instance) ?? { code: latest, at: -Infinity }
  if (at - last.at < freshMs) return undefined
  const take = (result: string): void => {
    latest = result === '' ? last.code : (JSON.parse(result) as Code)
    known.set(instance, { code: latest, at })
  }
  return { sql: codeSql, value: last.code.mark, take }
}

/** For a function that runs outside a batch. */
export async function readAppCode(instance: object, tx: Executor): Promise<void> {
  const reading = codeReading(instance)
  if (reading === undefined) return
  const text = `select ${reading.sql('$1')} as code`
  const [row] = await tx.query<{ code: string }>({ text, values: [reading.value] })
  reading.take(row?.code ?? '')
}

/** Every change to one of these rows gives it a new `xmin`. Objects from 16384 on are not PostgreSQL's own. */
const versions = ['proc', 'trigger', 'rewrite', 'attrdef', 'policy', 'constraint']
  .map((name) => `select xmin from pg_${name} where oid >= 16384 union all `)
  .join('')

function codeSql(parameter: string): string {
  const isolation = `current_setting('default_transaction_isolation')`
  return `(select case when mark = ${parameter}::text then '' else json_build_object('mark', mark,
      'settings', array(select lower(name) from pg_settings where context = 'user'), 'pieces', (${pieces}),
      'hasHigherIsolation', ${isolation} not like 'read %')::text end
    from (select concat_ws(' ', count(*), sum(xmin::text::bigint), current_user, ${isolation}, pg_postmaster_start_time()) as mark
      from (${versions} select xmin from pg_class where oid >= 16384 and relpersistence <> 't') v) m)`
}

const isApps = (namespace: string): string =>
  `${namespace} <> all (array(select pronamespace from pg_proc where proname = 'open_batch'))`

const nameOf = (id: string): string =>
  `(select lower(relname) from pg_class where oid = ${id} and ${isApps('relnamespace')})`

/** Each expression that PostgreSQL evaluates for a table or view, with the commands that cause it. */
const expressions = `select 'pg_trigger'::regclass as class, oid, tgrelid as rel, tgqual::text as tree, null::smallint as number,
    array(select verb from (values ('insert ', 4), ('update ', 16), ('delete ', 40)) v(verb, bits) where tgtype::int & bits > 0) as verbs
  from pg_trigger where tgenabled <> 'D' and (tgconstraint = 0 or not tgisinternal)
  union all select 'pg_attrdef'::regclass, oid, adrelid, adbin::text, adnum, '{"default "}' from pg_attrdef
  union all select 'pg_type'::regclass, t.oid, d.objid, typdefaultbin::text, d.objsubid::smallint, '{"default "}'
  from pg_type t, lateral (select * from pg_depend where refclassid = 'pg_type'::regclass and refobjid = t.oid and objsubid > 0 offset 0) d
  where typdefaultbin is not null
  union all select 'pg_constraint'::regclass, oid, conrelid, conbin::text, null, '{"insert ","update "}' from pg_constraint where contype = 'c'
  union all select 'pg_rewrite'::regclass, oid, ev_class, concat(ev_qual, ev_action), null,
    array[('{"","update ","insert ","delete "}'::text[])[ev_type::text::int]] from pg_rewrite
  where oid >= 16384 and ${nameOf('ev_class')} is not null
  union all select 'pg_policy'::regclass, oid, polrelid, '', null, '{""}' from pg_policy where row_security_active(polrelid)`

/**
 * What an expression uses, from its stored tree and its dependencies. Its text is not asked for, because that
 * locks its tables, and would make every batch wait for the app's migrations. The numbers are PostgreSQL's for
 * CURRENT_USER, SESSION_USER and the functions that test the current role.
 */
const uses = (tree: string, classId: string, id: string, own: string): string => `concat_ws(' ',
  case when ${tree} ~ 'SQLVALUEFUNCTION :op (9|10|11) |:funcid (745|192[67]|2709|2710) ' then 'current_user' end,
  case when ${tree} ~ 'SQLVALUEFUNCTION :op 12 |:funcid 746 ' then 'session_user' end,
  (select replace(string_agg(distinct case refclassid
    when 'pg_proc'::regclass then (select quote_ident(proname) || '()' from pg_proc where oid = refobjid)
    when 'pg_class'::regclass then (select chr(1) || quote_ident(relname) from pg_class where oid = refobjid and relkind <> 'S') end, ' '),
    chr(1), case when ${tree} ~ ':commandType [2-5]' then 'merge into ' else '' end)
   from pg_depend where classid = ${classId} and objid = ${id} and refobjid <> ${own}))`

/** Without `offset 0`, the last condition would be applied first, and examine Hookledger's own objects too. */
const pieces = `select coalesce(json_agg(p), '[]') from (select distinct * from (
  select 'call ' || lower(proname) as "on", case when prosecdef then 'owner' else 'caller' end as rights,
    concat(prosrc, ${uses('prosqlbody::text', `'pg_proc'::regclass`, 'f.oid', '0')}) as body, null as field, false as forwards
  from pg_proc f where oid >= 16384 and ${isApps('pronamespace')}
    and prolang <> all (array(select oid from pg_language where lanname in ('c', 'internal')))
  union all select verb || lower(c.relname),
    case when e.class = 'pg_rewrite'::regclass and coalesce(c.reloptions::text, '') !~ 'security_invoker=(t|on|y|1)' then 'view' else 'caller' end,
    ${uses('e.tree', 'e.class', 'e.oid', 'e.rel')},
    (select lower(attname) from pg_attribute where attrelid = e.rel and attnum = e.number), e.class = 'pg_rewrite'::regclass and verb = ''
  from (${expressions}) e, unnest(e.verbs) verb,
    lateral (select * from pg_class where oid = e.rel and relkind <> 'm' and ${isApps('relnamespace')} offset 0) c
  union all select lower(v.relname), 'view', ${uses('concat(p.polqual, p.polwithcheck)', `'pg_policy'::regclass`, 'p.oid', 'p.polrelid')}, null, false
  from pg_policy p join pg_class t on t.oid = p.polrelid
  join pg_depend d on d.refclassid = 'pg_class'::regclass and d.refobjid = t.oid and d.classid = 'pg_rewrite'::regclass
  join pg_rewrite r on r.oid = d.objid join pg_class v on v.oid = r.ev_class join pg_roles o on o.oid = v.relowner
  where v.relkind = 'v' and coalesce(v.reloptions::text, '') !~ 'security_invoker=(t|on|y|1)' and t.relrowsecurity
    and not (o.rolsuper or o.rolbypassrls) and (t.relforcerowsecurity or not pg_has_role(o.oid, t.relowner, 'usage'))
  union all select ${nameOf('inhparent')}, 'view', quote_ident(${nameOf('inhrelid')}), null, true from pg_inherits
  union all select verb || ${nameOf('confrelid')}, rights, effect || quote_ident(${nameOf('conrelid')}), null, false
  from pg_constraint, lateral (values
    ('delete ', 'owner', confdeltype, case confdeltype when 'c' then 'delete from ' else 'update ' end),
    ('update ', 'rare', confupdtype, 'update ')) k(verb, rights, action, effect)
  where contype = 'f' and action in ('c', 'n', 'd') offset 0) p where "on" is not null and body <> '') p`
