/**
 * The worker process of `dev` and `start`: decides, gathers, dispatches and reconciles until the channel to its parent closes.
 * Signals of the terminal are the parent's to answer; a watchdog ends it when an event blocks it.
 */
import type { CommandDef } from 'citty'
import type { Signals } from '../../../base/core/signals.ts'
import { watchOutsideWrites } from '../../../testing/drill/outside-writes.ts'
import { createLog } from '../../../base/telemetry/create-log.ts'
import { logLevels, logSignals } from '../../../base/telemetry/log.ts'
import { MeterBuffer } from '../../../base/telemetry/meter-buffer.ts'
import { meterSignals } from '../../../base/telemetry/meters.ts'
import { startWatchdog } from '../../../base/runtime/watchdog.ts'
import { flag, oneOf, option } from '../../args.ts'
import { command, usageError } from '../../command.ts'
import { openProject, type Parts } from '../../project.ts'
import type { WorkOrder, WorkReport, WorkRole } from '../../work-messages.ts'

/** How long it may finish what is in hand when its parent is gone, in milliseconds. */
const orphanedMs = 5000
/** How often counts are reported, in milliseconds. */
const reportEveryMs = 250

/** The command. */
export const workCommand: CommandDef = command(
  'The worker process of dev and start',
  {
    'log-level': { ...oneOf('Set the log level', logLevels), default: 'warn' },
    pretty: flag('Write human-readable logs'),
    'watch-writes': flag('Report writes that a handler or hook makes outside its transaction'),
    roles: option('work, gather, dispatch, reconcile, with commas'),
  },
  async ({ args, list, world }) => {
    if (process.send === undefined) throw usageError('internal-work is started by dev and start')
    for (const signal of ['SIGINT', 'SIGHUP'] as const) process.on(signal, () => {})
    // Ends the work within so many milliseconds.
    let end: (timeoutMs: number) => void
    const ended = new Promise<number>((resolve) => (end = resolve))
    // A closed channel means that the parent is gone: nobody would start another, or stop this one.
    for (const event of ['disconnect', 'SIGTERM']) process.once(event, () => end(orphanedMs))
    const log = createLog({
      level: args['log-level'],
      pretty: args.pretty === true,
      color: world.stderr.isTTY === true && !world.environment.noColor,
      base: { pid: process.pid },
    })
    let running: Running = {}
    let isStopped = false
    process.on('message', (order: WorkOrder) => {
      if (order.kind === 'stop') {
        isStopped = true
        end(order.timeoutMs)
      } else if (order.kind === 'log') log.level = order.level
      else {
        for (const role of order.roles) running[role]?.wake?.()
        report({ kind: 'awake' })
      }
    })
    const { parts } = await openProject(world, args.config)
    // Only its parent knows: at the first start, dev.json does not exist yet.
    parts.isDev = args['watch-writes'] === true
    // The parent may have died while this process was loading. Node notices that only when its event loop polls,
    // and the first immediate can come before a poll.
    await new Promise((resolve) => setImmediate(() => setImmediate(resolve)))
    if (!process.connected) return 0
    // The parent has already played the workflows' histories, which can take seconds.
    await parts.registration.ensure()
    // Under dev, the code that it has just loaded may already be old.
    if (isStopped) return 0
    logSignals(parts.signals, log)
    if (args['watch-writes'] === true)
      watchOutsideWrites(parts.config.schemaName, (text) => log.warn({}, text))
    // whatever this process remembers of what is gone: the next one remembers nothing
    parts.signals.on('database.went_back', ({ lost }) => {
      if (lost) end(orphanedMs)
    })
    const flush = reportCounts(parts.signals)
    const roles = list('roles')
    const fetches = roles.includes('gather') && parts.asksProviders
    running = {
      ...(roles.includes('work') && { work: await startWork(parts) }),
      ...(fetches && { gather: started(await parts.gatherer()) }),
      ...(roles.includes('dispatch') && { dispatch: started(await parts.dispatcher()) }),
      ...(roles.includes('reconcile') && { reconcile: started(await parts.reconciler()) }),
    }
    const heartbeat = parts.heartbeat(roles)
    heartbeat.start()
    report({ kind: 'ready' })
    const timeoutMs = await ended
    await Promise.all(Object.values(running).map((each) => each.stop(timeoutMs)))
    await heartbeat.stop()
    flush()
    await parts.close()
  },
)

/** The roles at work in this process. */
type Running = { readonly [Role in WorkRole]?: RunningRole }

interface RunningRole {
  wake?(): void
  stop(timeoutMs: number): Promise<unknown>
}

/** Decides; a watchdog ends the process when an event blocks it. */
async function startWork(parts: Parts): Promise<RunningRole> {
  const watchdog = startWatchdog(parts.config.limits.watchdogMs)
  const worker = await parts.worker({ watch: watchdog })
  await worker.start()
  return {
    wake: () => worker.wake(),
    async stop(timeoutMs) {
      await worker.stop(timeoutMs)
      watchdog.stop()
    },
  }
}

/** A call or a fetch that dies with this process is made again, a call under the same key. */
function started(role: RunningRole & { start(): void }): RunningRole {
  role.start()
  return role
}

function report(message: WorkReport): void {
  if (process.connected) process.send?.(message, undefined, undefined, () => {})
}

/** Counts what the signals tell, for the parent's metrics. Returns what sends the last of it. */
function reportCounts(signals: Signals): () => void {
  const buffer = new MeterBuffer()
  meterSignals(signals, buffer)
  const flush = (): void => {
    const readings = buffer.take()
    if (readings !== null) report({ kind: 'counted', readings })
  }
  setInterval(flush, reportEveryMs).unref()
  return flush
}
