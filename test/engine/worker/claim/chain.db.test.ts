// @module-tag slow
// @module-tag isolated
import { AsyncLocalStorage } from 'node:async_hooks'
import { trace } from '@opentelemetry/api'
import { TracerProvider, InMemorySpanExporter, SimpleSpanProcessor } from '@opentelemetry/sdk-trace'
import { handle, joinable, outsideTransaction } from 'hookledger'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { installFailpoints } from '../../../../src/base/core/failpoints.ts'
import { createCommitProxy } from '../../../../src/testing/drill/proxy/commit-proxy.ts'
import { Chain } from '../../../../src/engine/worker/claim/chain.ts'
import { Scan } from '../../../../src/engine/worker/schedule/scan.ts'
import { Gate } from '../../../../src/base/runtime/gate.ts'
import { eventRecord } from '../../../../src/operator/explain/event-record.ts'
import { partsOf } from '../../../../src/hookledger.ts'
import { probe, probeWorkflow, until } from '../../../support/probe.ts'
import { backlog, range } from './backlog.ts'

const markers = (bench) => bench.rows('select event_keys from inbox_batches')
const failed = (bench) =>
  bench.rows(
    `select event_key::int as key, state, attempts from webhook_inbox where state <> 'processed' order by 1`,
  )

it('runs a backlog on two workers, each event under a marker and in its own transaction', async () => {
  const { bench, drain, started, committed, chained } = await backlog(150)
  await drain([bench.another({}), bench.another({})], 4)
  expect(
    await bench.rows(`select count(*) as runs, count(distinct key) as events, count(distinct tx) as commits,
      count(marked) as marked, max(marked) as most from runs`),
  ).toEqual([{ runs: '150', events: '150', commits: '150', marked: '150', most: 32 }])
  expect([started.length, committed.length]).toEqual([150, 150])
  expect(chained.length).toBeGreaterThan(10)
  expect(await markers(bench)).toEqual([])
})

it.each([
  ['as it is', {}],
  ['one statement at a time', { isWrapped: true }],
])('keeps the order of arrival on a client that sends them %s', async (_, { isWrapped }) => {
  const { bench, drain, started, chained } = await backlog(80)
  const pool = bench.database.pool()
  if (isWrapped) pool.on('connect', (client) => (client.query = client.query.bind(client)))
  await drain([bench.another({}, pool)])
  expect(started).toEqual(range(1, 80))
  expect(chained).toEqual(expect.arrayContaining(range(5, 30)))
  expect(await bench.rows('select from runs group by began')).toHaveLength(80)
})

it('takes one round trip beside those of the handler, and decides as an ordinary claim does', async () => {
  const trips = new Map()
  const seen: number[] = []
  const { bench, drain } = await backlog(80, async (n, { db }) => {
    const [{ pid }] = (await db.query('select pg_backend_pid() as pid')).rows
    seen[n] = trips.get(pid)
  })
  const pool = bench.database.pool()
  pool.on('connect', ({ connection, processID: pid }) =>
    connection.on('readyForQuery', () => trips.set(pid, (trips.get(pid) ?? 0) + 1)),
  )
  await drain([bench.another({}, pool)])
  expect(seen[45] - seen[5]).toBe(40 * 3)
  await bench.deliver(probe('plain', { n: 81 }))
  const keyed = handle('probe', 'plain', async () => {}, { oneAtATime: () => 'no direct path' })
  await drain([bench.another({ handlers: [keyed] })])
  const decisions =
    await bench.rows(`select distinct to_jsonb(d) - '{decision_id,event_key,decided_at,xid,actor}'::text[]
    from ledger_decisions d`)
  expect(decisions).toHaveLength(1)
})

it('gives each event its own span, linked to its delivery', async () => {
  const exporter = new InMemorySpanExporter()
  trace.setGlobalTracerProvider(
    new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }),
  )
  onTestFinished(() => trace.disable())
  const { drain, chained } = await backlog(50, undefined, { traces: true })
  await drain()
  const spans = (name) => exporter.getFinishedSpans().filter((span) => span.name === name)
  const idOf = ({ attributes }) => attributes['messaging.message.id']
  expect(chained).toContain(10)
  expect(
    new Map(spans('process probe').map((span) => [idOf(span), span.links[0].context.spanId])),
  ).toEqual(new Map(spans('send probe').map((span) => [idOf(span), span.spanContext().spanId])))
  expect(spans('process probe')).toHaveLength(50)
})

