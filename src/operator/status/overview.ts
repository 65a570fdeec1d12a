/**
 * The overview: whether every paying customer is served, and what to do first. It reads only small
 * tables and partial indexes, so its cost does not grow with the ledger.
 */
import { z } from 'zod'
import type { ResolvedConfig } from '../../library/config/options.ts'
import { diagnoseCauses } from '../../monitoring/health/diagnose.ts'
import { readSnapshot } from '../../monitoring/health/snapshot.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { newestMigration } from '../../base/postgres/schema/migrate.ts'
import { gatheringOf, gatheringView } from '../events/looks.ts'
import {
  frequentCheckpoints,
  newestRuns,
  reconciliationStatus,
  reconciliationView,
  type ReconciliationStatus,
} from '../findings/reconciliation.ts'
import { destinationsOf, destinationView, type DestinationStatus } from '../outbox/destinations.ts'
import { count, digits, flag, text, time, type View } from '../shared/columns.ts'
import { reference } from '../shared/reference.ts'
import { activityFigures, activityOf, totalOf } from './activity.ts'
import {
  findingCountsOf,
  findingCountsView,
  processesHeardOf,
  processView,
  refusedLately,
  rejectionCount,
  schemaFacts,
  schemaView,
  stagesOf,
  stageView,
  type Stage,
} from './overview-parts.ts'
import { preventedIn, preventedView } from './prevented.ts'
import { shadowStatus, shadowView } from './shadow.ts'
import { unservedOf, unservedView } from './unserved.ts'

/** `code` is a stable name, such as `no_worker`. `kind` and `id` name the page to open. */
const adviceView = z.strictObject({
  code: text,
  text,
  kind: reference.shape.kind.nullable(),
  id: text.nullable(),
})
type Advice = View<typeof adviceView>

const causeView = adviceView.extend({
  name: text,
  title: text,
  reason: text,
  action: text,
  severity: z.enum(['bad', 'warn']),
  count,
  /** How many separate cases those are, if that can be fewer. Two failing events of one sale are one. */
  cases: count.optional(),
  money: z.array(z.strictObject({ amount: digits, currency: text })),
  since: time.nullable(),
  order_id: text.nullable(),
  link: text.nullable(),
})

const signals = [
  'inbox',
  'deferredAt',
  'fetches',
  'fetchBreakers',
  'findingCounts',
  'destinations',
  'unserved',
  'unservedSales',
] as const

export const overviewView = reconciliationView.extend({
  at: time,
  unserved: unservedView,
  stages: z.array(stageView),
  findings: findingCountsView,
  destinations: z.array(destinationView),
  gathering: gatheringView.nullable(),
  processes: z.array(processView),
  schema: schemaView,
  /** Decisions in the current minute and the one before it. */
  decided_last_minute: count,
  /** Operations that need an operator. */
  asking: count,
  /** Whether every paying customer is served, as far as the database shows. */
  served: z.enum(['yes', 'no']),
  /** The verdict in one line. `headline` adds the number of cases, or the time up to which it holds. */
  summary: z.strictObject({ text, headline: text, tone: z.enum(['good', 'calm', 'warn', 'bad']) }),
  /** What is wrong, the root cause first. */
  causes: z.array(causeView),
  /** What runs the background work, and when it last did. */
  host: z.strictObject({ kind: z.enum(['worker', 'cron']).nullable(), seen_at: time.nullable() }),
  /** What Stripe took in 30 days. `notes` say why that may not be all. Null if no source sells. */
  takings: z
    .strictObject({
      headline: text,
      all_served: flag,
      doubtful: flag,
      notes: z.array(text),
      read_through: time.nullable(),
    })
    .nullable(),
  /** The causes with their actions, and then the checks that have never run. */
  todo: z.array(adviceView),
  /** The last complete minute. */
  last_minute: activityFigures,
  last_day: activityFigures,
  /** Of the last 24 hours. */
  rejections: z.array(rejectionCount),
  prevented: preventedView,
  shadow: shadowView.nullable(),
})

export async function overview(
  db: Database,
  config: ResolvedConfig,
  withItems = true,
): Promise<View<typeof overviewView>> {
  const { found, facts, blocked, unchecked, report } = await diagnoseCauses(
    db,
    config,
    signals,
    !withItems,
  )
  if (blocked) throw blocked
  const snapshot = facts ?? (await readSnapshot(db, signals))
  const destinations = destinationsOf(snapshot)
  const unserved = unservedOf(snapshot)
  // a handful of connections are enough: the second group waits for the first
  const [reconciliation, processes, schema] = await Promise.all([
    reconciliationStatus(db),
    processesHeardOf(db),
    schemaFacts(db, newestMigration),
  ])
  const [rejections, shadow, hour, day] = await Promise.all([
    refusedLately(db, 200),
    shadowStatus(db),
    activityOf(db, '1h'),
    activityOf(db, '24h'),
  ])
  const minute = totalOf(hour.slice(-2, -1))
  const todo: Advice[] = [
    ...found.map(({ code, text, action, kind, id }) => ({
      code,
      text: `${text} ${action}`,
      kind,
      id,
    })),
    ...unchecked.map(({ code, text }) => ({ code, text, kind: null, id: null })),
  ]
  return {
    at: schema.at,
    unserved,
    stages: allStages(stagesOf(snapshot), destinations, reconciliation),
    findings: findingCountsOf(snapshot),
    destinations,
    gathering: gatheringOf(snapshot),
    ...reconciliation,
    processes,
    schema: schema.facts,
    decided_last_minute: totalOf(hour.slice(-2)).decided,
    asking: destinations.reduce((sum, each) => sum + each.asking, 0),
    served: unserved.count === 0 ? 'yes' : 'no',
    summary: report.summary,
    causes: report.causes,
    host: report.host,
    takings: report.takings,
    todo,
    last_minute: minute,
    last_day: totalOf(day),
    rejections,
    prevented: await preventedIn(db, config, day),
    shadow,
  }
}

/** Adds the outbox and reconciliation stages, which are derived from the other facts. */
function allStages(
  [inbox, waiting, gathering, findings]: readonly Stage[],
  destinations: readonly DestinationStatus[],
  { checkpoints, runs, repairs }: ReconciliationStatus,
): Stage[] {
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
  const order = [inbox, waiting, gathering, outbox, findings, reconciliation]
  return order.filter((each) => each !== undefined)
}
