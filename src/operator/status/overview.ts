/**
 * The overview: whether every paying customer is served, and what to do first. It reads only small
 * tables and partial indexes, so its cost does not grow with the ledger.
 */
import { z } from 'zod'
import type { ResolvedConfig } from '../../config/options.ts'
import { labelOf } from '../../features/finding-kinds.ts'
import type { Database } from '../../postgres/executor.ts'
import { newestMigration } from '../../postgres/schema/migrate.ts'
import { gatheringStatus } from '../events/looks.ts'
import {
  frequentCheckpoints,
  newestRuns,
  reconciliationStatus,
} from '../findings/reconciliation.ts'
import { destinationStatus } from '../outbox/destinations.ts'
import { count, text, type View } from '../shared/columns.ts'
import { activityFigures, totalOf, type Activity } from './activity.ts'
import { advice, adviceOf, adviceView, type Advice } from './advice.ts'
import { moneyFindingKinds } from '../../billing/checks/money/kinds.ts'
import { neverRun } from './never-run.ts'
import {
  findingCounts,
  firstThings,
  overviewFacts,
  processesHeardOf,
  readStages,
  refusedLately,
  rejectionCount,
  schemaFacts,
  type OverviewFacts,
  type Stage,
} from './overview-parts.ts'
import { shadowStatus, shadowView } from './shadow.ts'
import { isOverdueWait, readUnserved, type UnservedReport } from './unserved.ts'

export const overviewView = overviewFacts.extend({
  /** Whether every paying customer is served, as far as the database shows. */
  served: z.enum(['yes', 'no']),
  /** The same as a sentence. */
  verdict: text,
  first: adviceView.nullable(),
  /** Everything to do, worst first. */
  todo: z.array(adviceView),
  /** The last complete minute. */
  last_minute: activityFigures,
  last_day: activityFigures,
  /** This and `rejections` cover the last 24 hours. */
  duplicates_absorbed: count,
  rejections: z.array(rejectionCount),
  shadow: shadowView.nullable(),
})

export async function overview(
  db: Database,
  activity: Activity,
  config: ResolvedConfig,
): Promise<View<typeof overviewView>> {
  // a handful of connections are enough: the second group waits for the first
  const [unserved, stages, findings, destinations] = await Promise.all([
    readUnserved(db),
    readStages(db),
    findingCounts(db),
    destinationStatus(db),
  ])
  const [gathering, reconciliation, processes, schema] = await Promise.all([
    gatheringStatus(db),
    reconciliationStatus(db),
    processesHeardOf(db),
    schemaFacts(db, newestMigration),
  ])
  const [firsts, rejections, shadow, hour, day] = await Promise.all([
    firstThings(db),
    refusedLately(db, 200),
    shadowStatus(db),
    activity.buckets('1h'),
    activity.buckets('24h'),
  ])
  const [money, unchecked] = await Promise.all([moneyAdvice(db, findings), neverRun(db, config)])
  const minute = totalOf(hour.slice(-2, -1))
  const lastDay = totalOf(day)
  const facts = withReconciliation({
    at: schema.at,
    unserved,
    stages,
    findings,
    destinations,
    gathering,
    ...reconciliation,
    processes,
    schema: schema.facts,
    decided_last_minute: totalOf(hour.slice(-2)).decided,
    asking: destinations.reduce((sum, each) => sum + each.asking, 0),
  })
  const todo = [
    ...money,
    ...adviceOf({ ...facts, firsts, rejections, wentBack: firsts.went_back !== null }).filter(
      (each) => !isRepeat(each, facts),
    ),
    ...unchecked.map((text) =>
      advice(text.includes('never been reconciled') ? 'never_reconciled' : 'never_checked', text),
    ),
  ]
  return {
    ...facts,
    served: unserved.count === 0 ? 'yes' : 'no',
    verdict: verdictOf(unserved, todo),
    first: todo[0] ?? null,
    todo,
    last_minute: minute,
    last_day: lastDay,
    duplicates_absorbed: lastDay.duplicates,
    rejections,
    shadow,
  }
}

