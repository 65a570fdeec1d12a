/** Starts app processes on a new schema, sends them invoices and checks the credits. */
import { fork, type ChildProcess } from 'node:child_process'
import { randomBytes, randomInt } from 'node:crypto'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import type pg from 'pg'
import { expectAll } from '../contestants/contestant.ts'
import { sendAll } from '../raw-client.ts'
import { createBenchPool, dropSchemas } from '../server.ts'
import { startDelayProxy } from './delay-proxy.ts'
import { delivery } from './deliveries.ts'

/** One burst of deliveries. */
export interface Load {
  readonly events: number
  /** Events pick among this many accounts at random. Default: one account per event. */
  readonly sharedRows?: number
  /** Every nth function throws. */
  readonly throwsEvery?: number
}

/** The result of one burst. */
export interface Measured {
  readonly rate: number
  readonly runsPerEvent: number
  /** The longest update of a shared row by another connection. */
  readonly longestWaitMs: number
  readonly memoryMb: number
}

/** What runs: a route of `routes.ts`, as `name` or `name:concurrency`. */
export interface Deployment {
  readonly route: string
  readonly delayMs: number
  readonly processes?: number
}

interface AppState {
  readonly port: number
  readonly runs: number
  readonly memoryMb: number
}

/** Measures each load in turn, after a warm-up. Also returns the bytes stored per event. */
export async function measureDeployment(
  url: string,
  { route, delayMs, processes = 1 }: Deployment,
  loads: readonly Load[],
): Promise<{ readonly measured: readonly Measured[]; readonly bytesPerEvent: number }> {
  const schema = `bench_${randomBytes(4).toString('hex')}`
  const pool = createBenchPool(url, 2)
  const proxy = await startDelayProxy(url, delayMs)
  const apps: ChildProcess[] = []
  try {
    await pool.query(`create schema ${schema}_app
      create table accounts (id integer primary key, credits integer not null default 0)
      create table credits (invoice text not null, account integer not null)
      create table events (id text primary key)`)
    while (apps.length < processes) {
      // Node's default heap settings, as in a user's app.
      const app = fork(new URL('app-child.js', import.meta.url), [route, proxy.url, schema], {
        execArgv: [],
      })
      apps.push(app)
      await nextState(app)
    }
    await measure(pool, schema, route, apps, {
      events: Math.min(2000, Math.ceil((loads[0]?.events ?? 1) / 2)),
    })
    const before = await storedBytes(pool, schema)
    const measured: Measured[] = []
    for (const load of loads) measured.push(await measure(pool, schema, route, apps, load))
    const events = loads.reduce((sum, load) => sum + load.events, 0)
    return { measured, bytesPerEvent: ((await storedBytes(pool, schema)) - before) / events }
  } finally {
    for (const app of apps) if (app.kill()) await once(app, 'exit')
    proxy.close()
    await pool.end()
    await dropSchemas(url, [schema, `${schema}_app`])
  }
}

async function measure(
  pool: pg.Pool,
  schema: string,
  route: string,
  apps: readonly ChildProcess[],
  load: Load,
): Promise<Measured> {
  const { events, sharedRows, throwsEvery = Infinity } = load
  const s = `${schema}_app`
  // An order is fulfilled only once, so each burst needs new ones.
  const first = route.startsWith('orders')
    ? 1 + (await numberOf(pool, `max(id) from ${s}.accounts`))
    : 0
  await pool.query(`truncate ${s}.accounts, ${s}.credits;
    insert into ${s}.accounts select generate_series(${first}, ${first + Math.max(events, sharedRows ?? 0)}); analyze ${s}.accounts`)
  const requests = Array.from({ length: events }, (_, index) =>
    delivery(
      route,
      sharedRows === undefined ? first + index : randomInt(sharedRows),
      (index + 1) % throwsEvery === 0,
    ),
  )
  const expected = events - Math.floor(events / throwsEvery)
  const ports = (await statesOf(apps)).map(({ port }) => port)
  let running = true
  const waited = sharedRows === undefined ? 0 : longestUpdate(pool, s, sharedRows, () => running)
  const startedAt = performance.now()
  try {
    const shareOf = (at: number): Buffer[] =>
      requests.filter((_, index) => index % ports.length === at)
    await Promise.all(ports.map((port, at) => sendAll(port, shareOf(at), 32)))
    const deadline = performance.now() + 60_000 + 20 * events
    while (
      performance.now() < deadline &&
      (await numberOf(pool, `count(*) from ${s}.credits`)) < expected
    )
      await sleep(20)
  } finally {
    running = false
  }
  const rate = events / ((performance.now() - startedAt) / 1000)
  const longestWaitMs = await waited
  expectAll(await numberOf(pool, `count(distinct invoice) from ${s}.credits`), expected)
  expectAll(await numberOf(pool, `sum(credits) from ${s}.accounts`), expected)
  const states = await statesOf(apps)
  const runsPerEvent = states.reduce((sum, { runs }) => sum + runs, 0) / expected
  return {
    rate,
    runsPerEvent,
    longestWaitMs,
    memoryMb: Math.max(...states.map((each) => each.memoryMb)),
  }
}

async function longestUpdate(
  pool: pg.Pool,
  s: string,
  rows: number,
  isRunning: () => boolean,
): Promise<number> {
  let longest = 0
  while (isRunning()) {
    const startedAt = performance.now()
    await pool.query(`update ${s}.accounts set credits = credits where id = $1`, [randomInt(rows)])
    longest = Math.max(longest, performance.now() - startedAt)
    await sleep(5)
  }
  return longest
}

function storedBytes(pool: pg.Pool, schema: string): Promise<number> {
  return numberOf(
    pool,
    `sum(pg_total_relation_size(oid)) from pg_class where relkind = 'r' and relnamespace = to_regnamespace('${schema}')`,
  )
}

async function numberOf(pool: pg.Pool, selection: string): Promise<number> {
  const { rows } = await pool.query<{ n: string }>(`select (select ${selection}) as n`)
  return Number(rows[0]?.n)
}

function statesOf(apps: readonly ChildProcess[]): Promise<AppState[]> {
  for (const app of apps) app.send('report')
  return Promise.all(apps.map((app) => nextState(app)))
}

/** The child's next message. Rejects if it exits first. */
export function nextState<State = AppState>(app: ChildProcess): Promise<State> {
  return new Promise((resolve, reject) => {
    const exited = (): void => reject(new Error('the app process exited'))
    app.once('exit', exited).once('message', (state) => {
      app.off('exit', exited)
      resolve(state as State)
    })
  })
}
