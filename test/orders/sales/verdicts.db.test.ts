// @module-tag slow
import { money } from 'hookledger'
import { describe, expect, it, onTestFinished } from 'vitest'
import { paidAtSql } from '../../../src/operator/ledger/products.ts'
import { club, ebook, useSalesShop } from './scene.ts'
import { orders, withoutCreates } from './shop.ts'

const open = useSalesShop()
const tag = { hookledger_order: 'shop:7' }
const confirm = (shop, id) => shop.hookledger.orders.confirm({ id, payment: id, source: 'stripe' })
const pay = ({ stripe }, intent) =>
  stripe.payPaymentIntent(stripe.createPaymentIntent({ amount: 4900, ...intent }).id).id

/** Delivers the events, and ends the wait for a payment that could explain a tagged invoice. */
async function settle(shop, events?) {
  await shop.deliver(events)
  await shop.rows(`update inbox_events set received_at = received_at - interval '1 minute'`)
  await shop.rows('update inbox_delayed set due_at = now()').then(shop.work)
}

it('stores each answer of creates, from a webhook and from confirm', async () => {
  const shop = await open()
  const sales = [{}, { declined: 'yes' }].map((metadata) => shop.buy({ metadata }))
  await shop.deliver()
  for (const metadata of [{}, { declined: 'yes' }]) {
    sales.push(shop.buy({ metadata }))
    await confirm(shop, sales.at(-1).id)
  }
  const expected = sales.flatMap(({ id, payment_intent: intent }, index) =>
    [id, intent].map((object) => `${object} ${id} ${index % 2 === 0}`),
  )
  const stored = await shop.column('select object_id, sale, accepted from creates_answers')
  expect(stored.sort()).toEqual(expected.sort())
})

it("tells changed the sale's ids, and lets fulfill change its copy of the sale", async () => {
  const told = []
  const shop = await open({
    fulfill(input) {
      input.sale.raw.intents[0].metadata.seen = 'yes'
      return orders.fulfill(input)
    },
    changed: async ({ order }) => told.push(order),
  })
  const { id, invoice, subscription } = shop.buy({ lines: club })
  await shop.deliver()
  shop.stripe.refund({ paymentIntent: shop.stripe.all('payment_intent')[0].id })
  await shop.deliver()
  const ids = { id, checkout: id, invoice, subscription }
  expect(told).toMatchObject([
    { ...ids, state: 'paid' },
    { ...ids, state: 'refunded' },
  ])
  expect(await shop.hookledger.orders.get(id)).toMatchObject(ids)
})

it.each([
  [{}, 'held paid delivered payment_held'],
  [tag, 'paid delivered payment_without_order'],
])('reports an invoice whose payment was moved from another one (%j)', async (metadata, result) => {
  const shop = await open({ rows: withoutCreates.rows })
  await shop.rows(`insert into shop.carts (id) values ('7')`)
  shop.stripe.payInvoice(shop.invoice())
  await shop.deliver()
  const right = shop.stripe.payInvoice(shop.invoice({ metadata }))
  const [moved, own] = shop.stripe
    .all('invoice_payment')
    .sort((a) => (a.invoice === right.id ? 1 : -1))
  const payments = { object: 'list', data: [{ ...own, payment: moved.payment }], has_more: false }
  shop.stripe.fault({
    match: { path: `/v1/invoices/${right.id}` },
    respond: { status: 200, body: { ...right, payments } },
  })
  await shop.deliver(shop.events.filter(({ type }) => type === 'invoice.paid'))
  expect(await shop.summary()).toBe(result)
})

