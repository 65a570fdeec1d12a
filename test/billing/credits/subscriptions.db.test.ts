// @module-tag slow
/** Credits and usage when their subscription is billed late, extended, moved, or decided by an older catalogue. */
import { expect, it } from 'vitest'
import { day, products, useUsageShop } from '../usage/shop.ts'

const open = useUsageShop()
const tokens = { subject: 'ada', credit: 'tokens' }
const by = { reason: 'asked', actor: 'grace' }

function plans(expires?, more = {}) {
  const plan = (id, amount) => ({
    ids: { stripe: id },
    group: 'plan',
    credits: { tokens: { amount, expires, trial: 50 } },
  })
  return {
    billing: {
      products: { solo: plan('solo', 1000), team: plan('team', 4000), events: products.events },
      ...more,
    },
  }
}

it.each([
  ['renewal', 1000, [{ product: 'team' }], 5500],
  ['period', 1, [{ product: 'team' }], 5500],
  ['renewal', 1000, [{ quantity: 2 }, { quantity: 3 }], 4000],
  ['renewal', 1, [{ product: 'team' }, { product: 'solo' }], 1000],
])(
  'grants what a renewal charges for half a past period (%s, %i spent, %j)',
  async (expires, amount, changes, balance) => {
    const shop = await open(plans(expires, { grace: { days: 0 } }))
    const made = await shop.subscribe()
    await shop.billing.spend({ ...tokens, amount, key: 'work' })
    await shop.skip((Date.parse(shop.periodOf(made).periodEnd) - shop.store.clockMs) / 2)
    for (const [key, change] of changes.entries())
      await shop.billing.change({
        subject: 'ada',
        key: `${key}`,
        prorate: 'next_invoice',
        ...change,
      })
    await shop.closePeriod(made)
    await shop.skip(10 * day)
    expect(await shop.billing.balance('ada', 'tokens')).toBeCloseTo(balance, -1)
    await shop.store.hookledger.reconcile()
    expect([await shop.store.findings(), await shop.store.failedChecks()]).toEqual([[], []])
    shop.stripe.refund(shop.store.paymentOf(shop.stripe.find('subscription', made.id)))
    await shop.store.deliver()
    expect(await shop.billing.balance('ada', 'tokens')).toBe(0)
  },
)

it.each([
  ['renewal', 'in time', 50],
  ['period', 'late', 50],
  [{ days: 10 }, 'in time', 0],
])(
  'follows an extended trial with expires: %j if its invoice arrives %s',
  async (expires, when, left) => {
    const shop = await open(plans(expires))
    const { id, trial_end } = shop.store.subscribe('solo', { trialDays: 7 })
    const late = when === 'late' ? shop.store.take(/^invoice/) : []
    await shop.store.deliver()
    shop.stripe.changeSubscription(id, { trialEnd: trial_end + 14 * 86_400 })
    await shop.store.deliver()
    await shop.store.deliver(late)
    await shop.skip(20 * day)
    expect(await shop.billing.balance('ada', 'tokens')).toBe(left)
    await shop.skip(5 * day)
    expect(await shop.billing.balance('ada', 'tokens')).toBe(0)
  },
)

it.each(['ada', 'team'])('keeps keys over two moves, with unspend by %s', async (subject) => {
  const shop = await open(plans())
  const { billing, store } = shop
  const made = await shop.subscribe()
  const job = { ...tokens, key: 'job' }
  await billing.spend({ ...job, amount: 400 })
  await shop.report(30, { key: 'job' })
  for (const to of ['bob', 'team'])
    await billing.moveSubscription({ subscription: made.id, to, ...by })
  const retries = [1, 2, 3].map(() => billing.spend({ ...job, subject: 'team', amount: 400 }))
  for (const each of await Promise.all(retries))
    expect(each).toEqual({ ok: true, replayed: true, balance: 600 })
  expect(await shop.report(30, { subject: 'team', key: 'job' })).toMatchObject({
    replayed: true,
    used: 30,
  })
  // What the old subject reports afterwards has nothing to do with the subscription.
  await shop.report(5, { key: 'next' })
  expect(await shop.report(5, { subject: 'team', key: 'next' })).toMatchObject({
    replayed: false,
    used: 35,
  })
  const balances = () =>
    Promise.all(['ada', 'bob', 'team'].map((each) => billing.balance(each, 'tokens')))
  for (const each of [subject, 'ada', 'team']) {
    await billing.unspend({ ...job, subject: each })
    expect(await balances()).toEqual([0, 0, 1000])
  }
  shop.stripe.refund(store.paymentOf(made))
  await store.deliver()
  expect([await balances(), await store.failedChecks()]).toEqual([[0, 0, 0], []])
})

