/** `hookledger status`: counts and ages, and what deserves a look first. */
import type { CommandDef } from 'citty'
import { runningOf } from '../../../library/start/registration.ts'
import { allKinds } from '../../../monitoring/registry/finding-kinds.ts'
import { describeRollback } from '../../../engine/maintenance/rollbacks.ts'
import { installation } from '../../../base/postgres/schema/migrate.ts'
import { status, statusSignals, type StatusReport } from '../../../operator/status/status.ts'
import { shopFigures } from '../../../operator/ledger/figures.ts'
import { figuresText } from '../../format/figures-text.ts'
import { coverageOf } from '../../../monitoring/payments/coverage.ts'
import { flag } from '../../args.ts'
import type { Style } from '../../format/output.ts'
import { command } from '../../command.ts'
import { openProject, requireCurrent, withConnection } from '../../project.ts'
import { reconciliationText } from '../../format/status-reconciliation.ts'
import { columns, duration, joinLines, moment, plural, relative } from '../../format/table.ts'
import { diagnoseCauses, type DiagnosisReport } from '../../../monitoring/health/diagnose.ts'
import { causesText, neverRunText, takingsText } from '../../format/diagnosis-text.ts'
import { are } from '../../../monitoring/health/causes/cause.ts'

/** The command. */
export const statusCommand: CommandDef = command(
  'Show what needs attention, and the work that is waiting',
  {
    check: flag('Exit with 3 if anything needs attention'),
    verbose: flag('Show every queue and total'),
  },
  async ({ args, out, world }) => {
    const project = await openProject(world, args.config)
    const { config } = project.parts
    return withConnection(world, project, async (db) => {
      const { report: diagnosis, facts, blocked } = await diagnoseCauses(db, config, statusSignals)
      const code = args.check === true && diagnosis.causes.length > 0 ? 3 : 0
      try {
        if (blocked) throw blocked
        await installation(db)
        await requireCurrent(db)
      } catch (error) {
        // Nothing else can be read from a schema that is locked, or does not fit this release.
        if (diagnosis.causes.length > 0)
          out.result(diagnosis, (report, style) => joinLines(headText(report, style)))
        if (code === 3) return code
        throw error
      }
      const rollback = await describeRollback(runningOf(db, config))
      const report = {
        ...diagnosis,
        ...(await status(db, facts)),
        ...(rollback !== undefined && { rollback }),
      }
      // The sums read 30 days of payments, which a monitor should not pay for.
      const figures =
        args.check || args.json
          ? []
          : figuresText(await shopFigures(db), coverageOf(config).covered.length === 0)
      out.result(report, (_, style) => statusText(report, style, figures, args.verbose === true))
      return code
    })
  },
)

/** Unless `isVerbose`, it leaves out totals and empty queues, so that a healthy report fits a screen. */
export function statusText(
  report: StatusReport & Partial<DiagnosisReport> & { readonly rollback?: string },
  style: Style,
  figures: readonly string[] = [],
  isVerbose = true,
): string {
  const { events, pending, waiting, deliveries, workers } = report
  const ofPending = joined(
    pending.oldest_age_ms !== null && `oldest ${duration(pending.oldest_age_ms)}`,
    pending.delayed !== 0 && `${pending.delayed} waiting for a retry`,
    pending.suspects !== 0 && `${pending.suspects} isolated after a worker crash`,
    pending.gathering !== 0 && `${pending.gathering} waiting for a fetch`,
  )
  const late = waiting.overdue !== 0 && `${waiting.overdue} overdue`
  const due =
    waiting.next_deadline_at !== null && `next deadline ${relative(waiting.next_deadline_at)}`
  const orders = report.orders.map((each) => [each.workflow, each.state, String(each.orders)])
  const rejected = report.rejections.map((each) => [each.source, each.reason, String(each.times)])
  const counts = [
    ['pending', String(events.pending), ofPending],
    ['waiting', String(events.deferred), joined(late, due)],
    ['processed', String(events.processed), ''],
    ['ignored', String(events.ignored), ''],
    ['dead', String(events.dead), ''],
  ]
  const queues = counts.filter(
    ([name = '', n]) => isVerbose || (n !== '0' && !/processed|ignored/.test(name)),
  )
  const batches =
    workers.batches === 0
      ? 'no batch running'
      : `${plural(workers.batches, 'batch')} running (oldest ${duration(workers.oldest_batch_age_ms ?? 0)})`
  const last =
    deliveries.last_new_event_at === null
      ? ''
      : `, the last new event ${relative(deliveries.last_new_event_at)}`
  return joinLines([
    ...headText(report, style),
    ...takingsText(report.takings ?? null, style),
    ...figures,
    style.strong(`${report.schema} (${report.environment}), migration ${report.migration}`),
    ...(queues.length === 0 ? [] : ['', columns(queues, [1]), '']),
    `${plural(events.total, 'event')} in ${plural(deliveries.total, 'delivery')}, ${plural(deliveries.duplicates, 'duplicate')}${last}`,
    isVerbose &&
      `${batches}, ${plural(workers.decided_last_minute, 'decision')} in the last minute`,
    workers.processes.length === 0
      ? idleText(report.host)
      : `running: ${workers.processes.map(({ role, processes }) => `${role} ${processes}`).join(', ')}`,
    isVerbose &&
      report.entitlements.active > 0 &&
      plural(report.entitlements.active, 'active entitlement'),
    ...table(['workflow', 'state', 'orders'], isVerbose ? orders : []),
    report.estimated &&
      style.faint('totals are estimated; pending, waiting and dead events are exact'),
    ...destinationsText(report.destinations.filter((each) => isVerbose || isHeldUp(each))),
    ...gatheringText(
      isVerbose || report.gathering?.failing || report.gathering?.paused.length
        ? report.gathering
        : null,
    ),
    ...reconciliationText(report.reconciliation, isVerbose),
    ...shadowText(report.shadow),
    ...findingsText(report, isVerbose),
    ...table(['source', 'rejected in 24 h', 'times'], isVerbose ? rejected : []),
    ...(report.rollback === undefined ? [] : ['', style.bad(report.rollback)]),
  ])
}

