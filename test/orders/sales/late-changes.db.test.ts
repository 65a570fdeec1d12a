// @module-tag slow
/** What happens to a sale long after its payment, or while it waits. */
import { hold } from 'hookledger'
import { describe, expect, it, onTestFinished } from 'vitest'
import { dismissFinding } from '../../../src/recovery/reconciliation/findings/actions.ts'
import { club, ebook, useSalesShop } from './scene.ts'
import { orders, withoutCreates } from './shop.ts'

const open = useSalesShop()

async function noticeRestore(shop, isLost) {
  await shop.rows(`insert into incarnations (lost, known_until, noticed_at) values (${isLost}, now() - interval '1 minute', now());
    insert into findings (finding_id, class, kind, severity, owner, evidence, due_at)
    values (gen_random_uuid(), 'lag', 'database_went_back', 'high', 'operator', '{}', now()); select`)
  onTestFinished(() => shop.rows('delete from incarnations where lost is not null'))
}
const dismissRestore = (shop) => shop.rows(`delete from findings where kind = 'database_went_back'`)

/** Each keeps a sale from its fulfillment, and returns what makes it due. */
const delays = {
  'a dispute'({ stripe }, paymentIntent) {
    const { id } = stripe.openDispute({ paymentIntent })
    return () => stripe.closeDispute(id, 'won')
  },
  'a refund'({ stripe }, paymentIntent, amount) {
    const { id } = stripe.refund({ paymentIntent, amount })
    return () => stripe.failRefund(id)
  },
  'a partial refund': (shop, paymentIntent) => delays['a refund'](shop, paymentIntent, 500),
}

describe.each(Object.keys(delays))('a sale that %s has delayed', (delay) => {
  it.each([
    ['nothing', () => {}, `paid delivered${delay === 'a partial refund' ? ' refund_failed' : ''}`],
    [
      'a restore',
      (shop) => noticeRestore(shop, true),
      `held database_went_back payment_held${delay === 'a dispute' ? '' : ' refund_failed'}`,
    ],
  ])('is judged by %s that has happened since', async (_, meanwhile, expected) => {
    const shop = await open()
    shop.agoMs = 600_000
    const end = delays[delay](shop, shop.buy().payment_intent)
    await shop.deliver()
    await meanwhile(shop)
    shop.agoMs = 2000
    end()
    await shop.deliver()
    expect(await shop.summary()).toBe(expected)
  })
})

it.each(['keep', 'dismiss'])('asks again after %s, and can then be accepted', async (choice) => {
  const shop = await open()
  const end = delays['a partial refund'](shop, shop.buy().payment_intent)
  await shop.deliver()
  const [id] = await shop.column('select finding_id from findings')
  const [until, by] = [new Date(Date.now() + 86_400_000), { reason: 'served', actor: 'ada' }]
  await (choice === 'keep'
    ? shop.repair('keep')
    : dismissFinding(shop.parts.database(), id, until, by))
  end()
  await shop.deliver().then(() => shop.reconcile())
  expect(await shop.summary()).toBe('held payment_held refund_failed')
  await shop.repair('accept').then(() => shop.reconcile())
  expect(await shop.summary()).toBe('paid delivered refund_failed')
})

it('keeps the hold of a refunded sale when a possible loss is dismissed', async () => {
  const shop = await open()
  await noticeRestore(shop, false)
  const end = delays['a refund'](shop, shop.buy().payment_intent)
  await shop.deliver()
  await dismissRestore(shop).then(() => shop.reconcile())
  end()
  await shop.deliver().then(() => shop.reconcile())
  expect(await shop.summary()).toBe('held payment_held refund_failed')
})

it('holds a sale that still waits when createsFrom moves past it', async () => {
  const shop = await open({ creates: () => Promise.reject(new Error()) })
  shop.buy()
  await shop.deliver()
  await shop.deploy({ createsFrom: new Date(Math.floor(Date.now() / 1000) * 1000) })
  await shop.rows('update fetches set due_at = now()').then(shop.work)
  expect(await shop.summary()).toBe('held payment_held')
})

it.each([
  ['before', 'refunded credit_unreturned'],
  ['after', 'refunded delivered credit_unreturned'],
])(
  'reports the credit of an invoice whose payment is refunded %s its webhook',
  async (when, refunded) => {
    const shop = await open()
    const customer = shop.stripe.createCustomer({ balance: -4000 }).id
    shop.stripe.payInvoice(shop.stripe.createInvoice({ customer, lines: ebook }).id)
    if (when === 'after') await shop.deliver()
    const end = delays['a refund'](shop, shop.stripe.all('payment_intent')[0].id)
    await shop.deliver().then(() => shop.reconcile())
    expect(await shop.summary()).toBe(refunded)
    expect(
      await shop.column(`select evidence ->> 'reason' from findings where state = 'open'`),
    ).toEqual(['40.00 USD of the sale was paid from credit or outside the provider'])
    end()
    await shop.deliver()
    expect(await shop.summary()).toBe(
      when === 'after' ? 'paid delivered refund_failed' : 'paid delivered',
    )
  },
)

