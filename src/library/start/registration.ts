/**
 * Start checks, and what a start writes down once: workflows with their states and versions, destinations,
 * shadows. Decisions name registered states, so that nothing is decided before.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { HookledgerError } from '../../base/core/errors.ts'
import type { Signals } from '../../base/core/signals.ts'
import {
  configurationVersion,
  lockVersions,
  registerStates,
  registerWorkflows,
  type ConfigurationVersion,
  type Registered,
} from '../../engine/ledger/register.ts'
import { registerShadows } from '../../engine/ledger/register-shadows.ts'
import { registerDestinations } from '../../engine/outbox/round/destination-row.ts'
import { createOutboxPort } from '../../engine/outbox/record/outbox-port.ts'
import { requireHealthy } from '../../base/postgres/schema/doctor.ts'
import type { Database, Executor } from '../../base/postgres/executor.ts'
import type { Installation } from '../../base/postgres/schema/migrate.ts'
import type { SchemaGuards } from '../../base/postgres/schema/schema-checks.ts'
import { load } from '../../base/runtime/load.ts'
import type { Workflow } from '../../engine/workflow/workflow.ts'
import {
  requireApis,
  type ConfiguredSource,
} from '../../providers/shared/source/configured-source.ts'
import { refuseOldSdk } from '../../providers/stripe/sdk.ts'
import { unreachableHandlers } from '../../providers/shared/source/unreachable-handlers.ts'
import { refuseUnsafe } from '../../base/core/config-problem.ts'
import { databaseRefusals, type SafetyConfig } from './refusals.ts'
import { retryOnLocks } from '../../base/postgres/lock-retry.ts'
import { sqlstateOf } from '../../base/postgres/sqlstate.ts'
import type { Job } from '../../base/runtime/jobs.ts'
import {
  alignHandlers,
  beginHandlers,
  handlerHistoryJob,
} from '../../engine/maintenance/handler-history.ts'
import { diagnoseInlineTable } from '../../engine/maintenance/inline-check.ts'
import { readKnownStart, stampStart } from './known-start.ts'
import { reviveVersions, versionsJob, type Running } from '../../engine/maintenance/rollbacks.ts'
import { registerAccounts, sourceAccountsJob } from '../../engine/maintenance/source-accounts.ts'
import type { StartConfig } from '../../engine/maintenance/start-config.ts'

/** What a feature adds to a start. */
export interface FeatureStart {
  /** Checks the app's database, and returns warnings. An error refuses the start. A lazy one is a call's, such as `runOnce`. */
  check?(db: Database, isLazy: boolean): Promise<string[]>
  /** Runs in the transaction that registers the configuration. */
  register?(inside: Pick<Database, 'schema' | 'query'>): Promise<unknown>
}

/** What registering needs; the database and what `migrate` fixed are asked for when they are needed. */
export interface RegistrationParts {
  readonly config: StartConfig<ConfiguredSource> & SafetyConfig
  readonly signals: Signals
  readonly database: () => Database
  readonly features: () => Promise<readonly { readonly start?: FeatureStart }[]>
  readonly guards: SchemaGuards
  readonly installation: () => Promise<Installation>
  /** Receives the installation if a start has read it anyway. */
  readonly onInstallation: (installed: Installation) => void
}

/** How often a new instance checks whether another has registered for it, before it queues for the lock. */
const checksBeforeQueuing = 10

/** The registration of one configuration in this process: done once, and again after it failed. */
export class Registration {
  readonly #parts: RegistrationParts
  #registered: Promise<Registered> | undefined
  #areStatesKnown = false

  constructor(parts: RegistrationParts) {
    this.#parts = parts
  }

  /** Start checks and registration. @throws HookledgerError where a promise would not hold. */
  register(): Promise<Registered> {
    return this.#remember(this.#register())
  }

  /**
   * Registers once in this process where nothing was started (`runOnce` and `waitUntil` on a serverless
   * host). Histories are not played: somebody is waiting.
   */
  ensure(): Promise<unknown> {
    return this.#registered ?? this.#remember(this.#ensure())
  }

