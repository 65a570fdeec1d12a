// @module-tag slow
/** Objects that have more than their first page, and checks that must stay silent. */
import Stripe from 'stripe'
import { expect, it } from 'vitest'
import { importBilling } from '../../src/billing/import/import.ts'
import { priceInvoices } from '../../src/providers/stripe/billing/bills.ts'
import { unpaidSince } from '../../src/providers/stripe/subscription/unpaid.ts'
import { day, useStore } from './store.ts'
import { openShop } from './top-up/shop.ts'

const open = useStore()
const metadata = { hookledger: 'app:ada' }

it.each(['refund', 'balance'])('reads every line of a credit note with a %s', async (via) => {
  const store = await open()
  const packs = Array(10).fill({ price: 'price_pack' })
  const lines = [...packs, { price: 'price_lifetime' }, ...packs]
  const { stripe } = store
  const { id } = stripe.createInvoice({ customer: stripe.createCustomer().id, lines, metadata })
  stripe.payInvoice(id)
  expect(await store.settled()).toEqual({ pro: 1, tokens: 10_000 })
  const line = stripe.find('invoice_lines', `lines_${id}`).data.slice(0, 11)
  stripe.createCreditNote({ invoice: id, line: line.map((each) => each.id), [via]: 14_900 })
  expect(await store.settled()).toEqual({ tokens: 5000 })
  await store.reconcile()
  expect(await store.findings()).toEqual([])
})

function payLong({ stripe }, price: string) {
  const lines = Array(250).fill({ price })
  const customer = stripe.createCustomer().id
  stripe.payInvoice(stripe.createInvoice({ customer, lines, metadata }).id)
}

it('imports and grants invoices of 250 lines', async () => {
  const store = await open()
  store.clockMs -= 90 * 60_000
  payLong(store, 'price_lifetime')
  store.take()
  await importBilling(store.parts, { apply: { reason: 'test', actor: 'test' } })
  store.clockMs += 90 * 60_000
  payLong(store, 'price_pack')
  expect(await store.settled()).toEqual({ pro: 250, tokens: 125_000 })
})

it('reports an invoice above the limit, and serves the next buyer', async () => {
  const store = await open({ limits: { fetchedBytes: 100_000, bodyBytes: 100_000 } })
  payLong(store, 'price_pack')
  store.buy('lifetime')
  expect(await store.settled()).toEqual({ pro: 1 })
  expect(
    await store.column(`select evidence::text from findings where kind = 'fetch_overdue'`),
  ).toEqual([expect.stringContaining('fetchedBytes')])
})

it('follows a failed renewal after a year of invoiced seat changes', async () => {
  const store = await open()
  const { id } = store.subscribe('annual')
  for (let quantity = 2; quantity < 50; quantity++)
    store.stripe.changeSubscription(id, { quantity, proration: 'invoice' })
  store.take()
  store.stripe.renewSubscription(id, { early: true, outcome: 'failed' })
  await store.deliver()
  expect((await store.billing.overview('ada')).plan.state).toBe('past_due')
})

it('keeps one checkout of a plan open behind twenty other sessions', async () => {
  const store = await open()
  const start = (product, quantity = 1) =>
    store.billing.checkout({ subject: 'ada', product, quantity, successUrl: 'https://a.test' })
  const { customer } = store.stripe.find('checkout.session', (await start('team')).id)
  for (let n = 0; n < 20; n++)
    store.stripe.createSession({ customer, lines: [{ price: 'price_pack' }] })
  await start('team', 2)
  const plans = store.stripe.all('checkout.session').filter(({ mode }) => mode === 'subscription')
  expect(plans.map(({ status }) => status)).toEqual(['expired', 'open'])
})

it('charges the card that a checkout saved a hundred checkouts ago', async () => {
  const { store, customer, invoices } = await openShop(open)
  for (let n = 0; n < 100; n++) store.buy('workshop', { customer })
  const [saving] = store.stripe.all('payment_intent')
  await store.bench.rows(`update orders set updated_at = now() - interval '1 day'`)
  await store.billing.buy({ subject: 'ada', product: 'pack', key: 'a' })
  expect(invoices()).toMatchObject([{ default_payment_method: saving.payment_method }])
})