it("gives a handler the session's planner settings, and the engine's lock timeout", async () => {
  const seen = new Set()
  const { drain, chained } = await backlog(50, async (_, { db }) => {
    const names = ['enable_seqscan', 'plan_cache_mode', 'lock_timeout', 'jit']
    const { rows } = await db.query('select current_setting(unnest($1::text[])) as value', [names])
    seen.add(rows.map(({ value }) => value).join())
  })
  await drain()
  expect(chained).toContain(10)
  expect([...seen]).toEqual(['on,auto,500ms,off'])
})

it('fails only the event that throws, hangs, fails a statement or is refused at its commit', async () => {
  const limits = { firstRetryMs: 600_000, watchdogMs: 4000 }
  const { bench, drain, started, committed, chained } = await backlog(
    100,
    async (n, { db }) => {
      if (n === 10) throw new Error('planned')
      if (n === 20) await db.query('select from public.missing')
      if (n === 30) await db.query('insert into public.once values (1), (1)')
      if (n === 40) await new Promise(() => {})
    },
    { limits },
  )
  await bench.rows('create table public.once (id int unique deferrable initially deferred)')
  await drain()
  const culprits = [10, 20, 30, 40]
  expect(chained).toEqual(expect.arrayContaining(culprits))
  expect(await failed(bench)).toEqual(
    culprits.map((key) => ({ key, state: 'pending', attempts: 1 })),
  )
  const others = range(1, 100).filter((n) => !culprits.includes(n))
  expect(started.filter((n) => !culprits.includes(n))).toEqual(others)
  expect(committed).toEqual(others)
  expect(await markers(bench)).toEqual([])
})

it.each(['W0', 'W7'])('frees the next event if an error at %s follows its claim', async (step) => {
  let isDue = false
  const { bench, drain, committed } = await backlog(50, (n) => void (isDue ||= n === 10))
  onTestFinished(() => installFailpoints(null))
  installFailpoints((reached) => {
    if (reached !== step || !isDue) return
    installFailpoints(null)
    throw new Error('planned')
  })
  await drain([bench.another({}, bench.database.pool({ max: 1 }))])
  expect(committed.toSorted((a, b) => a - b)).toEqual(range(1, 50))
  expect([await failed(bench), await markers(bench)]).toEqual([[], []])
})

it.each(['drop-before', 'drop-after'])(
  'commits once through a cut at a commit (%s)',
  async (mode) => {
    const { bench, drain, committed } = await backlog(60)
    const proxy = await createCommitProxy({ target: bench.database.url })
    onTestFinished(() => proxy.close())
    const { struck } = proxy.arm({ mode, match: /take_event/, nth: 5 })
    await drain([bench.another({}, bench.database.pool({ connectionString: proxy.url }))])
    expect((await struck).committed).toBe(mode === 'drop-after')
    expect((await bench.rows('select key from runs order by 1')).map(({ key }) => key)).toEqual(
      range(1, 60),
    )
    expect(new Set(committed).size).toBe(committed.length)
    expect([await failed(bench), await markers(bench)]).toEqual([[], []])
  },
)

it("emits each event's signals before the next one runs, and gives it an empty context", async () => {
  const storage = new AsyncLocalStorage()
  const heard = { batches: 0, decided: 0 }
  const seen = []
  const { bench, drain, chained } = await backlog(50, (n) => {
    seen.push([heard.batches, heard.decided, storage.getStore()])
    storage.enterWith(n)
  })
  const { signals } = partsOf(bench.hookledger)
  signals.on('inbox.batch.finished', ({ events }) => void (heard.batches += events))
  signals.on('inbox.event.decided', () => void heard.decided++)
  await storage.run('the caller of start', drain)
  expect(chained).toContain(10)
  expect(seen).toEqual(range(0, 49).map((n) => [n, n, undefined]))
})

it('checks for a restore again after 100 ms', async () => {
  const incarnations = []
  const { bench, clock, drain, chained } = await backlog(50, async (n) => {
    incarnations[n] = (await bench.rows('table incarnations')).length
    if (n !== 10) return
    await bench.rows(`update incarnations set storage = 'before the restore'`)
    clock.aheadMs += 100
  })
  await drain()
  expect(chained).toContain(10)
  expect([incarnations[10], incarnations[11]]).toEqual([1, 2])
})

