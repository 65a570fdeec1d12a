/** How the connections of a joinable client differ from Hookledger's, on which its statements run. */
import { HookledgerError } from '../../core/errors.ts'
import type { Code } from '../../postgres/app-code.ts'
import type { Statement } from '../../postgres/executor.ts'
import { setupKey, withoutScope } from '../../runtime/call-scope.ts'
import type { Pool } from '../../workflow/transaction-client.ts'
import { asksForRole, reachOf } from './reach.ts'
import { withoutLeadingComments } from './user-sql.ts'

type Read = <R extends object>(statement: Statement) => Promise<R[]>

interface Description {
  readonly place: string
  /** The schemas of the search path, and those without the one that `"$user"` adds. */
  readonly path: string
  readonly commonPath: string
  readonly role: string
  readonly login: string
  readonly isolation: string
  /** As JSON text, because the app's pool may have parsers of its own. */
  readonly settings: string
}

/** A policy that a migration adds takes effect after at most this many milliseconds. */
const policiesMs = 1000

/** What is known about one pool. */
export class JoinedPool {
  /** The pool's settings that differ, and the values that they replace. */
  readonly settings: Record<string, string> = {}
  readonly replaced: Record<string, string | null> = {}
  readonly hasOtherRole: boolean
  /** Its transactions are REPEATABLE READ or SERIALIZABLE unless they state a level. */
  readonly hasHigherIsolation: boolean
  readonly #role: string
  readonly #hasOtherLogin: boolean
  #maySetRole = false
  /** The tables whose rows depend on the role, and those on which only the pool's role has some right. */
  #guarded: readonly string[] = []
  #lacking: readonly string[] = []
  #readAt = -Infinity

  private constructor(theirs: Description, ours: Description) {
    this.#role = theirs.role
    this.hasOtherRole = theirs.role !== ours.role
    this.#hasOtherLogin = theirs.login !== ours.login
    this.hasHigherIsolation = !theirs.isolation.startsWith('read ')
    const own = JSON.parse(ours.settings) as Record<string, string>
    for (const [name, value] of Object.entries(JSON.parse(theirs.settings) as typeof own)) {
      if (value === own[name]) continue
      this.settings[name] = value
      // Null resets it. An extension that is loaded meanwhile would refuse an empty value.
      this.replaced[name] = own[name] === '' ? null : (own[name] ?? null)
    }
    if (this.hasOtherRole) this.replaced['role'] = own['role'] ?? 'none'
    delete this.settings['role']
    // Equal paths can name different schemas, and different paths the same.
    delete this.settings['search_path']
    if (theirs.path === ours.path) return
    this.settings['search_path'] = theirs.path
    this.replaced['search_path'] = own['search_path'] ?? null
  }

  /** @throws HookledgerError HKL_CLIENT_UNSUPPORTED if the pool leads to other tables than `read` */
  static async of(pool: Pool, own: object | string | undefined, read: Read): Promise<JoinedPool> {
    // What a `connect` listener sets is known once it has run.
    if (pool.idleCount === 0) await withoutScope(() => pool.query('select'))
    const given = `${setupOf(pool as object)} ${setupOf(own)}`
    const names = given.toLowerCase().match(/(?<![\w.])\w+(?:\.\w+)+/g) ?? []
    const statement = { text: description, values: [`{${names.join()}}`] }
    const [theirs] = (await withoutScope(() => pool.query<Description>(statement))).rows
    const [ours] = await read<Description>(statement)
    // A login that is named like Hookledger's schema has that schema in its path.
    if (
      theirs &&
      theirs.place === ours?.place &&
      [ours.path, ours.commonPath].includes(theirs.path)
    )
      return new JoinedPool(theirs, ours)
    const [used, usual] = [theirs, ours].map(
      (each) => `the schemas {${each?.path}} of ${each?.place}`,
    )
    throw new HookledgerError(
      'HKL_CLIENT_UNSUPPORTED',
      `this joinable client uses ${used}, but Hookledger uses ${usual}: give both the same connection settings, or remove joinable from this client`,
    )
  }

