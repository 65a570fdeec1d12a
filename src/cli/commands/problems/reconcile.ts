/**
 * `hookledger reconcile`: one pass now. It ends with 0 when the pass is complete, whatever it found;
 * `hookledger problems` tells that.
 */
import type { CommandDef } from 'citty'
import { decideGathering, type RunOnceParts } from '../../../engine/worker/run-once.ts'
import { printableData } from '../../../base/telemetry/printable.ts'
import { readRunResult, type RunResult } from '../../../operator/findings/run-result.ts'
import { flag, option } from '../../args.ts'
import { command, usageError } from '../../command.ts'
import { progressText, reportText, reportView, type PassView } from '../../format/reconcile-text.ts'
import type { Output } from '../../format/output.ts'
import { openProject, type Parts } from '../../project.ts'
import { isRunning } from '../events/replay-results.ts'
import { optionalTime } from '../../time-option.ts'
import { actorOf, byArgs } from '../../actor.ts'
import { interruptible } from '../../shutdown.ts'

/** The command. */
export const reconcileCommand: CommandDef = command(
  "Reconcile with the providers' records now",
  {
    source: option(
      'Limit to these sources (repeat, or separate with commas; default: all)',
      'SOURCE',
    ),
    kind: option('Limit to these record kinds, such as event or payment_intent', 'KIND'),
    from: option(
      'Start at this time without moving a checkpoint (default: the checkpoint)',
      'TIME',
    ),
    to: option('End a --from range at this time (default: now minus reconcile.lagMs)', 'TIME'),
    unserved: flag('Allow a --from before the first migration, and serve the sales since then'),
    deep: flag('Go back as far as the daily deep run'),
    actor: byArgs.actor,
    verbose: flag('Also show what was read of each kind of record'),
  },
  async ({ args, list, out, world }) => {
    const from = optionalTime('from', args.from)
    const to = optionalTime('to', args.to)
    if (to !== undefined && from === undefined) throw usageError('--to requires --from')
    if (args.unserved && from === undefined) throw usageError('--unserved requires --from')
    if (args.deep === true && from !== undefined)
      throw usageError('--deep and --from both set the start: give one of them')
    const now = new Date()
    if (from !== undefined && from >= (to ?? now))
      throw usageError(`--from must be before ${to === undefined ? 'now' : '--to'}`)
    const { parts } = await openProject(world, args.config)
    return interruptible(async (signal) => {
      if (from !== undefined && !args.unserved) await refuseEarlierSales(parts, from)
      const reconciler = await parts.reconciler({ decide: standIn(parts, out) })
      const report = await reconciler.run({
        how: from !== undefined ? 'range' : args.deep === true ? 'deep' : 'manual',
        actor: `cli:${args.actor ?? actorOf(world)}`,
        ...(list('source').length > 0 && { sources: list('source') }),
        ...(list('kind').length > 0 && { kinds: list('kind') }),
        from,
        to,
        signal,
        onProgress: (progress) => out.progress(progressText(progress)),
      })
      const leftOutMs = to === undefined ? parts.config.reconcileByHand.lagMs : 0
      const view = reportView(report, leftOutMs)
      const result = out.json ? null : await resultOf(parts, view)
      out.result(view, (safe, style) =>
        reportText(safe, printableData(result), args.verbose === true, style),
      )
      if (signal.aborted) return 130
      return report.complete ? 0 : 1
    }).finally(() => parts.close())
  },
)

/** Nothing records whom the app served before Hookledger, so only the operator can vouch for that time. */
async function refuseEarlierSales(parts: Parts, from: Date): Promise<void> {
  const db = parts.database()
  const [installed] = await db.query<{ ms: string }>({
    text: `select floor(extract(epoch from created_at) * 1000)::text as ms from ${db.schema}installation`,
  })
  const first = new Date(Number(installed?.ms))
  if (from < first)
    throw usageError(
      `--from is before the first migration, so buyers whom your earlier code has served would be served again. Use --from ${first.toISOString()}, or record those buyers and add --unserved: see docs/operations/reconciliation.md#an-earlier-period`,
    )
}

/** Null if it cannot be read, as when the run has failed because the database is down. The run's own report then suffices. */
async function resultOf(parts: Parts, { runs }: PassView): Promise<RunResult | null> {
  const [since] = runs.map((run) => run.started_at).sort()
  if (since === undefined) return null
  return readRunResult(
    parts.database(),
    parts.config,
    runs.map((run) => run.source),
    since,
  ).catch(() => null)
}

/** Decides the recovered events in this process while no worker does. */
function standIn(parts: Parts, out: Output): () => Promise<void> {
  let ready: Promise<RunOnceParts | null> | undefined
  return async () => {
    const db = parts.database()
    const isFetched = !parts.asksProviders || (await isRunning(db, 'gather'))
    if (isFetched && (await isRunning(db, 'work'))) return
    ready ??= parts.runOnceParts().catch((error: unknown) => {
      out.warn(
        `no worker is running, and this command cannot process events: ${(error as Error).message}`,
      )
      return null
    })
    const work = await ready
    if (work !== null) await decideGathering(work, performance.now() + 1000)
  }
}
