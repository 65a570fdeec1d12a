// @module-tag long
/**
 * Measures the money checks on faults in the adapters' translation. To add one, give it a row in the last
 * table, and a history in planted-histories.ts if none fits. Do not replace one that is missed.
 *
 * The checks report all 26 faults for which they were written, and all 12 that were chosen without reading them. A
 * model chose every fault, and the sample is small.
 *
 * Each fault has a short history on a simulated provider, which is reconciled two days later and
 * must open a finding. The same histories without a fault must give the right access and credits,
 * and open none.
 *
 * Three faults per provider were chosen without reading the checks. They misread quantities, a
 * proration, a period, a product, items, refunds, a chargeback, a status and the kind of a sale.
 * Eight of them open only `record_differs`, which needs the provider's stored bodies. The sample
 * has no fault in the buyer or in an ignored event, and three of the twelve resemble faults for
 * which the checks were written.
 */
import { describe, expect, onTestFinished, test } from 'vitest'
import { stripeBilling } from '../../../src/providers/stripe/billing/adapter.ts'
import { moneyFindingKinds } from '../../../src/billing/checks/money/kinds.ts'
import { day, useStore, type Store } from '../store.ts'
import { ago, histories } from './planted-histories.ts'

const open = useStore()

/** The real adapter, with a fault in what it returns. */
function planted(adapter, { facts, gather, route, read }) {
  return {
    ...adapter,
    sales: adapter.sales.map((real) => ({
      ...real,
      ...(facts && { facts: (event, fetched) => facts(real.facts(event, fetched)) }),
      ...(gather && real.gather && { gather: (input) => real.gather(input).then(gather) }),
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
/** An adapter reads the lines of sales and bills with one function, so a mistake there is in both. */
const inAllLines = (change) => ({
  ...inLines(change),
  ...inSubscription(({ bills }) => ({
    bills: bills?.map((bill) => ({ ...bill, lines: bill.lines.flatMap(change) })),
  })),
})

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
  'the second blind set, chosen after the checks were finished': [
    [
      "Stripe ignores a Checkout line's quantity",
      'stripePacks',
      inLines((line) => ({ ...line, quantity: 1 })),
      { tokens: 500 },
      'credits_differ record_differs',
    ],
    [
      'Stripe takes a failed refund for a successful one',
      'stripeFailedRefund',
      inEach('refunds', ({ status }) => status === 'failed' && { status: 'succeeded' }),
      {},
      'record_differs',
    ],
    [
      'Stripe gives a renewal the period that has just ended',
      'stripeExpiring',
      inAllLines((line) => {
        const previous = { start: new Date(ago(45) * 1000).toJSON(), end: line.period.start }
        return Date.parse(line.period.end) > Date.now() ? { ...line, period: previous } : line
      }),
      { seats: 1, tokens: 4000 },
      'record_differs',
    ],
    [
      'Paddle leaves a reversed chargeback lost',
      'paddleReversal',
      inEach('disputes', () => ({ status: 'lost' })),
      {},
      'record_differs',
    ],
    [
      'Paddle reads the proration rate as the used part',
      'paddleUpgrade',
      inAllLines((line) =>
        line.share === 1 ? line : { ...line, share: Math.sign(line.share) - line.share },
      ),
      { support: 1, tokens: 200 },
      'record_differs',
    ],
    [
      "Paddle reads only a subscription's first item",
      'paddleAddOn',
      inSubscription(({ items }) => ({ items: items.slice(0, 1) })),
      { seats: 1, tokens: 600 },
      'quantity_differs record_differs',
    ],
    [
      'Polar sells the plan once for its flat price and once for its seats',
      'polarBaseFee',
      inAllLines((line) => [
        { ...line, quantity: 1, amount: 400, unitAmount: 400 },
        { ...line, id: 'seats', amount: 2400, unitAmount: 800 },
      ]),
      { seats: 3, tokens: 400 },
      'quantity_differs record_differs',
    ],
    [
      'Polar reads a seat change as the new total',
      'polarMoreSeats',
      inAllLines((line) => (line.share < 1 ? { ...line, quantity: 5 } : line)),
      { seats: 5, tokens: 550 },
      'credits_differ',
    ],
    [
      'Polar lets a revoked subscription run to the end of its period',
      'polarEnd',
      inSubscription(
        ({ status, periodEnd }) =>
          status === 'ended' && { status: 'active', endsAt: periodEnd, endedAt: undefined },
      ),
      { seats: 1, tokens: 100 },
      'record_differs',
    ],
    [
      'Lemon Squeezy takes a partial refund for a full one',
      'lemonPartialRefund',
      inFacts(
        ({ refunded }) =>
          refunded.cumulative.amount > 0n && {
            refunded: { ...refunded, cumulative: { ...refunded.cumulative, amount: 1000n } },
          },
      ),
      {},
      'record_differs',
    ],
    [
      "Lemon Squeezy takes a subscription's order for a purchase, and does not fetch the subscription",
      'lemonEnd',
      { gather: ({ current: _, ...fetched }) => fetched },
      { seats: 1, tokens: 100 },
      'record_differs',
    ],
    [
      "Lemon Squeezy reads a renewal with the first order's variant",
      'lemonSwitch',
      inAllLines((line) => ({ ...line, ids: ['1002', 'product:1002'] })),
      { support: 1, tokens: 200 },
      'record_differs',
    ],
  ],
}

async function openSeller({ seller: mock, product = 'team', quantity, daysAgo, billing }, fault) {
  const seller = await mock()
  const credits = { tokens: { amount: 100, trial: 7 } }
  const team = { ids: { shop: seller.ids.monthly }, entitlements: { seats: 1 }, credits }
  const plus = {
    ids: { shop: seller.ids.other },
    entitlements: ['support'],
    credits: { tokens: 500 },
  }
  const lifetime = {
    ids: { shop: seller.ids.once },
    entitlements: ['pro'],
    credits: { tokens: 100 },
  }
  const store = await open({
    sources: { shop: { ...seller.source, billing: planted(seller.source.billing, fault) } },
    billing: { products: { team, plus, lifetime }, grace: { days: 0 }, ...billing },
  })
  // A sale from before the cutover would grant no credits.
  if (daysAgo)
    await store.bench.rows(
      `update workflow_versions set first_registered_at = now() - interval '30 days'`,
    )
  const { id: checkout } = await store.billing.checkout({
    subject: 'ada',
    product,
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
    expect({ holdings, kinds: findings.join(' ') }).toEqual({ holdings: wrong, kinds: reported })
    expect(moneyFindingKinds).toEqual(expect.arrayContaining(findings))
  })
})

test.each(['paddleReversal', 'polarBaseFee', 'lemonPartialRefund'])(
  'an ignored purchase stays reported at the seller of %s',
  async (name) => {
    const fault = { route: () => ({ names: [], ignore: 'it is no sale' }) }
    const scene = { seller: histories[name].seller, product: 'lifetime' }
    const { store, seller, checkout } = await openSeller(scene, fault)
    seller.pay(checkout, false)
    for (const { headers, body } of seller.takeDeliveries())
      await store.hookledger.ingest({ source: 'shop', headers, rawBody: Buffer.from(body) })
    await store.deliver()
    await store.reconcile()
    await store.bench.rows(`update inbox_ignored set ignored_at = now() - interval '9 days'`)
    await store.reconcile()
    expect(await store.findings()).toEqual(['record_differs'])
  },
)
