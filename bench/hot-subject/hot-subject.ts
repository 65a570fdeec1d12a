/** `hot-subject`: the calls of every request beside hand-written SQL, and on accounts that have grown. */
import type { ChildProcess } from 'node:child_process'
import { creditChecks } from '../../src/billing/schema/audit.ts'
import { startDelayProxy } from '../end-to-end/delay-proxy.ts'
import { median, rounded } from '../figures.ts'
import { ask, onSite, type Site } from '../renewal-day/site.ts'
import type { BenchContext, Report } from '../report.ts'
import { dropSchemas, settle } from '../server.ts'
import { opening } from './calls.ts'
import { addHolds, addLots, addMeters, addSpends, addSubjects, createSchema } from './data.ts'
import type { Done, Load } from './load-child.ts'
import { erasureMs, playYear } from './storage.ts'

/** One side of a comparison. By default, one process has 32 callers, and the database is 2 ms away. */
interface Side extends Pick<Load, 'call' | 'subject'> {
  readonly processes?: number
  readonly callers?: number
  readonly isLocal?: boolean
  /** Uses the schema of 0.3.0. */
  readonly isReleased?: boolean
}

/** The first side's rate is divided by the second's, and must reach the floor if there is one. */
type Comparison = readonly [name: string, ours: Side, other: Side, floor?: number]

const many = 10_000
const turnMs = 400

const versusSql = (call: string, sql: string, more: Partial<Side> = {}): [Side, Side] => [
  { call, subject: 'team', ...more },
  { call: sql, subject: 'team', ...more },
]
const alone = (call: string, subject: string, isLocal = false): Side => ({
  call,
  subject,
  callers: 1,
  isLocal,
})

const parts: Readonly<Record<string, readonly Comparison[]>> = {
  one: [
    ['spend', ...versusSql('spend', 'sql_spend'), 2],
    ['spend_four_processes', ...versusSql('spend', 'sql_spend', { processes: 4 }), 1.5],
    ['hold', ...versusSql('hold', 'sql_hold'), 1],
    ['report', ...versusSql('report', 'sql_report'), 2],
  ],
  lone: ['spend', 'hold', 'access'].flatMap((call): Comparison[] => [
    [`lone_${call}`, alone(call, 'lone'), { ...alone(call, 'lone'), isReleased: true }, 1 / 1.1],
    [
      `lone_${call}_local`,
      alone(call, 'lone', true),
      { ...alone(call, 'lone', true), isReleased: true },
    ],
  ]),
  many: [
    ['many_spend', ...versusSql('spend', 'sql_spend', { subject: many }), 1],
    ['many_report', ...versusSql('report', 'sql_report', { subject: many }), 1],
    ['many_has', ...versusSql('has', 'sql_read', { subject: many }), 1],
    ['many_access', ...versusSql('access', 'sql_read', { subject: many }), 0.8],
  ],
  grown: ['spend', 'hold', 'access'].flatMap((call) =>
    ['lots', 'holds'].flatMap((subject): Comparison[] => [
      [`${call}_with_${subject}`, alone(call, subject), alone(call, 'lone'), 0.4],
      [`${call}_with_${subject}_local`, alone(call, subject, true), alone(call, 'lone', true)],
    ]),
  ),
  history: [
    ['history_with_100x_lots', alone('history', 'old', true), alone('history', 'young', true), 0.5],
    [
      'history_of_rare_credit',
      alone('rare_history', 'busy', true),
      alone('history', 'busy', true),
      0.5,
    ],
  ],
}

/** `--only` selects parts, and `--rounds` is how often the sides of a comparison take turns. */
export async function benchHotSubject(context: BenchContext): Promise<Report> {
  const { server, options, log } = context
  const known = [...Object.keys(parts), 'erasure', 'year']
  const { only = known } = options
  const unknown = only.find((part) => !known.includes(part))
  if (unknown !== undefined) throw new Error(`unknown part "${unknown}": use ${known.join(', ')}`)
  const results: object[] = []
  const [ratios, floors]: [Record<string, number>, Record<string, number>] = [{}, {}]
  const record: Recorder = (name, figures, ratio, floor) => {
    results.push({ name, ...figures })
    ratios[name] = rounded(ratio)
    if (floor !== undefined) floors[name] = rounded(floor)
    log(`${name} ${rounded(ratio)} ${JSON.stringify(figures)}`)
  }
  const comparisons = only.flatMap((part) => parts[part] ?? [])
  if (comparisons.length > 0)
    await onSite(server.url, (site) => compare(site, context, comparisons, record))
  if (only.includes('erasure')) {
    const small = await onSite(server.url, (site) => erasureMs(site, 50_000))
    const large = await onSite(server.url, (site) => erasureMs(site, 500_000))
    record(
      'erasure_with_10x_entries',
      { ms: rounded(large), other_ms: rounded(small) },
      small / large,
      0.5,
    )
  }
  for (const rebuilds of only.includes('year') ? [false, true] : []) {
    const year = await onSite(server.url, (site) => playYear(site, 200, rebuilds))
    const size = Number(year['day_180_kb']) / Number(year['day_360_kb'])
    if (rebuilds) record('rebuilt_size_day_180_vs_360', year, size, 0.8)
    else {
      record('size_day_180_vs_360', year, size)
      record('limit_vs_retention_step', {}, 100 / Number(year['longest_step_ms']), 1)
    }
  }
  const load = '32 warm callers, a pool of 10, the database 2 ms away'
  return { bench: 'hot-subject', unit: 'calls/s', conditions: { load }, results, ratios, floors }
}