/**
 * The open findings of the money checks, which the overview shows before anything else.
 * One line per kind, which leads to the finding that is due first.
 */
async function moneyAdvice(
  db: Database,
  { by_kind: counts }: OverviewFacts['findings'],
): Promise<Advice[]> {
  const open = (kind: string): number =>
    counts.reduce((sum, each) => sum + (each.kind === kind ? each.open : 0), 0)
  const kinds = moneyFindingKinds.filter((kind) => open(kind) > 0)
  if (kinds.length === 0) return []
  const firsts = await db.query<{ kind: string; id: string }>({
    text: `select distinct on (kind) kind, finding_id::text as id from ${db.schema}findings
      where state in ('open', 'repairing') and kind = any ($1::text[]) order by kind, due_at, finding_id`,
    values: [kinds],
  })
  return kinds.map((kind) => ({
    code: 'money_differs',
    text: `${labelOf(kind)}: ${open(kind)} ${open(kind) === 1 ? 'finding' : 'findings'}`,
    kind: 'finding',
    id: firsts.find((each) => each.kind === kind)?.id ?? null,
  }))
}

/** Whether a line would only count again what the lines about money or about an unserved customer say. */
function isRepeat({ code }: Advice, { findings, unserved }: OverviewFacts): boolean {
  const named = unserved.items.find(({ about }) => about.kind !== 'event')
  if (code === 'waits_overdue') return named !== undefined && isOverdueWait(named)
  if (code !== 'contradictions') return false
  const money = findings.by_kind.filter(({ kind }) =>
    moneyFindingKinds.some((each) => each === kind),
  )
  return findings.contradiction <= money.reduce((sum, { open }) => sum + open, 0)
}

/** Adds the outbox and reconciliation stages, which are derived from the other facts. */
function withReconciliation(facts: OverviewFacts): OverviewFacts {
  const { destinations, checkpoints, runs, repairs } = facts
  const sum = (key: 'pending' | 'sending' | 'uncertain' | 'dead'): number =>
    destinations.reduce((total, each) => total + each[key], 0)
  const ages = destinations.flatMap((each) => each.oldest_due_age_ms ?? [])
  const outbox: Stage = {
    stage: 'outbox',
    unfinished: sum('pending') + sum('sending') + sum('uncertain'),
    oldest_age_ms: ages.length === 0 ? null : Math.max(...ages),
    dead: sum('dead'),
    overdue: 0,
    uncertain: sum('uncertain'),
  }
  const behind = frequentCheckpoints(checkpoints).map((each) => each.age_ms)
  const reconciliation: Stage = {
    stage: 'reconciliation',
    unfinished: repairs.unverified,
    oldest_age_ms: behind.length === 0 ? null : Math.max(...behind),
    dead: newestRuns(runs).filter((run) => run.state === 'failed').length,
    overdue: behind.filter((age) => age > 3_600_000).length,
    uncertain: 0,
  }
  const [inbox, waiting, gathering, findings] = facts.stages
  const order = [inbox, waiting, gathering, outbox, findings, reconciliation]
  return { ...facts, stages: order.filter((each) => each !== undefined) }
}

function verdictOf({ count, orders, events }: UnservedReport, todo: readonly Advice[]): string {
  if (count === 0) {
    const has = (...codes: string[]): boolean => todo.some(({ code }) => codes.includes(code))
    if (has('money_differs')) return 'What some customers have may not match what they paid.'
    return has('never_reconciled', 'never_checked', 'reconcile_late', 'pass_failed')
      ? 'No paid customer is known to be waiting, but not everything was checked.'
      : 'Every paid customer is served.'
  }
  const parts = [
    ...(orders === 0 ? [] : [orders === 1 ? '1 order' : `${orders} orders`]),
    ...(events === 0
      ? []
      : [`${events === 1 ? '1 event' : `${events} events`} unprocessed for more than a minute`]),
  ]
  return `Not every paid customer is served: ${parts.join(', ')}.`
}
