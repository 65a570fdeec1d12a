/**
 * One version of the app's code under `dev`, in a process of its own: the schema, a simulated provider, the server
 * and a worker. The supervisor stops it when a file changes. Its addresses are those of the supervisor's relays.
 */
import { once } from 'node:events'
import { watchOutsideWrites } from '../../testing/drill/outside-writes.ts'
import { createLog } from '../../base/telemetry/create-log.ts'
import type { LogLevel } from '../../base/telemetry/log.ts'
import { migrate } from '../../base/postgres/schema/migrate.ts'
import { describeSchema } from '../../base/postgres/schema-name.ts'
import { Closing } from '../closing.ts'
import type { CommandWorld } from '../command.ts'
import {
  developmentKey,
  hmacVariables,
  provideEmails,
  watchingLine,
  writeDevEnv,
  writeDevFile,
} from './dev-file.ts'
import { keyVariables, provideSimulated, secretVariables } from './simulated-variables.ts'
import { inlineText, serveInline } from './inline.ts'
import type { LoadedInline } from '../config-file.ts'
import { needsEngine } from '../../library/inline/options.ts'
import { beforeMoveText, serveBeforeMove } from './before-move.ts'
import { keepCounting } from './count-payments.ts'
import { explainMissingTable, reconcileOnce } from './first-run.ts'
import { openMail, type Mail } from './mail.ts'
import type { Output, Style } from '../format/output.ts'
import { openAnyProject, withConnection, type Project } from '../project.ts'
import { openProvider, type Provider } from './provider.ts'
import { retireUndoneEdits } from './undone-edits.ts'
import { warnOfSecondWorker } from './second-worker.ts'
import {
  stopMs,
  type SessionOrder,
  type SessionPlan,
  type SessionReport,
} from './session-messages.ts'
import { requireMigratable } from '../refused-settings.ts'
import { serve, type Serving } from '../serve.ts'
import { consoleUrlOf, localAccess } from './console-access.ts'
import { demoSlot, type DemoStage } from './demo-slot.ts'
import { simulatedSources } from '../../testing/simulators/stripe/simulated-sources.ts'
import { joinLines } from '../format/table.ts'

/** Where everything is; the keys are what `--json` prints. */
interface Where {
  readonly url: string
  /** The web page for people; absent where it is left out. */
  readonly console_url?: string
  readonly webhooks: string
  /** Present with `--old-webhook`. */
  readonly old_webhook?: string
  readonly database_url: string
  readonly provider_url: string
  /** The page that sells the catalogue or the app's own orders; absent without either. */
  readonly store_url?: string
  readonly env_file: string
  /** Where emails go; absent for a configuration that sends none. */
  readonly email_url?: string
}

/** The name of the source that takes the simulated provider's deliveries. */
function stripeSource({ parts }: Project): string {
  const [name] = simulatedSources(parts.config)
  const shops = [...parts.config.sources.values()].find(({ source }) => source.forAccount)
  const [other] = parts.config.sources.has('stripe') ? [] : parts.config.sources.keys()
  return name ?? (shops ? `${shops.name}/ID` : (other ?? 'stripe'))
}

/** One session. */
export class DevSession {
  readonly #world: CommandWorld
  readonly #out: Output
  readonly #plan: SessionPlan
  readonly #closing: Closing
  readonly #stopping = new AbortController()
  readonly #stopped = once(this.#stopping.signal, 'abort')
  readonly #isDemo = demoSlot.play !== undefined
  #serving: Serving | undefined

  constructor(world: CommandWorld, out: Output, plan: SessionPlan) {
    this.#world = world
    this.#out = out
    this.#plan = plan
    this.#closing = new Closing((text) => out.warn(text))
  }