describe.each([false, true])('a tagged invoice with fetchSale: %s', (fetchSale) => {
  const withCart = async () => {
    const shop = await open({ ...withoutCreates, fetchSale })
    await shop.rows(`insert into shop.carts (id) values ('7')`)
    return shop
  }
  const payFromCredit = (shop) => {
    const { id, customer } = shop.stripe.payInvoice(shop.invoice())
    shop.stripe.createCreditNote({ invoice: id, amount: 4900, balance: 4900 })
    const invoice = shop.invoice({ customer, metadata: tag })
    if (shop.stripe.all('invoice').find((each) => each.id === invoice).status === 'open')
      shop.stripe.payInvoice(invoice)
  }

  it('is reported if credit has paid it', async () => {
    const shop = await withCart()
    payFromCredit(shop)
    await settle(shop)
    expect(await shop.summary()).toBe('payment_without_order')
  })

  it.each([
    ['a card', (shop) => shop.stripe.payInvoice(shop.invoice({ metadata: tag }))],
    ['credit', payFromCredit],
  ])('is reported if %s pays it after the row was paid', async (by, payAgain) => {
    const shop = await withCart()
    pay(shop, { metadata: tag })
    await settle(shop)
    shop.agoMs = -600_000
    payAgain(shop)
    await settle(shop)
    const kind = fetchSale && by === 'a card' ? 'paid_twice' : 'payment_without_order'
    expect(await shop.summary()).toBe(`paid delivered ${kind}`)
  })

  it('is not reported if a credit note cancels it after the row was paid', async () => {
    const shop = await withCart()
    pay(shop, { metadata: tag })
    shop.stripe.createCreditNote({ invoice: shop.invoice({ metadata: tag }), amount: 4900 })
    await settle(shop)
    expect(await shop.summary()).toBe('paid delivered')
  })
})

it('never holds the row of a tagged invoice between its two payments', async () => {
  const shop = await open({ ...withoutCreates, fetchSale: true })
  await shop.rows(`insert into shop.carts (id) values ('7')`)
  const invoice = shop.invoice({ metadata: tag })
  for (const amount of [900, 4000]) shop.stripe.attachPayment(invoice, pay(shop, { amount }))
  await shop.deliver()
  expect(await shop.column('select state from shop.told order by number')).toEqual([
    'partly_paid',
    'paid',
  ])
  expect(await shop.rows('select kind from findings')).toEqual([])
})

it('has a refund wait for a tagged invoice that is still being fetched', async () => {
  const shop = await open({ ...withoutCreates, fetchSale: true })
  await shop.rows(`insert into shop.carts (id) values ('7')`)
  const outage = shop.stripe.fault({ match: { method: 'GET' }, respond: { status: 400 } })
  shop.stripe.payInvoice(shop.invoice({ metadata: tag }))
  await shop.deliver()
  const tx = await shop.pool.connect()
  await tx.query('begin')
  await shop.hookledger.orders.refund(tx, { id: 7, key: 'all' })
  await tx.query('commit').finally(() => tx.release())
  await shop.work()
  expect((await shop.hookledger.orders.get(7)).requests).toMatchObject([{ status: 'pending' }])
  outage.remove()
  await shop.rows('update fetches set due_at = now()').then(shop.work)
  await shop.deliver().then(() => shop.reconcile())
  expect(await shop.summary()).toBe('refunded')
})

it.each([
  [false, true, 'paid delivered'],
  [true, true, 'held payment_held'],
  [false, { minimum: money(5000, 'usd') }, 'held payment_held'],
])(
  'judges a held sale again once a move is dismissed (lost: %s, creates: %o)',
  async (isLost, answer, expected) => {
    const shop = await open({ creates: () => answer })
    await shop.rows(`insert into incarnations (lost, known_until, noticed_at) values (${isLost}, now() - interval '1 minute', now());
      insert into findings (finding_id, class, kind, severity, owner, evidence, due_at)
      values (gen_random_uuid(), 'lag', 'database_went_back', 'high', 'operator', '{}', now()); select`)
    onTestFinished(() => shop.rows('delete from incarnations where lost is not null'))
    shop.agoMs = 120_000
    shop.buy()
    await shop.deliver().then(() => shop.reconcile())
    expect(await shop.summary()).toBe('held database_went_back payment_held')
    await shop.rows(`delete from findings where kind = 'database_went_back'`)
    await shop.reconcile()
    expect(await shop.summary()).toBe(expected)
  },
)