it.each([
  ['failRefund', 'paid delivered refund_failed'],
  ['cancelRefund', 'paid delivered'],
])("judges the dashboard's pending refund after %s, and a second try", async (end, expected) => {
  const shop = await open()
  const refund = { paymentIntent: shop.buy().payment_intent, amount: 500 }
  await shop.deliver()
  shop.stripe[end](shop.stripe.refund({ ...refund, status: 'pending' }).id)
  await shop.deliver().then(() => shop.reconcile())
  expect(await shop.summary()).toBe(expected)
  shop.stripe.refund(refund)
  await shop.deliver()
  expect(await shop.summary()).toBe('paid delivered')
})

it('keeps a failed refund dismissed when something else is refunded', async () => {
  const shop = await open()
  const { payment_intent: paymentIntent } = shop.buy()
  await shop.deliver()
  shop.stripe.failRefund(shop.stripe.refund({ paymentIntent, amount: 900 }).id)
  await shop.deliver()
  const [id] = await shop.column(`select finding_id from findings where kind = 'refund_failed'`)
  const by = { reason: 'paid by transfer', actor: 'ada' }
  await dismissFinding(shop.parts.database(), id, new Date('2200-01-01'), by)
  shop.agoMs = 0
  shop.stripe.refund({ paymentIntent, amount: 300 })
  await shop.deliver().then(() => shop.reconcile())
  expect(await shop.summary()).toBe('paid delivered')
})

it('adds up two refunds that succeed and then fail', async () => {
  const shop = await open()
  shop.agoMs = 60_000
  const { payment_intent: paymentIntent } = shop.buy()
  await shop.deliver()
  const refunds = [900, 500].map((amount) => shop.stripe.refund({ paymentIntent, amount }))
  await shop.deliver()
  for (const { id } of refunds) {
    shop.agoMs -= 10_000
    shop.stripe.failRefund(id)
    await shop.deliver()
  }
  expect(
    await shop.column(`select evidence ->> 'reason' from findings where state = 'open'`),
  ).toEqual(['14.00 USD did not reach the buyer'])
})

it('reports a dispute that is lost after a requested refund', async () => {
  const shop = await open()
  const { id, payment_intent: paymentIntent } = shop.buy({}, { outcome: 'unpaid' })
  shop.stripe.asyncPaymentSucceeded(id)
  await shop.deliver()
  const tx = await shop.pool.connect()
  await tx.query('begin')
  await shop.hookledger.orders.refund(tx, { id, key: 'return' })
  await tx.query('commit').finally(() => tx.release())
  await shop.work().then(() => shop.deliver())
  shop.stripe.closeDispute(shop.stripe.openDispute({ paymentIntent }).id, 'lost')
  await shop.deliver()
  expect(await shop.summary()).toBe('lost delivered refund_excess')
})

it('finds the first checkout of an invoice before Stripe lists it by its subscription', async () => {
  const shop = await open({ creates: (sale) => sale.firstCheckout !== null })
  shop.stripe.configure({ answers: { 'session-by-subscription': 'late' } })
  shop.agoMs = 0
  const { subscription } = shop.buy({ lines: club })
  shop.events = []
  const { latest_invoice: renewal } = shop.stripe.renewSubscription(subscription)
  await shop.deliver()
  expect(await shop.column('select id from shop.delivered')).toEqual([renewal])
})

it.each([
  ['open', 'paid delivered'],
  ['paid', 'held payment_held'],
])('counts a reported invoice once fetchSale is set, if its row is %s', async (state, expected) => {
  const shop = await open(withoutCreates)
  await shop.rows(`insert into shop.carts (id) values ('7')`)
  shop.stripe.payInvoice(shop.invoice({ metadata: { hookledger_order: 'shop:7' } }))
  await shop.deliver()
  await shop.rows(`update inbox_events set received_at = received_at - interval '1 minute'`)
  await shop.rows('update inbox_delayed set due_at = now()').then(shop.work)
  expect(await shop.summary()).toBe('payment_without_order')
  await shop.rows(`update shop.carts set state = '${state}'`)
  await shop.deploy({ ...withoutCreates, fetchSale: true })
  await shop.reconcile()
  expect(await shop.summary()).toBe(expected)
})

it("makes no order of a row's checkout whose payment has lost its tag", async () => {
  const shop = await open({ rows: withoutCreates.rows })
  await shop.rows(`insert into shop.carts (id) values ('7')`)
  const session = shop.buy({ paymentIntentMetadata: { hookledger_order: 'shop:7' } })
  await shop.deliver(shop.events.filter(({ type }) => type === 'payment_intent.succeeded'))
  const intent = { ...shop.stripe.find('payment_intent', session.payment_intent), metadata: {} }
  for (const [path, body] of [
    [`/v1/payment_intents/${intent.id}`, intent],
    [`/v1/checkout/sessions/${session.id}`, { ...session, payment_intent: intent }],
  ])
    shop.stripe.fault({ match: { path }, respond: { status: 200, body } })
  await shop.deliver().then(() => shop.reconcile())
  expect(await shop.summary()).toBe('paid delivered')
  expect(await shop.column('select distinct outcome from takings')).toEqual(['served'])
})

