/**
 * What most commands begin with: the configuration, and the database that it, DATABASE_URL or a
 * running `dev` names. What is opened here is closed here.
 */
import type { ArgsDef, CommandDef } from 'citty'
import { invalid } from '../base/core/config-problem.ts'
import { HookledgerError } from '../base/core/errors.ts'
import { partsOf } from '../hookledger.ts'
import { needsEngine } from '../library/inline/options.ts'
import type { Database } from '../base/postgres/executor.ts'
import { installation, newestMigration, schemaVersion } from '../base/postgres/schema/migrate.ts'
import { createDatabase, createPool } from '../base/postgres/connection/pool.ts'
import { describeSchema } from '../base/postgres/schema-name.ts'
import {
  findConfigFile,
  loadAnyConfig,
  type LoadedConfig,
  type LoadedInline,
} from './config-file.ts'
import { findOwnDev, provideEmails, type DevFile } from './dev/dev-file.ts'
import { provideSimulated } from './dev/simulated-variables.ts'
import { command, type CommandInput, type CommandWorld } from './command.ts'
import type { Ending } from './exit-codes.ts'

/** The wired parts behind a configuration. */
export type Parts = ReturnType<typeof partsOf>

/** An opened configuration. */
export interface Project {
  readonly file: string
  readonly loaded: LoadedConfig
  readonly parts: Parts
  /** The running `dev` whose database is used; null where DATABASE_URL names another. */
  readonly dev: DevFile | null
}

/** Milliseconds a statement of a command may take: reports read whole tables. */
export const reportTimeoutMs = 600_000

/**
 * Loads the configuration. DATABASE_URL, or the database of a running `dev`, is given to the
 * environment first, so that a pool that the configuration makes for itself finds it too.
 */
export async function openProject(
  world: CommandWorld,
  config: string | undefined,
): Promise<Project> {
  const project = await openAnyProject(world, config)
  if ('inline' in project) throw needsEngine('this command')
  return project
}

/** As {@link openProject}, for the commands that also work with `createInline`. */
export async function openAnyProject(
  world: CommandWorld,
  config: string | undefined,
): Promise<Project | LoadedInline> {
  const { environment, cwd } = world
  const file = findConfigFile(cwd, config)
  const givenUrl = environment.databaseUrl
  const dev = findOwnDev(environment)
  void environment.schema // said before the configuration is loaded, with the variable's name
  if (dev !== null) {
    environment.provide({ DATABASE_URL: dev.databaseUrl })
    provideSimulated(world, dev.providerUrl, dev.emailUrl)
  }
  const loaded = await loadAnyConfig(file, cwd)
  if ('inline' in loaded) return loaded
  const parts = partsOf(loaded.hookledger)
  parts.isDev = dev !== null
  if (dev !== null && parts.options.orders?.creates) provideEmails(environment, dev.providerUrl)
  const url = givenUrl ?? dev?.databaseUrl
  if (url !== undefined) parts.useDatabase(url)
  return { file, loaded, parts, dev }
}

/**
 * Runs `work` on the project's database, as reports and operator acts need it: few connections, long statements.
 *
 * @throws HookledgerError HKL_CONFIG_INVALID when there is none
 */
export async function withConnection<T>(
  world: CommandWorld,
  { parts, dev }: Project,
  work: (db: Database) => Promise<T>,
): Promise<T> {
  const { database, schemaName } = parts.config
  if (database !== undefined && typeof database !== 'string')
    return work(parts.database()).finally(() => parts.close())
  const url = database ?? world.environment.databaseUrl ?? dev?.databaseUrl
  if (url === undefined) throw noDatabase(world)
  const pool = { connectionString: url, max: 4, statementTimeoutMs: reportTimeoutMs }
  return withPool(pool, schemaName, work)
}

/** Runs `work` on a pool of its own, and ends the pool. */
export async function withPool<T>(
  options: Parameters<typeof createPool>[0],
  schemaName: string,
  work: (db: Database) => Promise<T>,
): Promise<T> {
  const pool = createPool({ applicationName: 'hookledger-cli', ...options })
  return work(createDatabase(pool, schemaName)).finally(() => pool.end())
}

export function noDatabase(world: CommandWorld): HookledgerError {
  return invalid(
    `no database: set DATABASE_URL, or start "hookledger dev" first (none is running on ${world.environment.dataDir})`,
  )
}

/** Runs `work` on the database of the configuration, with its schema known to be there and current, and closes what it opened. */
export async function withDatabase<T extends Ending>(
  world: CommandWorld,
  config: string | undefined,
  work: (db: Database, project: Project) => Promise<T>,
): Promise<T> {
  const project = await openProject(world, config)
  return withConnection(world, project, async (db) => {
    await installation(db)
    await requireCurrent(db)
    return work(db, project).finally(() => project.parts.close())
  })
}

/** Declares a command that runs entirely within {@link withDatabase}. */
export function databaseCommand<const A extends ArgsDef>(
  description: string,
  args: A,
  run: (input: CommandInput<A> & Project & { readonly db: Database }) => Promise<Ending>,
): CommandDef {
  return command(description, args, (input) =>
    withDatabase(input.world, input.args.config as string | undefined, (db, project) =>
      run({ ...input, ...project, db }),
    ),
  )
}

export async function requireCurrent(db: Database): Promise<void> {
  const version = await schemaVersion(db)
  if (version >= newestMigration) return
  throw new HookledgerError(
    'HKL_SCHEMA_OLDER',
    `${describeSchema(db)} is at migration ${version}, this command needs ${newestMigration}: run "hookledger migrate"`,
  )
}
