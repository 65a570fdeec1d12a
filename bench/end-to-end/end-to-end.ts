/** `end-to-end` and `workers`: from the first delivery to the last commit of the app's own SQL. */
import { median, rounded } from '../figures.ts'
import type { BenchContext, Report } from '../report.ts'
import { measureDeployment, type Measured } from './deployment.ts'

const ours = ['handler', 'apply']
const queues = ['graphile_worker', 'pg_boss']
const networks = [
  { delayMs: 0, cases: [{ name: 'local' }] },
  {
    delayMs: 2,
    cases: [
      { name: '2ms' },
      { name: '2ms_shared', sharedRows: 1000 },
      { name: '2ms_throwing', throwsEvery: 50 },
    ],
  },
]

const rateFloors: Readonly<Record<string, readonly [local: number, distant: number]>> = {
  handler: [0.6, 0.75],
  apply: [0.55, 0.75],
  billing: [0.3, 0.45],
  orders: [0.35, 0.65],
}

/** Compares Hookledger and two job queues with a handler that does its work in the request. */
export async function benchEndToEnd(context: BenchContext): Promise<Report> {
  const { server, options, log } = context
  const names = options.only ?? [...ours, 'orders', ...queues]
  const routes = [...new Set(names.map(baselineOf))]
  for (const name of names)
    routes.push(queues.includes(name) ? await bestSetting(context, name) : name)
  const runs = new Map<string, Measured[]>()
  for (let round = 0; round < options.rounds; round++) {
    for (const { delayMs, cases } of networks) {
      const loads = cases.map((each) => ({ ...each, events: options.events }))
      for (const route of round % 2 === 0 ? routes : routes.toReversed()) {
        const { measured } = await measureDeployment(
          server.url,
          { route, delayMs },
          route.startsWith('orders') ? loads.slice(0, 1) : loads,
        )
        for (const [index, each] of measured.entries()) {
          const name = `${route} ${cases[index]?.name}`
          runs.set(name, [...(runs.get(name) ?? []), each])
          log(`round ${round + 1}: ${name} ${Math.round(each.rate)} events/s`)
        }
      }
    }
  }
  const ratios: Record<string, number> = {}
  const floors: Record<string, number> = {}
  for (const [name, rounds] of runs) {
    const [route = '', scenario] = name.split(' ')
    if (route.endsWith('baseline')) continue
    const baseline = runs.get(`${baselineOf(route)} ${scenario}`)
    ratios[name] = rounded(
      median(rounds.map(({ rate }, at) => rate / (baseline?.[at]?.rate ?? NaN))),
    )
    const floor = rateFloors[route]?.[scenario === 'local' ? 0 : 1]
    if (floor !== undefined) floors[name] = floor
    if (name !== 'orders 2ms') continue
    ratios['orders 300MB_vs_memory'] = rounded(300 / summaryOf(rounds).memoryMb)
    floors['orders 300MB_vs_memory'] = 1
  }
  return {
    bench: 'end-to-end',
    unit: 'events/s',
    conditions: {
      load: `${options.events} events over 32 connections, pool of 10`,
      differences:
        'Hookledger also stores bodies and decisions and retries failures; apply adds an order and an effect',
    },
    results: [...runs].map(([name, rounds]) => ({ name, ...summaryOf(rounds) })),
    ratios,
    floors,
  }
}

function baselineOf(route: string): string {
  return route === 'orders' ? 'orders_baseline' : 'baseline'
}

/** Runs 1, 2 and 4 app processes with the database 10 ms away. */
export async function benchWorkers({ server, options, log }: BenchContext): Promise<Report> {
  const route = options.only?.[0] ?? 'handler'
  const results = []
  for (const processes of [1, 2, 4]) {
    const loads = Array.from({ length: options.rounds }, () => ({ events: options.events }))
    const { measured, bytesPerEvent } = await measureDeployment(
      server.url,
      { route, delayMs: 10, processes },
      loads,
    )
    results.push({ processes, ...summaryOf(measured), bytesPerEvent: Math.round(bytesPerEvent) })
    log(`${processes} processes: ${results.at(-1)?.rate} events/s`)
  }
  const one = results[0]?.rate ?? NaN
  return {
    bench: 'workers',
    unit: 'events/s',
    conditions: { route, delay: '10 ms', pool: '10 per process' },
    results,
    ratios: Object.fromEntries(
      results.slice(1).map(({ processes, rate }) => [`${processes}_vs_1`, rounded(rate / one)]),
    ),
    floors: {},
  }
}

async function bestSetting({ server, options }: BenchContext, name: string): Promise<string> {
  let best = { route: name, rate: 0 }
  for (const route of [`${name}:10`, `${name}:20`]) {
    const trial = { events: Math.ceil(options.events / 5) }
    const { measured } = await measureDeployment(server.url, { route, delayMs: 2 }, [trial])
    const { rate } = summaryOf(measured)
    if (rate > best.rate) best = { route, rate }
  }
  return best.route
}

function summaryOf(rounds: readonly Measured[]): Measured {
  const worst = (field: keyof Measured): number =>
    rounded(Math.max(...rounds.map((each) => each[field])))
  return {
    rate: Math.round(median(rounds.map(({ rate }) => rate))),
    runsPerEvent: worst('runsPerEvent'),
    longestWaitMs: worst('longestWaitMs'),
    memoryMb: worst('memoryMb'),
  }
}