it('reports the credit of an invoice whose payment is lost', async () => {
  const shop = await open()
  const customer = shop.stripe.createCustomer({ balance: -4000 }).id
  shop.stripe.payInvoice(shop.stripe.createInvoice({ customer, lines: ebook }).id)
  await shop.deliver()
  const paymentIntent = shop.stripe.all('payment_intent')[0].id
  shop.stripe.closeDispute(shop.stripe.openDispute({ paymentIntent }).id, 'lost')
  await shop.deliver()
  expect(await shop.summary()).toBe('lost delivered credit_unreturned')
})

it.each([
  [false, 'paid delivered'],
  [true, 'held payment_held'],
])(
  'judges a checkout with a setup fee (its invoice has a pending item: %s)',
  async (hasPending, expected) => {
    const shop = await open()
    shop.stripe.createPrice({ id: 'price_setup', unitAmount: 500 })
    const [pending] = shop.stripe.find('invoice', shop.invoice()).lines.data
    const { invoice: id } = shop.buy({ lines: [...club, { price: 'price_setup' }] })
    const invoice = shop.stripe.find('invoice', id)
    const payments = {
      object: 'list',
      data: shop.stripe.all('invoice_payment').filter((each) => each.invoice === id),
      has_more: false,
    }
    const body = {
      ...invoice,
      payments,
      lines: { ...invoice.lines, data: [...(hasPending ? [pending] : []), ...invoice.lines.data] },
    }
    shop.stripe.fault({ match: { path: `/v1/invoices/${id}` }, respond: { status: 200, body } })
    await shop.deliver()
    expect(await shop.summary()).toBe(expected)
  },
)

describe('the refund of a second payment', () => {
  async function paidTwice(between = () => {}) {
    const shop = await open(withoutCreates)
    await shop.rows(`insert into shop.carts (id) values ('7')`)
    const pay = () =>
      shop.stripe.payPaymentIntent(
        shop.stripe.createPaymentIntent({ amount: 4900, metadata: { hookledger_order: 'shop:7' } })
          .id,
      ).id
    shop.agoMs = 600_000
    const first = pay()
    await shop.deliver()
    between(shop, first)
    shop.agoMs = 2000
    const second = pay()
    await shop.deliver()
    const refund = async () => {
      const [id] = await shop.column(`select finding_id from findings where kind = 'paid_twice'`)
      await (
        await shop.parts.repairs()
      ).apply(id, { reason: 'twice', actor: 'ada' }, { choice: 'refund', payment: second })
      await shop.work()
      return shop.stripe
        .all('refund')
        .map(({ amount }) => amount)
        .sort()
    }
    return { shop, first, refund }
  }

  it('is refused after a return with a fee', async () => {
    const { refund } = await paidTwice((shop, paymentIntent) =>
      shop.stripe.refund({ paymentIntent, amount: 4400 }),
    )
    await expect(refund()).rejects.toThrow('the excess is uncertain')
  })

  it('is the rest after a part of the excess has gone back', async () => {
    const { shop, first, refund } = await paidTwice()
    shop.agoMs = 0
    shop.stripe.refund({ paymentIntent: first, amount: 1000 })
    await shop.deliver()
    expect(await refund()).toEqual([1000, 3900])
  })

  it('waits while the first is disputed', async () => {
    const { shop, first, refund } = await paidTwice()
    shop.stripe.openDispute({ paymentIntent: first })
    await shop.deliver()
    await expect(refund()).rejects.toThrow('another payment of the order is disputed')
  })
})

it('does not retry the failed refund of a sale that was accepted afterwards', async () => {
  let isSoldOut = true
  const shop = await open({
    fulfill: (input) => (isSoldOut ? Promise.reject(hold('sold out')) : orders.fulfill(input)),
    changed: async ({ order, refund }) => order.state === 'held' && refund({ key: 'sold out' }),
  })
  shop.buy()
  await shop.deliver().then(() => shop.deliver())
  shop.stripe.failRefund(shop.stripe.all('refund')[0].id)
  await shop.deliver()
  isSoldOut = false
  await shop.repair('accept')
  expect(await shop.summary()).toBe('paid delivered request_failed')
  const [id] = await shop.column(`select finding_id from findings where kind = 'request_failed'`)
  const by = { reason: 'failed', actor: 'ada' }
  const retrying = (await shop.parts.repairs()).apply(id, by, { choice: 'retry' })
  await expect(retrying).rejects.toThrow('was accepted after request')
})
