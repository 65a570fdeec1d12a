/**
 * Migrations go forward only. An upgrade commits each by itself. Every transaction takes the migration
 * table's lock first, so that racing starters wait for one another and the loser finds the work done;
 * a starter that dies leaves nothing half applied. The environment is fixed by the first one.
 */
import { HookledgerError } from '../../core/errors.ts'
import type { Environment } from '../../core/environment.ts'
import type { Database, Executor } from '../executor.ts'
import { retryOnLocks } from '../lock-retry.ts'
import { lastMigration } from './last-migration.generated.ts'
import { explainRefusal, refusalSql, runsFrom } from './older-releases.ts'
import { closeFunctionsSql, hasOpenFunctions } from './open-functions.ts'
import { describeSchema, schemaPrefix } from '../schema-name.ts'
import { sqlstateOf } from '../sqlstate.ts'
import { load } from '../../runtime/load.ts'

/** What `migrate` did. */
export interface MigrateReport {
  readonly applied: readonly string[]
  readonly version: number
  /** What does not hold with the roles as they are (P9), in sentences. */
  readonly advice: readonly string[]
}

/** A migration, as it stands in migrations/. */
export interface Migration {
  readonly id: number
  readonly name: string
  readonly sql: string
}

/** The newest migration that this code knows. */
export const newestMigration: number = lastMigration

/**
 * Brings the schema to the newest version, and fixes its environment if it is new. Any number of
 * processes may do this at once, beside running ones: what is applied already is not touched.
 *
 * @throws HookledgerError HKL_SCHEMA_NEWER when the schema has left this code behind,
 * HKL_SCHEMA_IN_USE while a release is running that cannot run on the new schema,
 * HKL_CONFIG_ENVIRONMENT when it holds the other environment
 */
export async function migrate(
  db: Database,
  options: { readonly environment: Environment; readonly partitionsAheadDays?: number },
): Promise<MigrateReport> {
  await requireRunnable(db)
  const version = await schemaVersion(db)
  const applied: string[] = []
  const { migrations } = await load(import('./migrations.ts'))
  const { renewRights, rolesExist } = await load(import('./roles.ts'))
  const { adviseRoles } = await load(import('./role-advice.ts'))
  const pending = migrations.filter(({ id }) => id > version)
  // Nothing waits for the locks of an empty schema, so one transaction builds it.
  // If another process was first, the loop applies what that one did not know.
  if (version === 0 && (await retryOnLocks(() => apply(db, pending))))
    applied.push(...pending.splice(0).map(({ name }) => name))
  const refusal = refusalSql(db.schema, pending)
  for (const migration of pending)
    if (await retryOnLocks(() => apply(db, [migration], refusal))) applied.push(migration.name)
  await fixEnvironment(db, options.environment)
  if (await hasOpenFunctions(db)) await retryOnLocks(() => closeFunctions(db))
  if (applied.length > 0 && (await rolesExist(db))) await renewRights(db)
  await db.query({
    text: `select ${db.schema}raise_sequences(), ${db.schema}make_payload_partitions($1::integer)`,
    values: [options.partitionsAheadDays ?? 35],
  })
  return { applied, version: await schemaVersion(db), advice: await adviseRoles(db) }
}

/**
 * Applies migrations in one transaction. It waits for another starter, whose work it then finds
 * done; for the tables themselves it waits a moment only, because inserts wait behind it meanwhile.
 */
