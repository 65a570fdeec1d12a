// @module-tag slow
/** An erasure reads the whole history, and must not stall the app meanwhile. */
import { expect, test } from 'vitest'
import { useStore } from '../../../billing/store.ts'

const open = useStore()
const by = { reason: 'account deleted', actor: 'test' }
const tag = (subject) => ({ metadata: { hookledger: `app:${subject}` } })

/** The search reads `table`, which `work` does not need. So its lock stands for a long history. */
async function whileSearchesWait(store, table, work) {
  const blocker = await store.bench.pool.connect()
  try {
    await blocker.query(`begin; lock table ${table}`)
    return await work()
  } finally {
    await blocker.query('commit')
    blocker.release()
  }
}

test('many erasures at once take one connection, and each is done', async () => {
  const store = await open()
  const subjects = Array.from({ length: 12 }, (_, n) => `user:${n}`)
  for (const subject of subjects) store.buy('pack', tag(subject))
  await store.deliver()
  const searches = () =>
    store.column(
      `select 1 from pg_stat_activity where datname = current_database() and wait_event = 'relation'`,
    )
  const erasures = await whileSearchesWait(store, 'erasure_requests', async () => {
    const started = subjects.map((subject) => store.hookledger.erase({ subject, ...by }))
    await expect.poll(searches).not.toEqual([])
    store.buy('pack', tag('user:other'))
    expect(await store.settled('user:other')).toEqual({ tokens: 500 })
    expect(await searches()).toEqual([1])
    return started
  })
  expect(await Promise.all(erasures)).toEqual(subjects.map(() => ({ status: 'done' })))
  expect(await store.column('select 1 from erasures')).toHaveLength(12)
})

test('`wait: false` makes the same refusals without a search, and a worker erases', async () => {
  const store = await open()
  store.subscribe('solo', tag('user:subscriber'))
  store.buy('pack', tag('user:guest'))
  await store.deliver()
  const tx = await store.bench.pool.connect()
  await tx.query('begin')
  await store.hookledger.mergeSubjects(tx, { from: 'user:guest', into: 'user:buyer', ...by })
  await tx.query('commit')
  tx.release()
  const erase = (subject, wait = false) =>
    store.hookledger.erase({ subject, ...by, wait }).then(
      ({ status }) => status,
      ({ code }) => code,
    )
  await whileSearchesWait(store, 'operator_acts', async () => {
    expect(await erase('user:subscriber')).toBe('HKL_BILLING_SUBSCRIBED')
    expect(await erase('user:guest')).toBe('HKL_ERASE_INVALID')
    expect(await erase('user:buyer', 'no')).toBe('HKL_ERASE_INVALID')
    expect([await erase('user:buyer'), await erase('user:unknown')]).toEqual(['pending', 'pending'])
  })
  while (!(await store.hookledger.runOnce({ budgetMs: 30_000, checks: false })).idle);
  expect(
    await store.column(`select place from erasure_scan('{user:buyer,user:guest,user:unknown}')`),
  ).toEqual([])
  expect(await store.column('select 1 from erasures')).toEqual([1])
})

test.each([
  ['user:1001', 'user:1001'],
  ['email:ada@example.com', 'ADA%40example.com'],
])(
  'the search for %s continues after every range, and misses nothing',
  async (subject, spelling) => {
    const store = await open()
    store.buy('pack', tag(subject))
    await store.deliver()
    await store.column(`with events as (
      insert into inbox_events (source_id, event_id, event_type, body_sha256, body_bytes)
      select (select min(source_id) from sources), 'other_' || n, 'other', '', 0 from generate_series(1, 15000) n returning event_key)
    insert into payloads select event_key, current_date,
      convert_to(rpad(case when event_key % 1000 = 0 then '${spelling}' else '' end, 200), 'UTF8') from events`)
    await store.hookledger.erase({ subject, ...by, wait: false })
    const step = () =>
      store.column(`update erasure_requests set search = s.progress
      from erasure_search('${subject}', '{}', 'asked', '-infinity') s where s.progress is not null returning s.progress`)
    const reached = []
    for (let [progress] = await step(); progress; [progress] = await step())
      if (progress.mentions) reached.push(progress.mentions.last_event)
    expect(reached.slice(0, 3)).toEqual([5000, 9000, 13_000])

    store.buy('pack', tag(subject))
    await store.deliver()
    while (
      (await store.column(`select finish_erasure('${subject}') from erasure_requests`)).length > 0
    );
    expect(
      await store.column(`select place from erasure_scan('{${subject},${spelling}}')`),
    ).toEqual([])
    expect(await store.column('select count(*)::integer from payloads')).toEqual([14_985])
  },
)

test('the scan for an address starts over after its table was rewritten', async () => {
  const store = await open()
  const subject = 'email:ada@example.com'
  store.buy('pack', tag(subject))
  await store.deliver()
  await store.hookledger.erase({ subject, ...by, wait: false })
  const step = () =>
    store.column(`update erasure_requests set search = s.progress from erasure_search('${subject}', '{}', 'asked', '-infinity') s
      returning (s.progress ->> 'relation')::oid::regclass::text`)
  const [first, second] = [await step(), await step()]
  expect(second).not.toEqual(first)
  await store.bench.rows(`vacuum full ${second[0]}`)
  expect(await step()).toEqual(first)
})

test('the search crosses the gap that a restore leaves in the ids of attempts', async () => {
  const store = await open()
  for (const _ of [1, 2]) {
    store.buy('pack', tag('user:1001'))
    await store.deliver()
    await store.parts.fence().declare(new Date(Date.now() - 1000), by)
  }
  await store.bench.rows(`begin; set local session_replication_role = replica;
    update outbox_answers set error = 'user:1001 was refused'; commit`)
  await store.hookledger.erase({ subject: 'user:1001', ...by, wait: false })
  for (let steps = 0; steps < 15; steps++) await store.column(`select finish_erasure('user:1001')`)
  expect(await store.column(`select place from erasure_scan('{user:1001}')`)).toEqual([])
})

test('a request that spells the address in another case ends with its erasure', async () => {
  const store = await open()
  store.buy('pack', tag('email:ada@example.com'))
  await store.deliver()
  await store.hookledger.erase({ subject: 'email:Ada@Example.com', ...by, wait: false })
  const step = async () => {
    await store.column(`select finish_erasure('email:Ada@Example.com')`)
    return store.column('select 1 from erasures')
  }
  await expect.poll(step).toEqual([1])
  expect(await store.column('select subject from erasure_requests')).toEqual([])
})
