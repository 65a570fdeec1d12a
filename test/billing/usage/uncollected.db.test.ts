// @module-tag slow
/** Usage on the simulated Stripe that is billed later, or never collected. */
import { expect, test } from 'vitest'
import { catalogueProblems } from '../../../src/billing/calls/check-ids.ts'
import { day, hour, products, useUsageShop } from './shop.ts'

const open = useUsageShop()

test('usage on an invoice that nothing collects is reported by its worth, until it is paid', async () => {
  const shop = await open()
  const { stripe, store } = shop
  const made = []
  for (const [subject, units] of Object.entries({ cents: 12, small: 110, large: 20_010 })) {
    made.push(await shop.subscribe(subject))
    stripe.setCard(made.at(-1).customer, 'declines')
    await shop.report(units, { subject })
  }
  await shop.skip(hour)
  await shop.work()
  await shop.closePeriod(made[2])
  const invoice = stripe.find('subscription', made[2].id).latest_invoice
  for (const { id } of made) stripe.cancelSubscription(id)
  await store.deliver()
  await shop.skip(3 * hour)
  await shop.reconciled()
  expect(
    await store.bench.rows(
      `select severity, evidence from findings where kind = 'usage_mismatch' order by severity`,
    ),
  ).toMatchObject([
    {
      severity: 'high',
      evidence: { worth: '400.00 USD', provider: '0', unpaid_invoices: invoice },
    },
    { severity: 'low', evidence: { worth: '2.00 USD' } },
  ])
  stripe.payInvoice(invoice, { outcome: 'paid' })
  await shop.skip(day)
  expect(await shop.reconciled()).toMatchObject([{ evidence: { worth: '2.00 USD' } }])
})

test('the usage of a removed meter waits for the next invoice', async () => {
  const team = { ...products.team, with: [] }
  const shop = await open({ billing: { products: { ...products, team } } })
  await shop.subscribe()
  await shop.report(50)
  await shop.skip(hour)
  const change = { subject: 'ada', key: 'up', product: 'team', prorate: 'next_invoice' }
  expect(await shop.billing.change(change)).toMatchObject({ status: 'done' })
  await shop.store.deliver()
  await shop.skip(5 * day)
  expect([await shop.reconciled(), shop.invoiced()]).toEqual([[], 0])
  await shop.skip(27 * day)
  shop.runStripe()
  await shop.store.deliver()
  expect(await shop.reconciled()).toEqual([])
  expect(await shop.store.column('select invoiced::int from usage_totals')).toEqual([50])
})

test('the line that deducts what a billing threshold has billed is accepted with any quantity', async () => {
  const shop = await open()
  const { stripe, store } = shop
  const made = []
  for (const subject of ['ada', 'bob', 'eve']) {
    made.push(await shop.subscribe(subject))
    await shop.report(30, { subject })
  }
  await shop.skip(hour)
  await shop.work()
  await shop.skipToEnd(made[2], 1000)
  shop.runStripe()
  const { usage } = store.parts.config.sources.get('stripe').source.billing
  const events = structuredClone(store.take())
  for (const [index, quantity] of [null, 0, -20].entries()) {
    const { id, latest_invoice } = stripe.find('subscription', made[index].id)
    const invoice = events.find(
      ({ type, data }) => type === 'invoice.paid' && data.object.id === latest_invoice,
    ).data.object
    const used = invoice.lines.data.find((line) => line.quantity === 20)
    invoice.lines.data.push({ ...used, id: `il_deducted${index}`, amount: -20, quantity })
    const api = {
      invoices: { list: async () => ({ object: 'list', data: [invoice], has_more: false }) },
    }
    const lines = await usage.invoiced(api, { subscription: id, since: new Date(0).toISOString() })
    expect(lines.at(-1)).toMatchObject({ amount: -20, quantity: null })
  }
  await store.deliver(events)
  expect(await store.findings()).toEqual([])
})

test('doctor warns of a free tier that every switch renews', async () => {
  const shop = await open()
  const warnings = async () => {
    const notes = []
    await catalogueProblems(shop.store.parts.config, notes)
    return notes.filter((note) => note.includes('start again'))
  }
  expect(await warnings()).toEqual([])
  const meter = shop.stripe.find('price', 'price_events').recurring.meter
  shop.stripe.createPrice({ id: 'price_plain', unitAmount: 1, interval: 'month', meter })
  const plain = { ids: { stripe: 'price_plain' }, meter: 'events' }
  await shop.store.deploy({ billing: { products: { ...products, plain } } })
  expect(await warnings()).toEqual([expect.stringContaining('billing.products.events.meter')])
})

test('a downgrade before a sent invoice is due is reported once that is overdue or void', async () => {
  const shop = await open({ billing: {} })
  const { stripe, store } = shop
  const [, voided, paid] = ['overdue', 'void', 'paid'].map((subject) =>
    store.subscribe('team', { daysUntilDue: 14, metadata: { hookledger: `app:${subject}` } }),
  )
  const after = async (days) => {
    await shop.skip(days * day)
    shop.runStripe()
    await store.deliver()
    await store.reconcile()
    return store.column(
      `select evidence ->> 'subject' from findings where kind = 'balance_unbacked' and state = 'open' order by 1`,
    )
  }
  await store.deliver()
  await shop.skip(5 * day)
  for (const { id } of stripe.all('subscription'))
    stripe.changeSubscription(id, { price: 'price_solo', proration: 'invoice' })
  stripe.voidInvoice(voided.latest_invoice)
  expect(await after(1)).toEqual(['void'])
  stripe.payInvoice(paid.latest_invoice, { outcome: 'paid' })
  expect(await after(9)).toEqual(['overdue', 'void'])
  expect(await after(20)).toEqual(['overdue', 'void'])
})