/** As on the overview, the verdict and the causes come first, then the payments, and the queues last. */
function headText(
  {
    summary,
    causes = [],
    never_run: unchecked = [],
    unserved_sales: sales = 0,
  }: Partial<DiagnosisReport>,
  style: Style,
): string[] {
  if (summary === undefined) return []
  const limits = unchecked.length === 0 ? [] : [...neverRunText(unchecked, style), '']
  const unserved = `${are(sales, 'paid sale')} not served: hookledger payments unserved`
  return [
    style.strong(summary.headline),
    ...(sales > 0 ? [unserved] : []),
    '',
    ...causesText(causes, style),
    ...limits,
  ]
}

function idleText(host: DiagnosisReport['host'] | undefined): string {
  if (host?.kind !== 'cron') return 'no heartbeat from any process in the last 30 seconds'
  return `last cron call: ${host.seen_at === null ? 'none' : relative(host.seen_at)}`
}

function joined(...parts: (string | false)[]): string {
  return parts.filter(Boolean).join(', ')
}

/** A table after an empty line, or nothing if it has no rows. */
function table(head: string[], rows: string[][], right = [2]): string[] {
  return rows.length === 0 ? [] : ['', columns([head, ...rows], right)]
}

function isHeldUp(each: StatusReport['destinations'][number]): boolean {
  return (
    each.pending + each.uncertain + each.dead > 0 || Boolean(each.closed_until ?? each.paused_at)
  )
}

function destinationsText(destinations: StatusReport['destinations']): string[] {
  const rows = destinations.map((each) => [
    each.destination,
    ...[each.pending, each.sending, each.uncertain, each.dead].map(String),
    joined(
      each.oldest_due_age_ms !== null && `${each.due} due, for ${duration(each.oldest_due_age_ms)}`,
      each.closed_until !== null &&
        `paused until ${moment(each.closed_until)} after ${plural(each.failures, 'failure')} in a row`,
      each.paused_at ? `paused by an operator since ${moment(each.paused_at)}` : '',
      each.promise === 'at_least_once' ? 'at least once' : '',
    ),
  ])
  return table(['destination', 'pending', 'sending', 'uncertain', 'dead', ''], rows, [1, 2, 3, 4])
}

function gatheringText(gathering: StatusReport['gathering']): string[] {
  if (gathering === null) return []
  const { requests, failing, oldest_age_ms: age, last_error: error, paused } = gathering
  const failed = failing === 0 ? '' : `${failing} failing${error === null ? '' : ` (${error})`}`
  const oldest = age === null ? '' : `oldest ${duration(age)}`
  return [
    '',
    `providers: ${joined(`${plural(requests, 'request')} open`, oldest, failed)}`,
    ...paused.map(
      (each) =>
        `  ${each.budget}: circuit breaker open until ${moment(each.until)} after ${plural(each.failures, 'failure')} in a row`,
    ),
  ]
}

/** What is in shadow, and how the last comparison came out; empty where nothing is. */
function shadowText(shadow: StatusReport['shadow']): string[] {
  if (shadow === null) return []
  const names = shadow.workflows.map(({ workflow, since }) => `${workflow} (${relative(since)})`)
  const { last } = shadow
  const compared =
    last === null
      ? 'not compared yet'
      : `${plural(last.differences, 'difference')} in ${plural(last.subjects, 'customer')}, compared ${relative(last.compared_at)}`
  return ['', `in shadow: ${names.join(', ')}; ${compared}: hookledger shadow list`]
}

function findingsText(report: StatusReport, isVerbose: boolean): string[] {
  if (report.findings.length === 0) return []
  const rows = report.findings.map((each) => [
    each.kind,
    String(each.open),
    each.overdue === 0 ? '' : `${each.overdue} overdue`,
  ])
  const total = (counts: (each: StatusReport['findings'][number]) => boolean): number =>
    report.findings.filter(counts).reduce((sum, each) => sum + each.open, 0)
  const failovers = total(({ kind }) => kind === 'database_went_back')
  const automatic = total(({ kind }) => allKinds[kind]?.resolvesItself === true)
  const manual = total(() => true) - failovers - automatic
  const totals = [
    `${manual} for an operator`,
    `${automatic} resolving automatically`,
    ...(failovers === 0 ? [] : [`${failovers} failover or restore (review, then dismiss)`]),
  ].join(', ')
  return [...table(['problem', 'open', ''], isVerbose ? rows : []), `recorded problems: ${totals}`]
}
