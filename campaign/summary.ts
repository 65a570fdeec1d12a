/** What many campaigns add up to: how many, how long, what struck how often, and the bound that follows when none broke. */
import { isUndecided, type CampaignRecord } from './record.ts'
import { allSteps, strikingMs } from './schedule.ts'

/** The sums of many. */
export interface CampaignSummary {
  readonly campaigns: number
  readonly broken: number
  /** Those that found out nothing: they count neither way. */
  readonly undecided: number
  /** Hours in which faults were on, and of all. */
  readonly faultHours: number
  readonly hours: number
  /** Upper bound at 95 % on the share of campaigns that break something; null where one did. */
  readonly bound: number | null
  readonly deliveries: number
  readonly struck: Readonly<Record<string, number>>
  /** By step: how often any fault struck there. */
  readonly steps: Readonly<Record<string, number>>
  readonly counts: Readonly<Record<string, number>>
  /** The middle and the worst time until rest, in milliseconds. */
  readonly restMs: { readonly median: number; readonly worst: number }
}

/** Adds up. */
export function summarize(records: readonly CampaignRecord[]): CampaignSummary {
  const undecided = records.filter(isUndecided).length
  const broken = records.filter(({ violations }) => violations.length > 0).length - undecided
  const judged = records.length - undecided
  const rests = records.map(({ restMs }) => restMs).sort((a, b) => a - b)
  const total = (of: (record: CampaignRecord) => number): number =>
    records.reduce((sum, record) => sum + of(record), 0)
  const steps = added(records.map((record) => record.steps))
  return {
    campaigns: records.length,
    broken,
    undecided,
    faultHours: total(({ faultsMs }) => strikingMs(faultsMs)) / 3_600_000,
    hours: total(({ wholeMs }) => wholeMs) / 3_600_000,
    // none in N: the rule of three
    bound: broken > 0 || judged === 0 ? null : 3 / judged,
    deliveries: total(({ deliveries }) => deliveries),
    struck: added(records.map((record) => record.struck)),
    steps: Object.fromEntries(
      allSteps.map((step) => [
        step,
        Object.entries(steps)
          .filter(([name]) => name.startsWith(`${step} `))
          .reduce((sum, [, times]) => sum + times, 0),
      ]),
    ),
    counts: added(records.map((record) => record.counts)),
    restMs: { median: rests[Math.floor(rests.length / 2)] ?? 0, worst: rests.at(-1) ?? 0 },
  }
}

function added(all: readonly Readonly<Record<string, number>>[]): Record<string, number> {
  const sums = new Map<string, number>()
  for (const counts of all)
    for (const [name, times] of Object.entries(counts))
      sums.set(name, (sums.get(name) ?? 0) + times)
  return Object.fromEntries([...sums].sort(([a], [b]) => (a < b ? -1 : 1)))
}

/** The sums as text. */
export function summaryText(records: readonly CampaignRecord[]): string {
  const sums = summarize(records)
  const table = (counts: Readonly<Record<string, number>>): string[] =>
    Object.entries(counts).map(([name, times]) => `  ${String(times).padStart(8)}  ${name}`)
  const never = allSteps.filter((step) => sums.steps[step] === 0)
  return [
    `${sums.campaigns} campaigns, ${sums.broken} of them broken, ${sums.undecided} that say nothing; faults were on for ${sums.faultHours.toFixed(2)} h of ${sums.hours.toFixed(2)} h; ${sums.deliveries} deliveries`,
    sums.bound === null
      ? 'no bound: something was broken, or nothing ran'
      : `with none broken, at most ${(sums.bound * 100).toFixed(2)} % of such campaigns break something (3/N, at 95 %)`,
    `at rest after ${sums.restMs.median} ms (median), ${sums.restMs.worst} ms (worst)`,
    'struck:',
    ...table(sums.struck),
    'at steps:',
    ...table(sums.steps),
    ...(never.length === 0 ? [] : [`never struck at: ${never.join(', ')}`]),
    'situations:',
    ...table(sums.counts),
    '',
    'for docs/internals/fault-matrix.md:',
    ...documentRows(records).map((row) => `| ${row.join(' | ')} |`),
  ].join('\n')
}

