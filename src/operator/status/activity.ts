/**
 * How much happened, bucket by bucket: what arrived, was decided, absorbed, sent, and what failed. Counted by
 * block range indexes; a bucket that is over is counted once and kept, so that looking again costs what is new.
 */
import { z } from 'zod'
import type { Database } from '../../base/postgres/executor.ts'
import { count, time, type View } from '../shared/columns.ts'
import { counted } from '../shared/row-values.ts'

export const activityFigures = z.strictObject({
  /** New events, from any origin. */
  received: count,
  /** Events that got their final decision. */
  decided: count,
  /** New events that nothing handles, so that they need no decision. */
  ignored: count,
  /** Deliveries of events that were already stored. */
  duplicates: count,
  /** Failed calls and events that died. */
  failed: count,
  sent: count,
  rejected: count,
})
export type ActivityFigures = View<typeof activityFigures>

/** `at` is the start of the bucket. */
export const activityBucket = z.strictObject({ at: time, ...activityFigures.shape })
export type ActivityBucket = View<typeof activityBucket>

/** How far back. */
export type ActivityWindow = '1h' | '24h' | '7d'

/** How each window is cut, in seconds. */
const cuts: Readonly<Record<ActivityWindow, { readonly step: number; readonly buckets: number }>> =
  {
    '1h': { step: 60, buckets: 60 },
    '24h': { step: 900, buckets: 96 },
    '7d': { step: 3600, buckets: 168 },
  }

/** A commit may take so long to be seen after the moment that stands in its rows, in milliseconds. */
const lateMs = 120_000

/** The statement, exported so that its plan can be asserted: $1 seconds of a bucket, $2 the first moment. */
export function activityStatement(s: string): string {
  const bucket = (column: string): string =>
    `date_bin($1::integer * interval '1 second', ${column}, timestamptz '1970-01-01 00:00:00+00')`
  const counts = (
    what: string,
    table: string,
    column: string,
    { count = 'count(*)', where = '' } = {},
  ): string =>
    `select '${what}' as what, extract(epoch from ${bucket(column)})::bigint as at, ${count} as n
      from ${s}${table} where ${column} >= $2::timestamptz${where} group by 2`
  return [
    counts('received', 'inbox_events', 'received_at'),
    counts('delivered', 'inbox_events', 'received_at', { where: ` and via = 'webhook'` }),
    // Grouping two ranges saves a lookup for each event, and no estimate can turn it into a nested loop.
    `(with recent as materialized (select event_key, received_at from ${s}inbox_events where received_at >= $2::timestamptz)
      select 'ignored', extract(epoch from ${bucket('received_at')})::bigint, count(*) from (
        select min(received_at) as received_at from (
          select * from recent union all select event_key, null from ${s}inbox_ignored
          where event_key between (select min(event_key) from recent) and (select max(event_key) from recent)) k
        group by event_key having count(*) = 2) e group by 2)`,
    counts('deliveries', 'deliveries', 'received_at'),
    // In a `where`, this would let the planner walk the index of all final decisions.
    counts('decided', 'ledger_decisions', 'decided_at', {
      count: 'count(*) filter (where final and event_key is not null)',
    }),
    counts('died', 'ledger_decisions', 'decided_at', { where: ` and kind = 'dead'` }),
    counts('sent', 'outbox_answers', 'answered_at', {
      where: ` and outcome in ('sent', 'present')`,
    }),
    counts('uncalled', 'outbox_answers', 'answered_at', {
      where: ` and outcome in ('retry', 'refused', 'uncertain', 'no_answer')`,
    }),
    counts('rejected', 'rejections', 'minute', { count: 'sum(times)::bigint' }),
  ].join('\nunion all\n')
}

/** What was counted of a database stays counted for as long as the process holds it. */
const finished = new WeakMap<Database, { [Key in ActivityWindow]?: Map<number, ActivityFigures> }>()

/** Every bucket of the window, the oldest first; the last one is not over. */
export async function activityOf(db: Database, window: ActivityWindow): Promise<ActivityBucket[]> {
  const { step, buckets } = cuts[window]
  const [clock] = await db.query<{ now: string }>({
    text: `select (extract(epoch from clock_timestamp()) * 1000)::bigint as now`,
  })
  const now = Number(clock?.now)
  const last = Math.floor(now / 1000 / step) * step
  const starts = Array.from({ length: buckets }, (_, n) => last - (buckets - 1 - n) * step)
  const kept = finished.get(db)?.[window]
  const first = starts.find((at) => !kept?.has(at)) ?? last
  const rows = await db.query<{ what: string; at: string; n: string }>({
    text: activityStatement(db.schema),
    values: [step, new Date(first * 1000).toISOString()],
  })
  const read = Map.groupBy(rows, ({ at }) => String(at))
  const figures = (at: number): ActivityFigures =>
    (at < first ? kept?.get(at) : undefined) ?? figuresOf(read.get(String(at)) ?? [])
  const over = starts.filter((at) => (at + step) * 1000 + lateMs < now)
  finished.set(db, { ...finished.get(db), [window]: new Map(over.map((at) => [at, figures(at)])) })
  return starts.map((at) => ({ at: new Date(at * 1000).toISOString(), ...figures(at) }))
}

function figuresOf(counts: readonly Record<'what' | 'n', string>[]): ActivityFigures {
  const of = (what: string): number => counted(counts.find((each) => each.what === what)?.n)
  return {
    received: of('received'),
    decided: of('decided'),
    ignored: of('ignored'),
    duplicates: Math.max(0, of('deliveries') - of('delivered')),
    failed: of('died') + of('uncalled'),
    sent: of('sent'),
    rejected: of('rejected'),
  }
}

/** The sum over buckets. */
export function totalOf(buckets: readonly ActivityFigures[]): ActivityFigures {
  const totals = activityFigures
    .keyof()
    .options.map((name) => [name, buckets.reduce((sum, each) => sum + each[name], 0)])
  return Object.fromEntries(totals) as ActivityFigures
}