type Recorder = (name: string, figures: object, ratio: number, floor?: number) => void

async function compare(
  site: Site,
  { server, options }: BenchContext,
  comparisons: readonly Comparison[],
  record: Recorder,
): Promise<void> {
  const released = `${site.schema}_43`
  const proxy = await startDelayProxy(server.url, 2)
  try {
    await seed(site, released)
    await settle(server.url)
    const children: ChildProcess[] = []
    while (children.length < 4) children.push(await site.fork('../hot-subject/load-child.js'))
    const charged = new Map<string, number>()
    let memoryMb = 0
    const rateOf = async ({
      processes = 1,
      callers = 32,
      isLocal,
      isReleased,
      ...side
    }: Side): Promise<number> => {
      const [url, schema] = [isLocal ? server.url : proxy.url, isReleased ? released : site.schema]
      const load: Load = { ...side, url, schema, callers: callers / processes, ms: turnMs }
      const all = await Promise.all(
        children.slice(0, processes).map((child) => ask<Done>(child, load)),
      )
      const calls = all.reduce((sum, each) => sum + each.calls, 0)
      if (!isReleased) charged.set(side.call, (charged.get(side.call) ?? 0) + calls)
      memoryMb = Math.max(memoryMb, ...all.map((each) => each.memoryMb))
      return (calls * 1000) / Math.max(...all.map(({ ms }) => ms))
    }
    for (const [name, ours, other, floor] of comparisons) {
      const turns: [number, number][] = []
      // The first turn only warms both sides up.
      while (turns.length <= options.rounds) turns.push([await rateOf(ours), await rateOf(other)])
      const middle = (of: (turn: [number, number]) => number): number =>
        median(turns.slice(1).map(of))
      const rates = {
        rate: Math.round(middle(([a]) => a)),
        other: Math.round(middle(([, b]) => b)),
      }
      record(
        name,
        rates,
        middle(([a, b]) => a / b),
        floor,
      )
    }
    record('limit_vs_memory', { mb: Math.round(memoryMb) }, 300 / memoryMb, 1)
    await requireExact(site, (call) => charged.get(call) ?? 0)
  } finally {
    proxy.close()
    await dropSchemas(server.url, [released])
  }
}

async function seed({ pool, schema }: Site, released: string): Promise<void> {
  await createSchema(pool, released, 43)
  await addSubjects(pool, released, ['lone'])
  await createSchema(pool, schema)
  await addSubjects(pool, schema, [
    ...['team', 'lone', 'lots', 'holds', 'young', 'old', 'busy'],
    ...Array.from({ length: many }, (_, n) => `user:${n}`),
  ])
  await addMeters(pool, schema)
  await addLots(pool, schema, 'lots', [1000, 'future'])
  await addHolds(pool, schema, 'holds', 10_000)
  await addLots(pool, schema, 'young', [12, 'past'])
  await addLots(pool, schema, 'old', [1200, 'past'])
  for (const subject of ['young', 'old']) await addSpends(pool, schema, subject, [30, 'tokens'])
  await addSpends(pool, schema, 'busy', [1000, 'images'])
  await addSpends(pool, schema, 'busy', [200_000, 'tokens'])
}

/** Every call took exactly one credit, from a lot whose entries say so. */
async function requireExact(site: Site, count: (call: string) => number): Promise<void> {
  const taken = (from: string): string => `sum(${opening} - balance) from ${from}`
  // The 1,000 lots of ten and the 10,000 open holds of the seed cancel each other out.
  await site.reach(
    taken(`@credit_balances where credit = 'tokens'`),
    count('spend') + count('hold'),
  )
  await site.reach(taken('@wallets'), count('sql_spend') + count('sql_hold'))
  await site.reach('sum(billable) from @usage_periods', count('report'))
  for (const { sql } of creditChecks)
    await site.reach(`count(*) from (${sql('@', site.schema)}) v`, 0)
}
