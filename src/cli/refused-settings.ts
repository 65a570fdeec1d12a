/** What `doctor` lists and `migrate` waits for: the settings with which this release would not start. */
import type { Database } from '../base/postgres/executor.ts'
import { diagnoseEnvironment } from '../base/postgres/schema/doctor.ts'
import {
  newestMigration,
  schemaEnvironment,
  schemaVersion,
} from '../base/postgres/schema/migrate.ts'
import { refuseUnsafe } from '../base/core/config-problem.ts'
import { databaseRefusals, type SafetyConfig } from '../library/start/refusals.ts'

/** One message for each, with its fix. It works on a missing or older schema too. */
export async function refusedSettings(db: Database, config: SafetyConfig): Promise<string[]> {
  // On a current schema, the usual checks report the environment.
  const mismatch = (await isUpgrade(db)) ? await diagnoseEnvironment(db, config.environment) : []
  return [
    ...config.unsafe,
    ...mismatch.map(({ message }) => message),
    ...(await databaseRefusals(db, config)),
  ]
}

/**
 * An upgrade waits until the new release can start. A first migration often runs without the app's secrets, so only
 * the database can stop it.
 *
 * @throws HookledgerError HKL_CONFIG_UNSAFE
 */
export async function requireMigratable(db: Database, config: SafetyConfig): Promise<void> {
  if (await isUpgrade(db)) refuseUnsafe(await refusedSettings(db, config))
  else refuseUnsafe(await databaseRefusals(db, config))
}

async function isUpgrade(db: Database): Promise<boolean> {
  const version = await schemaVersion(db)
  return version > 0 && version < newestMigration && (await schemaEnvironment(db)) !== null
}
