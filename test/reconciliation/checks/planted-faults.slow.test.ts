/**
 * Measures the money checks on faults in the adapters' translation. To add one, give it a row in the last
 * table, and a history if none fits. Do not replace one that is missed: the results are in
 * docs/operations/reconciliation.md.
 */
import { describe, expect, onTestFinished, test } from 'vitest'
import { stripeBilling } from '../../../src/providers/stripe/billing/adapter.ts'
import { moneyFindingKinds } from '../../../src/reconciliation/checks/money/kinds.ts'
import { day, useStore, type Store } from '../../billing/store.ts'
import { mockLemonSqueezy, mockPaddle, mockPolar } from '../../providers/seller/mocks.ts'

const open = useStore()
const ago = (days: number) => Math.floor(Date.now() / 1000 - days * day)

/** The real adapter, with a fault in what it returns. */
function planted(adapter, { facts, route, read }) {
  return {
    ...adapter,
    sales: adapter.sales.map((real) => ({
      ...real,
      ...(facts && { facts: (event, fetched) => facts(real.facts(event, fetched)) }),
      ...(route && { route: (event) => route(real, event) }),
    })),
    subscriptions: {
      ...adapter.subscriptions,
      ...(read && { read: (...input) => read(adapter.subscriptions.read(...input)) }),
    },
  }
}

const inFacts = (change) => ({ facts: (facts) => ({ ...facts, ...change(facts) }) })
const inSale = (change) => inFacts(({ sale }) => sale && { sale: { ...sale, ...change(sale) } })
const inLines = (change) => inSale(({ lines }) => ({ lines: lines.flatMap(change) }))
const inEach = (list, change) =>
  inFacts((facts) => ({ [list]: facts[list]?.map((each) => ({ ...each, ...change(each) })) }))
const inSubscription = (change) => ({ read: (real) => ({ ...real, ...change(real) }) })

/** A customer of a simulated seller pays, and `then` happens. A seat gives 100 tokens, and a trial 7. */
const paid = (seller, right, then = (_seller, _bought) => {}, options = {}) => ({
  seller,
  right,
  ...options,
  *history({ seller, checkout }) {
    const bought = options.isTrial ? seller.startTrial(checkout) : seller.pay(checkout, false)
    yield
    then(seller, bought)
  },
})

/** The same for a Stripe subscription that started some days ago. */
const subscribed = (plan, days, right, then, options = {}) => ({
  right,
  ...options,
  *history({ store }) {
    const subscription = store.subscribe(plan, { start: ago(days) })
    yield
    yield* then(store.stripe, subscription.id, store.paymentOf(subscription))
  },
})

