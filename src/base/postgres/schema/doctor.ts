/**
 * What the promises rest on, asked of the live server: unique indexes that really enforce, settings
 * that really flush, a version that is new enough. The start refuses what breaks a promise; `doctor`
 * also tells what only deserves a look.
 */
import { HookledgerError } from '../../core/errors.ts'
import type { Environment } from '../../core/environment.ts'
import { advice, fatal, note, type Diagnosis } from './diagnosis.ts'
import type { Database } from '../executor.ts'
import { newerMessage, newestMigration, readVersions, schemaEnvironment } from './migrate.ts'
import { diagnoseSchema, genericGuards, type SchemaGuards } from './schema-checks.ts'
import { describeSchema } from '../schema-name.ts'
import { diagnoseHorizon, diagnoseServer } from './server-checks.ts'

/** What to compare with. */
export interface DiagnoseOptions {
  /** Default: those of the tables that belong to no feature. */
  readonly guards?: SchemaGuards
  /** A worker's lock timeout, which must be shorter than the server's deadlock timeout. */
  readonly lockTimeoutMs?: number
  /** The environment that the configuration says. */
  readonly environment?: Environment
  /** How long a transaction may be open before it is told, in seconds. Default 3600. */
  readonly heldHorizonSeconds?: number
}

/** Everything that is wrong or worth a look, worst first. */
export async function diagnose(db: Database, options: DiagnoseOptions = {}): Promise<Diagnosis[]> {
  const found = [
    ...(await diagnoseServer(db, options.lockTimeoutMs)),
    ...(await diagnoseContents(db, options)),
  ]
  return found.sort((a, b) => Number(a.breaks === undefined) - Number(b.breaks === undefined))
}

async function diagnoseContents(db: Database, options: DiagnoseOptions): Promise<Diagnosis[]> {
  const { version, runsFrom } = await readVersions(db)
  if (version === 0) {
    const message = `the Hookledger ${describeSchema(db)} does not exist: run "hookledger migrate"`
    return [fatal('HKL_SCHEMA_MISSING', message)]
  }
  if (version < newestMigration) {
    const message = `${describeSchema(db)} is at migration ${version}, this code needs ${newestMigration}: run "hookledger migrate"`
    return [fatal('HKL_SCHEMA_OLDER', message)]
  }
  if (runsFrom > newestMigration) return [fatal('HKL_SCHEMA_NEWER', newerMessage(db, version))]
  const newer: Diagnosis[] = []
  if (version > newestMigration) {
    const message = `${describeSchema(db)} is at migration ${version}, newer than this code (${newestMigration}): it is compatible, but deploy the newer version soon`
    newer.push(note(message))
  }
  return [
    ...newer,
    ...(await diagnoseEnvironment(db, options.environment)),
    ...(await diagnoseSchema(db, options.guards ?? genericGuards)),
    ...(await diagnosePartitions(db)),
    ...(await diagnoseHorizon(db, options.heldHorizonSeconds ?? 3600)),
  ]
}

/**
 * Refuses to start on what breaks a promise.
 *
 * @returns messages that are worth a warning
 * @throws HookledgerError with the first diagnosis that breaks a promise
 */
export async function requireHealthy(
  db: Database,
  options: DiagnoseOptions & { readonly acceptDurability?: string | undefined },
): Promise<string[]> {
  return refuseBroken(await diagnose(db, options), options)
}

/** The same for diagnoses that were made already. */
export function refuseBroken(
  found: readonly Diagnosis[],
  options: { readonly acceptDurability?: string | undefined },
): string[] {
  const warnings: string[] = []
  for (const each of found) {
    if (each.breaks === undefined || each.code === 'advice') warnings.push(each.message)
    else if (each.acceptable === true && options.acceptDurability !== undefined) {
      warnings.push(`${each.message} (accepted: ${options.acceptDurability})`)
    } else throw new HookledgerError(each.code, each.message)
  }
  return warnings
}

/** Whether the schema holds another environment than the configuration's. */
export async function diagnoseEnvironment(
  db: Database,
  expected: Environment | undefined,
): Promise<Diagnosis[]> {
  const fixed = await schemaEnvironment(db)
  if (fixed === null) {
    const message = `${describeSchema(db)} has no environment yet: run "hookledger migrate"`
    return [fatal('HKL_SCHEMA_OLDER', message)]
  }
  if (expected === undefined || fixed === expected) return []
  const message = `${describeSchema(db)} holds the ${fixed} environment, the configuration's sources are ${expected}: correct the environment option, the API key or HOOKLEDGER_ENVIRONMENT, or give ${expected} its own database (in a branch or copy, also set a new HOOKLEDGER_SCHEMA)`
  return [fatal('HKL_CONFIG_ENVIRONMENT', message)]
}

async function diagnosePartitions(db: Database): Promise<Diagnosis[]> {
  const [state] = await db.query<{ days_ahead: number; has_strays: boolean }>({
    text: `select days_ahead, has_strays from ${db.schema}payload_state()`,
  })
  const found: Diagnosis[] = []
  const days = state?.days_ahead ?? 0
  if (days < 7)
    found.push(advice(`${days} day partitions for payloads are left: run "hookledger prune"`))
  if (state?.has_strays === true)
    found.push(advice('payloads are in the default partition: run "hookledger prune"'))
  return found
}
