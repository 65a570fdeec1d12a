/** `end-to-end` and `workers`: from the first delivery to the last commit of the app's own SQL. */
import { median, rounded } from '../figures.ts'
import { installPeers } from '../peers.ts'
import type { BenchContext, Report } from '../report.ts'
import { deploy, type Deployed, type Deployment, type Load, type Measured } from './deployment.ts'
import { releasedApp } from './releases.ts'

const queues = ['graphile_worker', 'pg_boss', 'orders_pg_boss']
const isQueue = (route: string): boolean => queues.includes(route.split(':')[0] ?? '')

/** `share` is the part of `--events` that a turn sends. A cold turn has a new process. */
type Case = Omit<Load, 'events'> &
  Pick<Deployment, 'delayMs' | 'isPooled'> & { readonly share: number }

const cases: Readonly<Record<string, Case>> = {
  local: { delayMs: 0, share: 1 },
  local_lone: { delayMs: 0, share: 0.05, isLone: true },
  pooler: { delayMs: 0, share: 1, isPooled: true },
  cold: { delayMs: 0, share: 3 },
  '2ms': { delayMs: 2, share: 1 },
  '2ms_cold': { delayMs: 2, share: 3 },
  '2ms_lone': { delayMs: 2, share: 0.012, isLone: true },
  '2ms_shared': { delayMs: 2, share: 1, sharedRows: 1000 },
  '2ms_throwing': { delayMs: 2, share: 1, throwsEvery: 50 },
}

/** These sides are also compared with other routes, turn by turn, and with a job queue's faster setting. */
const rivals: Readonly<Record<string, readonly string[]>> = {
  handler: ['graphile_worker', 'pg_boss'],
  orders: ['orders_pg_boss'],
  one_at_a_time: ['handler', 'pg_boss'],
}

const thresholds: Readonly<Record<string, number>> = {
  'handler local vs pg_boss': 1,
  'orders local': 0.25,
  'handler local 4.4_vs_round_trips': 1,
  'orders local 4.6_vs_round_trips': 1,
  'handler local 300MB_vs_memory': 1,
  'orders local 300MB_vs_memory': 1,
  'one_statement local_lone 4_vs_round_trips': 1,
}

/** V8 optimizes code that runs once per event only after about 10,000 calls, as `--trace-opt` shows. */
const warmUpTurns = 12

type Side = Omit<Deployment, 'delayMs'> & { readonly name: string }

/** Compares Hookledger, its releases and two job queues with a handler that does its work in the request. */
export async function benchEndToEnd(context: BenchContext): Promise<Report> {
  const { only = [], releases, events } = context.options
  const chosen = (isCase: boolean, otherwise: string[]): string[] => {
    const names = only.filter((name) => name in cases === isCase)
    return names.length > 0 ? names : otherwise
  }
  const routes = chosen(false, ['handler', 'orders'])
  const peers = routes.some(isQueue) && installPeers()
  const caseNames = chosen(true, ['local', '2ms', '2ms_lone'])
  const apps = releases.map((version) => ({ version, app: releasedApp(version) }))
  const sides: Side[] = [...new Set(routes.map(baselineOf))].map((name) => ({ name, route: name }))
  for (const name of routes) {
    const settings = queues.includes(name) ? [`${name}:10`, `${name}:20`] : [name]
    sides.push(...settings.map((route) => ({ name: route, route })))
    if (!isQueue(name) && name !== 'one_at_a_time')
      sides.push(
        ...apps.map(({ version, app }) => ({ name: `${name}@${version}`, route: name, app })),
      )
  }
  const runs = new Map<string, Measured[]>()
  // The cases of one kind of connection share their warm processes.
  const connectionOf = (name: string): string => `${cases[name]?.delayMs} ${cases[name]?.isPooled}`
  for (const names of Map.groupBy(caseNames, connectionOf).values())
    await takeTurns(context, sides, names, runs)
  const ratios: Record<string, number> = {}
  const results = [...runs].map(([name, turns]) => {
    const [side = '', scenario = ''] = name.split(' ')
    if (side.endsWith('baseline')) return { name, ...summaryOf(turns) }
    const shares = sharesOf(turns, runs.get(`${baselineOf(side)} ${scenario}`))
    ratios[name] = rounded(median(shares))
    const { memoryMb, roundTrips } = summaryOf(turns)
    const budgets = [4, 4.4, 4.6].map(
      (most) => [`${most}_vs_round_trips`, most / roundTrips] as const,
    )
    for (const [budget, ratio] of [['300MB_vs_memory', 300 / memoryMb] as const, ...budgets])
      if (`${name} ${budget}` in thresholds) ratios[`${name} ${budget}`] = rounded(ratio)
    for (const rival of rivals[side.split('@')[0] ?? ''] ?? []) {
      const against = [...runs]
        .filter(([key]) => key.split(/[ :]/)[0] === rival && key.endsWith(` ${scenario}`))
        .map(([, theirs]) => median(sharesOf(turns, theirs)))
      if (against.length > 0) ratios[`${name} vs ${rival}`] = rounded(Math.min(...against))
    }
    for (const version of releases) {
      const released = runs.get(`${side}@${version} ${scenario}`)
      if (released) ratios[`${name} vs ${version}`] = rounded(median(sharesOf(turns, released)))
    }
    const range = [Math.min(...shares), Math.max(...shares)].map((each) => rounded(each))
    return { name, ratio: ratios[name], range, ...summaryOf(turns) }
  })
  return {
    bench: 'end-to-end',
    unit: 'events/s',
    conditions: {
      ...peers,
      load: `${events} events a local turn over 32 connections, pool of 10`,
      differences:
        'Hookledger also stores bodies and decisions and retries failures; apply adds an order and an effect',
    },
    results,
    ratios,
    floors: Object.fromEntries(Object.entries(thresholds).filter(([name]) => name in ratios)),
  }
}