describe('a chain ends at the next commit', () => {
  it('after a stop', async () => {
    let stopped: Promise<unknown> | undefined
    const { bench, started, chained } = await backlog(50, (n) => {
      if (n === 10) stopped = bench.hookledger.stop()
    })
    await bench.hookledger.start({ loops: 1 })
    await until(async () => stopped !== undefined, Boolean)
    await stopped
    expect([started, chained.at(-1), await markers(bench)]).toEqual([range(1, 10), 10, []])
    expect(await bench.rows('table runs')).toHaveLength(10)
  })

  it('after the time budget', async () => {
    const spend = (n) => void (n === 10 && (clock.aheadMs += 150))
    const { bench, clock, chained } = await backlog(50, spend, { limits: { workBatch: 1 } })
    const done = await bench.hookledger.runOnce({ budgetMs: 150, checks: false })
    expect([done.events, chained.at(-1), await markers(bench)]).toEqual([10, 10, []])
  })

  it('if something waits for its pool', async () => {
    let served!: Promise<{ rows: object[] }>
    const { bench, started, chained } = await backlog(50, (n) => {
      if (n === 10)
        served = outsideTransaction(() => pool.query('select count(*)::int from public.runs'))
    })
    const pool = bench.database.pool({ max: 1 })
    // The worker's other loops also wait for the only connection, which would end the chain sooner.
    const { work } = await partsOf(bench.another({}, pool)).contexts()
    const scan = new Scan(work, undefined, true)
    while (started.length < 10)
      await scan.nextChain({ each: (batch) => batch(), mayGoOn: () => true })
    expect([(await served).rows, chained.at(-1)]).toEqual([[{ count: 10 }], 10])
  })

  it('after a second, so that it returns its connection', async () => {
    const { clock, drain, chained } = await backlog(
      60,
      (n) => void (n === 10 && (clock.aheadMs += 1000)),
    )
    await drain()
    expect([10, 11, 15].map((n) => chained.includes(n))).toEqual([true, false, true])
  })

  it('if a suspect must run alone', async () => {
    const { bench, clock, drain, started, chained } = await backlog(80, async (n) => {
      if (n !== 10) return
      const gate = vi.spyOn(Gate.prototype, 'alone')
      onTestFinished(() => gate.mockRestore())
      await bench.rows(`with gone as (delete from inbox_ready where event_key = 80 returning *)
        insert into inbox_suspects (event_key, received_on, attempts, overdue) select event_key, received_on, 0, false from gone`)
      // The next poll is due, and the chain's second is not over.
      clock.aheadMs += 500
      await until(async () => gate.mock.calls.length > 0, Boolean)
    })
    await drain()
    expect([chained.includes(10), started[10]]).toEqual([true, 80])
  })
})

describe("the app's pool", () => {
  const discard = (client) => void client.query('discard temp').catch(() => {})
  const resetting = {
    'resets it at a checkout': (open) => open().on('acquire', discard),
    'resets it at a release': (open) => open().on('release', (_, client) => discard(client)),
    'resets it in a wrapped listener': (open) =>
      open().on('release', (...args) => discard(args[1])),
    'uses it once': (open) => open({ maxUses: 1 }),
    'resets it in its own connect': (open) => {
      const pool = open()
      const connect = pool.connect.bind(pool)
      return Object.assign(pool, { connect: () => connect().then((each) => (discard(each), each)) })
    },
    'resets it in its own emit': (open) => {
      const pool = open()
      const original = pool.emit.bind(pool)
      const emit = (name, ...args) => (
        name === 'acquire' && discard(args[0]),
        original(name, ...args)
      )
      return Object.assign(pool, { emit })
    },
    'is a wrapper that resets it': (open) => {
      const pool = open().on('acquire', discard)
      return { connect: () => pool.connect(), on: pool.on.bind(pool) }
    },
    'is a wrapper that shows only its waiters': (open) => {
      const pool = open().on('acquire', discard)
      return { connect: () => pool.connect(), on: pool.on.bind(pool), waitingCount: 0 }
    },
  }

  it.each(Object.keys(resetting))('gets its connection after each event if it %s', async (name) => {
    const work = (_, { db }) => db.query('create temp table scratch ()')
    const { bench, drain } = await backlog(40, work, { limits: { maxAttempts: 1 } })
    await drain([bench.another({}, resetting[name](bench.database.pool))])
    expect(await failed(bench)).toEqual([])
  })

  it('has chains if it is joinable, or has other listeners', async () => {
    const { bench, drain, chained } = await backlog(40)
    await drain([bench.another({}, joinable(bench.database.pool().on('remove', () => {})))])
    expect(chained).toContain(10)
  })
})