/** Each `yield` delivers the webhooks so far. `right` is what the customer has two days later. */
const histories = {
  stripeUpgrade: subscribed('solo', 16, { seats: 1, tokens: 2500 }, function* (stripe, id) {
    yield stripe.changeSubscription(id, { price: 'price_team', proration: 'invoice', elapsed: 0.5 })
  }),
  stripeUnpaid: subscribed('team', 45, { tokens: 4000 }, function* (stripe, id) {
    yield stripe.renewSubscription(id, { outcome: 'failed' })
    stripe.giveUpPayment(id, 'unpaid')
  }),
  stripeGrace: subscribed(
    'team',
    33,
    { seats: 1, tokens: 4000 },
    function* (stripe, id) {
      yield stripe.renewSubscription(id, { outcome: 'failed' })
    },
    { billing: { grace: { days: 14 } } },
  ),
  stripeRenewal: subscribed('team', 45, { seats: 1, tokens: 8000 }, function* (stripe, id) {
    yield stripe.renewSubscription(id, { outcome: 'paid' })
  }),
  stripeCancel: subscribed('team', 10, { seats: 1, tokens: 4000 }, function* (stripe, id) {
    yield stripe.cancelAtPeriodEnd(id)
  }),
  stripeReturns: subscribed(
    'team',
    10,
    { seats: 1, tokens: 3000 },
    function* (stripe, id, payment) {
      const { latest_invoice: invoice } = stripe.find('subscription', id)
      yield stripe.createCreditNote({ invoice, amount: 2000, refund: 1000 })
      const failing = stripe.refund({ ...payment, amount: 4000 })
      yield
      stripe.failRefund(failing.id)
    },
  ),
  stripePack: {
    right: { tokens: 500 },
    *history({ store }) {
      yield store.buy('pack')
    },
  },
  paddleSeats: paid(mockPaddle, { seats: 3, tokens: 300 }, (seller, { subscription }) =>
    seller.changeQuantity(subscription, 3, true),
  ),
  paddleUnpaidSeats: paid(mockPaddle, { seats: 1, tokens: 100 }, (seller, { subscription }) =>
    seller.changeQuantity(subscription, 5, false),
  ),
  paddleRefund: paid(mockPaddle, { seats: 1, tokens: 10 }, (seller, { sale }) =>
    seller.refund(sale, 900),
  ),
  paddleChargeback: paid(
    mockPaddle,
    { seats: 1 },
    (seller, { sale }) => seller.dispute(sale, 'lost'),
    { findings: ['refunded_but_running'] },
  ),
  paddleTrial: paid(mockPaddle, { seats: 1, tokens: 7 }, undefined, { isTrial: true }),
  paddleRenewal: paid(mockPaddle, { seats: 1, tokens: 200 }, (seller, { subscription }) =>
    seller.renew(subscription, true),
  ),
  polarSeats: paid(mockPolar, { seats: 3, tokens: 300 }, undefined, { quantity: 3 }),
  polarEnd: paid(mockPolar, { tokens: 100 }, (seller, { subscription }) =>
    seller.end(subscription),
  ),
  polarPause: paid(mockPolar, { seats: 1, tokens: 100 }, (seller, { subscription }) =>
    seller.pause(subscription),
  ),
  polarPendingRefund: paid(mockPolar, { seats: 1, tokens: 100 }, (seller, { sale }) =>
    seller.requestRefund(sale, 500),
  ),
  lemonStart: paid(mockLemonSqueezy, { seats: 1, tokens: 100 }),
  lemonCancel: paid(mockLemonSqueezy, { seats: 1, tokens: 100 }, (seller, { subscription }) =>
    seller.cancel(subscription),
  ),
  lemonSeats: paid(mockLemonSqueezy, { seats: 3, tokens: 300 }, (seller, { subscription }) =>
    seller.changeQuantity(subscription, 3, true),
  ),
  lemonRefund: paid(mockLemonSqueezy, { seats: 1, tokens: 50 }, (seller, { sale }) =>
    seller.refund(sale, 500),
  ),
  lemonTrial: paid(
    mockLemonSqueezy,
    { seats: 1, tokens: 107 },
    (seller, { subscription }) => seller.renew(subscription, true),
    { isTrial: true },
  ),
}

const dropCredit = inLines((line) => (line.share < 0 ? [] : line))
const ignoreRenewal = {
  route: (real, event) =>
    /subscription_(cycle|recurring)/.test(JSON.stringify(event))
      ? { names: [], ignore: 'it is no sale' }
      : real.route(event),
}