  /** The jobs that keep this configuration registered as running, and retire rolled-back ones. */
  jobs(): Job[] {
    const { config, database } = this.#parts
    const running = runningOf(database(), config)
    const register = async (): Promise<void> => {
      await this.#requireHealthy()
      await retryOnLocks(() => this.#write())
    }
    const [accounts, handlers] = [
      sourceAccountsJob(running, config),
      handlerHistoryJob(running, config),
    ]
    // The history moves to a changed account first, or its handlers would look removed.
    const turn: Job['turn'] = (until) => accounts.turn(until).then(() => handlers.turn(until))
    return [versionsJob(running, register), accounts, { ...handlers, turn }]
  }

  /** Registers the states of one workflow, inside the app's own transaction. */
  async knowStates(tx: Executor, workflow: Workflow): Promise<void> {
    if (!this.#areStatesKnown) await registerStates(this.#parts.database(), tx, workflow)
  }

  /**
   * The start checks alone, for a process that only receives: its role may not register anything.
   *
   * @throws HookledgerError where a promise would not hold
   */
  async check(): Promise<Registered> {
    await this.#refuseOptions()
    return this.#warn(await this.#requireHealthy(), [])
  }

  /** `advice` is about the server and about untested workflows. A correct app can have some at every start. */
  #warn(advice: readonly string[], warnings: readonly string[]): Registered {
    const { config, signals } = this.#parts
    for (const message of advice) signals.emit('config.warned', { message, isAdvice: true })
    for (const message of [...warnings, ...unreachableHandlers(config.handlers, config.sources)])
      signals.emit('config.warned', { message })
    return { warnings: [...advice, ...warnings] }
  }

  #remember(registering: Promise<Registered>): Promise<Registered> {
    this.#registered = registering.catch((error: unknown) => {
      this.#registered = undefined
      throw error
    })
    return this.#registered
  }

  async #register(): Promise<Registered> {
    const { config, installation } = this.#parts
    await this.#refuseOptions()
    requireApis(config.registry, config.sources)
    const advice = await this.#requireHealthy()
    const sends = new Map([...config.sources].map(([name, { source }]) => [name, source.sends]))
    const outbox = createOutboxPort((await installation()).id, config.destinations)
    const { checkWorkflow } = await load(import('../../engine/workflow/define/check-workflow.ts'))
    for (const workflow of config.workflows) {
      const declared = workflow.shadowOf ?? workflow
      advice.push(...checkWorkflow(declared, sends, outbox))
    }
    const warnings = await this.#checkFeatures(false)
    // Processes that start at once on a new schema conflict on rows that neither has seen yet.
    return this.#done(advice, [...warnings, ...(await retryOnLocks(() => this.#write()))])
  }

  /** Of the instances that start together after a deploy, one registers and the others use its result. */
  async #ensure(): Promise<Registered> {
    const { config, database, onInstallation } = this.#parts
    await this.#refuseOptions()
    if (config.billing !== null) requireApis(config.registry, config.sources)
    this.#requireUsable()
    let advice: string[] | undefined
    let warnings: string[] | undefined
    for (let check = 0; check < checksBeforeQueuing; check++) {
      const known = await readKnownStart(database(), config, versionOf(config).version)
      if (known !== undefined) {
        onInstallation(known.installed)
        return this.#done(advice ?? known.warnings, warnings ?? [])
      }
      advice ??= await this.#requireHealthy()
      warnings ??= await this.#checkFeatures(true)
      try {
        return this.#done(advice, [...warnings, ...(await this.#write('nowait'))])
      } catch (error) {
        if (!['55P03', '40P01', '23505'].includes(sqlstateOf(error) ?? '')) throw error
      }
      await sleep(30 * (check + Math.random()))
    }
    return this.#done(advice ?? [], [
      ...(warnings ?? []),
      ...(await retryOnLocks(() => this.#write())),
    ])
  }

  /** It must succeed before a start is stamped, because later instances skip it. */
  async #checkFeatures(isLazy: boolean): Promise<string[]> {
    const { config, features, database } = this.#parts
    const warnings: string[] = []
    if (config.handlers.length > 0) {
      const found = await diagnoseInlineTable(
        database(),
        config.inlineTable,
        config.statesInlineTable,
      )
      warnings.push(...found.map(({ message }) => message))
    }
    for (const { start } of await features())
      warnings.push(...((await start?.check?.(database(), isLazy)) ?? []))
    return warnings
  }

  /** Registers everything in one transaction, and returns the warnings. */
  async #write(wait: 'nowait' | '' = ''): Promise<string[]> {
    const features = await this.#parts.features()
    const { config, database } = this.#parts
    const { workflows, entitlementRules: rules, destinations } = config
    const running = runningOf(database(), config)
    const { db, configuration } = running
    return db.transaction(
      async (tx) => {
        const inside = { schema: db.schema, query: tx.query.bind(tx) }
        await tx.query({ text: `select ${db.schema}require_sequences()` })
        await reviveVersions(running, tx, caughtUpTypes(config))
        await beginHandlers(db.schema, tx, config)
        const { warnings } = await registerWorkflows(db, tx, workflows, rules, configuration)
        await registerAccounts(running, tx, config)
        await alignHandlers(running, tx, config)
        for (const { start } of features) await start?.register?.(inside)
        const shadows = await registerShadows(inside, workflows)
        const unsent = await registerDestinations(inside, destinations)
        await stampStart(db.schema, tx, config, configuration.version)
        return [...unsent, ...warnings, ...shadows]
      },
      { setup: `${lockVersions(db.schema)} ${wait}` },
    )
  }

  #done(advice: readonly string[], warnings: readonly string[]): Registered {
    this.#areStatesKnown = true
    return this.#warn(advice, warnings)
  }

  /** The error lists what the database adds too, but is the same error if that cannot be read. */
  async #refuseOptions(): Promise<void> {
    const { config, database } = this.#parts
    if (config.unsafe.length === 0) return
    const more = await Promise.try(() => databaseRefusals(database(), config)).catch(() => [])
    refuseUnsafe([...config.unsafe, ...more])
  }

  #requireUsable(): void {
    const { config } = this.#parts
    requireUsable(config)
    for (const { source } of config.sources.values())
      if (/^stripe(?:@|$)/.test(source.provider) && source.records !== undefined) refuseOldSdk()
  }

  async #requireHealthy(): Promise<string[]> {
    const { config, database, guards, signals } = this.#parts
    const { acceptDurability, environment } = config
    const { lockTimeoutMs } = config.limits
    this.#requireUsable()
    const options = { acceptDurability, environment, lockTimeoutMs, guards }
    const advice = await requireHealthy(database(), options)
    const warn = (message: string): void => signals.emit('config.warned', { message })
    refuseUnsafe(await databaseRefusals(database(), config, warn))
    return advice
  }
}