/** The rows that docs/internals/fault-matrix.md shows. */
export function documentRows(
  records: readonly CampaignRecord[],
): readonly (readonly [string, string])[] {
  const { campaigns, broken, undecided, bound, struck, steps, counts, restMs, ...sums } =
    summarize(records)
  const of = (name: string): string => number(counts[name] ?? 0)
  const hit = (...kinds: readonly string[]): string =>
    number(
      Object.entries(struck)
        .filter(([name]) => kinds.some((kind) => name.startsWith(kind)))
        .reduce((sum, [, times]) => sum + times, 0),
    )
  const commits = (how: string): string =>
    number(
      Object.entries(struck)
        .filter(([name]) => name.startsWith('commit of ') && name.endsWith(how))
        .reduce((sum, [, times]) => sum + times, 0),
    )
  const atSteps = Object.values(steps).reduce((sum, times) => sum + times, 0)
  const reached = allSteps.filter((step) => (steps[step] ?? 0) > 0)
  const never = allSteps.filter((step) => !reached.includes(step))
  const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`
  return [
    [
      'campaigns',
      `${campaigns}, ${broken === 0 ? 'none' : broken} of which failed${undecided === 0 ? '' : `; ${undecided} inconclusive`}`,
    ],
    [
      'bound',
      bound === null
        ? 'none: something was broken'
        : `at most ${(bound * 100).toFixed(2)} % of such campaigns break something (3/N, at 95 %)`,
    ],
    ['commit', [...new Set(records.map(({ commit }) => commit))].join(', ')],
    ['seeds', seedsText(records.map(({ seed }) => Number(seed)))],
    [
      'hours',
      `faults were on for ${sums.faultHours.toFixed(2)} h of ${sums.hours.toFixed(2)} h in all`,
    ],
    [
      'deliveries',
      `${number(sums.deliveries)} requests; ${of('duplicates')} duplicates, ${of('reordered')} reordered, ${of('never_delivered')} never delivered`,
    ],
    [
      'outcomes',
      `${of('effects')} effects, ${of('emails')} emails; ${of('emails_asked_again')} calls with a repeated key; ${of('by_reconciliation')} events recovered by reconciliation; ${of('dead')} dead`,
    ],
    // Results from before campaigns had members lack these counts.
    ...('synced' in counts
      ? ([
          [
            'billing',
            `${of('synced')} purchases synced beside an old worker, ${of('holds_settled')} holds settled, ${of('allowances')} free allowances, ${of('refund_actions')} refund actions` +
              ('usage_batches' in counts
                ? `, ${of('card_purchases')} purchases with a saved card, ${of('usage_batches')} usage batches; ${of('writes_broken')} of their requests broken, ${of('waits_skipped')} waits of ten minutes skipped`
                : ''),
          ],
        ] as const)
      : []),
    ...('orders_held' in counts
      ? ([
          [
            'merchants',
            `${of('orders_held')} orders held by a hook, ${of('holds_released')} of them released; ${of('refund_requests')} refund, ${of('capture_requests')} capture and ${of('cancel_requests')} cancel requests, ${of('requests_broken')} of their calls broken; ${of('foreign_payments')} payments to an account that the row did not name`,
          ],
        ] as const)
      : []),
    [
      'processes',
      `${of('restarts')} restarts; ${number(atSteps)} faults at ${reached.length} of ${allSteps.length} failpoints; ${number(struck['kill'] ?? 0)} killed and ${number(struck['stop'] ?? 0)} paused at random points`,
    ],
    [
      'PostgreSQL',
      `${hit('postgres kill')} times killed with all its processes, ${hit('postgres immediate')} immediate shutdowns, ${hit('postgres backend')} backends killed, ${hit('sessions')} times all sessions ended or interrupted, ${hit('connections')} times all connections cut`,
    ],
    [
      'interrupted commits',
      `${hit('commit of ')}: ${commits('kept')} committed without a response, ${commits('lost')} rolled back, ${commits('unknown')} unknown`,
    ],
    ['provider, destination', `${hit('provider')} and ${hit('destination')} faults`],
    ['settled after', `${seconds(restMs.median)} (median), ${seconds(restMs.worst)} (worst)`],
    ['failpoints not exercised', never.length === 0 ? 'none' : never.join(', ')],
  ]
}

function number(of: number): string {
  return of.toLocaleString('en-US')
}

/** `1 to 3, 7`. */
function seedsText(seeds: readonly number[]): string {
  const spans: [number, number][] = []
  for (const seed of [...seeds].sort((a, b) => a - b)) {
    const last = spans.at(-1)
    if (last !== undefined && seed === last[1] + 1) last[1] = seed
    else spans.push([seed, seed])
  }
  return spans.map(([from, to]) => (from === to ? `${from}` : `${from} to ${to}`)).join(', ')
}