  /** An aborted transaction can read nothing, so it uses what was read before. */
  needsPolicies(isAborted: boolean): boolean {
    if (!this.hasOtherRole || (isAborted && this.#readAt > 0)) return false
    return performance.now() - this.#readAt > policiesMs
  }

  async readPolicies(read: Read): Promise<void> {
    const values = [this.#role, asksForRole.source]
    const [row] = await read<Record<'tables' | 'lacking' | 'may_set', string>>({
      text: policies,
      values,
    })
    this.#guarded = JSON.parse(row?.tables ?? '[]') as string[]
    this.#lacking = JSON.parse(row?.lacking ?? '[]') as string[]
    this.#maySetRole = row?.may_set === 'true'
    this.#readAt = performance.now()
  }

  /**
   * The pool's role, if the statement's result could depend on it. `chosen` is a role that the app has set.
   *
   * @throws HookledgerError HKL_CLIENT_UNSUPPORTED if Hookledger may not switch to it, or it depends on the login
   */
  roleFor(code: Code, text: string, chosen: string | null | undefined): string | undefined {
    if (!this.hasOtherRole && !this.#hasOtherLogin) return undefined
    if (/^(?:re)?set\b/i.test(withoutLeadingComments(text))) return undefined
    const { login, role, asCaller, assembles, catches } = reachOf(code, text)
    if (login !== undefined && this.#hasOtherLogin)
      throw new HookledgerError(
        'HKL_CLIENT_UNSUPPORTED',
        `this joinable client has another login than Hookledger, and ${login} depends on session_user: use current_user there, or give both the same login`,
      )
    if (!this.hasOtherRole || (chosen ?? 'none') !== 'none') return undefined
    // An exception handler would hide that Hookledger's role lacks a right.
    const tables = catches ? [...this.#guarded, ...this.#lacking] : this.#guarded
    const name = role ?? tables.find((each) => asCaller.has(each)) ?? (tables[0] && assembles)
    if (name === undefined) return undefined
    if (this.#maySetRole) return this.#role
    throw new HookledgerError(
      'HKL_CLIENT_UNSUPPORTED',
      `this joinable client has the role ${this.#role}, for which ${name} can give another result than for Hookledger's role, as with row-level security or current_user: grant ${this.#role} to Hookledger's role, which then runs such statements as ${this.#role}`,
    )
  }
}

interface Setup {
  readonly options?: { options?: string; connectionString?: string; onConnect?: () => unknown }
  listeners?(event: 'connect'): (() => unknown)[]
}

/** The options of a pool or URL, the source of the functions that prepare a new connection, and what they sent. */
function setupOf(pool: Setup | string = ''): string {
  if (typeof pool === 'string') return new URLSearchParams(pool.split('?')[1]).get('options') ?? ''
  const { options, connectionString, onConnect } = pool.options ?? {}
  const listeners = pool.listeners?.('connect') ?? []
  return [
    options,
    setupOf(connectionString),
    onConnect,
    ...listeners,
    Reflect.get(pool, setupKey),
  ].join(' ')
}

const pathOf = (schemas: string): string =>
  `array_to_string(array(select quote_ident(s) from unnest(${schemas}) s), ',')`

/** PostgreSQL lists no custom settings, so their names come from `setupOf` and ALTER ROLE. A wrong name is harmless. */
const description = `select current_user::text as role, session_user::text as login, current_setting('default_transaction_isolation') as isolation,
  format('the database %s, on a server that started at %s UTC',
    current_database(), to_json(pg_postmaster_start_time() at time zone 'UTC')) as place,
  ${pathOf('current_schemas(false)')} as path, ${pathOf('array_remove(current_schemas(false), current_user)')} as "commonPath",
  (select json_object_agg(name, coalesce(current_setting(name, true), ''))::text from (
    select unnest($1::text[] || '{role,search_path,timezone,intervalstyle,default_text_search_config}')
    union select lower(split_part(s, '=', 1)) from pg_db_role_setting, unnest(setconfig) s
    where s ~ '^[\\w.]+\\.\\w+=' and lower(split_part(s, '=', 1)) not in (select lower(name) from pg_settings)
      and s !~ '^(pg|auto_explain|supautils)') n(name)) as settings`

/**
 * Compares the policies that limit each of the two roles, for each table and command. A role is unlimited if it
 * bypasses them, or has `using (true)` and no restrictive one. A policy that asks for the role differs for each.
 */
const policies = `select pg_has_role(session_user, $1::name,
    case when current_setting('server_version_num')::int < 160000 then 'member' else 'set' end)::text as may_set,
  (select coalesce(json_agg(distinct lower(relname)), '[]')::text from pg_class c, unnest('{select,insert,update,delete}'::text[]) command
    where relkind in ('r', 'p', 'v') and c.oid >= 16384 and has_table_privilege($1::name, c.oid, command)
      and not (has_table_privilege(c.oid, command) and has_schema_privilege(relnamespace, 'usage'))) as lacking,
  (select coalesce(json_agg(distinct name), '[]')::text from (
    select lower(c.relname) as name
    from pg_class c cross join unnest('{r,a,w,d}'::"char"[]) command
    join pg_roles r on r.rolname in ($1::name, current_user)
    cross join lateral (
      select coalesce(string_agg(p.oid || case when t.text ~ '\\m(USER|pg_has_role)\\M' or t.text ~* $2 then r.rolname else '' end, ' ' order by p.oid), '') as list,
        bool_or(p.polpermissive and t.text ~ '^(true ?)+$') and bool_and(p.polpermissive) as is_open
      from pg_policy p, concat_ws(' ', pg_get_expr(p.polqual, c.oid), pg_get_expr(p.polwithcheck, c.oid),
        (select string_agg(f.prosrc, ' ') from pg_depend d join pg_proc f on f.oid = d.refobjid
         where d.classid = 'pg_policy'::regclass and d.objid = p.oid and f.prosrc ~* $2)) t(text)
      where p.polrelid = c.oid and p.polcmd in ('*', command)
        and exists (select from unnest(p.polroles) o where case when o = 0 then true else pg_has_role(r.oid, o, 'usage') end)) p
    where c.relrowsecurity
    group by c.oid, c.relname, command
    having count(distinct case when r.rolsuper or r.rolbypassrls or p.is_open
      or (pg_has_role(r.oid, c.relowner, 'usage') and not c.relforcerowsecurity) then 'all' else p.list end) > 1) t) as tables`
