/**
 * The settings that are unsafe on this database. The start, `migrate` and `doctor` share them, so they must also work
 * on a missing schema and on that of the previous release.
 */
import type { Database } from '../../base/postgres/executor.ts'
import { schemaVersion } from '../../base/postgres/schema/migrate.ts'
import { liveLedgers } from '../../base/postgres/schema/other-ledgers.ts'
import { sqlstateOf } from '../../base/postgres/sqlstate.ts'
import type { Environment } from '../../base/core/environment.ts'
import { inlineTables } from '../../engine/maintenance/inline-check.ts'

/** What the refusals need of a configuration. */
export interface SafetyConfig {
  readonly environment: Environment
  /** The messages about the options alone. */
  readonly unsafe: readonly string[]
  readonly acceptLiveDatabase: string | undefined
  /** Whether `inlineTable` names a table or is false. */
  readonly statesInlineTable: boolean
}

/**
 * One message for each, with its fix. A start passes `warn`, which gets the message about a live schema that was
 * created beside a running app. That stops the app's next `migrate`, and not a restart.
 */
export async function databaseRefusals(
  db: Database,
  config: SafetyConfig,
  warn?: (message: string) => void,
): Promise<string[]> {
  return [...(await besideLiveLedger(db, config, warn)), ...(await unnamedInlineTable(db, config))]
}

async function besideLiveLedger(
  db: Database,
  config: SafetyConfig,
  warn: ((message: string) => void) | undefined,
): Promise<string[]> {
  if (config.environment === 'live' || config.acceptLiveDatabase !== undefined) return []
  const [live] = await liveLedgers(db)
  if (live === undefined) return []
  const message = `the test schema "${db.schemaName}" shares production's database with the live schema "${live.name}", so a test payment could change real data: set DATABASE_URL to another database or a branch. If this app writes to none of production's tables, set acceptLiveDatabase: 'your reason'`
  if (warn === undefined || live.createdMs < (await runsSinceMs(db))) return [message]
  warn(message)
  return []
}

/** The later of the last migration and the first start. */
async function runsSinceMs(db: Database): Promise<number> {
  const [row] = await db.query<{ ms: number }>({
    text: `select extract(epoch from max(applied_at))::float8 * 1000 as ms from ${db.schema}migrations`,
  })
  return Math.max(Number(row?.ms), await firstStartMs(db))
}

/** A table that appears after the first start is only reported, because it must not stop a running app. */
async function unnamedInlineTable(db: Database, config: SafetyConfig): Promise<string[]> {
  if (config.statesInlineTable) return []
  const tables = await inlineTables(db)
  if (tables.length === 0 || (await firstStartMs(db)) < Infinity) return []
  const options = tables.map((name) => `inlineTable: '${name}'`).join(' or ')
  return [
    `this database has a table of inline handlers, whose events would run again: set ${options} if they were this app's, or inlineTable: false if they are another app's`,
  ]
}

/** Infinite if there was none. */
async function firstStartMs(db: Database): Promise<number> {
  if ((await schemaVersion(db)) === 0) return Infinity
  try {
    const [row] = await db.query<{ ms: number | null }>({
      text: `select extract(epoch from min(first_registered_at))::float8 * 1000 as ms from ${db.schema}workflow_versions`,
    })
    return Number(row?.ms ?? Infinity)
  } catch (error) {
    // The receiver's role may not read this table, and it runs no handler.
    if (sqlstateOf(error) === '42501') return 0
    throw error
  }
}
