// @module-tag slow
import { handle } from 'hookledger'
import { describe, expect, test } from 'vitest'
import { importBilling } from '../../src/billing/import/import.ts'
import { syncBilling } from '../../src/billing/import/sync.ts'
import { customerProblems } from '../../src/operator/customers/problems.ts'
import { presentWordsOf } from '../../src/operator/findings/present-words.ts'
import { findCustomer } from '../../src/operator/customers/find-customer.ts'
import { license } from './app-workflows.ts'
import { products, useStore, withFields, type Store } from './store.ts'

const open = useStore()
const apply = { reason: 'test', actor: 'test' }
const bundle = { seats: 2, tokens: 100 }

function payInvoice(store: Store, prices: string[], metadata = { hookledger: 'app:ada' }) {
  const customer = store.stripe.createCustomer({ email: 'ada@example.com' }).id
  const lines = prices.map((price) => ({ price: `price_${price}` }))
  const { id } = store.stripe.createInvoice({ customer, lines, metadata })
  store.stripe.payInvoice(id)
  const { payment } = store.stripe.all('invoice_payment').at(-1)!
  return { id, customer, paymentIntent: payment.payment_intent as string }
}

const states = (store: Store) => store.column('select state from orders order by state')
/** Closed ones too: a finding that closes by itself may still notify. */
const everFound = (store: Store) => store.column('select kind from findings')

describe('an invoice without a subscription', () => {
  test('grants its catalogue prices once, and follows its refund', async () => {
    const store = await open()
    const invoice = payInvoice(store, ['bundle'])
    expect(await store.settled()).toEqual(bundle)
    await store.reconcile()
    expect(await store.holdings()).toEqual(bundle)
    store.stripe.refund(invoice)
    expect(await store.settled()).toEqual({})
    expect(store.hooks.map(({ hook, fact }) => [hook, fact.reason])).toEqual([
      ['paid', 'purchase'],
      ['refunded', undefined],
    ])
    expect(await everFound(store)).toEqual([])
    expect(await store.failedChecks()).toEqual([])
  })

  test('without a subject becomes a finding that names the fix', async () => {
    const store = await open()
    const { customer } = payInvoice(store, ['bundle'], {})
    expect(await store.settled()).toEqual({})
    await store.bench.rows(
      `update inbox_deferred set deadline_at = deadline_at - interval '1 hour'`,
    )
    await store.deliver()
    expect(await store.column(`select evidence ->> 'waits_for' from findings`)).toContainEqual(
      expect.stringContaining(`hookledger subject link ${customer} SUBJECT`),
    )
    await store.link(customer, 'ada')
    expect(await store.settled()).toEqual(bundle)
    expect(await store.findings()).toEqual([])
  })

  test('that is paid outside Stripe is granted, and reports its unknown lines', async () => {
    const store = await open({ billing: { subject: ({ email }) => email } })
    const customer = store.stripe.createCustomer({ email: 'ada@example.com' }).id
    store.buy('lifetime', { customer, invoiceCreation: true })
    const lines = [{ price: 'price_bundle' }, { price: 'price_workshop' }]
    store.stripe.createInvoice({ customer, lines })
    const [finalized] = store.take(/^invoice.finalized/).slice(-1)
    await store.deliver(withFields([{ ...finalized, type: 'invoice.paid' }], { status: 'paid' }))
    expect(await store.holdings('ada@example.com')).toEqual(bundle)
    expect(await store.findings()).toEqual(['unknown_price'])
  })

  test('without a catalogue price stays quiet, and is granted by sync once it has one', async () => {
    const store = await open()
    payInvoice(store, ['workshop'])
    store.stripe.refund(payInvoice(store, ['workshop'], {}))
    await store.deliver()
    await store.reconcile()
    expect(await states(store)).toEqual(['foreign', 'foreign'])
    expect([await everFound(store), store.hooks]).toEqual([[], []])
    const workshop = { ids: { stripe: 'workshop' }, entitlements: ['ticket'] }
    await store.deploy({ billing: { products: { ...products, workshop } } })
    await syncBilling(store.parts, { apply })
    expect(await store.settled()).toEqual({ ticket: 1 })
  })
})