it('keeps the hold of a minimum when a paid row appears under acceptPaidRows', async () => {
  const creates = () => ({ minimum: money(5000, 'usd') })
  const shop = await open({ creates, rows: withoutCreates.rows, acceptPaidRows: true })
  const { id } = shop.buy()
  await shop.deliver()
  await shop.rows(`insert into shop.carts (id, state) values ('${id}', 'paid')`)
  await shop.reconcile()
  expect(await shop.summary()).toBe('held payment_held')
})

it('books a payment at the time it was paid, although its webhook is late', async () => {
  const shop = await open()
  shop.agoMs = 40 * 60_000
  shop.buy()
  const [{ created }] = shop.stripe.all('charge')
  await shop.deliver()
  const times = await shop.rows(`select ${paidAtSql('')} as at from ledger_payments p`)
  expect(times).toEqual([{ at: new Date(created * 1000) }])
})

describe('a declined renewal', () => {
  const byMetadata = ({ metadata }) => metadata.product === 'club'
  async function renewed(creates, count = 1) {
    const shop = await open({ creates })
    const sessions = Array.from({ length: count }, () =>
      shop.buy({ lines: club, metadata: { product: 'club' } }),
    )
    await shop.deliver()
    const renew = () =>
      sessions.map(({ subscription }) => shop.stripe.renewSubscription(subscription).latest_invoice)
    renew()
    await shop.deliver()
    return { shop, renew }
  }

  it('opens one finding, which closes when the invoice has its order', async () => {
    const { shop, renew } = await renewed(byMetadata)
    const [invoice] = renew()
    await shop.deliver().then(() => shop.reconcile())
    expect(await shop.summary()).toBe('paid delivered renewal_declined')
    const answers = `select accepted from creates_answers where object_id = '${invoice}'`
    expect(await shop.column(answers)).toEqual(['false'])
    await shop.deploy({ creates: ({ firstCheckout }) => byMetadata(firstCheckout) })
    await confirm(shop, invoice)
    await shop.reconcile()
    expect(await shop.summary()).toBe('paid paid delivered delivered')
  })

  it.each([
    ['on purpose', (sale) => !sale.isRenewal && byMetadata(sale), 'paid delivered'],
    ['like its checkout', () => false, ''],
    ['before an error', (sale) => byMetadata(sale) && sale.checkout.length > 0, 'paid delivered'],
  ])('is quiet if it is declined %s', async (_, creates, expected) => {
    const { shop } = await renewed(creates)
    expect([await shop.summary(), await shop.rows('select from fetches')]).toEqual([expected, []])
  })

  it('opens at most 100 findings for an account', async () => {
    const { shop, renew } = await renewed(byMetadata, 3)
    await shop.rows(`update findings set finding_id = gen_random_uuid();
      insert into findings (finding_id, class, kind, severity, owner, evidence, due_at, event_key)
      select gen_random_uuid(), class, kind, severity, owner, evidence, due_at, event_key
      from findings, generate_series(1, 32); select`)
    renew()
    await shop.deliver()
    expect(await shop.column('select count(*) from findings')).toEqual(['100'])
  })
})

it.each(['expired', 'failed'])('confirms a session that has %s as unpaid', async (how) => {
  const shop = await open()
  const { stripe } = shop
  const { id } =
    how === 'expired' ? stripe.createSession({ lines: ebook }) : shop.buy({}, { outcome: 'unpaid' })
  expect(await confirm(shop, id)).toEqual({ outcome: 'pending' })
  if (how === 'expired') stripe.expireSession(id)
  else stripe.asyncPaymentFailed(id)
  expect(await confirm(shop, id)).toMatchObject({ outcome: 'decided', state: 'unpaid' })
})

it('reports the second of two sales that share a payment and are fetched together', async () => {
  const shop = await open()
  shop.stripe.attachPayment(shop.invoice(), shop.buy().payment_intent)
  await shop.deliver().then(() => shop.reconcile())
  expect(await shop.summary()).toBe('paid delivered fulfilled_without_items')
})