/** Each row: the fault's name, its history, the fault, what the customer then has, and the findings. */
const sets = {
  'the first blind set, for which the checks were extended afterward': [
    [
      'Stripe drops the credit for unused time',
      'stripeUpgrade',
      dropCredit,
      { seats: 1, tokens: 3000 },
      'record_differs',
    ],
    [
      'Stripe counts a proration as a whole period',
      'stripeUpgrade',
      inLines((line) => ({ ...line, share: Math.sign(line.share) })),
      { seats: 1, tokens: 4000 },
      'credits_differ',
    ],
    [
      'Stripe takes unpaid for active',
      'stripeUnpaid',
      inSubscription(({ status }) => status === 'unpaid' && { status: 'active' }),
      { seats: 1, tokens: 4000 },
      'access_unpaid record_differs',
    ],
    [
      'Paddle loses the sign of a returned item',
      'paddleSeats',
      inLines((line) => ({ ...line, share: Math.abs(line.share) })),
      { seats: 3, tokens: 500 },
      'credits_differ record_differs',
    ],
    [
      'Paddle takes a past-due transaction for paid',
      'paddleUnpaidSeats',
      inSubscription(({ bills }) => ({
        bills: bills?.map((bill) => ({ ...bill, status: 'paid' })),
      })),
      { seats: 5, tokens: 100 },
      'access_unpaid record_differs',
    ],
    [
      'Paddle reads a refund without its tax',
      'paddleRefund',
      inEach('refunds', ({ money, lines }) => ({
        money: { ...money, amount: (money.amount * 4n) / 5n },
        lines: lines?.map((line) => ({ ...line, amount: line.amount * 0.8 })),
      })),
      { seats: 1, tokens: 28 },
      'record_differs',
    ],
    [
      'Polar takes usage for the plan',
      'polarEnd',
      inLines(({ isUsage, ...line }) => (isUsage ? { ...line, quantity: 1 } : line)),
      { tokens: 200 },
      'record_differs',
    ],
    [
      "Polar ignores a subscription's seats",
      'polarSeats',
      inSubscription(({ items }) => ({ items: items.map((item) => ({ ...item, quantity: 1 })) })),
      { seats: 1, tokens: 300 },
      'quantity_differs record_differs',
    ],
    [
      'Polar gives a paused subscription no bills',
      'polarPause',
      inSubscription(() => ({ bills: undefined })),
      { tokens: 100 },
      'access_missing',
    ],
    [
      'Lemon Squeezy takes a scheduled cancellation for the end',
      'lemonCancel',
      inSubscription(({ endsAt }) => endsAt && { status: 'ended', endedAt: endsAt }),
      { tokens: 100 },
      'access_missing record_differs',
    ],
    [
      'Lemon Squeezy counts the initial invoice beside its order',
      'lemonStart',
      {
        route(real, event) {
          const attributes = { ...event.data.attributes, billing_reason: 'renewal' }
          return real.route({ ...event, data: { ...event.data, attributes } })
        },
      },
      { seats: 1, tokens: 200 },
      'record_differs',
    ],
    [
      'Lemon Squeezy takes the first paid month for the trial',
      'lemonTrial',
      inSale(({ lines }) => ({
        reason: 'trial',
        lines: lines.map((line) => ({ ...line, trial: true })),
      })),
      { seats: 1, tokens: 7 },
      'credits_differ record_differs',
    ],
  ],
  'faults that were written with the checks in view': [
    [
      'Stripe sells another price',
      'stripePack',
      inLines((line) => ({ ...line, ids: ['bundle'] })),
      { seats: 2, tokens: 100 },
      'record_differs',
    ],
    [
      'Stripe takes a failed refund for a pending one',
      'stripeReturns',
      inEach('refunds', ({ status }) => status === 'failed' && { status: 'pending' }),
      { seats: 1, tokens: 1000 },
      'record_differs',
    ],
    [
      'Stripe drops a scheduled cancellation',
      'stripeCancel',
      inSubscription(() => ({ endsAt: undefined })),
      { seats: 1, tokens: 4000 },
      'record_differs',
    ],
    [
      'Stripe starts the grace period a month early',
      'stripeGrace',
      inSubscription(() => ({ unpaidSince: new Date(ago(33) * 1000).toJSON() })),
      { tokens: 4000 },
      'access_missing',
    ],
    [
      'Stripe starts the grace period a month late',
      'stripeGrace',
      inSubscription(({ periodEnd }) => ({ unpaidSince: periodEnd })),
      { seats: 1, tokens: 4000 },
      'access_unpaid',
    ],
    [
      'Stripe ignores a renewal',
      'stripeRenewal',
      ignoreRenewal,
      { seats: 1, tokens: 4000 },
      'record_differs',
    ],
    [
      'Paddle ignores a renewal',
      'paddleRenewal',
      ignoreRenewal,
      { seats: 1, tokens: 100 },
      'record_differs',
    ],
    [
      'Paddle takes a chargeback for won',
      'paddleChargeback',
      inEach('disputes', () => ({ status: 'won' })),
      { seats: 1, tokens: 100 },
      'record_differs',
    ],
    [
      'Paddle takes a trial for a paid period',
      'paddleTrial',
      inLines((line) => ({ ...line, trial: false })),
      { seats: 1, tokens: 100 },
      'record_differs',
    ],
    [
      'Polar takes a pending refund for a successful one',
      'polarPendingRefund',
      inEach('refunds', () => ({ status: 'succeeded' })),
      { seats: 1, tokens: 50 },
      'record_differs',
    ],
    [
      'Polar takes a plan for a purchase',
      'polarEnd',
      inLines((line) => ({ ...line, recurring: false })),
      { seats: 1, tokens: 100 },
      'record_differs record_differs',
    ],
    [
      'Polar takes an active subscription for one that never started',
      'polarSeats',
      inSubscription(() => ({ status: 'pending' })),
      { tokens: 300 },
      'record_differs',
    ],
    [
      'Lemon Squeezy drops the credit for unused time',
      'lemonSeats',
      dropCredit,
      { seats: 3, tokens: 399 },
      'record_differs',
    ],
    [
      'Lemon Squeezy reads a total in another unit',
      'lemonRefund',
      inSale(({ total }) => ({ total: { ...total, amount: total.amount * 100n } })),
      { seats: 1, tokens: 100 },
      'record_differs',
    ],
  ],
}

