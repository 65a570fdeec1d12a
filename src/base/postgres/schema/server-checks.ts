/**
 * What the server must be and how it must be set: new enough, flushing what it acknowledges, and not
 * writing payloads into its log. Settings are those of the present session, so of this role.
 */
import { advice, fatal, note, type Diagnosis } from './diagnosis.ts'
import type { Database } from '../executor.ts'

/** The settings that matter, by name, as pg_settings has them. */
export type ServerSettings = ReadonlyMap<string, string>

const asked = [
  'server_version_num',
  'neon.timeline_id',
  'fsync',
  'full_page_writes',
  'synchronous_commit',
  'session_replication_role',
  'deadlock_timeout',
  'default_transaction_read_only',
  'default_transaction_isolation',
  'log_statement',
  'log_min_duration_statement',
  'log_min_duration_sample',
  'log_parameter_max_length',
  'log_parameter_max_length_on_error',
]

/** Selects the `name` and `setting` of each. */
export const settingsQuery: string = `select name, setting from pg_settings where name = any ('{${asked.join()}}')
  union all select name, reset_val from pg_settings where name in ('DateStyle', 'standard_conforming_strings')
  union all select 'in_recovery', case when pg_is_in_recovery() then 'on' else 'off' end`

/** Reads the server's settings and judges them. */
export async function diagnoseServer(
  db: Database,
  lockTimeoutMs: number | undefined,
): Promise<Diagnosis[]> {
  const rows = await db.query<{ name: string; setting: string }>({ text: settingsQuery })
  return judgeServer(new Map(rows.map((row) => [row.name, row.setting])), lockTimeoutMs)
}

/** Judges settings. */
export function judgeServer(settings: ServerSettings, lockTimeoutMs?: number): Diagnosis[] {
  return [
    ...brokenGuarantees(settings),
    ...Array.from(warnings(settings, lockTimeoutMs), advice),
    ...Array.from(loggedPayloads(settings), note),
  ]
}

function* brokenGuarantees(settings: ServerSettings): Generator<Diagnosis> {
  const version = Number(settings.get('server_version_num') ?? 0)
  if (!(version >= 140000)) {
    const message = `PostgreSQL 14 or newer is needed, this server is ${Math.trunc(version / 10000)}`
    yield fatal('HKL_DATABASE_TOO_OLD', message)
  }

  const isStandby = settings.get('in_recovery') === 'on'
  if (isStandby || settings.get('default_transaction_read_only') === 'on') {
    const why = isStandby ? 'this server is a standby' : 'default_transaction_read_only is on'
    yield fatal('HKL_DATABASE_UNSAFE', `${why}: nothing can be stored; connect to the primary`)
  }

  const unsafe = (what: string, remedy: string): Diagnosis => {
    const message = `${what}: an acknowledged event can be lost. ${remedy}, or set acceptDurability: '<why it is safe here>'`
    return { code: 'HKL_DATABASE_UNSAFE', message, breaks: 'P1', acceptable: true }
  }
  // Neon commits to a quorum of WAL servers and keeps nothing durable on the local disk.
  const isNeon = Boolean(settings.get('neon.timeline_id'))
  for (const name of isNeon ? [] : ['fsync', 'full_page_writes']) {
    if (settings.get(name) === 'off') yield unsafe(`${name} is off`, 'Turn it on')
  }
  const commit = settings.get('synchronous_commit') ?? 'on'
  if (commit === 'off' || commit === 'local') {
    yield unsafe(
      `synchronous_commit is ${commit} for this role`,
      'Run: alter role <receiver> set synchronous_commit = on',
    )
  }

  if (settings.get('session_replication_role') === 'replica') {
    const message =
      'session_replication_role is replica for this role: foreign keys and append-only tables are not enforced; reset it'
    yield { code: 'HKL_DATABASE_UNSAFE', message, breaks: 'P4' }
  }
}

function* warnings(settings: ServerSettings, lockTimeoutMs: number | undefined): Generator<string> {
  const deadlock = Number(settings.get('deadlock_timeout') ?? 1000)
  if (lockTimeoutMs !== undefined && !(deadlock > lockTimeoutMs))
    yield `deadlock_timeout is ${deadlock} ms and a worker waits ${lockTimeoutMs} ms for a lock: in a deadlock your own transaction could be the one that is aborted; set limits.lockTimeoutMs below ${deadlock}`

  const usual = {
    DateStyle: 'ISO',
    default_transaction_isolation: 'read committed',
    standard_conforming_strings: 'on',
  }
  for (const [name, value] of Object.entries(usual)) {
    const found = settings.get(name) ?? value
    if (!found.startsWith(value))
      yield `${name} is ${found}: Hookledger overrides it in its own transactions, which adds two round trips to single statements; to avoid that, connect as a role with ${name} = '${value}'`
  }
}

/** Only a superuser can change most of these settings, and hosted databases have none. */
function* loggedPayloads(settings: ServerSettings): Generator<string> {
  if ((settings.get('log_parameter_max_length_on_error') ?? '0') !== '0')
    yield 'log_parameter_max_length_on_error is not 0: the server log shows payloads when a statement fails; set it to 0'
  const logs = ['log_min_duration_statement', 'log_min_duration_sample'].filter(
    (name) => Number(settings.get(name) ?? -1) >= 0,
  )
  if (['mod', 'all'].includes(settings.get('log_statement') ?? 'none')) logs.push('log_statement')
  if (logs.length > 0 && (settings.get('log_parameter_max_length') ?? '-1') !== '0')
    yield `${logs.join(' and ')} makes the server log statements with their parameters, payloads among them; set log_parameter_max_length to 0`
}

/** What holds back vacuum: small tables of ours grow with rows that are gone, and claims get slower. */
export async function diagnoseHorizon(db: Database, seconds: number): Promise<Diagnosis[]> {
  const rows = await db.query<{ what: string }>({
    text: `select 'a transaction of ' || coalesce(usename, 'an unknown role') || ' has been open for '
          || extract(epoch from clock_timestamp() - xact_start)::bigint || ' s' as what
        from pg_stat_activity
        where pid <> pg_backend_pid() and (backend_xmin is not null or backend_xid is not null)
          and xact_start < clock_timestamp() - make_interval(secs => $1::integer)
      union all
      select 'prepared transaction ' || quote_literal(left(gid, 60)) || ' has been open for '
          || extract(epoch from clock_timestamp() - prepared)::bigint || ' s'
        from pg_prepared_xacts where prepared < clock_timestamp() - make_interval(secs => $1::integer)
      union all
      select 'the unused replication slot ' || slot_name from pg_replication_slots
        where not active and (xmin is not null or catalog_xmin is not null)
      union all
      -- A standby reports no time, so its age is in transactions. With a slot, the slot holds its horizon.
      select 'a query on the standby ' || quote_literal(r.application_name) || ' (hot_standby_feedback)'
        from pg_stat_replication r left join pg_replication_slots s on s.active_pid = r.pid
        where age(coalesce(r.backend_xmin, s.xmin)) > $2::integer`,
    values: [seconds, seconds * 25],
  })
  return rows.map(({ what }) => advice(`${what} holds back vacuum, and claims get slower: end it`))
}