function sharesOf(turns: readonly Measured[], others: readonly Measured[] = []): number[] {
  return turns.map(({ rate }, at) => rate / (others[at]?.rate ?? NaN))
}

/** All sides keep running and take turns, so that a slow minute of the machine affects each alike. */
async function takeTurns(
  { server, options, log }: BenchContext,
  sides: readonly Side[],
  caseNames: readonly string[],
  runs: Map<string, Measured[]>,
): Promise<void> {
  const warm = new Map<Side, Deployed>()
  const turn = async (side: Side, name: string): Promise<Measured> => {
    const { delayMs, isPooled, share, ...load } = cases[name] as Case
    const events = Math.ceil(options.events * share)
    if (name.endsWith('cold'))
      return using(server.url, { ...side, delayMs }, (app) => app.measure({ events }))
    let app = warm.get(side)
    if (app === undefined) {
      warm.set(side, (app = await deploy(server.url, { ...side, delayMs, isPooled })))
      await app.warmUp(options.events * warmUpTurns)
    }
    return app.measure({ ...load, events })
  }
  try {
    for (const name of caseNames) {
      // An order is paid once, and only `credit` throws.
      const able = sides.filter(
        ({ route }) => !(/^orders|^one_statement/.test(route) && /shared|throwing/.test(name)),
      )
      for (let round = 0; round < options.rounds; round++) {
        for (const side of round % 2 === 0 ? able : able.toReversed()) {
          const [key, measured] = [`${side.name} ${name}`, await turn(side, name)]
          runs.set(key, [...(runs.get(key) ?? []), measured])
          log(`turn ${round + 1}: ${key} ${Math.round(measured.rate)} events/s`)
        }
      }
    }
  } finally {
    for (const app of warm.values()) await app.close()
  }
}

async function using<T>(
  url: string,
  what: Deployment,
  work: (app: Deployed) => Promise<T>,
): Promise<T> {
  const app = await deploy(url, what)
  return work(app).finally(() => app.close())
}

/** Measures a load several times, after a warm-up. Also returns the bytes stored per event. */
function measureDeployment(
  url: string,
  what: Deployment,
  events: number,
  rounds: number,
): Promise<{ readonly measured: readonly Measured[]; readonly bytesPerEvent: number }> {
  return using(url, what, async (app) => {
    await app.measure({ events: Math.min(2000, Math.ceil(events / 2)) })
    const before = await app.storedBytes()
    const measured: Measured[] = []
    while (measured.length < rounds) measured.push(await app.measure({ events }))
    return { measured, bytesPerEvent: ((await app.storedBytes()) - before) / (events * rounds) }
  })
}

function baselineOf(route: string): string {
  return route.startsWith('orders') ? 'orders_baseline' : 'baseline'
}

/** Runs 1, 2 and 4 app processes with the database 10 ms away. */
export async function benchWorkers({ server, options, log }: BenchContext): Promise<Report> {
  const route = options.only?.[0] ?? 'handler'
  const peers = isQueue(route) && installPeers()
  const results = []
  for (const processes of [1, 2, 4]) {
    const { measured, bytesPerEvent } = await measureDeployment(
      server.url,
      { route, delayMs: 10, processes },
      options.events,
      options.rounds,
    )
    results.push({ processes, ...summaryOf(measured), bytesPerEvent: Math.round(bytesPerEvent) })
    log(`${processes} processes: ${results.at(-1)?.rate} events/s`)
  }
  const one = results[0]?.rate ?? NaN
  return {
    bench: 'workers',
    unit: 'events/s',
    conditions: { ...peers, route, delay: '10 ms', pool: '10 per process' },
    results,
    ratios: Object.fromEntries(
      results.slice(1).map(({ processes, rate }) => [`${processes}_vs_1`, rounded(rate / one)]),
    ),
    floors: {},
  }
}

function summaryOf(rounds: readonly Measured[]): Measured {
  const worst = (field: keyof Measured): number =>
    rounded(Math.max(...rounds.map((each) => each[field])))
  const usual = (field: keyof Measured): number =>
    rounded(median(rounds.map((each) => each[field])))
  return {
    rate: Math.round(median(rounds.map(({ rate }) => rate))),
    cpuMs: usual('cpuMs'),
    databaseCpuMs: usual('databaseCpuMs'),
    indexMs: usual('indexMs'),
    roundTrips: usual('roundTrips'),
    statements: usual('statements'),
    runsPerEvent: worst('runsPerEvent'),
    longestWaitMs: worst('longestWaitMs'),
    memoryMb: worst('memoryMb'),
  }
}
