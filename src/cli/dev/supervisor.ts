/**
 * The process of `dev` that stays: it keeps the database and the addresses, and never loads the app's code. A session
 * runs that in a child process, which is replaced when a file changes, because Node cannot unload a module.
 */
import { fork, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import type { RequestListener } from 'node:http'
import { relative } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Closing } from '../closing.ts'
import type { CommandWorld } from '../command.ts'
import type { ExitCode } from '../exit-codes.ts'
import type { Output } from '../format/output.ts'
import { listenForShutdown, type Shutdown } from '../shutdown.ts'
import { lastProviderPort, removeDevFile } from './dev-file.ts'
import { keepPostgres, type KeptPostgres } from './embedded.ts'
import { lockDataDir } from './lock.ts'
import { warnOfNeededRestart } from './needs-restart.ts'
import { Relay, serveRelayed } from './relay.ts'
import {
  stopMs,
  type DevOptions,
  type SessionOrder,
  type SessionPlan,
  type SessionReport,
} from './session-messages.ts'
import { ImportWatch } from './watch-imports.ts'

/** The port where none is asked for; another one when it is taken. */
export const defaultPort = 4000
/** A formatter or `git checkout` writes several times in a row. */
const settleMs = 100
const notLoaded = 'The configuration is not loaded. The terminal of "hookledger dev" says why.\n'

/** One run of `dev`. */
export class DevSupervisor {
  readonly #world: CommandWorld
  readonly #out: Output
  readonly #outputFlags: readonly string[]
  readonly #shutdown: Shutdown
  readonly #relays = { server: new Relay(), provider: new Relay(), mail: new Relay() }
  /** The files whose computed imports have had their warning. */
  readonly #computing = new Set<string>()
  #postgres: KeptPostgres | undefined
  #session: ChildProcess | undefined
  #aheadMs = 0
  #printed: string | null = null
  #hasLostDatabase = false

  /** @param outputFlags the flags that give a session the same output, such as `--json` */
  constructor(world: CommandWorld, out: Output, outputFlags: readonly string[]) {
    this.#world = world
    this.#out = out
    this.#outputFlags = outputFlags
    this.#shutdown = listenForShutdown((signal) => void this.#stopAtOnce(signal))
  }

