// @module-tag slow
/** Billing is right whichever of a payment's objects Stripe shows first, and whichever sale the payment began with. */
import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { importBilling } from '../../src/billing/import/import.ts'
import { shopConfig } from '../orders/sales/shop.ts'
import { later } from './later.ts'
import { products, useStore, type Store } from './store.ts'
import { openShop } from './top-up/shop.ts'

const open = useStore()
const metadata = { hookledger: 'app:ada' }
const subject = ({ reference, email }) =>
  reference ? `user:${reference}` : email && `email:${email}`

/** Only a young object is waited for. */
async function openNow(answers, options?: Parameters<typeof open>[0]) {
  const store = await open(options)
  store.clockMs = Date.now()
  store.stripe.configure({ answers })
  return store
}

/** Unlike `deliver`, it does not wait for fetches. */
async function receive(store: Store, events = store.take()) {
  await store.receive(events)
  await store.work()
}

async function catchUp(store: Store, events = store.take()) {
  store.stripe.configure({ lateMs: 0 })
  store.stripe.setListLag(0)
  await store.bench.rows('update fetches set due_at = now()')
  await store.deliver(events)
}

describe("a Payment Link's subscription", () => {
  const link = { lines: [{ price: 'price_solo' }], clientReferenceId: '1' }
  const buyer = { email: 'ada@example.com' }
  const isSession = ({ type }) => type.startsWith('checkout.')

  const ofOneAddress = ({ reference, email }) =>
    subject({ reference, email: email === buyer.email ? email : undefined })

  it.each([
    ['its filter', subject],
    ['every list', subject],
    ['every list', ofOneAddress],
  ])('waits while %s lacks its session (%#)', async (what, subject) => {
    const store = await openNow({ 'session-by-subscription': 'late' }, { billing: { subject } })
    if (what === 'every list') store.stripe.setListLag(60_000)
    store.stripe.completeSession(store.stripe.createSession(link).id, buyer)
    const events = store.take()
    await receive(
      store,
      events.filter((each) => !isSession(each)),
    )
    await catchUp(store, events.filter(isSession))
    expect(await store.holdings('user:1')).toEqual({ pro: 1, tokens: 1000 })
    expect(await store.holdings('email:ada@example.com')).toEqual({})
  })

  it.each(['before-invoice', 'after-invoice'])('appears step by step, %s', async (completes) => {
    const store = await openNow({ 'session-completes': completes }, { billing: { subject } })
    const { id } = store.stripe.createSession(link)
    const { step } = store.stripe.stepwise(() => store.stripe.completeSession(id, buyer))
    while (step()) await receive(store)
    await catchUp(store)
    expect(await store.holdings('user:1')).toEqual({ pro: 1, tokens: 1000 })
  })

  it("takes the reference from the session's event if no list has it", async () => {
    const store = await open({ billing: { subject: ({ reference }) => reference } })
    store.stripe.setListLag(60_000)
    store.stripe.completeSession(store.stripe.createSession(link).id, buyer)
    expect(await store.settled('1')).toEqual({ pro: 1, tokens: 1000 })
  })

  it('waits for a tag that only its session has, if the subject is the address', async () => {
    const store = await openNow({}, { billing: { subject: ({ email }) => email } })
    store.stripe.setListLag(60_000)
    store.buy('solo', {}, buyer)
    const events = store.take()
    await receive(
      store,
      events.filter((each) => !isSession(each)),
    )
    await catchUp(store, events.filter(isSession))
    expect([await store.holdings(), await store.findings()]).toEqual([{ pro: 1, tokens: 1000 }, []])
  })

  it.each([
    ['a tag', { metadata }, [{ subject: 'ada' }]],
    ['a tag, beside a linked customer', { metadata }, [{ subject: 'ada' }], 'bob'],
    ['a reference', { clientReferenceId: '1' }, [{ subject: 'user:1' }]],
    ["another app's tag", { metadata: { hookledger: 'blog:ada' } }, [{ app: 'blog' }]],
    ['a reference, beside a linked customer', { clientReferenceId: '1' }, [], 'bob'],
    ['nothing', {}, []],
  ])('reports a session that comes after the wait with %s', async (_, input, found, linked?) => {
    const store = await open({ billing: { subject } })
    const customer = store.stripe.createCustomer(buyer).id
    if (linked) await store.link(customer, linked)
    store.stripe.setListLag(60_000)
    store.buy('solo', { metadata: {}, customer, ...input }, buyer)
    const events = store.take()
    await store.deliver(events.filter((each) => !isSession(each)))
    await store.deliver(events.filter(isSession))
    expect(await store.bench.rows('select kind, evidence from findings')).toMatchObject(
      found.map((evidence) => ({ kind: 'subject_differs', evidence })),
    )
  })

  it('does not wait if the subject needs nothing from a checkout', async () => {
    const store = await openNow({}, { billing: { subject: ({ metadata }) => metadata.user } })
    store.subscribe('solo', { metadata: { user: 'ada' } })
    await receive(store)
    expect(await store.holdings()).toEqual({ pro: 1, tokens: 1000 })
  })

  it('is not left out by an import that has to wait for its session', async () => {
    const store = await open({ billing: { subject } })
    store.clockMs = Date.now() - 6000
    store.subscribe('solo', { metadata: {} })
    expect(await importBilling(store.parts, {})).toMatchObject({ subscriptions: 1, unfinished: [] })
  })

  it("is found by the upgrade notes' query if it went to the wrong subject", async () => {
    const store = await open({ billing: { subject } })
    const buy = (clientReferenceId) =>
      store.stripe.completeSession(
        store.stripe.createSession({ ...link, clientReferenceId }).id,
        buyer,
      )
    buy('2')
    await store.deliver()
    // It is too old to be waited for, so it ends as it did in 0.7.0.
    store.stripe.setListLag(60_000)
    const { subscription } = buy('1')
    const events = store.take()
    await store.deliver(events.filter((each) => !isSession(each)))
    await store.deliver(events.filter(isSession))
    const notes = readFileSync('docs/operations/upgrades/earlier.md', 'utf8')
    const [, query] = /```sql\n(with checkouts[^`]+)```/.exec(notes)!
    expect(await store.bench.rows(query)).toEqual([
      {
        order_id: `stripe:subscription:${subscription}`,
        subject: 'email:ada@example.com',
        reference: '1',
      },
    ])
  })
})

describe('a receipt', () => {
  const answers = {
    'invoice-payments': 'late',
    'session-by-intent': 'late',
    'receipt-named': 'after-paid',
  }

  it.each([answers, { 'session-by-intent': 'late' }])('grants nothing under %j', async (given) => {
    const store = await openNow(given)
    const customer = store.stripe.createCustomer().id
    await store.link(customer, 'ada')
    const { paymentIntent } = store.buy('pack', { customer, invoiceCreation: true })
    await receive(store)
    await catchUp(store)
    expect(await store.holdings()).toEqual({ tokens: 500 })
    store.stripe.refund({ paymentIntent })
    expect([await store.settled(), await store.findings()]).toEqual([{}, []])
  })

  it('leaves its payment to the sale of creates', async () => {
    const orders = { ...shopConfig({}).orders, fulfill() {}, changed() {} }
    const store = await openNow(answers, { orders, billing: { sharedAccount: true } })
    store.buy('workshop', { metadata: {}, invoiceCreation: true, customerCreation: 'always' })
    await receive(
      store,
      store.queued.filter(({ type }) => type === 'invoice.paid'),
    )
    await catchUp(store)
    expect(await store.column('select state from orders order by 1')).toEqual([
      'paid',
      'receipt',
      'receipt',
    ])
    expect(await store.findings()).toEqual([])
  })
})

it('calls a debit pending while its payment is not listed', async () => {
  const { store, customer, invoices, balance } = await openShop(open)
  store.clockMs = Date.now()
  store.stripe.configure({ answers: { 'invoice-payments': 'late' } })
  store.stripe.setCard(customer, 'debits')
  const buy = () => store.billing.buy({ subject: 'ada', product: 'pack', key: 'a' })
  expect(await buy()).toMatchObject({ status: 'pending' })
  store.stripe.settleDebit(invoices()[0].id, 'succeeded')
  await later(store)
  expect([(await buy()).status, await balance()]).toEqual(['done', 1000])
})

it('expires a checkout of the same plan that was not listed yet', async () => {
  const store = await open()
  const start = (quantity) =>
    store.billing.checkout({
      subject: 'ada',
      product: 'team',
      quantity,
      successUrl: 'https://a.test',
    })
  await start(1)
  // Lists show the sessions once there are two, and Stripe has been asked again.
  let reads = 0
  const sessions = () => store.stripe.all('checkout.session')
  store.stripe.setListLag(({ object }) =>
    object !== 'checkout.session' || (sessions().length > 1 && ++reads > 2) ? 0 : 60_000,
  )
  await start(2)
  expect(sessions().map(({ status }) => status)).toEqual(['expired', 'open'])
})

it('charges the card that an unlisted checkout has saved', async () => {
  const { store, customer } = await openShop(open)
  const request = { subject: 'ada', product: 'pack', saveCard: true, successUrl: 'https://a.test' }
  const session = store.stripe.completeSession((await store.billing.checkout(request)).id)
  await store.deliver()
  store.stripe.setListLag(({ id }) => (id === session.id ? 60_000 : 0))
  await store.billing.buy({ subject: 'ada', product: 'pack', key: 'a' })
  expect(store.stripe.all('invoice')).toMatchObject([
    {
      customer,
      status: 'paid',
      default_payment_method: store.stripe.find('payment_intent', session.payment_intent)
        .payment_method,
    },
  ])
})

it('leaves no unlisted item of a withdrawn draft for the next renewal', async () => {
  const cent = { ids: { stripe: 'price_cent' }, credits: { tokens: 1 } }
  const { store } = await openShop(open, { billing: { products: { ...products, cent } } })
  store.stripe.createPrice({ id: 'price_cent', unitAmount: 1 })
  store.stripe.setListLag(({ object }) => (object === 'invoiceitem' ? 60_000 : 0))
  const { status } = await store.billing.buy({ subject: 'ada', product: 'cent', key: 'a' })
  expect([status, store.take(/^invoiceitem/).map(({ type }) => type)]).toEqual([
    'refused',
    ['invoiceitem.created', 'invoiceitem.deleted'],
  ])
})

it("counts a subscription's first debit as failed while its invoice is not listed", async () => {
  const store = await open()
  store.stripe.setListLag(60_000)
  const customer = store.stripe.createCustomer().id
  store.stripe.setCard(customer, 'debits')
  const { latest_invoice } = store.subscribe('solo', { customer })
  store.stripe.settleDebit(latest_invoice, 'failed')
  expect(await store.settled()).toEqual({})
})

it('waits for a refund that only charge.refunded reports', async () => {
  const store = await openNow({ 'refund-listed': 'late' })
  const { paymentIntent } = store.buy('pack')
  await store.deliver()
  store.stripe.refund({ paymentIntent })
  await receive(store, store.take(/^charge\.refunded/))
  await catchUp(store)
  expect(await store.holdings()).toEqual({})
})

describe("a checkout's payment that is attached to an invoice", () => {
  /** Each returns the events of the checkout, the attachment and the refund in the order of their delivery. */
  const orders = {
    'in order': (paid, attached, refunded) => [paid, attached, refunded],
    'before the checkout': (paid, attached, refunded) => [attached, paid, refunded],
    'after its refund': (paid, attached, refunded) => [paid, [...refunded], attached],
  }

  function attach(store: Store, invoice: string) {
    const { stripe } = store
    const { customer, total: unitAmount } = stripe.find('invoice', invoice)
    const lines = [{ price: stripe.createPrice({ unitAmount }).id }]
    const { payment_intent: paymentIntent } = stripe.completeSession(
      stripe.createSession({ customer, lines }).id,
    )
    const paid = store.take()
    stripe.attachPayment(invoice, paymentIntent)
    return { paid, attached: store.take(), paymentIntent }
  }

  async function expectQuiet(store: Store) {
    await store.reconcile()
    expect([await store.findings(), await store.failedChecks()]).toEqual([[], []])
  }

  it.each(Object.keys(orders))('grants, and follows its refund, %s', async (order) => {
    const store = await open({ billing: { sharedAccount: true } })
    const customer = store.stripe.createCustomer().id
    const lines = [{ price: 'price_lifetime' }, { price: 'price_pack' }]
    const { paid, attached, paymentIntent } = attach(
      store,
      store.stripe.createInvoice({ customer, lines, metadata }).id,
    )
    const refund = (amount) => (store.stripe.refund({ paymentIntent, amount }), store.take())
    for (const events of orders[order](paid, attached, refund(2950))) await store.deliver(events)
    expect(await store.holdings()).toEqual({ pro: 1, tokens: 250 })
    await expectQuiet(store)
    await store.deliver(refund(2950))
    expect(await store.holdings()).toEqual({})
    await expectQuiet(store)
    expect(await store.column(`select outcome from takings where kind = 'refund'`)).toEqual([
      'recorded',
      'recorded',
    ])
  })

  it.each([undefined, '2025-02-24.acacia'])(
    "takes a renewal's credits back with its refund (events of %s)",
    async (endpointApiVersion) => {
      const store = await open({ billing: { sharedAccount: true } })
      store.stripe.configure({ endpointApiVersion })
      const { id } = store.subscribe('solo')
      await store.deliver()
      const renewed = store.stripe.renewSubscription(id, { early: true, outcome: 'failed' })
      await store.deliver()
      const { paid, attached, paymentIntent } = attach(store, renewed.latest_invoice as string)
      await store.deliver(paid)
      await store.deliver(attached)
      expect(await store.holdings()).toEqual({ pro: 1, tokens: 2000 })
      store.stripe.refund({ paymentIntent })
      expect(await store.settled()).toEqual({ pro: 1, tokens: 1000 })
    },
  )

  it.each([false, true])(
    'leaves the payment to a late checkout if the invoice sold nothing (refunded before: %s)',
    async (isRefunded) => {
      const store = await open()
      const customer = store.stripe.createCustomer().id
      const price = store.stripe.createPrice({ unitAmount: 4900 }).id
      const { id } = store.stripe.createInvoice({ customer, lines: [{ price }], metadata })
      const { paymentIntent } = store.buy('lifetime', { customer })
      const paid = store.take()
      store.stripe.attachPayment(id, paymentIntent)
      if (isRefunded) store.stripe.refund({ paymentIntent })
      await store.deliver()
      await store.deliver(paid)
      expect(await store.holdings()).toEqual(isRefunded ? {} : { pro: 1 })
      if (isRefunded) return
      store.stripe.refund({ paymentIntent })
      expect(await store.settled()).toEqual({})
      await expectQuiet(store)
    },
  )

  it.each([
    ['workshop', []],
    ['lifetime', []],
    ['pack', ['fulfilled_twice']],
  ])(
    'grants only once if the checkout sold something, and the invoice a %s',
    async (sold, findings) => {
      const store = await open()
      const customer = store.stripe.createCustomer().id
      const listed = sold === 'workshop' ? [] : [store.stripe.find('price', `price_${sold}`)]
      const rest = 4900 - (listed[0]?.unit_amount ?? 0)
      const prices = [
        ...listed,
        ...(rest > 0 ? [store.stripe.createPrice({ unitAmount: rest })] : []),
      ]
      const lines = prices.map(({ id: price }) => ({ price }))
      const { id } = store.stripe.createInvoice({ customer, lines, metadata })
      const { paymentIntent } = store.buy('lifetime', { customer })
      await store.deliver()
      store.stripe.attachPayment(id, paymentIntent)
      expect([await store.settled(), await store.findings()]).toEqual([{ pro: 1 }, findings])
      store.stripe.refund({ paymentIntent })
      expect(await store.settled()).toEqual({})
    },
  )
})

it.each(['now', 'by 0.7.0'])(
  "counts a line's tax once in a sale that is recorded %s",
  async (when) => {
    const store = await open({ billing: { products } })
    const { stripe } = store
    stripe.configure({ endpointApiVersion: '2025-02-24.acacia' })
    const lines = [{ price: 'price_lifetime' }, { price: 'price_pack' }]
    const { id } = stripe.createInvoice({
      customer: stripe.createCustomer().id,
      lines,
      metadata,
      taxPercent: 20,
    })
    const [course, pack] = stripe.payInvoice(id).lines.data
    await store.deliver()
    if (when !== 'now')
      await store.bench
        .rows(`set local session_replication_role = replica; update fulfillment_effects
      set data = jsonb_set(jsonb_set(data, '{lines,0,total}', '6860'), '{lines,1,total}', '1400') where effect_type = 'sale'`)
    stripe.createCreditNote({ invoice: id, line: course.id, refund: 5880 })
    stripe.createCreditNote({ invoice: id, line: pack.id, amount: 600, refund: 600 })
    expect(await store.settled()).toEqual({ tokens: 250 })
    await store.reconcile()
    expect(await store.findings()).toEqual([])
  },
)