async function apply(
  db: Database,
  batch: readonly Migration[],
  checks: readonly string[] = [],
): Promise<boolean> {
  return db.transaction(
    async (tx) => {
      await createBase(tx, db)
      await becomeOwner(tx, db.schemaName)
      await tx.query({ text: `lock table ${db.schema}migrations in share row exclusive mode` })
      const done = await tx.query({
        text: `select 1 from ${db.schema}migrations where migration_id = $1`,
        values: [batch[0]!.id],
      })
      if (done.length > 0) return false
      for (const text of checks) await tx.query({ text }).catch(explainRefusal)
      await tx.query({ text: `set local lock_timeout = '200ms'` })
      // The script has no values: the driver sends it whole, as one simple message.
      await tx.query({ text: migrationSql(batch.map(({ sql }) => sql).join('\n'), db.schemaName) })
      await tx.query({ text: batch.map((each) => recordSql(db.schema, each)).join(';\n') })
      return true
    },
    { setup: `set local statement_timeout = 0; set local lock_timeout = '5s'` },
  )
}

/** It takes the lock of a migration, because concurrent revokes on one function fail. */
function closeFunctions(db: Database): Promise<void> {
  return db.transaction(async (tx) => {
    await becomeOwner(tx, db.schemaName)
    await tx.query({ text: `lock table ${db.schema}migrations in share row exclusive mode` })
    await tx.query({ text: closeFunctionsSql(db.schemaName) })
  })
}

/** Where nothing of ours is yet. Looked at first: making a schema needs a right that a later run may lack. */
async function createBase(tx: Executor, db: Database): Promise<void> {
  const [there] = await tx.query<{ schema: boolean; migrations: boolean }>({
    text: `select to_regnamespace($1) is not null as schema, to_regclass($2) is not null as migrations`,
    values: [db.schema.slice(0, -1), `${db.schema}migrations`],
  })
  const [schema, table] = baseSql(db.schema)
  if (there?.schema !== true) await tx.query({ text: schema })
  if (there?.migrations !== true) await tx.query({ text: table })
}

/** The statements that come before the first migration. */
export function baseSql(schema: string): readonly [schema: string, migrations: string] {
  return [
    `create schema if not exists ${schema.slice(0, -1)}`,
    `create table if not exists ${schema}migrations (
      migration_id integer not null,
      name text not null,
      -- the oldest code, by its newest migration, that still runs on the schema after this one
      runs_from integer not null default 0,
      applied_at timestamptz not null default now(),
      constraint migrations_pkey primary key (migration_id))`,
  ]
}

/** New objects belong to whoever owns the schema, not to the administrator who happens to migrate. */
async function becomeOwner(tx: Executor, schemaName: string): Promise<void> {
  const { mayActAs } = await load(import('./roles.ts'))
  const [owner] = await tx.query<{ name: string }>({
    text: `select quote_ident(r.rolname) as name from pg_namespace n join pg_roles r on r.oid = n.nspowner
      where n.nspname = $1 and r.rolname <> current_user and r.rolname not like 'pg\\_%' and pg_has_role(current_user, r.oid, ${mayActAs})`,
    values: [schemaName],
  })
  if (owner !== undefined) await tx.query({ text: `set local role ${owner.name}` })
}

function recordSql(schema: string, migration: Migration): string {
  return `insert into ${schema}migrations (migration_id, name, runs_from) values (${migration.id}, '${migration.name}', ${runsFrom(migration.sql)?.migration ?? 0})`
}

/** A migration's statements for one schema. */
export function migrationSql(sql: string, schemaName: string): string {
  return sql.replaceAll('/* schema */', schemaPrefix(schemaName))
}

/**
 * The migrations that have not run yet, as `migrate --print` shows them. Each is a transaction that
 * records itself, so an operator can run it manually. With `environment`, the last one also completes the schema as
 * `migrate` does, so that an app can start on it.
 */
