/** Objects that have more than their first page, and checks that must stay silent. */
import { expect, it } from 'vitest'
import { importBilling } from '../../src/billing/import/import.ts'
import { day, useStore } from './store.ts'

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
