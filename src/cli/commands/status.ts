/** `hookledger status`: counts and ages, and what deserves a look first. */
import type { CommandDef } from 'citty'
import { runningOf } from '../../maintenance/registration.ts'
import { allKinds } from '../../features/finding-kinds.ts'
import { describeRollback } from '../../maintenance/rollbacks.ts'
import { statusAdvice } from '../../operator/status/status-advice.ts'
import { status, type StatusReport } from '../../operator/status/status.ts'
import type { Style } from '../format/output.ts'
import { databaseCommand } from '../project.ts'
import { reconciliationText } from '../format/status-reconciliation.ts'
import { columns, duration, joinLines, moment, plural, relative } from '../format/table.ts'
import { neverRun } from '../../operator/status/never-run.ts'
import { withNeverRun } from '../format/never-run-text.ts'

/** The command. */
export const statusCommand: CommandDef = databaseCommand(
  { name: 'status', description: 'Show queue sizes, ages and what needs attention' },
  {},
  async ({ out, db, parts }) => {
    const report = { ...(await status(db)), never_run: await neverRun(db, parts.config) }
    const rollback = await describeRollback(runningOf(db, parts.config))
    out.result({ ...report, ...(rollback !== undefined && { rollback }) }, withNeverRun(statusText))
    return 0
  },
)

/** The report for a person. */
export function statusText(
  report: StatusReport & { readonly rollback?: string },
  style: Style,
): string {
  const { events, pending, waiting, deliveries, workers } = report
  const age = pending.oldest_age_ms === null ? '' : `oldest ${duration(pending.oldest_age_ms)}`
  const late = waiting.overdue === 0 ? '' : `${waiting.overdue} overdue`
  const due =
    waiting.next_deadline_at === null ? '' : `next deadline ${relative(waiting.next_deadline_at)}`
  const counts = [
    ['pending', String(events.pending), joined(age, split(pending))],
    ['waiting', String(events.deferred), joined(late, due)],
    ['processed', String(events.processed), ''],
    ['ignored', String(events.ignored), ''],
    ['dead', String(events.dead), ''],
  ]
  const advice = [
    ...(report.rollback === undefined ? [] : [report.rollback]),
    ...statusAdvice(report),
  ]
  const last =
    deliveries.last_new_event_at === null
      ? ''
      : `, the last new event ${relative(deliveries.last_new_event_at)}`
  return joinLines([
    style.strong(`${report.schema} (${report.environment}), migration ${report.migration}`),
    '',
    columns(counts, [1]),
    '',
    `${plural(events.total, 'event')} in ${plural(deliveries.total, 'delivery')}, ${plural(deliveries.duplicates, 'duplicate')}${last}`,
    workers.batches === 0
      ? `no batch running, ${plural(workers.decided_last_minute, 'decision')} in the last minute`
      : `${plural(workers.batches, 'batch')} running (oldest ${duration(workers.oldest_batch_age_ms ?? 0)}), ${plural(workers.decided_last_minute, 'decision')} in the last minute`,
    workers.processes.length === 0
      ? 'no heartbeat from any process in the last 30 seconds'
      : `running: ${workers.processes.map(({ role, processes }) => `${role} ${processes}`).join(', ')}`,
    `${plural(report.entitlements.active, 'active entitlement')}`,
    ...ordersText(report),
    report.estimated &&
      style.faint('totals are estimated; pending, waiting and dead events are exact'),
    ...destinationsText(report),
    ...gatheringText(report.gathering),
    ...reconciliationText(report.reconciliation),
    ...shadowText(report.shadow),
    ...findingsText(report),
    ...rejectionsText(report),
    ...(advice.length === 0 ? [] : ['', ...advice]).map((line) => style.bad(line)),
  ])
}

function split(pending: StatusReport['pending']): string {
  return joined(
    pending.delayed === 0 ? '' : `${pending.delayed} waiting for a retry`,
    pending.suspects === 0 ? '' : `${pending.suspects} isolated after a worker crash`,
    pending.gathering === 0 ? '' : `${pending.gathering} waiting for a fetch`,
  )
}

function joined(...parts: string[]): string {
  return parts.filter((part) => part !== '').join(', ')
}

function ordersText(report: StatusReport): string[] {
  if (report.orders.length === 0) return []
  const rows = report.orders.map((each) => [each.workflow, each.state, String(each.orders)])
  return ['', columns([['workflow', 'state', 'orders'], ...rows], [2])]
}

function destinationsText(report: StatusReport): string[] {
  if (report.destinations.length === 0) return []
  const rows = report.destinations.map((each) => [
    each.destination,
    ...[each.pending, each.sending, each.uncertain, each.dead].map(String),
    joined(
      each.oldest_due_age_ms === null
        ? ''
        : `${each.due} due, for ${duration(each.oldest_due_age_ms)}`,
      each.closed_until === null
        ? ''
        : `paused until ${moment(each.closed_until)} after ${plural(each.failures, 'failure')} in a row`,
      each.paused_at ? `paused by an operator since ${moment(each.paused_at)}` : '',
      each.promise === 'at_least_once' ? 'at least once' : '',
    ),
  ])
  const head = ['destination', 'pending', 'sending', 'uncertain', 'dead', '']
  return ['', columns([head, ...rows], [1, 2, 3, 4])]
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
      : `${plural(last.differences, 'difference')} in ${plural(last.subjects, 'subject')}, compared ${relative(last.compared_at)}`
  return ['', `in shadow: ${names.join(', ')}; ${compared}: hookledger shadow list`]
}

function findingsText(report: StatusReport): string[] {
  if (report.findings.length === 0) return ['', 'no open findings']
  const rows = report.findings.map((each) => [
    each.class,
    each.kind,
    String(each.open),
    each.overdue === 0 ? '' : `${each.overdue} overdue`,
  ])
  const total = (counts: (each: StatusReport['findings'][number]) => boolean): number =>
    report.findings.filter(counts).reduce((sum, each) => sum + each.open, 0)
  // Its class is lag, but it never closes by itself.
  const failovers = total(({ kind }) => kind === 'database_went_back')
  const automatic = total(({ kind }) => allKinds[kind]?.resolvesItself === true)
  const manual = total((each) => each.class === 'lag') - failovers - automatic
  const totals = [
    `${automatic} lag (resolves automatically)`,
    ...(manual === 0 ? [] : [`${manual} lag (needs an operator)`]),
    `${total((each) => each.class === 'contradiction')} contradiction (needs an operator)`,
    ...(failovers === 0 ? [] : [`${failovers} failover or restore (review, then dismiss)`]),
  ].join(', ')
  return ['', columns([['class', 'finding', 'open', ''], ...rows], [2]), totals]
}

function rejectionsText(report: StatusReport): string[] {
  if (report.rejections.length === 0) return []
  const rows = report.rejections.map((each) => [each.source, each.reason, String(each.times)])
  return ['', columns([['source', 'rejected in 24 h', 'times'], ...rows], [2])]
}
