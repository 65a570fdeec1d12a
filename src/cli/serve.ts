/**
 * The HTTP side of `dev` and `start`: the server over the receiver, readiness, metrics that include
 * what the worker process reports, and the worker process itself.
 */
import { providerKey } from '../engine/inbox/large-bodies.ts'
import { bulkLoop } from '../operator/bulk/run.ts'
import type { TransactionLike } from '../hookledger.ts'
import { logSignals, type Log, type LogLevel } from '../base/telemetry/log.ts'
import { newestMigration, schemaVersion } from '../base/postgres/schema/migrate.ts'
import { gauges } from '../operator/status/gauges.ts'
import { createMetrics, type Metrics } from '../web/hosts/metrics.ts'
import { mountConsole, type LocalAccess } from '../web/hosts/console/console.ts'
import { isLoopback } from '../web/hosts/console/local-door.ts'
import type { ExtraRoutes } from '../web/hosts/router.ts'
import { HookledgerServer, urlOf } from '../web/hosts/server.ts'
import type { Closing } from './closing.ts'
import type { CommandWorld } from './command.ts'
import type { Project } from './project.ts'
import type { WorkRole } from './work-messages.ts'
import { WorkProcess } from './work-process.ts'

/** What a process does; all but receiving is done by a process of its own. `console` is the web page and its API. */
export type Role = 'receive' | WorkRole | 'console'

/** What to serve. */
export interface ServeOptions {
  readonly world: CommandWorld
  readonly project: Project
  readonly log: Log
  readonly closing: Closing
  readonly roles: readonly Role[]
  /** What whoever is on this machine needs for the console, where the configuration names nobody. */
  readonly localConsole: LocalAccess
  /** Where `/` redirects to, unless the configuration's routes take it. */
  readonly home?: string
  readonly host: string
  readonly port: number
  readonly pretty: boolean
  /** Milliseconds for what is in hand when it stops. */
  readonly stopMs: number
  /** Once it is aborted, the worker finishes its current work and takes no more, also if it is still starting. */
  readonly stopWorker?: AbortSignal
}

/** A served project. */
export interface Serving {
  /** `http://127.0.0.1:4000`: how this machine reaches it. */
  readonly url: string
  /** From now on `/readyz` answers by what the database says. */
  ready(): void
  setLogLevel(level: LogLevel): void
  /** Ends the worker at once. */
  killWorker(): void
}

/** Starts the server and the worker; what they need is checked and registered already. */
export async function serve(options: ServeOptions): Promise<Serving> {
  const { project, log, closing, roles, host, port, stopMs, stopWorker } = options
  const { parts } = project
  // before anything listens: a console that would be open to anybody is no console
  const routes = extraRoutes(options)
  let isReady = false
  closing.add('log', logSignals(parts.signals, log))
  const metrics = createMetrics(parts.signals, () => gauges(parts.database()))
  const worker = workerRoles.some((role) => roles.includes(role))
    ? startableWorker(options, metrics)
    : undefined
  const receiver = parts.receiver()
  closing.add('metrics', () => metrics.stop())
  const server = new HookledgerServer({
    ingest: Object.assign(receiver.ingest.bind(receiver), {
      [providerKey]: receiver.providerOf.bind(receiver),
    }),
    hasSource: (name) => roles.includes('receive') && receiver.hasSource(name),
    hasAccounts: (name) => receiver.hasAccounts(name),
    onRefused: (source, reason, status) => void receiver.refuse(source, reason, { status }),
    limits: parts.config.limits,
    ready: async () => isReady && (await schemaVersion(parts.database())) >= newestMigration,
    metrics: () => metrics.render(),
    routes,
  })
  const address = await server.listen(port, host)
  if (worker !== undefined && stopWorker?.aborted !== true) {
    stopWorker?.addEventListener('abort', () => void worker.stop(stopMs))
    closing.add('worker', () => worker.stop(stopMs))
    parts.signals.on('inbox.events.stored', () => worker.wake('work'))
    parts.signals.on('outbox.operations.recorded', () => worker.wake('dispatch'))
    await worker.start()
  }
  if (roles.includes('console')) {
    const bulk = bulkLoop(parts)
    bulk.start()
    closing.add('bulk', () => bulk.stop())
  }
  // the last to be opened is the first to be closed: nothing new comes in while the worker finishes
  closing.add('server', () => server.stop(stopMs))
  return {
    url: urlOf(address),
    ready: () => {
      isReady = true
    },
    setLogLevel(level) {
      log.level = level
      worker?.setLogLevel(level)
    },
    killWorker: () => worker?.kill(),
  }
}

/** What the worker process does. */
const workerRoles = ['work', 'gather', 'dispatch', 'reconcile'] as const

function startableWorker(options: ServeOptions, metrics: Metrics): WorkProcess {
  const { world, project, log, pretty, roles } = options
  return new WorkProcess({
    args: [
      'internal-work',
      '--config',
      project.file,
      '--roles',
      workerRoles.filter((role) => roles.includes(role)).join(','),
      ...(pretty ? ['--pretty'] : []),
      ...(project.parts.isDev ? ['--watch-writes'] : []),
      '--log-level',
      log.level,
    ],
    env: world.environment.forChild(),
    onReport: ({ readings }) => metrics.add(readings),
    onDeath: (how, restartMs) =>
      log.warn({ restart_ms: restartMs }, `the worker ${how}: restarting it in ${restartMs} ms`),
  })
}

/**
 * What is served beside webhooks: the console, and what the configuration has of its own.
 *
 * @throws HookledgerError HKL_CONSOLE_OPEN where nothing says who may come in and others can reach it
 */
function extraRoutes({ project, roles, host, localConsole, home }: ServeOptions): ExtraRoutes {
  const local = isLoopback(host) ? localConsole : null
  const mounted = roles.includes('console') ? mountConsole(project.parts, { local }) : undefined
  const ofApp = appRoutes(project)
  return (request, response, path) => {
    if (mounted?.isOwn(path)) {
      mounted.node(request, response)
      return true
    }
    if (ofApp?.(request, response, path)) return true
    if (home === undefined || path !== '/' || request.method !== 'GET') return false
    response.writeHead(302, { location: home }).end()
    return true
  }
}

function appRoutes({ loaded, parts }: Project): ExtraRoutes | undefined {
  const transaction = <T>(work: (tx: TransactionLike) => Promise<T>): Promise<T> =>
    parts
      .database()
      .transaction((tx) =>
        work({ query: (text, values) => tx.execute({ text, values: (values ?? []) as never }) }),
      )
  return loaded.routes?.({ hookledger: loaded.hookledger, transaction })
}