/**
 * Reports and repairs need no signing secret: who reads them at night may not have it. Whoever starts or
 * receives does.
 *
 * @throws HookledgerError naming the source or destination that cannot be used
 */
export function requireUsable({ sources, destinations }: StartConfig<ConfiguredSource>): void {
  for (const { source } of sources.values()) if (source.problem !== undefined) throw source.problem
  for (const [name, { problem }] of destinations)
    if (problem !== undefined)
      throw new HookledgerError('HKL_CONFIG_INVALID', `destination "${name}": ${problem}`)
}

/** The version of a configuration beside that of its workflows: what it knows of sources and handlers. */
export function versionOf({
  workflows,
  sources,
  handlers,
}: StartConfig<ConfiguredSource>): ConfigurationVersion {
  const words = [...sources].map(
    ([name, { source, account }]) => `${name} ${source.provider} ${account}`,
  )
  return configurationVersion(workflows, words, handlers)
}

/** A payment that is replayed at once would be fulfilled before its refund is known, so it waits for the next scheduled run. */
function caughtUpTypes({ registry, sources, reconcile }: StartConfig<ConfiguredSource>): string[] {
  const orders = [...registry.workflows.values()].find(
    ({ builtIn }) => builtIn?.feature === 'orders',
  )
  const isScheduled =
    reconcile !== null && [...sources.values()].some(({ source }) => source.records)
  return isScheduled ? [...(orders?.handlers.keys() ?? [])] : []
}

/** What a process with this configuration runs. */
export function runningOf(db: Database, config: StartConfig<ConfiguredSource>): Running {
  return { db, registry: config.registry, configuration: versionOf(config) }
}