it('replays a settled hold after a move, unless its amount shows another job', async () => {
  const shop = await open(plans())
  const { billing } = shop
  const { id } = await shop.subscribe()
  const work = async (subject, amount) => [
    await billing.reserve({ ...tokens, subject, key: 'job', amount }),
    await billing.settle({ ...tokens, subject, key: 'job', amount: 300 }),
  ]
  await work('ada', 400)
  await billing.moveSubscription({ subscription: id, to: 'team', ...by })
  expect(await work('team', 400)).toMatchObject(Array(2).fill({ replayed: true, balance: 700 }))
  expect(await work('team', 500)).toMatchObject([{ balance: 200 }, { balance: 400 }])
})

it.each([
  ['renewal', 'succeeded', 1000],
  ['period', 'succeeded', 1000],
  ['period', 'failed', 0],
])('keeps what is left (%s) until a slow debit has %s', async (expires, outcome, balance) => {
  const shop = await open(plans(expires))
  const { billing, stripe, store } = shop
  const made = await shop.subscribe()
  await billing.spend({ ...tokens, amount: 400, key: 'work' })
  stripe.setCard(made.customer, 'debits')
  await shop.closePeriod(made)
  await shop.skip(2 * day)
  await store.reconcile()
  await shop.skip(6 * day)
  await billing.moveSubscription({ subscription: made.id, to: 'team', ...by })
  expect(await billing.balance('team', 'tokens')).toBe(600)
  stripe.settleDebit(stripe.find('subscription', made.id).latest_invoice, outcome)
  await store.deliver()
  expect([await billing.balance('team', 'tokens'), await store.failedChecks()]).toEqual([
    balance,
    [],
  ])
})

it.each([
  [{ product: 'team' }, 1500],
  [{ quantity: 3 }, 1000],
])('grants what a final invoice charges for half a past period (%j)', async (change, balance) => {
  const shop = await open(plans('period', { grace: { days: 0 } }))
  const made = await shop.subscribe()
  await shop.skip((Date.parse(shop.periodOf(made).periodEnd) - shop.store.clockMs) / 2)
  await shop.billing.change({ subject: 'ada', key: 'up', prorate: 'next_invoice', ...change })
  await shop.billing.cancel({ subject: 'ada', key: 'end' })
  await shop.closePeriod(made)
  await shop.skip(10 * day)
  expect(await shop.billing.balance('ada', 'tokens')).toBeCloseTo(balance, -1)
  await shop.skip(10 * day)
  expect([await shop.billing.balance('ada', 'tokens'), await shop.reconciled()]).toEqual([0, []])
})

const { meter: _, ...unmetered } = products.events

it.each([
  [{}, 0],
  [{ minutes: products.minutes }, 0],
  [{}, 20],
])(
  'bills usage although an older catalogue decides (%j, %i minutes after the deploy)',
  async (more, minutes) => {
    const shop = await open({
      billing: { products: { solo: products.solo, events: unmetered, ...more } },
    })
    const old = shop.store.hookledger
    await shop.store.deploy({ billing: { products } })
    await shop.store
      .column(`update workflow_versions set seen_at = seen_at - interval '${minutes} minutes',
      last_registered_at = last_registered_at - interval '${minutes} minutes'`)
    await old.runOnce({ budgetMs: 60_000, checks: false })
    const made = shop.store.subscribe('solo', { more: [{ price: 'price_events' }] })
    await shop.store.link(String(made.customer), 'ada')
    await shop.store.receive(shop.store.take())
    await shop.store.work(old)
    expect(await shop.report(40)).toMatchObject({ billable: true })
    await shop.closePeriod(made)
    expect([shop.invoiced(), await shop.reconciled()]).toEqual([40, []])
  },
)

const unlisted = { solo: { ...products.solo, with: [] } }

it.each([
  ['without its meter', { ...products, events: unmetered }],
  ['without its metered product', unlisted],
])(
  'opens a subscription that was recorded %s, and reports the units until then',
  async (_, earlier) => {
    const shop = await open()
    await shop.report(7)
    await shop.store.deploy({ billing: { products: earlier, sharedAccount: true } })
    const made = await shop.subscribe()
    await shop.store.deploy({
      billing: { products: { solo: products.solo, events: products.events } },
    })
    expect(await shop.report(40)).toMatchObject({ billable: false })
    const { jobs } = await shop.store.parts.runOnceParts()
    const job = jobs.find(({ name }) => name === 'meters')
    expect(await shop.store.column(`select ${job.condition}`)).toEqual([true])
    expect([await job.turn(Infinity), await job.turn(Infinity)]).toEqual([true, false])
    await shop.store.deliver()
    expect(await shop.report(5)).toMatchObject({ billable: true })
    expect(await shop.reconciled()).toMatchObject([
      { kind: 'usage_withheld', evidence: { units: '40' } },
    ])
    await shop.closePeriod(made)
    expect(shop.invoiced()).toBe(5)
  },
)
