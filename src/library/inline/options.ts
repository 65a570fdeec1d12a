/** The options of `createInline`, and the parts that are made from them. */
import { realPool } from '../../base/transaction/joined/libraries/pool.ts'
import type { OwnClient } from '../../base/transaction/own-client/own-client.ts'
import { resolveClient } from '../config/client-option.ts'
import { connect, type Connected } from '../config/connect.ts'
import type { HookledgerOptions } from '../config/options.ts'
import { resolveLimits } from '../config/resolve-limits.ts'
import { statedEnvironment } from '../config/schema-environment.ts'
import { configuredSources, verifyingSources } from '../config/sources.ts'
import {
  invalid,
  refuseUnsafe,
  requireKnown,
  requireKnownKeys,
} from '../../base/core/config-problem.ts'
import { HookledgerError } from '../../base/core/errors.ts'
import { defaultLimits, type Limits } from '../../base/core/limits.ts'
import { createSignals } from '../../base/core/signals.ts'
import { FetchBudget } from '../../engine/worker/shared/body-budget.ts'
import { defaultTable, quotedTable } from '../../engine/inbox/inline-table.ts'
import type { InboxSource } from '../../engine/inbox/source.ts'
import { consoleLog } from '../../base/telemetry/console-log.ts'
import type { LogTarget } from '../../base/telemetry/log-target.ts'
import { executorFrom, type Database, type Executor } from '../../base/postgres/executor.ts'
import { defaultSchema, schemaPrefix } from '../../base/postgres/schema-name.ts'
import type { SourceLookup } from '../../engine/inbox/known-source.ts'
import {
  sourceLookup,
  type ConfiguredSource,
} from '../../providers/shared/source/configured-source.ts'
import { unreachableHandlers } from '../../providers/shared/source/unreachable-handlers.ts'
import { unsafeSettings } from '../config/unsafe-settings.ts'
import { inSlot } from '../../base/runtime/slots.ts'
import { userFunctionsOf, type UserFunctions } from '../../base/runtime/user-functions.ts'
import type { Environment } from '../../base/core/environment.ts'
import {
  createRegistry,
  type PlainHandler,
  type Registry,
} from '../../engine/workflow/define/registry.ts'

/** The options of `createInline`. */
export interface InlineOptions extends Pick<HookledgerOptions, 'database' | 'sources'> {
  /** `auto` takes it from the API keys' prefixes and HOOKLEDGER_ENVIRONMENT. Default: `auto`. */
  readonly environment?: Environment | 'auto' | undefined
  /**
   * What `joinable` returns. That client then has each event's transaction, and `database` is not needed.
   *
   * You still install `pg`, which opens no connection of its own. With Prisma, Hookledger's time limits replace
   * its five seconds.
   */
  readonly client?: object | undefined
  /** What `handle` returns. */
  readonly handlers: readonly PlainHandler[]
  /** The table of event ids, with or without a schema. Default `hookledger_events`. */
  readonly table?: string | undefined
  /** Starts the app's services before the first handler. If it fails, the next request calls it again. */
  readonly prepare?: (() => unknown) | undefined
  /**
   * A pino logger, or anything with its methods. Default: warnings and errors go to the console.
   *
   * A wrong secret, an oversized body, a test event in live mode and a failed connection are logged at most hourly
   * for each source and reason.
   */
  readonly log?: LogTarget | undefined
  /** `bodyBytes`, `jsonDepth`, `jsonKeys`, `requestTimeoutMs`, `statementTimeoutMs` and `watchdogMs` apply. */
  readonly limits?: Partial<Limits> | undefined
}

interface Settings {
  /** Quoted. */
  readonly table: string
  readonly limits: Limits
  readonly registry: Registry
}

/** What a request works with. */
export interface InlineParts extends Settings {
  readonly environment: Environment
  readonly sources: ReadonlyMap<string, InboxSource>
  readonly configured: ReadonlyMap<string, ConfiguredSource>
  readonly lookup: SourceLookup
  readonly connected: Connected
  /** Set if it opens the transactions. */
  readonly client: OwnClient | undefined
  readonly functions: UserFunctions
  /** Runs `work` once it may take a connection. */
  readonly inTurn: <T>(work: () => Promise<T>) => Promise<T>
  /** Limits the memory of the bodies that are parsed at one time. */
  readonly budget: FetchBudget
}