export async function pendingMigrations(
  db: Database,
  environment?: Environment,
): Promise<readonly { readonly name: string; readonly sql: string }[]> {
  const version = await schemaVersion(db)
  const { migrations } = await load(import('./migrations.ts'))
  const pending = migrations.filter((migration) => migration.id > version)
  return pending.map((migration) => ({
    name: migration.name,
    sql: [
      'begin;',
      ...refusalSql(db.schema, pending),
      ...(migration.id === 1 ? baseSql(db.schema).map((statement) => `${statement};`) : []),
      migrationSql(migration.sql, db.schemaName).trim(),
      `${recordSql(db.schema, migration)};`,
      ...(environment !== undefined && migration.id === newestMigration
        ? [
            `insert into ${db.schema}installation (environment) values ('${environment}') on conflict (one_row) do nothing;`,
            `select ${db.schema}raise_sequences(), ${db.schema}make_payload_partitions(35);`,
          ]
        : []),
      'commit;',
      '',
    ].join('\n'),
  }))
}

/** The newest migration that the schema has; 0 when there is no schema of ours. */
export async function schemaVersion(db: Database): Promise<number> {
  return (await readVersions(db)).version
}

/**
 * The schema's newest migration, and the oldest code that still runs on it.
 */
export async function readVersions(
  db: Database,
): Promise<{ readonly version: number; readonly runsFrom: number }> {
  try {
    const [row] = await db.query<{ version: number | null; runs_from: number | null }>({
      text: `select max(migration_id) as version, max(runs_from) as runs_from from ${db.schema}migrations`,
    })
    return { version: row?.version ?? 0, runsFrom: row?.runs_from ?? 0 }
  } catch (error) {
    if (['42P01', '3F000'].includes(sqlstateOf(error) ?? '')) return { version: 0, runsFrom: 0 }
    throw error
  }
}

/** @throws HookledgerError HKL_SCHEMA_NEWER */
async function requireRunnable(db: Database): Promise<void> {
  const { version, runsFrom } = await readVersions(db)
  if (runsFrom > newestMigration)
    throw new HookledgerError('HKL_SCHEMA_NEWER', newerMessage(db, version))
}

/** Why code that is too old for the schema must not run. */
export function newerMessage(db: Database, version: number): string {
  return `${describeSchema(db)} is at migration ${version}, which is incompatible with this code (migration ${newestMigration}): deploy the newer version`
}

async function fixEnvironment(db: Database, environment: Environment): Promise<void> {
  await db.query({
    text: `insert into ${db.schema}installation (environment) values ($1) on conflict (one_row) do nothing`,
    values: [environment],
  })
  const fixed = await schemaEnvironment(db)
  if (fixed === environment) return
  throw new HookledgerError(
    'HKL_CONFIG_ENVIRONMENT',
    `${describeSchema(db)} holds the ${fixed} environment, but the configuration specifies ${environment}: correct the environment option, the API key or HOOKLEDGER_ENVIRONMENT, or give ${environment} its own database (in a branch or copy, also set a new HOOKLEDGER_SCHEMA)${fixed === 'test' ? ', or discard the test data with "hookledger reset --drop"' : ''}`,
  )
}

/** What `migrate` fixed for ever. */
export interface Installation {
  readonly id: string
  readonly environment: Environment
  readonly secret: Uint8Array
}

/**
 * Reads the installation.
 *
 * @throws HookledgerError HKL_SCHEMA_MISSING when `migrate` has not run.
 */
export async function installation(
  db: Pick<Database, 'query' | 'schema' | 'schemaName' | 'place'>,
): Promise<Installation> {
  try {
    const [row] = await db.query<Installation>({
      text: `select installation_id as id, environment, secret from ${db.schema}installation`,
    })
    if (row !== undefined) return row
  } catch (error) {
    if (!['42P01', '3F000'].includes(sqlstateOf(error) ?? '')) throw error
  }
  throw new HookledgerError(
    'HKL_SCHEMA_MISSING',
    `the Hookledger ${describeSchema(db)} does not exist: run "hookledger migrate"`,
  )
}

/** The environment that the schema holds; any role may ask. Null before `migrate` has fixed it. */
export async function schemaEnvironment(db: Database): Promise<Environment | null> {
  const [row] = await db.query<{ environment: Environment }>({
    text: `select environment from ${db.schema}installation`,
  })
  return row?.environment ?? null
}
