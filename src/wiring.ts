/**
 * Wires the parts of one configuration: made lazily, since creating Hookledger connects to nothing.
 */
import { deadlines } from './base/core/deadlines.ts'
import { createSignals, type Signals } from './base/core/signals.ts'
import type { Tracing } from './base/core/tracing.ts'
import type { GatherContext } from './engine/worker/fetch/context.ts'
import type { Gatherer } from './engine/worker/fetch/fetch.ts'
import { Receiver } from './engine/inbox/receiver.ts'
import { setupLogOf, type SetupLog } from './engine/inbox/setup-log.ts'
import type { Registered } from './engine/ledger/register.ts'
import { openTelemetry } from './base/telemetry/traces.ts'
import { operationAdder } from './engine/outbox/record/add.ts'
import type { Dispatcher } from './engine/outbox/dispatch/dispatcher.ts'
import type { Database, Executor } from './base/postgres/executor.ts'
import type { Repairs } from './recovery/repair/findings/repairs.ts'
import { installation, type Installation } from './base/postgres/schema/migrate.ts'
import { describeDatabaseError } from './base/postgres/sqlstate.ts'
import type { AppOperation } from './engine/workflow/outbox-port.ts'
import { connect, type Connected } from './library/config/connect.ts'
import {
  gatherContextOf,
  workContexts,
  type WorkContexts,
} from './library/calls/engine-contexts.ts'
import { requireFenceFile } from './engine/maintenance/fence-file.ts'
import type { Fence } from './engine/maintenance/fence.ts'
import { RestoreCheck } from './engine/maintenance/restore-check.ts'
import { fenceOf } from './engine/maintenance/create-fence.ts'
import { lookedForTypes } from './engine/workflow/define/registry.ts'
import { userFunctionsOf } from './base/runtime/user-functions.ts'
import { createHeartbeat, type Heartbeat } from './engine/maintenance/heartbeat.ts'
import type { HookledgerOptions, ResolvedConfig } from './library/config/options.ts'
import { resolveOptions } from './library/config/resolve-options.ts'
import { refuseUnsafe } from './base/core/config-problem.ts'
import type { OutboxActs, OutboxParts } from './engine/outbox/outbox.ts'
import { Registration, requireUsable } from './library/start/registration.ts'
import type { Reconciler, ReconcilerOptions } from './recovery/reconciliation/reconciler.ts'
import { decideGathering, type RunOnceParts, workOff } from './engine/worker/run-once.ts'
import { backgroundJobs } from './library/calls/background-jobs.ts'
import { inboxSources } from './library/config/sources.ts'
import { runUpkeep, upkeepOnArrival } from './engine/maintenance/upkeep.ts'
import type { Worker, WorkerOptions } from './engine/worker/worker.ts'
import { HandOver } from './base/postgres/connection/hand-over.ts'
import { Poller } from './base/postgres/poller.ts'
import { Invocations } from './library/calls/invocations.ts'
import type { Feature } from './library/calls/feature.ts'
import { auditJob } from './monitoring/audit/job.ts'
import { Watch } from './monitoring/health/notify/watch.ts'
import { schemaGuards } from './monitoring/registry/guards.ts'
import { coveredWaitsOf } from './recovery/reconciliation/checks/check.ts'
import type { Job } from './base/runtime/jobs.ts'
import type { Destinations } from './engine/outbox/record/outbox-port.ts'
import { load } from './base/runtime/load.ts'
import { lazyDispatcher } from './engine/outbox/dispatch/lazy-dispatcher.ts'

/** How long a pass decides at a time what it waits for, in milliseconds. */
const decideMs = 1000

/** The wired parts behind a {@link Hookledger}: for its own server, command line and testing kit. */
export class HookledgerParts {
  readonly signals: Signals = createSignals()
  readonly setupLog: SetupLog = setupLogOf(this.signals)
  /** Whether this is `hookledger dev`, or a command that uses its database. */
  isDev: boolean = false
  /** Once this is true, a test can no longer replace them. */
  hasUsedDestinations: boolean = false
  /** For a command, which has its own output. */
  stopConsoleLog: (() => void) | undefined
  readonly #options: HookledgerOptions
  readonly #createdMs = Date.now()
  #config: ResolvedConfig | undefined
  #connected: Connected | undefined
  #databaseUrl: string | undefined
  #sharedPoller: Poller | undefined
  #receiver: Receiver | undefined
  readonly #handOver = new HandOver()
  #stopWatching: (() => void) | undefined
  #stopRegistering: (() => void) | undefined
  #stopUpkeep: (() => Promise<void>) | undefined
  #upkeep: Promise<unknown> | undefined
  #installation: Promise<Installation> | undefined
  #tracing: Tracing | null | undefined
  #registration: Registration | undefined
  #restoreCheck: RestoreCheck | undefined
  readonly invocations: Invocations = new Invocations(this)
  readonly watch: Watch = new Watch(this)

