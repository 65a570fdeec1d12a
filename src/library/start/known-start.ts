/**
 * Lets a new instance start with one statement, if the database has checked and registered its configuration lately.
 * Anything new that registration checks or writes must be part of the configuration's version, or of the hash below.
 */
import { version as release } from '../../base/core/version.ts'
import { fingerprint } from '../../base/core/fingerprint.ts'
import { configurationName } from '../../engine/ledger/register.ts'
import { promiseOf, windowMsOf } from '../../engine/outbox/promise.ts'
import { refuseBroken } from '../../base/postgres/schema/doctor.ts'
import type { Database, Executor } from '../../base/postgres/executor.ts'
import { newestMigration, type Installation } from '../../base/postgres/schema/migrate.ts'
import { judgeServer, settingsQuery } from '../../base/postgres/schema/server-checks.ts'
import { sqlstateOf } from '../../base/postgres/sqlstate.ts'
import { entitles } from '../../engine/workflow/workflow.ts'
import {
  formerAccountsSql,
  rememberFormerAccounts,
  type FormerAccounts,
} from '../../engine/maintenance/source-accounts.ts'
import type { StartConfig } from '../../engine/maintenance/start-config.ts'
import type { SafetyConfig } from './refusals.ts'

/** A hash of all that registering checks or writes beyond the configuration's version. */
function contentsOf(config: StartConfig & SafetyConfig): string {
  const { workflows, entitlementRules, destinations, acceptLiveDatabase } = config
  return fingerprint([
    release,
    workflows.map((each) => [
      [...each.states].map(([name, { renamedFrom }]) => [name, entitles(each, name), renamedFrom]),
      [...each.effects].map(([name, { renamedFrom }]) => [name, renamedFrom]),
      each.shadowOf !== undefined,
    ]),
    entitlementRules,
    [...destinations].map(([name, each]) => [name, promiseOf(each), windowMsOf(each.contract)]),
    acceptLiveDatabase !== undefined,
  ])
}

/** A migration, the end of a shadow mode and a registration by an earlier release each void a stamp. */
function stampSql(s: string): string {
  return `concat_ws(' ', $2::text, extract(epoch from last_registered_at), (select max(migration_id) from ${s}migrations),
    (select count(*) from ${s}shadow_workflows where ended_at is null))`
}

/** Records, in the transaction that registers a configuration, that it has passed every check. */
export async function stampStart(
  s: string,
  tx: Executor,
  config: StartConfig & SafetyConfig,
  version: string,
): Promise<void> {
  await tx.query({
    text: `update ${s}workflow_versions set stamp = ${stampSql(s)} where workflow = '${configurationName}' and version = $1`,
    values: [version, contentsOf(config)],
  })
}

/**
 * Returns undefined unless this configuration was the last to register, within an hour, on this schema
 * version and environment. The server's settings are checked every time.
 *
 * @throws HookledgerError if a setting breaks a guarantee
 */
export async function readKnownStart(
  db: Database,
  config: StartConfig & SafetyConfig,
  version: string,
): Promise<{ readonly installed: Installation; readonly warnings: string[] } | undefined> {
  const s = db.schema
  const [row] = await db
    .query<Installation & { settings: Record<string, string>; former: FormerAccounts }>({
      text: `select installation_id as id, environment, secret, ${formerAccountsSql(s)} as former,
          (select jsonb_object_agg(name, setting) from (${settingsQuery}) s) as settings
        from ${s}installation, (select * from ${s}workflow_versions where workflow = '${configurationName}'
          order by last_registered_at desc limit 1) v
        where version = $1 and stamp = ${stampSql(s)} and environment = $3
          and retired_at is null and last_registered_at between now() - interval '1 hour' and clock_timestamp()
          and (select ${newestMigration} between max(runs_from) and max(migration_id) from ${s}migrations)`,
      values: [version, contentsOf(config), config.environment],
    })
    .catch((error: unknown) => {
      // The full checks explain a schema that is missing or older.
      if (/^(?:42|3F)/.test(sqlstateOf(error) ?? '')) return []
      throw error
    })
  if (row === undefined) return undefined
  const { settings, former, ...installed } = row
  rememberFormerAccounts(config, former)
  const found = judgeServer(new Map(Object.entries(settings)), config.limits.lockTimeoutMs)
  return { installed, warnings: refuseBroken(found, config) }
}