  async run(options: DevOptions): Promise<ExitCode> {
    const { dataDir } = this.#world.environment
    const { server, provider, mail } = this.#relays
    const closing = new Closing((text) => this.#out.warn(text))
    try {
      await lockDataDir(dataDir, closing, this.#shutdown.signal)
      warnOfNeededRestart(this.#world.cwd, closing, this.#out)
      await this.#openDatabase(closing)
      closing.add('dev.json', () => removeDevFile(dataDir))
      for (const relay of [server, provider, mail]) closing.add('address', () => relay.close())
      const { host, port } = options
      const code = await this.#keepLoaded({
        ...options,
        hasOwnDatabase: this.#postgres !== undefined,
        url: await server.listen(host, port ?? defaultPort, port !== undefined),
        providerUrl: await provider.listen('127.0.0.1', lastProviderPort(dataDir)),
        emailUrl: `${await mail.listen('127.0.0.1', 0)}/emails`,
      })
      return this.#hasLostDatabase ? 1 : code
    } finally {
      await closing.close()
    }
  }

  async #openDatabase(closing: Closing): Promise<void> {
    const { environment } = this.#world
    if (environment.databaseUrl !== undefined) return
    this.#postgres = await keepPostgres(environment.dataDir, this.#out, () => {
      this.#hasLostDatabase = true
      this.#shutdown.request()
    })
    closing.add('embedded PostgreSQL', () => this.#postgres?.stop('fast'))
    environment.provide({ DATABASE_URL: this.#postgres.url })
  }

  async #keepLoaded(plan: Omit<SessionPlan, 'aheadMs' | 'printed'>): Promise<ExitCode> {
    const { signal, requested } = this.#shutdown
    for (let isFirst = true; !signal.aborted; isFirst = false) {
      // It begins before the session reads the files, so that no edit falls between the two.
      const watch = new ImportWatch(plan.file)
      this.#warnOfComputed(watch.computing)
      void watch.changed.then((file) =>
        this.#out.note(`${relative(this.#world.cwd, file)} changed: reloading`),
      )
      try {
        const over = Promise.race([watch.changed, requested])
        const next = { ...plan, aheadMs: this.#aheadMs, printed: this.#printed }
        const code = await this.#runSession(next, over)
        if (!signal.aborted && !watch.check()) {
          // A script that starts dev must learn of a failure, and not wait for an edit.
          if (isFirst) return code
          await this.#waitForFix(next, over)
        }
      } finally {
        watch.close()
      }
      await sleep(settleMs)
    }
    return 0
  }

  #warnOfComputed(files: readonly string[]): void {
    for (const file of files.filter((each) => !this.#computing.has(each))) {
      this.#computing.add(file)
      this.#out.warn(
        `${relative(this.#world.cwd, file)} imports a computed name, which dev cannot watch: after you edit what it imports, save the configuration to reload`,
      )
    }
  }

  /** Resolves once the session's process is gone, so that two never run at the same time. */
  async #runSession(plan: SessionPlan, over: Promise<unknown>): Promise<ExitCode> {
    const { server, provider, mail } = this.#relays
    const args = ['internal-dev', '--config', plan.file, '--plan', JSON.stringify(plan)]
    const session = fork(process.argv[1] ?? '', [...args, ...this.#outputFlags], {
      env: this.#world.environment.forChild(),
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    })
    this.#session = session
    const send = (order: SessionOrder): void =>
      void (session.connected && session.send(order, () => {}))
    let isStopping = false
    session.on('message', (report: SessionReport) => {
      if (report.kind === 'clock') this.#aheadMs = report.aheadMs
      else if (report.kind === 'drain') void provider.drain().then(() => send('drained'))
      else if (report.kind === 'simulating') {
        provider.passTo(report.providerUrl)
        mail.passTo(report.emailUrl)
      } else {
        this.#printed = report.printed
        if (!isStopping) server.passTo(report.url)
      }
    })
    const exited = new Promise<number | null>((resolve) =>
      session.once('exit', resolve).on('error', () => resolve(null)),
    )
    await Promise.race([exited, over])
    isStopping = true
    server.hold()
    if (this.#shutdown.signal.aborted) this.#out.note('stopping: finishing current work')
    send('stop')
    // The session keeps its own time. This is for code that blocks its event loop.
    const timer = setTimeout(() => session.kill('SIGKILL'), 3 * stopMs)
    const code = await exited
    clearTimeout(timer)
    provider.hold()
    mail.hold()
    return (code ?? 1) as ExitCode
  }

  /** Serves the simulated Stripe meanwhile, which keeps its events for the next session. Other senders get 503. */
  async #waitForFix(plan: SessionPlan, over: Promise<unknown>): Promise<void> {
    const { server, provider: relay } = this.#relays
    const { openProvider } = await import('./provider.ts')
    const closing = new Closing((text) => this.#out.warn(text))
    try {
      const refusing = await serveRelayed(refuse)
      closing.add('server', () => refusing.close())
      const place = { ...plan, aheadMs: this.#aheadMs, drain: () => relay.drain() }
      const print = (line: string): void => this.#out.note(line)
      const provider = await openProvider(this.#world.environment, closing, print, place)
      provider.withoutStore(refuse)
      server.passTo(refusing.url)
      relay.passTo(provider.ownUrl)
      this.#out.warn('your code is not running, so events wait: fix the error above, and save')
      await over
    } finally {
      await server.drain()
      await closing.close()
    }
  }

  /** Nothing is lost by it: what was in hand is rolled back, and the database recovers. */
  async #stopAtOnce(signal: NodeJS.Signals): Promise<void> {
    const session = this.#session
    const gone = session?.connected === true ? once(session, 'exit') : undefined
    if (gone !== undefined) session?.disconnect()
    await Promise.race([Promise.allSettled([gone, this.#postgres?.stop('immediate')]), sleep(2000)])
    // Code that blocks its event loop never notices the disconnect, and the session ignores the terminal's signals.
    session?.kill('SIGKILL')
    removeDevFile(this.#world.environment.dataDir)
    process.exit(signal === 'SIGINT' ? 130 : 143)
  }
}

const refuse: RequestListener = (_request, response) =>
  void response.writeHead(503, { 'content-type': 'text/plain' }).end(notLoaded)