it('lets now() grow with each turn of a oneAtATime key', async () => {
  const handler = { oneAtATime: ({ n }) => `key ${n % 5}` }
  const { bench, drain, chained } = await backlog(120, undefined, {
    handler,
  })
  await drain([bench.another({})], 3)
  expect(chained.length).toBeGreaterThan(0)
  expect(
    await bench.rows(`select count(*) as runs, count(*) filter (where began <= previous) as backwards
      from (select began, lag(began) over (partition by key % 5 order by ran) as previous from runs) r`),
  ).toEqual([{ runs: '120', backwards: '0' }])
})

it("keeps a late query and a callback out of the next event's transaction", async () => {
  let earlier
  const late = []
  const write = ({ db }) =>
    db.query('insert into public.runs (key) values (-1)').catch(({ code }) => late.push(code))
  const { bench, drain, chained } = await backlog(50, async (n, input) => {
    if (n === 10) input.onCommit(() => write((earlier = input)))
    if (n !== 11) return
    await until(async () => late.length === 1, Boolean)
    await write(earlier)
    try {
      earlier.onCommit(() => late.push('called'))
    } catch ({ code }) {
      late.push(code)
    }
  })
  await drain()
  expect(chained).toContain(11)
  expect(late).toEqual(Array(3).fill('HKL_TRANSACTION_CONTROL'))
  expect([await bench.rows('select from runs where key = -1'), await failed(bench)]).toEqual([
    [],
    [],
  ])
})

it('does not use a body that was erased after it was read ahead', async () => {
  const { bench, drain, started, chained } = await backlog(60, async (n) => {
    if (n !== 10) return
    // An erasure refuses a ready event, so this one leaves the list and is then retried.
    await bench.rows(`delete from inbox_ready where event_key = 12; delete from payloads where event_key = 12;
      insert into inbox_ready (event_key, received_on) select 12, received_on from inbox_ready limit 1`)
  })
  await drain()
  expect([chained.includes(11), started.includes(12)]).toEqual([true, false])
  expect(await failed(bench)).toEqual([{ key: 12, state: 'dead', attempts: 1 }])
})

it('shows a marked event as in work only once it is locked', async () => {
  const inWork = async (key) => (await eventRecord(bench.db, key, new Set())).head.in_work
  let seen
  const { bench, drain, chained } = await backlog(50, async (n) => {
    if (n === 10) seen = [await inWork('10'), await inWork('11')]
  })
  await drain()
  expect([chained.includes(10), seen]).toEqual([true, [true, false]])
})

it('wakes what waits for the orders of a chain, and keeps the events of each order in turn', async () => {
  const applied = []
  const apply = async ({ order, effect }) => void applied.push(`${order.id} ${effect.type}`)
  const { bench, drain } = await backlog(1, undefined, { workflows: [probeWorkflow({ apply })] })
  const take = vi.spyOn(Chain.prototype, 'take')
  onTestFinished(() => take.mockRestore())
  await bench.deliver(probe('note', { waits: 'late' }))
  await bench.work()
  for (const first of [1, 41]) {
    const pay = (n) => probe('pay', { order: `o${n}`, ...(n === 20 && { learns: 'late' }) })
    const orders = range(first, first + 39)
    await bench.deliver(
      ...orders.flatMap((n) => [pay(n), ...(n % 4 ? [] : [probe('refund', { order: `o${n}` })])]),
    )
  }
  await drain([bench.another({})], 4)
  expect(take.mock.results.filter(({ value }) => value).length).toBeGreaterThan(10)
  expect(await failed(bench)).toEqual([])
  expect(applied).toContain('o20 note')
  const refunded = range(1, 20).map((n) => `o${4 * n}`)
  const isInTurn = (id) => applied.indexOf(`${id} grant`) < applied.indexOf(`${id} refund`)
  expect(refunded.filter((id) => applied.includes(`${id} grant`) && isInTurn(id))).toEqual(refunded)
})
