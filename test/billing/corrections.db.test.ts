// @module-tag slow
// @module-tag isolated
import { expect, onTestFinished, test, vi } from 'vitest'
import { mergeSubjects } from '../../src/library/calls/subjects/subjects.ts'
import { run } from '../cli/memory-world.ts'
import { products, useStore } from './store.ts'

const open = useStore()
const by = { reason: 'ticket 7', actor: 'grace' }
const tokens = (key, amount, subject = 'ada') => ({ subject, credit: 'tokens', key, amount })
const both = (store) => Promise.all([store.holdings('ada'), store.holdings('bob')])

async function expectSound(store) {
  await store.reconcile()
  expect((await store.findings()).filter((kind) => kind !== 'refunded_but_running')).toEqual([])
  expect(await store.failedChecks()).toEqual([])
}

test('takes credits back once, from the newest grant, and never held or free ones', async () => {
  const free = { unless: ['pro'], credits: { tokens: { amount: 100, every: 'month' } } }
  const store = await open({ billing: { free } })
  const { billing } = store
  const pack = store.buy('pack')
  await store.deliver()
  await billing.grantCredits({ ...tokens('typo', 5000), ...by })
  await billing.reserve(tokens('job', 150))
  const request = { ...tokens('t-7', 5000), ...by }
  expect(await billing.previewTakeBack(request)).toEqual({ balance: 450, replayed: false })
  expect(await billing.balance('ada', 'tokens')).toBe(5450)
  const results = await Promise.all([1, 2].map(() => billing.takeBackCredits(request)))
  expect(results.map(({ replayed }) => replayed).sort()).toEqual([false, true])
  await expect(billing.takeBackCredits({ ...request, amount: 1 })).rejects.toMatchObject({
    code: 'HKL_CREDIT_KEY',
  })
  await billing.settle(tokens('job', 0))
  for (const call of [billing.previewTakeBack, billing.takeBackCredits])
    await expect(call({ ...tokens('more', 501), ...by })).rejects.toThrow('only 500 tokens')
  await expect(billing.takeBackCredits({ ...request, reason: ' ' })).rejects.toThrow('reason')
  store.stripe.refund(pack)
  expect(await store.settled()).toEqual({ tokens: 100 })
  expect(
    await store.bench.rows(`select amount, reason, actor from credit_history where kind = 'spend'`),
  ).toEqual([{ amount: '-5000', ...by }])
  await expectSound(store)
})

test('renewals, refunds and actions follow a moved subscription, and nothing else does', async () => {
  const store = await open()
  const { billing } = store
  const subscription = store.subscribe('team', { quantity: 2 })
  const { id, customer } = subscription
  await store.link(customer, 'ada')
  await store.deliver()
  await billing.spend(tokens('work', 3000))
  store.buy('bundle')
  await store.deliver()
  const request = { subscription: id, to: 'bob', ...by }
  await billing.reserve(tokens('job', 200))
  await expect(billing.moveSubscription(request)).rejects.toThrow('holds these credits')
  await billing.settle(tokens('job', 0))
  const preview = await billing.previewMove(request)
  expect(preview).toMatchObject({ from: 'ada', customer, credits: [{ amount: 5000 }] })
  expect(await both(store)).toEqual([{ seats: 4, tokens: 5100 }, {}])
  const results = await Promise.all([1, 2].map(() => billing.moveSubscription(request)))
  expect(results.filter(({ replayed }) => !replayed)).toEqual([preview])
  const stays = { seats: 2, tokens: 100 }
  expect(await both(store)).toEqual([stays, { seats: 2, tokens: 5000 }])
  await expectSound(store)

  store.stripe.refund({ ...store.paymentOf(subscription), amount: 4000 })
  store.stripe.renewSubscription(id)
  await store.deliver()
  expect(await both(store)).toEqual([stays, { seats: 2, tokens: 11_000 }])
  await expect(billing.cancel({ subject: 'ada', key: 'c' })).rejects.toThrow('no running')
  expect(await billing.change({ subject: 'bob', key: 'more', quantity: 3 })).toMatchObject({
    status: 'done',
  })
  await store.deliver()
  const { tokens: moved } = await store.holdings('bob')
  await billing.moveSubscription({ ...request, to: 'ada' })
  expect(await both(store)).toEqual([{ seats: 5, tokens: moved + 100 }, {}])
  expect(
    await store.column(`select reason from operator_acts where act = 'subscription move'`),
  ).toEqual([by.reason, by.reason])
  await expectSound(store)
})

test('the old subject owes a refunded invoice whose credits stayed behind', async () => {
  const store = await open()
  const subscription = store.subscribe('solo')
  const first = store.paymentOf(subscription)
  await store.deliver()
  await store.billing.spend(tokens('work', 1000))
  store.stripe.refund({ ...first, amount: 500 })
  await store.deliver()
  await store.billing.moveSubscription({ subscription: subscription.id, to: 'bob', ...by })
  store.stripe.refund({ ...first, amount: 500 })
  store.stripe.renewSubscription(subscription.id)
  await store.deliver()
  const balances = ['ada', 'bob'].map((subject) => store.billing.balance(subject, 'tokens'))
  expect(await Promise.all(balances)).toEqual([-500, 1000])
  expect(await store.failedChecks()).toEqual([])
})