it.each(['behind a hundred others', 'not listed yet'])(
  'lets the portal replace the card of a subscription that is %s',
  async (where) => {
    const store = await open()
    const { stripe } = store
    const request = { subject: 'ada', product: 'solo', successUrl: 'https://a.test' }
    const { subscription, customer } = stripe.completeSession(
      (await store.billing.checkout(request)).id,
    )
    await store.deliver()
    const card = stripe.find('subscription', subscription).default_payment_method
    if (where === 'not listed yet') stripe.setListLag(60_000)
    else for (let n = 0; n < 100; n++) store.subscribe('gold', { customer })
    await store.billing.portal({
      subject: 'ada',
      returnUrl: 'https://a.test',
      flow: 'payment_method',
    })
    expect([
      stripe.find('subscription', subscription).default_payment_method,
      stripe.find('customer', customer).invoice_settings.default_payment_method,
    ]).toEqual([null, card])
  },
)

it("does not date a debt by the pending items on its invoice's first page", () => {
  const lines = { data: [{ period: { start: 100, end: 100 } }], has_more: true }
  expect(unpaidSince([{ status: 'open', created: 900, lines }])).toBe(900)
})

it('keeps an earlier invoice whose running period is on a later page', async () => {
  const store = await open()
  const { hostname: host, port } = new URL(store.url)
  const { id } = store.stripe.createInvoice({
    customer: store.stripe.createCustomer().id,
    lines: Array(11).fill({ price: 'price_pack' }),
  })
  const invoice = store.stripe.find('invoice', id)
  const { created } = invoice
  // A yearly item began with this invoice, and a monthly one has renewed since.
  const yearly = { items: { data: [{ current_period_start: created - day }] } }
  const firstPage = { ...invoice.lines, data: [{ period: { end: created - day } }] }
  const renewal = {
    id: 'in_2',
    status: 'paid',
    billing_reason: 'subscription_cycle',
    lines: { data: [] },
  }
  const invoices = [renewal, { ...invoice, lines: firstPage }]
  const api = new Stripe('sk_test_store', { host, port, protocol: 'http' })
  const priced = await priceInvoices(api, yearly, invoices, created - 1)
  expect(priced.map(({ lines }) => lines.length)).toEqual([0, 11])
})

it('does not call a checkout stuck while its debit or capture is awaited', async () => {
  const store = await open({ reconcile: { callsPerSecond: 10_000, stuckAfterMs: 1000 } })
  store.buy('pack', {}, { outcome: 'unpaid' })
  store.buy('workshop', { metadata: {}, manualCapture: true })
  await store.deliver()
  await store.bench.rows(`update orders set updated_at = now() - interval '2 days'`)
  await store.reconcile()
  expect(await store.column('select state from orders')).toEqual(['pending', 'pending'])
  expect(await store.findings()).toEqual([])
})

it.each([
  ['no change', undefined, []],
  ['an invoiced upgrade', 'invoice', []],
  ['an upgrade that its last invoice bills', 'next', []],
  ['a free upgrade, whose seats it credits', 'none', ['balance_unbacked']],
  ['an upgrade that no invoice bills', 'next', ['money_forfeited'], false],
])('judges a prorated cancellation after %s', async (_, proration, findings, invoiceNow = true) => {
  const store = await open()
  const { stripe } = store
  const pass = async (days) => {
    store.clockMs += days * day * 1000
    await store.bench.rows('select advance_billing_clock($1)', [days * day * 1000])
  }
  await store.bench.rows(`create or replace function billing_time(moment timestamptz default now())
    returns timestamptz language sql stable parallel safe return moment`)
  store.clockMs = Date.now()
  const { id } = store.subscribe('team')
  await store.deliver()
  await pass(5)
  if (proration) stripe.changeSubscription(id, { quantity: 5, proration })
  await store.deliver()
  await pass(10)
  stripe.cancelSubscription(id, { prorate: true, invoiceNow })
  await store.deliver()
  expect(stripe.all('invoice').at(-1).status).toBe('paid')
  await store.reconcile()
  expect(await store.findings()).toEqual(findings)
})
