// @module-tag infrastructure
/** Cuts the connection and kills the process at every step of a chain. */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createHookledger } from 'hookledger'
import { expect, it } from 'vitest'
import { createRoleBench } from '../../base/postgres/schema/role-logins.ts'
import { startScript } from '../../support/failpoint-process.ts'
import { userEnvironment } from '../../support/packed.ts'
import { deliverTo, probe, probeOptions, until } from '../../support/probe.ts'
import { openPooler } from './support/pooler.ts'
import { openings } from './support/scene.ts'

const { add } = openings()
const script = join(import.meta.dirname, '../../support/chain-driver.ts')
const steps = ['W0', 'W1', 'W2', 'W3', 'W4', 'W5', 'W6', 'W7']

async function openScene() {
  const bench = await createRoleBench()
  add(() => bench.drop())
  const rows = async (text) => (await bench.admin.query(text)).rows
  await rows(
    'create table public.runs (id text, tx bigint, worker text); grant insert on public.runs to public',
  )
  const schema = bench.schemaName
  const receiver = createHookledger(probeOptions([], { database: bench.as.receiver, schema }))
  add(() => receiver.stop())
  const start = async (settings) => {
    const driver = await startScript(script, { url: bench.database.url, schema, ...settings })
    add(() => driver.end())
    return driver
  }
  const open = `select from inbox_ready union all select from inbox_suspects
    union all select from inbox_delayed union all select from inbox_batches`
  const isDone = async () => (await rows(open)).length === 0
  const deliver = (count, event = (_at) => probe('plain')) =>
    deliverTo(
      receiver,
      Array.from({ length: count }, (_, at) => event(at)),
    )
  return { bench, rows, schema, start, isDone, deliver }
}

const places = {
  directly: async () => ({}),
  'with the role of a worker': async ({ bench }) => ({
    url: bench.as.worker.options.connectionString,
  }),
  async 'behind pgbouncer'({ bench }) {
    const url = new URL(bench.database.url)
    const login = `user=${url.username}${url.password && ` password=${url.password}`}`
    const pooler = await openPooler(Number(url.port), 4, login)
    add(() => pooler.kill())
    return { url: Object.assign(url, { port: pooler.port }).href, isPooled: true }
  },
  async 'on pg 8.11'() {
    const folder = mkdtempSync(join(tmpdir(), 'hookledger-pg-'))
    add(async () => rmSync(folder, { recursive: true }))
    const args = ['install', '--no-audit', '--prefer-offline', '--prefix', folder, 'pg@8.11.0']
    execFileSync('npm', args, { env: userEnvironment() })
    return { pg: join(folder, 'node_modules/pg') }
  },
}

it.each(Object.keys(places))('commits each event once %s', async (place) => {
  const scene = await openScene()
  const { rows, start, isDone, deliver } = scene
  const settings = await places[place](scene)
  let orders = 0
  const event = (at) => (at % 3 === 0 ? probe('pay', { order: `o${orders++}` }) : probe('plain'))
  for (const step of steps) {
    const starting = start({ ...settings, step, hasOrders: true })
    let driver
    void starting.then((started) => (driver = started))
    // Each fault makes suspects of a marker's events, and those do not run in a chain.
    await until(async () => {
      if ((await rows('select from inbox_ready')).length < 60) await deliver(30, event)
      return driver?.isRunning() === false
    }, Boolean)
    expect((await starting).faults).toEqual([`${step} cut`, `${step} kill`])
  }
  await start({ ...settings, hasOrders: true })
  await until(isDone, Boolean)
  const [{ events }] = await rows('select count(*) as events from inbox_events')
  expect(await rows('select distinct state from webhook_inbox')).toEqual([{ state: 'processed' }])
  expect(
    await rows(
      'select count(*) as runs, count(distinct id) as events, count(distinct tx) as commits from public.runs',
    ),
  ).toEqual([{ runs: events, events, commits: events }])
})

it('makes a dead letter only of the event that kills its process in a chain', async () => {
  const { rows, start, isDone, deliver } = await openScene()
  await deliver(60, (at) => probe('plain', { id: `evt_${100 + at}`, isDeadly: at === 10 }))
  const first = await start({ step: 'none' })
  await first.exited
  expect(first.lines.join()).toMatch(/deadly after [1-9]/)
  let driver = first
  await until(async () => {
    if (!driver.isRunning()) driver = await start({})
    return isDone()
  }, Boolean)
  expect(
    await rows(`select event_id, state from webhook_inbox where state <> 'processed'`),
  ).toEqual([{ event_id: 'evt_110', state: 'dead' }])
  expect(
    await rows('select count(*) as runs, count(distinct id) as events from public.runs'),
  ).toEqual([{ runs: '59', events: '59' }])
})