describe('the invoice that Checkout creates', () => {
  const asBatch = (event) => [event]
  const asListed = (events) => events
  const invoiceFirst = (events) => events.toSorted((a, b) => b.type.localeCompare(a.type))

  test.each([
    ['after the checkout', (events) => invoiceFirst(events).reverse(), false],
    ['before the checkout', invoiceFirst, false],
    ['in the shape from before 2025-03-31', asListed, true],
  ])('grants nothing and raises nothing, %s', async (_, arrange, isOld) => {
    const store = await open({ billing: { subject: () => 'ada' } })
    const sale = store.buy('bundle', { invoiceCreation: true })
    for (const event of arrange(store.take(/^(invoice.*paid|checkout)/))) {
      const fields = { parent: undefined, payment_intent: sale.paymentIntent }
      await store.deliver(isOld ? withFields([event], fields) : [event])
    }
    expect(await store.holdings()).toEqual(bundle)
    expect(await states(store)).toEqual(['paid', 'receipt'])
    await store.reconcile()
    expect(await syncBilling(store.parts, {})).toMatchObject({ changes: [] })
    expect(await everFound(store)).toEqual([])
    const { db } = store.bench
    const customer = await findCustomer(db, 'buyer@example.com', null)
    const wordsOf = presentWordsOf(db, store.parts.config)
    expect(await customerProblems(db, customer, [], wordsOf)).toEqual([])
    store.stripe.refund(sale)
    expect(await store.settled()).toEqual({})
    expect(store.hooks.map(({ hook }) => hook)).toEqual(['paid', 'refunded'])
  })

  test.each([
    ['after the checkout', (events) => invoiceFirst(events).reverse().map(asBatch)],
    ['in one batch, before the checkout', (events) => [invoiceFirst(events)]],
    ['in one batch, after the checkout', (events) => [invoiceFirst(events).reverse()]],
  ])('does not take the payment that its older shape names, %s', async (_, arrange) => {
    const store = await open({ billing: { subject: () => 'ada' } })
    const sale = store.buy('bundle', { invoiceCreation: true })
    const fields = { parent: undefined, payment_intent: sale.paymentIntent }
    for (const batch of arrange(store.take(/^(invoice.*paid|checkout)/)))
      await store.deliver(withFields(batch, fields))
    expect(await store.holdings()).toEqual(bundle)
    await store.reconcile()
    store.stripe.refund(sale)
    expect(await store.settled()).toEqual({})
    expect(store.hooks.map(({ hook }) => hook)).toEqual(['paid', 'refunded'])
    expect(await everFound(store)).toEqual([])
  })

  test('grants nothing for a free or a delayed payment, or if its payment is not listed', async () => {
    const store = await open({ billing: { subject: () => 'ada' } })
    store.buy('pack', { invoiceCreation: true, discount: 1000 })
    const { id } = store.buy('pack', { invoiceCreation: true }, { outcome: 'unpaid' })
    store.stripe.asyncPaymentSucceeded(id)
    await store.deliver()
    store.stripe.fault({
      match: { path: /invoice_payments/ },
      respond: { status: 200, body: { data: [], has_more: false } },
    })
    const checkout = await store.billing.checkout({
      subject: 'ada',
      product: 'pack',
      successUrl: 'https://example.com/thanks',
      params: { invoice_creation: { enabled: true } },
    })
    store.stripe.completeSession(checkout.id)
    expect(await store.settled()).toEqual({ tokens: 1500 })
    expect(await states(store)).toEqual(['paid', 'paid', 'paid', 'receipt', 'receipt'])
    expect(await everFound(store)).toEqual([])
  })

  test("leaves the app's own sale and handler alone", async () => {
    const seen: string[] = []
    const handler = handle('stripe', ['invoice.paid'], async ({ event }) => {
      seen.push(event.type)
    })
    const billing = { subject: () => 'ada' }
    const store = await open({ billing, workflows: [license], handlers: [handler] })
    store.buy('bundle', { invoiceCreation: true, metadata: {}, clientReferenceId: 'ada' })
    expect(await store.settled()).toEqual({ license: 1 })
    expect([seen, await everFound(store)]).toEqual([['invoice.paid'], []])
  })
})

test('import takes invoices with a catalogue price, and no receipts', async () => {
  const store = await open({ billing: null })
  store.buy('bundle', { invoiceCreation: true })
  payInvoice(store, ['bundle'])
  payInvoice(store, ['workshop'])
  await store.deliver()
  await store.deploy({ billing: { subject: () => 'ada' } })
  expect(await importBilling(store.parts, { apply })).toMatchObject({
    sales: 2,
    foreign: 1,
    unknown_prices: [],
    unfinished: [],
  })
  await store.reconcile()
  expect(await store.holdings()).toEqual({ seats: 4 })
  expect(await everFound(store)).toEqual([])
})