const known = 'database client environment sources handlers table prepare log limits'.split(' ')
const ofEngine =
  `schema billing orders workflows destinations entitlements entitlementChanges findings notifications
  reconcile gather autoRepair shadow appEntitlements console traces fence acceptDurability acceptLiveDatabase`.split(
    /\s+/,
  )

export function needsEngine(what: string): HookledgerError {
  return invalid(
    `${what} needs the engine: replace createInline with createHookledger, set inlineTable, run "hookledger migrate" and start a worker (docs/guides/inline.md)`,
  )
}

/** Checks what does not depend on environment variables, which a build may lack. */
export function checkOptions(options: InlineOptions): Settings {
  if (!options?.sources || !Array.isArray(options.handlers))
    throw invalid('createInline needs sources and an array of handlers')
  const refused = ofEngine.find((name) => name in options)
  if (refused !== undefined) throw needsEngine(`the option "${refused}"`)
  requireKnownKeys('option', options, known)
  const { handlers, sources, limits = {}, table = defaultTable }: InlineOptions = options
  requireKnownKeys('limit', limits, Object.keys(defaultLimits))
  for (const { source } of handlers)
    requireKnown('source of a handler', source, Object.keys(sources))
  resolveClient(options.client)
  if (
    (options.environment ?? 'auto') !== 'auto' &&
    !Object.values(sources).some((each) => each?.problem)
  )
    environmentOf(options)
  return {
    table: quotedTable(table),
    limits: resolveLimits(limits),
    registry: createRegistry([], handlers),
  }
}

/** The warnings about its handlers' types. */
export function unreachableInline({ handlers, sources }: InlineOptions): string[] {
  const named = Object.entries(sources).map(([name, source]) => [name, { source }] as const)
  return unreachableHandlers(handlers, new Map(named))
}

/** The messages about its unsafe settings. */
export function unsafeInline(options: InlineOptions): string[] {
  return unsafeSettings(options, statedEnvironment(options) ?? 'test')
}

/** Checks the rest. It sends no query. */
export function openInline(options: InlineOptions): InlineParts {
  const settings = checkOptions(options)
  refuseUnsafe(unsafeInline(options))
  for (const source of Object.values(options.sources)) if (source?.problem) throw source.problem
  const environment = environmentOf(options)
  const sources = configuredSources(options.sources, environment)
  for (const { source } of sources.values()) if (source.problem) throw source.problem
  const { limits } = settings
  const { own: client, pool } = resolveClient(options.client)
  const database = (options.database === '' ? undefined : realPool(options.database)) ?? pool
  const connected = client
    ? { database: databaseOf(client, limits) }
    : connect({ database, schemaName: defaultSchema, limits }, undefined)
  // A handler may need a second connection of the app's pool, and so do the app's other requests.
  const shared = client?.original ?? (typeof database === 'object' ? database : undefined)
  const slots = (connected.database.poolSize ?? 10) - (shared ? 1 : 0)
  const { log = consoleLog(), prepare } = options
  const signals = createSignals()
  signals.on('callback.failed', ({ message }) =>
    log.error({}, `an onCommit callback failed: ${message}`),
  )
  return {
    ...settings,
    environment,
    sources: verifyingSources(sources),
    configured: sources,
    lookup: sourceLookup(sources),
    connected,
    client,
    inTurn: (work) => inSlot(shared ?? connected, slots, work),
    budget: new FetchBudget(),
    functions: userFunctionsOf({ signals, config: { prepare, database } }),
  }
}

/** For `prune` and `doctor`. */
function databaseOf(client: OwnClient, { requestTimeoutMs: ms }: Limits): Database {
  const transaction: Database['transaction'] = (work) =>
    client.transaction(
      (tx) => work(executorFrom(client.execute.bind(client, tx) as Executor['execute'])),
      { waitMs: ms, timeoutMs: ms },
    )
  return {
    schema: schemaPrefix(defaultSchema),
    schemaName: defaultSchema,
    poolSize: client.poolSize,
    query: (statement) => transaction((tx) => tx.query(statement)),
    transaction,
  }
}

/** It is never guessed, because the environment is part of each id: correcting it later would repeat events. */
function environmentOf(options: InlineOptions): Environment {
  const environment = statedEnvironment(options)
  if (environment !== undefined) return environment
  throw new HookledgerError(
    'HKL_CONFIG_ENVIRONMENT',
    'no API key tells whether these events are live or test: set HOOKLEDGER_ENVIRONMENT to live or test',
  )
}
