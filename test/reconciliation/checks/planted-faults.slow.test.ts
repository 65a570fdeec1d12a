/**
 * Measures the money checks on faults in the adapters' translation. A model chose the faults after the
 * checks were written, and before it read them. Do not replace one that is missed: the result is in
 * docs/operations/reconciliation.md.
 */
import { expect, onTestFinished, test } from 'vitest'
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

const inSale = (change) => ({
  facts: (facts) => ({ ...facts, sale: facts.sale && { ...facts.sale, ...change(facts.sale) } }),
})
const inLines = (change) => inSale(({ lines }) => ({ lines: lines.flatMap(change) }))
const inSubscription = (change) => ({ read: (real) => ({ ...real, ...change(real) }) })

/** Each `yield` in a history delivers the webhooks so far. */
function* upgrade({ store }) {
  const { id } = store.subscribe('solo', { start: ago(16) })
  yield
  store.stripe.changeSubscription(id, { price: 'price_team', proration: 'invoice', elapsed: 0.5 })
}

const faults = [
  {
    name: 'Stripe drops the credit for unused time',
    fault: inLines((line) => (line.share < 0 ? [] : line)),
    history: upgrade,
    right: { seats: 1, tokens: 2500 },
    wrong: { seats: 1, tokens: 3000 },
    reported: [],
  },
  {
    name: 'Stripe counts a proration as a whole period',
    fault: inLines((line) => ({ ...line, share: Math.sign(line.share) })),
    history: upgrade,
    right: { seats: 1, tokens: 2500 },
    wrong: { seats: 1, tokens: 4000 },
    reported: ['credits_differ'],
  },
  {
    name: 'Stripe takes unpaid for active',
    fault: inSubscription(({ status }) => status === 'unpaid' && { status: 'active' }),
    *history({ store }) {
      const { id } = store.subscribe('team', { start: ago(45) })
      yield
      yield store.stripe.renewSubscription(id, { outcome: 'failed' })
      store.stripe.giveUpPayment(id, 'unpaid')
    },
    right: { tokens: 4000 },
    wrong: { seats: 1, tokens: 4000 },
    reported: ['access_unpaid'],
  },
  {
    name: 'Paddle loses the sign of a returned item',
    seller: mockPaddle,
    fault: inLines((line) => ({ ...line, share: Math.abs(line.share) })),
    *history({ seller, checkout }) {
      const { subscription } = seller.pay(checkout, false)
      yield
      seller.changeQuantity(subscription, 3, true)
    },
    right: { seats: 3, tokens: 300 },
    wrong: { seats: 3, tokens: 500 },
    reported: ['credits_differ'],
  },
  {
    name: 'Paddle takes a past-due transaction for paid',
    seller: mockPaddle,
    fault: inSubscription(({ bills }) => ({
      bills: bills?.map((bill) => ({ ...bill, status: 'paid' })),
    })),
    *history({ seller, checkout }) {
      const { subscription } = seller.pay(checkout, false)
      yield
      seller.changeQuantity(subscription, 5, false)
    },
    right: { seats: 1, tokens: 100 },
    wrong: { seats: 5, tokens: 100 },
    reported: ['access_unpaid'],
  },
  {
    name: 'Paddle reads a refund without its tax',
    seller: mockPaddle,
    fault: {
      facts: (facts) => ({
        ...facts,
        refunds: facts.refunds?.map(({ money, ...refund }) => ({
          ...refund,
          money: { ...money, amount: (money.amount * 4n) / 5n },
          lines: refund.lines?.map((line) => ({ ...line, amount: line.amount * 0.8 })),
        })),
      }),
    },
    *history({ seller, checkout }) {
      const { sale } = seller.pay(checkout, false)
      yield
      seller.refund(sale, 900)
    },
    right: { seats: 1, tokens: 10 },
    wrong: { seats: 1, tokens: 28 },
    reported: [],
  },
  {
    name: 'Polar takes usage for the plan',
    seller: mockPolar,
    fault: inLines(({ isUsage, ...line }) => (isUsage ? { ...line, quantity: 1 } : line)),
    *history({ seller, checkout }) {
      const { subscription } = seller.pay(checkout, false)
      yield
      seller.end(subscription)
    },
    right: { tokens: 100 },
    wrong: { tokens: 200 },
    reported: [],
  },
  {
    name: "Polar ignores a subscription's seats",
    seller: mockPolar,
    quantity: 3,
    fault: inSubscription(({ items }) => ({
      items: items.map((item) => ({ ...item, quantity: 1 })),
    })),
    *history({ seller, checkout }) {
      yield seller.pay(checkout, false)
    },
    right: { seats: 3, tokens: 300 },
    wrong: { seats: 1, tokens: 300 },
    reported: ['quantity_differs'],
  },
  {
    name: 'Polar gives a paused subscription no bills',
    seller: mockPolar,
    fault: inSubscription(() => ({ bills: undefined })),
    *history({ seller, checkout }) {
      const { subscription } = seller.pay(checkout, false)
      yield
      seller.pause(subscription)
    },
    right: { seats: 1, tokens: 100 },
    wrong: { tokens: 100 },
    reported: ['access_missing'],
  },
  {
    name: 'Lemon Squeezy takes a scheduled cancellation for the end',
    seller: mockLemonSqueezy,
    fault: inSubscription(({ endsAt }) => endsAt && { status: 'ended', endedAt: endsAt }),
    *history({ seller, checkout }) {
      const { subscription } = seller.pay(checkout, false)
      yield
      seller.cancel(subscription)
    },
    right: { seats: 1, tokens: 100 },
    wrong: { tokens: 100 },
    reported: ['access_missing'],
  },
  {
    name: 'Lemon Squeezy counts the initial invoice beside its order',
    seller: mockLemonSqueezy,
    fault: {
      route(real, event) {
        const attributes = { ...event.data.attributes, billing_reason: 'renewal' }
        return real.route({ ...event, data: { ...event.data, attributes } })
      },
    },
    *history({ seller, checkout }) {
      yield seller.pay(checkout, false)
    },
    right: { seats: 1, tokens: 100 },
    wrong: { seats: 1, tokens: 200 },
    reported: [],
  },
  {
    name: 'Lemon Squeezy takes the first paid month for the trial',
    seller: mockLemonSqueezy,
    fault: inSale(({ lines }) => ({
      reason: 'trial',
      lines: lines.map((line) => ({ ...line, trial: true })),
    })),
    *history({ seller, checkout }) {
      const { subscription } = seller.startTrial(checkout)
      yield
      seller.renew(subscription, true)
    },
    right: { seats: 1, tokens: 107 },
    wrong: { seats: 1, tokens: 7 },
    reported: ['credits_differ'],
  },
]

async function openSeller({ seller: mock, quantity }, fault) {
  const seller = await mock()
  const credits = { tokens: { amount: 100, trial: 7 } }
  const team = { ids: { shop: seller.ids.monthly }, entitlements: { seats: 1 }, credits }
  const store = await open({
    sources: { shop: { ...seller.source, billing: planted(seller.source.billing, fault) } },
    billing: { products: { team }, grace: { days: 0 } },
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
    : { store: await open({ adapter: planted(stripeBilling, fault) }) }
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

test.each(faults)('without the fault, no finding opens: $name', async (scene) => {
  expect(await play(scene, {})).toEqual({ holdings: scene.right, findings: [] })
})

test.each(faults)('$name', async (scene) => {
  const { holdings, findings } = await play(scene, scene.fault)
  expect(holdings).toEqual(scene.wrong)
  expect(findings.filter((kind) => moneyFindingKinds.includes(kind))).toEqual(scene.reported)
})