const states = {
  trialing: (store) => store.subscribe('solo', { trialDays: 7 }),
  yearly: (store) => store.subscribe('annual'),
  ...Object.fromEntries(
    Object.entries({
      'past due': (stripe, { id }) => stripe.renewSubscription(id, { outcome: 'failed' }),
      paused: (stripe, { id }) => stripe.pauseCollection(id, 'void'),
      ending: (stripe, { id }) => stripe.cancelAtPeriodEnd(id),
      ended: (stripe, { id }) => stripe.cancelSubscription(id),
      disputed: (stripe, _, payment) => stripe.openDispute(payment),
      'partly refunded': (stripe, _, payment) => stripe.refund({ ...payment, amount: 100 }),
      downgraded: (stripe, { id }) =>
        stripe.changeSubscription(id, { quantity: 1, proration: 'invoice', elapsed: 0.5 }),
    }).map(([name, change]) => [
      name,
      (store) => {
        const subscription = store.subscribe('team', { quantity: 2 })
        change(store.stripe, subscription, store.paymentOf(subscription))
        return subscription
      },
    ]),
  ),
}

test('a move changes only the subject, in every state and after a merge', async () => {
  const store = await open({ billing: { products, pausedBy: ['void'] } })
  const subscribe = store.subscribe.bind(store)
  const held = async (subject) => [
    await store.hookledger.entitlements(subject),
    await store.bench.rows(
      `select balance, frozen, upcoming from credit_balances
      where subject = '${subject}' and (balance, frozen, upcoming) <> (0, 0, 0)`,
    ),
  ]
  const ids = Object.entries(states).map(([name, create]) => {
    store.subscribe = (price, input) =>
      subscribe(price, { ...input, metadata: { hookledger: `app:${name}` } })
    return [name, create(store).id]
  })
  await store.deliver()
  const { db } = store.bench
  await db.transaction((tx) => mergeSubjects(db, tx, { from: 'ending', into: 'merged', ...by }))
  for (const [name, subscription] of ids) {
    const from = name === 'ending' ? 'merged' : name
    const before = await held(from)
    expect(before.flat()).not.toEqual([])
    await store.billing.moveSubscription({ subscription, to: `new ${name}`, ...by })
    expect([await held(from), await held(`new ${name}`)], name).toEqual([[[], []], before])
  }
  await expectSound(store)
})

test('a renewal that is being decided goes to the new subject', async () => {
  let onPaid = async () => {}
  const store = await open({ billing: { inTransaction: { paid: () => onPaid() } } })
  const [{ id, customer }, to] = [store.subscribe('solo'), 'bob']
  store.subscribe('annual', { customer })
  await store.link(customer, 'ada')
  await store.deliver()
  let release
  const released = new Promise((resolve) => (release = resolve))
  const entered = new Promise((resolve) => (onPaid = () => (resolve(), released)))
  store.stripe.renewSubscription(id)
  const delivered = store.deliver()
  await entered
  const moved = store.billing.moveSubscription({ subscription: id, to, ...by })
  const modes = `select mode from pg_locks join pg_stat_activity using (pid)
    where datname = current_database() and relation = 'orders'::regclass`
  await expect.poll(() => store.column(modes), { interval: 10 }).toContain('ExclusiveLock')
  release()
  // The customer stays, because Ada's other subscription needs it.
  expect(await moved).toMatchObject({ customer: null })
  await delivered
  expect(await both(store)).toEqual([{ tokens: 10 }, { pro: 1, tokens: 2000 }])
})

test('the commands preview, need a reason, and are safe twice', async () => {
  const store = await open()
  const { id } = store.subscribe('solo')
  store.subscribe('solo', { metadata: { hookledger: 'app:eve' } })
  await store.deliver()
  vi.stubEnv('BILLING_TEST_API_BASE', store.url)
  onTestFinished(() => void vi.unstubAllEnvs())
  const cli = async (line) => {
    const { code, stdout, stderr } = await run(
      [...line.split(' '), '--config', 'test/billing/import.config.ts'],
      { variables: { DATABASE_URL: store.bench.database.url, USER: 'grace' } },
    )
    return `${code} ${stdout}${stderr}`
  }
  for (const [line, expected] of [
    ['credits take-back ada tokens 300', /^0 Would take 300 tokens .* would have 700/],
    ['credits take-back ada tokens 300 --apply --reason typo', /^2 .*--key is missing/],
    ['credits take-back ada tokens 300 --apply --reason typo --key k', /^0 Took .* now has 700/],
    ['credits take-back ada tokens 300 --apply --reason typo --key k', /^0 Key k was used/],
    ['credits take-back ada tokens 701', /^1 .*only 700/],
    [`billing move ${id} bob`, /^0 Would move .* with 700 tokens[^]*"bob" is new/],
    [`billing move ${id} eve`, /^0 Would move [^]*eve also has this plan in sub_/],
    [`billing move ${id} bob --apply`, /^2 .*--reason is missing/],
    [`billing move ${id} user:undefined`, /^2 .*missing value/],
    ['billing move sub_none bob', /^1 .*no such subscription/],
    [`billing move ${id} bob --apply --reason typo`, /^0 Moved/],
    [`billing move ${id} bob --apply --reason typo`, /^0 .*already belongs to bob/],
    ['billing import --finish --apply', /^2 .*need --rows/],
    ['billing import --rows a.csv --link', /^2 .*excludes --link/],
    ['billing import --rows a.csv --finish', /^2 .*needs --apply/],
    ['billing import --rows missing.csv', /^2 [^]*missing.csv cannot be read/],
  ])
    expect(await cli(line)).toMatch(expected)
  expect(await both(store)).toEqual([{}, { pro: 1, tokens: 700 }])
  // Only the check for a second subscription reads this column.
  await store.bench.rows('alter table orders rename opened_at to hidden')
  expect(await cli(`billing move ${id} ada`)).not.toMatch(/^0 /)
  expect(await cli(`billing move ${id} ada --apply --reason undo`)).toMatch(
    /^0 Moved[^]*the check for a second subscription/,
  )
  await store.bench.rows('alter table orders rename hidden to opened_at')
  expect(await both(store)).toEqual([{ pro: 1, tokens: 700 }, {}])
})