async function openSeller({ seller: mock, quantity, billing }, fault) {
  const seller = await mock()
  const credits = { tokens: { amount: 100, trial: 7 } }
  const team = { ids: { shop: seller.ids.monthly }, entitlements: { seats: 1 }, credits }
  const store = await open({
    sources: { shop: { ...seller.source, billing: planted(seller.source.billing, fault) } },
    billing: { products: { team }, grace: { days: 0 }, ...billing },
  })
  const { id: checkout } = await store.billing.checkout({
    subject: 'ada',
    product: 'team',
    quantity,
    successUrl: 'https://app.example/paid',
  })
  return { store, seller, checkout }
}

async function twoDaysLater({ bench }: Store) {
  await bench.rows(`select advance_billing_clock(${2 * day * 1000})`)
  onTestFinished(async () => {
    await bench.rows(`create or replace function billing_time(moment timestamptz default now())
      returns timestamptz language sql stable parallel safe return moment`)
  })
}

async function play(scene, fault) {
  const world = scene.seller
    ? await openSeller(scene, fault)
    : { store: await open({ adapter: planted(stripeBilling, fault), billing: scene.billing }) }
  const { store, seller } = world
  const history = scene.history(world)
  for (let isOver = false; !isOver;) {
    isOver = history.next().done
    for (const { headers, body } of seller?.takeDeliveries() ?? []) {
      await store.hookledger.ingest({ source: 'shop', headers, rawBody: Buffer.from(body) })
      await store.deliver()
    }
    await store.deliver()
  }
  await twoDaysLater(store)
  await store.reconcile()
  return { holdings: await store.holdings(), findings: await store.findings() }
}

test.each(Object.entries(histories))('without a fault, %s raises no alarm', async (_, scene) => {
  expect(await play(scene, {})).toEqual({ holdings: scene.right, findings: scene.findings ?? [] })
})

describe.each(Object.entries(sets))('%s', (_, faults) => {
  test.each(faults)('%s', async (_, history, fault, wrong, reported) => {
    const { holdings, findings } = await play(histories[history], fault)
    const kinds = findings.filter((kind) => moneyFindingKinds.includes(kind)).join(' ')
    expect({ holdings, kinds }).toEqual({ holdings: wrong, kinds: reported })
  })
})