  async run(): Promise<void> {
    // The terminal sends these to the supervisor too, which answers them.
    for (const signal of ['SIGINT', 'SIGHUP'] as const) process.on(signal, () => {})
    process.on('SIGTERM', () => this.#stopping.abort())
    process.on('message', (order: SessionOrder) => order === 'stop' && this.#stopping.abort())
    process.once('disconnect', () => this.#stopAtOnce())
    if (!process.connected) return
    try {
      await this.#work()
    } finally {
      await this.#closing.close()
    }
  }

  async #work(): Promise<void> {
    const { environment } = this.#world
    const { emailUrl, file } = this.#plan
    const print = (line: string): void => this.#out.note(line)
    const provider = await openProvider(environment, this.#closing, print, { ...this.#plan, drain })
    void this.#stopped.then(() => provider.closeStore())
    this.#closing.add('clock', () => report({ kind: 'clock', aheadMs: provider.aheadMs() }))
    const opened = await openMail(environment, this.#closing)
    const mail = opened.double === null ? opened : { ...opened, url: emailUrl }
    report({ kind: 'simulating', providerUrl: provider.ownUrl, emailUrl: opened.url })
    provideSimulated(this.#world, provider.url, mail.url)
    // The app's code may never finish loading.
    const project = await Promise.race([openAnyProject(this.#world, file), this.#stopped])
    if (Array.isArray(project)) return
    if ('inline' in project) await this.#runInline(project, provider, mail)
    else if (this.#plan.beforeMove) await this.#runBeforeMove(project, provider, mail)
    else await this.#runEngine(project, provider, mail)
    await this.#stopped
  }

  async #runBeforeMove(project: Project, provider: Provider, mail: Mail): Promise<void> {
    const url = await serveBeforeMove(this.#world, project, this.#closing)
    await this.#openStore(project, provider)
    const where = {
      old_webhook: this.#plan.oldWebhook ?? '',
      database_url: this.#world.environment.databaseUrl ?? '',
      provider_url: provider.url,
      env_file: this.#writeDevEnv(project, provider),
    }
    this.#writeDevFile(mail)
    this.#announce(url, where, beforeMoveText)
  }

  async #runEngine(project: Project, provider: Provider, mail: Mail): Promise<void> {
    const { environment } = this.#world
    const { signal } = this.#stopping
    const plan = this.#plan
    await this.#prepare(project)
    // The store's open requests need the database, so they finish before that is closed.
    this.#closing.add('store', () => provider.stopServing())
    const unwatch = watchOutsideWrites(project.parts.config.schemaName, (text) =>
      this.#out.warn(text),
    )
    this.#closing.add('write watch', unwatch)
    const resend = project.parts.options.orders?.creates && provideEmails(environment, provider.url)
    const hasStore = await this.#openStore(project, provider)
    report({ kind: 'clock', aheadMs: provider.aheadMs() })
    const consoleUrl = plan.console ? await consoleUrlOf(project.parts, plan) : undefined
    if (signal.aborted) return
    const serving = await this.#serve(project, hasStore ? `${provider.url}/` : '/healthz')
    if (signal.aborted) return
    const envFile = this.#writeDevEnv(project, provider, resend || {})
    this.#writeDevFile(mail)
    serving.ready()
    const path = `/webhooks/${stripeSource(project)}`
    // They bypass the relay, which would hold them while this session waits for them to end.
    const sender = provider.deliverTo(plan.forwardTo ?? serving.url + path, serving.url)
    const sendsEmails = project.parts.config.destinations.has('email')
    const where: Where = {
      url: plan.url,
      ...(consoleUrl && { console_url: consoleUrl }),
      webhooks: plan.forwardTo ?? plan.url + path,
      ...(plan.oldWebhook && { old_webhook: plan.oldWebhook }),
      database_url: environment.databaseUrl ?? '',
      provider_url: provider.url,
      ...(hasStore && { store_url: `${provider.url}/` }),
      env_file: envFile,
      ...(sendsEmails && { email_url: resend ? `${provider.url}/emails` : mail.url }),
    }
    this.#announce(serving.url, where, whereText)
    keepCounting(project, provider.url, this.#closing, this.#out)
    warnOfSecondWorker(project.parts.database(), plan.worker, this.#closing, this.#out)
    if (plan.worker && !this.#isDemo)
      reconcileOnce(project, provider.url, this.#closing, this.#out, plan.printed !== null)
    if (plan.printed === null)
      await this.#begin(project, { provider, mail, sender, consoleUrl, url: serving.url })
    else if (!plan.worker)
      this.#out.note('your app runs the worker: restart it too, unless it reloads by itself')
    serving.setLogLevel(this.#logLevel(false))
  }

  async #openStore(project: Project, provider: Provider): Promise<boolean> {
    const hasStore = await provider.openStore(project)
    if (!hasStore && (project.parts.config.billing ?? project.parts.config.orders))
      this.#out.warn(
        'checkouts are not simulated: that needs a stripe() source with apiBase: process.env.STRIPE_API_BASE, and that variable unset or equal to the provider address below',
      )
    return hasStore
  }

  /** What happens once in a run of `dev`, and not after a reload. */
  async #begin(
    project: Project,
    services: Pick<DemoStage, 'provider' | 'mail' | 'sender' | 'consoleUrl' | 'url'>,
  ): Promise<void> {
    const { url: printedUrl, worker } = this.#plan
    const [world, out, { signal }] = [this.#world, this.#out, this.#stopping]
    const { play } = demoSlot
    if (!worker) out.note('no worker: events wait until your app calls hookledger.start()')
    else if (play)
      await withConnection(world, project, (db) =>
        play({ ...services, out, world, project, db, printedUrl, signal }),
      )
  }

  async #runInline(loaded: LoadedInline, provider: Provider, mail: Mail): Promise<void> {
    if (this.#plan.oldWebhook !== undefined) throw needsEngine('--old-webhook')
    provider.withoutStore(null)
    const { environment } = this.#world
    const served = await serveInline(loaded, this.#plan.url, environment, this.#out, this.#closing)
    this.#writeDevFile(mail, { isInline: true })
    this.#announce(served.ownUrl, served.where, inlineText)
  }

  #writeDevEnv({ parts }: Project, provider: Provider, more: Record<string, string> = {}): string {
    const { environment, cwd } = this.#world
    return writeDevEnv(environment.dataDir, {
      DATABASE_URL: environment.databaseUrl ?? '',
      STRIPE_API_BASE: provider.url,
      HOOKLEDGER_SIMULATED_API: provider.url,
      ...keyVariables(cwd, developmentKey),
      ...secretVariables(cwd, provider.double.signingSecret),
      ...more,
      ...hmacVariables(environment, parts.options.sources),
    })
  }

  #writeDevFile(mail: Mail, mode?: { readonly isInline: true }): void {
    const { dataDir, databaseUrl = '', schema } = this.#world.environment
    const { url, providerUrl } = this.#plan
    const found = { url, databaseUrl, pid: process.ppid, providerUrl, emailUrl: mail.url }
    writeDevFile(dataDir, { ...found, schema, ...mode })
  }

  /** Opens the relay, and prints the addresses unless the last session has printed the same. */
  #announce<T>(url: string, where: T, render: (safe: T, style: Style) => string): void {
    const printed = JSON.stringify(where)
    report({ kind: 'ready', url, printed })
    if (printed !== this.#plan.printed) this.#out.result(where, render)
    if (this.#plan.printed !== null) this.#out.note('reloaded')
  }

  /** Brings the database to what the configuration needs. */
  async #prepare(project: Project): Promise<void> {
    project.parts.isDev = true
    const { parts, loaded } = project
    const { environment, limits } = parts.config
    await withConnection(this.#world, project, async (db) => {
      await requireMigratable(db, parts.config)
      const { applied } = await migrate(db, {
        environment,
        partitionsAheadDays: limits.partitionsAheadDays,
      })
      if (applied.length > 0) this.#out.note(`${describeSchema(db)} is up to date`)
      await loaded.setup?.({ query: (text) => db.query({ text }) })
    })
    this.#closing.add('database', () => parts.close())
    const { warnings } = await parts.register().catch(explainMissingTable)
    for (const warning of warnings) this.#out.warn(warning)
    if (environment === 'test') await retireUndoneEdits(parts)
  }

  async #serve(project: Project, otherHome: string): Promise<Serving> {
    const options = this.#plan
    const { stderr, environment } = this.#world
    // A person reads the demo's output, also through a pipe.
    const pretty = stderr.isTTY === true || (this.#isDemo && !this.#out.json)
    const log = createLog({
      level: this.#logLevel(this.#isDemo),
      pretty,
      color: stderr.isTTY === true && !environment.noColor,
    })
    this.#serving = await serve({
      world: this.#world,
      project,
      log,
      closing: this.#closing,
      roles: [
        'receive',
        ...(options.worker ? (['work', 'gather', 'dispatch'] as const) : []),
        // Without a simulation there is one run at startup, and then the user decides when.
        ...(this.#isDemo ? (['reconcile'] as const) : []),
        ...(options.console ? (['console'] as const) : []),
      ],
      localConsole: localAccess(project.parts, options),
      home: options.console ? '/console' : otherHome,
      // The relay has the port. The address is the same, because it decides who may open the console.
      host: options.host,
      port: 0,
      pretty,
      stopMs,
      // The worker stops first, so that it takes no further event with code that is now old.
      stopWorker: this.#stopping.signal,
    })
    return this.#serving
  }

  /** A simulation has its own words for what it does; a terminal shows every outcome, a file only what matters. */
  #logLevel(simulating: boolean): LogLevel {
    const { environment, stderr } = this.#world
    return environment.logLevel ?? (simulating ? 'error' : stderr.isTTY === true ? 'info' : 'warn')
  }

  /** The supervisor is gone. Nothing is lost: the worker's transaction is rolled back. */
  #stopAtOnce(): void {
    this.#serving?.killWorker()
    process.exit(1)
  }
}

function report(message: SessionReport): void {
  if (process.connected) process.send?.(message, undefined, undefined, () => {})
}

function drain(): Promise<void> {
  report({ kind: 'drain' })
  return new Promise((resolve) =>
    process.on('message', (order: SessionOrder) => order === 'drained' && resolve()),
  )
}

function whereText(safe: Where, style: Style): string {
  return joinLines([
    `${style.strong('hookledger')} at ${safe.url}`,
    safe.store_url !== undefined && `  store       ${safe.store_url} (make a test purchase)`,
    safe.console_url !== undefined && `  console     ${safe.console_url}`,
    `  webhooks    POST ${safe.webhooks}`,
    safe.old_webhook !== undefined && `  old webhook POST ${safe.old_webhook}`,
    `  database    ${safe.database_url}`,
    `  provider    ${safe.provider_url} (simulated)`,
    safe.email_url !== undefined && `  emails      ${safe.email_url}`,
    `  variables   ${safe.env_file} (for your app)`,
    watchingLine,
  ])
}