  constructor(options: HookledgerOptions) {
    this.#options = options
  }

  /** The options as they were given: what a drill makes another one of. */
  get options(): HookledgerOptions {
    return this.#options
  }

  /** The resolved configuration. @throws HookledgerError for bad options, in one line. */
  get config(): ResolvedConfig {
    this.#config ??= resolveOptions(this.#options, () => this.database(), this.#createdMs)
    return this.#config
  }

  /** Uses this URL where the configuration names no database. Before first use only. */
  useDatabase(url: string): void {
    this.#databaseUrl = url
  }

  /** @throws HookledgerError HKL_CONFIG_INVALID when no database is configured. */
  database(): Database {
    this.#connected ??= connect(this.config, this.#databaseUrl)
    return this.#connected.database
  }

  /** Where traces go; null where they are off. @throws HookledgerError HKL_CONFIG_INVALID without the API */
  get tracing(): Tracing | null {
    this.#tracing ??= this.config.traces ? openTelemetry() : null
    return this.#tracing
  }

  receiver(): Receiver {
    refuseUnsafe(this.config.unsafe)
    requireUsable(this.config)
    // an endpoint stays healthy while no worker is there
    this.#stopUpkeep ??= upkeepOnArrival(
      this.signals,
      () => (this.#upkeep = runUpkeep(this.database(), this.config.limits)),
    )
    this.#stopWatching ??= this.signals.on('inbox.events.stored', () => this.watch.stored())
    this.#receiver ??= new Receiver({
      database: this.database(),
      sources: inboxSources(this.config.sources, this.config.registry),
      limits: this.config.limits,
      signals: this.signals,
      setupLog: this.setupLog,
      tracing: this.tracing,
      intake: { handOver: this.#handOver },
    })
    return this.#receiver
  }

  /** Resolves when the database work that requests started in the background has ended. */
  background(): Promise<unknown> {
    return Promise.allSettled([this.#upkeep, this.#receiver?.counted()])
  }

  /** What `migrate` fixed, read once: on `tx` where one is given, since the pool may have no other connection. */
  installation(tx?: Executor): Promise<Installation> {
    if (this.#installation !== undefined) return this.#installation
    const { schema, schemaName, place } = this.database()
    const on = tx ?? this.database()
    const db = { schema, schemaName, place, query: on.query.bind(on) }
    this.#installation = installation(db).catch((error: unknown) => {
      this.#installation = undefined
      throw error
    })
    return this.#installation
  }

  /**
   * Loads the features. Reconciliation and repairs need `all`, because the database may hold the records
   * of a catalogue that is gone. Everything else loads only what is `configured`.
   */
  async features(which: 'all' | 'configured' = 'all'): Promise<Feature[]> {
    const { billing, orders, limits } = this.config
    const features: Feature[] = []
    if (which === 'all' || billing !== null || limits.creditRetentionDays !== undefined)
      features.push((await load(import('./billing/feature.ts'))).billingFeature(this))
    if (orders !== null)
      features.push((await load(import('./orders/feature.ts'))).ordersFeature(orders, this))
    if (which === 'all')
      features.push(
        (await load(import('./monitoring/manual-deliveries/feature.ts'))).byHandFeature(
          this.config,
        ),
      )
    if (which === 'all' && (billing ?? orders) !== null)
      features.push(
        (await load(import('./monitoring/payments/feature.ts'))).takingsFeature(this.config),
      )
    return features
  }

  /** The destinations of the configuration and of its features. */
  async destinations(): Promise<Destinations> {
    this.hasUsedDestinations = true
    const added = (await this.features('configured')).flatMap((each) => [
      ...(each.destinations?.() ?? []),
    ])
    return new Map([...this.config.destinations, ...added])
  }

  async #jobs(contexts: WorkContexts, of: 'worker' | 'invocation'): Promise<Job[]> {
    const added = (await this.features('configured')).flatMap(({ jobs }) => jobs?.() ?? [])
    return backgroundJobs(this, contexts, [...added, ...this.watch.jobs(of)])
  }

  auditJob(of: 'worker' | 'invocation'): Job {
    return auditJob(this, of)
  }

  /** Start checks, and what a start writes down. */
  get registration(): Registration {
    this.#registration ??= new Registration({
      config: this.config,
      signals: this.signals,
      database: () => this.database(),
      features: () => this.features('configured'),
      guards: schemaGuards,
      installation: () => this.installation(),
      onInstallation: (read) => void (this.#installation ??= Promise.resolve(read)),
    })
    return this.#registration
  }

  /** Start checks and registration. @throws HookledgerError where a promise would not hold. */
  register(): Promise<Registered> {
    return this.registration.register()
  }

  /** A database from before the last deploy does not know what was registered since: until it is closed. */
  registersAgain(): void {
    this.#stopRegistering ??= this.signals.on('database.went_back', () => {
      this.register().catch((error: unknown) => {
        const message = describeDatabaseError(error)
        this.signals.emit('worker.loop.failed', { loop: 'fence', message })
      })
    })
  }

  /** Contexts for working on batches and for sweeping. */
  async contexts(): Promise<WorkContexts> {
    const { config, signals, tracing } = this
    await this.registration.ensure()
    const installed = await this.installation()
    const coveredWaits: WorkContexts['sweep']['coveredWaits'] = async (schema, tx) =>
      coveredWaitsOf(await this.features())(schema, tx)
    const [db, restore] = [this.database(), this.restoreCheck]
    return workContexts({ db, installed, config, signals, tracing, coveredWaits, restore })
  }

  /** Tells that this process is at work in these roles. */
  heartbeat(roles: readonly string[]): Heartbeat {
    return createHeartbeat(this.database(), this.signals, roles, this.restoreCheck)
  }

  /** Start check of whoever works. @throws HookledgerError HKL_CONFIG_INVALID where the fence's file cannot be kept */
  async requireFence(): Promise<void> {
    const { fenceFile } = this.config
    if (fenceFile !== null) requireFenceFile(fenceFile, (await this.installation()).id)
  }

  /** Looks whether the database went back. */
  fence(): Fence {
    return fenceOf(this.config, {
      db: this.database(),
      signals: this.signals,
      installationId: async () => (await this.installation()).id,
    })
  }

  /** The one restore check that this process's entry points share. */
  get restoreCheck(): RestoreCheck {
    return (this.#restoreCheck ??= new RestoreCheck({
      db: this.database(),
      fence: this.fence(),
      installationId: async () => (await this.installation()).id,
      register: () => this.register(),
    }))
  }

  async worker(options: WorkerOptions = {}): Promise<Worker> {
    const contexts = await this.contexts()
    const jobs = [...(await this.#jobs(contexts, 'worker')), this.auditJob('worker')]
    const { workRole } = await load(import('./library/calls/roles.ts'))
    const parts = { ...contexts, jobs, poller: this.#poller(), handOver: this.#handOver }
    return workRole(parts, options)
  }

  #poller(): Poller {
    return (this.#sharedPoller ??= new Poller(
      this.database(),
      this.signals,
      this.config.limits.pollMs,
    ))
  }

  async outboxParts(): Promise<OutboxParts> {
    const { findings: policy, limits } = this.config
    const destinations = await this.destinations()
    const { id: installationId, environment } = await this.installation()
    const db = this.database()
    const { signals, tracing } = this
    const functions = userFunctionsOf(this)
    const observing = { signals, tracing, logsMessages: environment === 'test' }
    return { db, installationId, destinations, policy, limits, functions, ...observing }
  }

  /** The dispatch role of this process: nothing is sent before it is started. */
  async dispatcher(): Promise<Dispatcher> {
    await this.registration.ensure()
    const { dispatchRole } = await load(import('./library/calls/roles.ts'))
    return dispatchRole(await this.outboxParts(), this.#poller())
  }

  /** Whether the gather role has anything to do: some workflow mirrors or gathers. */
  get asksProviders(): boolean {
    return lookedForTypes(this.config.registry.workflows).length > 0
  }

  /** What a gatherer works with. */
  async gatherContext(): Promise<GatherContext> {
    return gatherContextOf(this.database(), await this.installation(), this.config, this.signals)
  }

  /** The gather role of this process: no provider is asked before it is started. */
  async gatherer(): Promise<Gatherer> {
    await this.registration.ensure()
    const { gatherRole } = await load(import('./library/calls/roles.ts'))
    return gatherRole(await this.gatherContext(), this.#poller())
  }

  /** One that is not started: it does what it is asked to. Null where no workflow asks. */
  async #gathererIfAsked(): Promise<Gatherer | null> {
    if (!this.asksProviders) return null
    const { createGatherer } = await load(import('./engine/worker/fetch/fetch.ts'))
    return createGatherer(await this.gatherContext())
  }

  /**
   * Asks at once for what these events wait for, within a budget. Resolves whether none of them waits for an
   * answer any more: they are ready to be decided then.
   */
  async gatherNow(keys: readonly bigint[], budgetMs: number): Promise<boolean> {
    const gatherer = keys.length === 0 ? null : await this.#gathererIfAsked()
    return gatherer === null || gatherer.gatherNow(keys, performance.now() + budgetMs)
  }

  /** The reconcile role of this process, and passes by hand. Nothing runs before it is started. */
  async reconciler(options: ReconcilerOptions = {}): Promise<Reconciler> {
    const installed = await this.installation()
    const { config, signals } = this
    const work = options.decides === true ? (await this.contexts()).work : null
    const gatherer = work === null ? null : await this.#gathererIfAsked()
    const repairs = await this.repairs()
    const { createReconciler } = await load(import('./recovery/reconciliation/reconciler.ts'))
    return createReconciler({
      features: await this.features(),
      poller: this.#poller(),
      db: this.database(),
      installed,
      config,
      signals,
      checkRestore: () => this.restoreCheck.require(),
      autoRepair: (signal) => repairs.automatic(config.autoRepair, signal),
      decide:
        work === null
          ? options.decide
          : () => decideGathering({ work, signals, gatherer }, performance.now() + decideMs),
    })
  }

  /** What a person, or a rule of the configuration, does about findings. */
  async repairs(db: Database = this.database()): Promise<Repairs> {
    const { config, signals } = this
    const checkRestore = (): Promise<void> => this.restoreCheck.require()
    const { repairsOf } = await load(import('./recovery/repair/findings/create-repairs.ts'))
    const { allKinds: kinds } = await load(import('./monitoring/registry/finding-kinds.ts'))
    return repairsOf({ db, config, signals, kinds, checkRestore, features: await this.features() })
  }

  /** What a person decides about operations. */
  async outboxActs(): Promise<OutboxActs> {
    const { outboxActs } = await load(import('./engine/outbox/outbox.ts'))
    return outboxActs(await this.outboxParts())
  }

  /** Records an operation of the app's in its own transaction. */
  async addOperation(tx: Executor, operation: AppOperation): Promise<'added' | 'existed'> {
    const eventKey = userFunctionsOf(this).callingEvent()
    const { id } = await this.installation(tx)
    const { destinations } = this.config
    const add = operationAdder(this.database().schema, id, destinations, this.tracing)
    const answer = await add(tx, operation, { eventKey })
    if (answer === 'added')
      this.signals.emit('outbox.operations.recorded', { destinations: [operation.to] })
    return answer
  }

  /** What an invocation works with, on hosts without a long-lived worker. */
  async runOnceParts(): Promise<RunOnceParts> {
    const contexts = await this.watch.starting(this.contexts())
    const dispatcher = lazyDispatcher(await this.outboxParts())
    return {
      work: contexts.work,
      db: this.database(),
      dispatcher,
      gatherer: await this.#gathererIfAsked(),
      signals: this.signals,
      jobs: await this.#jobs(contexts, 'invocation'),
    }
  }

  /** Works off exactly these events, if they are ready. */
  async workOff(keys: readonly bigint[]): Promise<void> {
    await workOff((await this.contexts()).work, keys)
  }

  /** Waits at most `callbacksMs` for `onCommit` callbacks, which may still need the pool. */
  async close(callbacksMs: number = deadlines.stop): Promise<void> {
    if (this.#config !== undefined) await userFunctionsOf(this).finished(callbacksMs)
    await this.#receiver?.stop()
    this.#receiver = undefined
    this.#stopRegistering?.()
    this.#stopRegistering = undefined
    await this.#stopUpkeep?.()
    this.#stopUpkeep = undefined
    this.#stopWatching?.()
    this.#stopWatching = undefined
    await this.watch.close()
    this.invocations.close()
    await this.#restoreCheck?.end().catch(() => {})
    this.#restoreCheck = undefined
    await this.#connected?.close?.()
    this.#connected = undefined
    this.#sharedPoller = undefined
    this.#installation = undefined
    this.#registration = undefined
  }
}