it.each([
  ['closed', 'payment_without_order'],
  ['paid', ''],
])('judges a tagged checkout that credit pays, if its row is %s', async (state, expected) => {
  const shop = await open({ ...withoutCreates, fetchSale: true })
  await shop.rows(`insert into shop.carts (id, total, state) values ('7', 900, '${state}')`)
  const customer = shop.stripe.createCustomer({ balance: -4900 }).id
  shop.buy({ lines: club, customer, metadata: tag })
  await settle(shop)
  expect(await shop.summary()).toBe(expected)
})

it('gives the first checkout to a first invoice that follows a free session', async () => {
  const shop = await open({ creates: (sale) => sale.firstCheckout?.metadata.product === 'club' })
  const session = shop.buy({ lines: club, metadata: { product: 'club' } })
  const data = [{ ...session, invoice: null, amount_total: 0 }]
  shop.stripe.fault({
    match: { path: '/v1/checkout/sessions' },
    respond: { status: 200, body: { object: 'list', data, has_more: false } },
  })
  await shop.deliver(shop.events.filter(({ type }) => type === 'invoice.paid'))
  expect(await shop.column('select id from shop.delivered')).toEqual([session.invoice])
})

it('has a request wait for a sale whose creates fails only if it is that order', async () => {
  const shop = await open({ rows: withoutCreates.rows, creates: () => Promise.reject(new Error()) })
  const ids = ['7', shop.buy().id]
  await shop.deliver()
  const tx = await shop.pool.connect()
  await tx.query('begin')
  await tx.query('insert into shop.carts (id) select unnest($1::text[])', [ids])
  for (const id of ids) await shop.hookledger.orders.cancel(tx, { id, key: 'edit' })
  await tx.query('commit').finally(() => tx.release())
  await shop.work()
  const details = await Promise.all(ids.map((id) => shop.hookledger.orders.get(id)))
  expect(details.map(({ requests }) => requests[0].status)).toEqual(['done', 'pending'])
})

describe.each([undefined, '2025-02-24.acacia'])('in API version %s', (apiVersion) => {
  const billing = { products: { pro: { ids: { stripe: 'pro' } } }, sharedAccount: true }
  it.each([
    ['checkout', {}],
    ['checkout', tag],
    ['invoice', {}],
    ['invoice', tag],
  ])(
    "a declined checkout's payment pays an invoice beside billing (first the %s, %j)",
    async (first, metadata) => {
      const shop = await open({ rows: withoutCreates.rows }, { apiVersion, billing })
      await shop.rows(`insert into shop.carts (id) values ('7')`)
      const { id, payment_intent: paymentIntent } = shop.buy({ metadata: { declined: 'yes' } })
      const ofCheckout = shop.events.splice(0)
      if (first === 'checkout') await shop.deliver(ofCheckout)
      shop.stripe.attachPayment(shop.invoice({ metadata }), paymentIntent)
      await shop.deliver()
      await shop.deliver(ofCheckout).then(() => shop.reconcile())
      expect(await shop.summary()).toBe('paid delivered')
      expect(await shop.column(`select id = '${id}', outcome from takings order by 1`)).toEqual([
        'false served',
        'false served',
        'true declined',
      ])
      shop.stripe.refund({ paymentIntent })
      await shop.deliver()
      expect(await shop.summary()).toBe('refunded delivered')
    },
  )
})

it('lets a row that the return page has marked wait for its payment, but not for long', async () => {
  const shop = await open({ ...withoutCreates, acceptPaidRows: true })
  await shop.rows(`insert into shop.carts (id, state) values ('7', 'paid'), ('8', 'paid')`)
  await shop.reconcile().then(() => shop.reconcile())
  pay(shop, { metadata: tag })
  await shop.deliver()
  expect(await shop.rows('select from findings')).toEqual([])
  await shop.rows(
    `update check_rotations set after_order = regexp_replace(after_order, '\\d{13}', '0', 'g') where name = 'marked-rows'`,
  )
  await shop.reconcile().then(() => shop.reconcile())
  expect(await shop.column('select kind, order_id, state from findings')).toEqual([
    'row_differs 8 open',
  ])
})
