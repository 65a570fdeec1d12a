// @module-tag slow
import { defineWorkflow, stripeSubscription } from 'hookledger'
import { describe, expect, test } from 'vitest'
import { day, products, useStore, withFields, type Store } from './store.ts'

const open = useStore()
const ago = (days: number) => Math.floor(Date.now() / 1000 - days * day)
const orgOf = ({ metadata }: { metadata: Record<string, string> }) => metadata['org']

const plans = stripeSubscription({
  plans: { solo: 'pro', team: ({ quantity }) => ({ entitlement: 'seats', quantity }) },
  grace: { days: 3 },
  pausedBy: ['void'],
  claims: (subscription) => orgOf(subscription) !== undefined,
  subject: ({ subscription }) => orgOf(subscription),
})
const workflow = defineWorkflow('plans', {
  sources: ['stripe'],
  opens: 'event',
  ...plans.workflow,
  effects: {},
}).mirror(plans.types, plans.mirror)

/** Quantity and end in Unix seconds, by entitlement. */
async function access(store: Store) {
  await store.deliver()
  const held = await store.hookledger.entitlements('ada')
  return Object.fromEntries(
    held.map((each) => [
      each.entitlement,
      [each.quantity, each.validUntil && +each.validUntil / 1000],
    ]),
  )
}

describe.each([
  ['billing', { billing: { subject: orgOf, pausedBy: ['void'] } }],
  ['stripeSubscription', { billing: null, workflows: [workflow] }],
])('access under %s', (_, options) => {
  const metadata = { org: 'ada' }

  test('lasts for the grace from the due date', async () => {
    const store = await open(options)
    const start = ago(15)
    store.stripe.missDueDate(
      store.subscribe('solo', { metadata, start, daysUntilDue: 14 }).latest_invoice as string,
    )
    expect(await access(store)).toEqual({ pro: [1, start + 17 * day] })
  })

  test('has its full grace from when a held draft was finalized', async () => {
    const store = await open(options)
    const { id } = store.subscribe('solo', { metadata, start: ago(50) })
    const failed = store.stripe.renewSubscription(id, { outcome: 'failed' })
    const finalized_at = ago(1)
    const invoice = store.stripe.find('invoice', failed.latest_invoice as string)
    const data = [{ ...invoice, created: ago(20), status_transitions: { finalized_at } }]
    store.stripe.fault({
      match: { path: '/v1/invoices' },
      respond: { status: 200, body: { object: 'list', has_more: false, data } },
    })
    expect(await access(store)).toEqual({ pro: [1, finalized_at + 3 * day] })
  })

  test('has its full grace after a free period', async () => {
    const store = await open(options)
    const { id } = store.subscribe('solo', { metadata, start: ago(40) })
    store.stripe.pauseCollection(id, 'mark_uncollectible')
    store.stripe.renewSubscription(id)
    store.stripe.pauseCollection(id, null)
    const { items } = store.stripe.renewSubscription(id, { outcome: 'failed' })
    expect(await access(store)).toEqual({ pro: [1, items.data[0]!.current_period_start + 3 * day] })
  })

  test.each([
    ['another plan', { price: 'price_solo', quantity: 40 }],
    ['more seats', { quantity: 9 }],
  ])('keeps what is paid for after a failed upgrade to %s', async (_, change) => {
    const store = await open(options)
    const { id, items } = store.subscribe('team', { metadata, start: ago(15), quantity: 2 })
    store.stripe.changeSubscription(id, { quantity: 3, proration: 'invoice', elapsed: 0.1 })
    store.stripe.changeSubscription(id, {
      ...change,
      proration: 'invoice',
      elapsed: 0.2,
      outcome: 'failed',
    })
    expect(await access(store)).toEqual({ seats: [3, items.data[0]!.current_period_end] })
    await store.reconcile()
    expect(await store.column('select kind from findings')).toEqual([])
  })

  test('lasts to the paid end when paused, and returns when resumed', async () => {
    const store = await open(options)
    const { id, items } = store.subscribe('solo', { metadata })
    store.stripe.pauseCollection(id, 'void')
    expect(await access(store)).toEqual({ pro: [1, items.data[0]!.current_period_end] })
    await store.reconcile()
    expect(await store.column('select kind from findings')).toEqual([])
    store.stripe.renewSubscription(id)
    expect(await access(store)).toEqual({})
    store.stripe.pauseCollection(id, null)
    expect(await access(store)).toEqual({ pro: [1, null] })
  })

  test('survives the move of its lookup key to a new price', async () => {
    const store = await open(options)
    const { id } = store.subscribe('team', { metadata })
    await store.deliver()
    store.stripe.createPrice({
      unitAmount: 9900,
      interval: 'month',
      lookupKey: 'team',
      transferLookupKey: true,
    })
    const failed = store.stripe.renewSubscription(id, { outcome: 'failed' })
    expect(failed.items.data[0]!.price.lookup_key).toBeNull()
    await store.deliver()
    store.stripe.payInvoice(failed.latest_invoice as string)
    store.stripe.changeSubscription(id, { quantity: 4 })
    expect(await access(store)).toEqual({ seats: [4, null] })
    expect(await store.findings()).toEqual([])
  })

  test('stays under an unknown price, also when a cancellation is undone', async () => {
    const store = await open(options)
    const { id, items } = store.subscribe('solo', { metadata })
    await store.deliver()
    store.stripe.changeSubscription(id, { price: 'price_gold' })
    store.stripe.cancelAtPeriodEnd(id)
    expect(await access(store)).toEqual({ pro: [1, items.data[0]!.current_period_end] })
    store.stripe.cancelAtPeriodEnd(id, false)
    expect(await access(store)).toEqual({ pro: [1, null] })
    expect(await store.findings()).toEqual(['unknown_price'])
  })

  test('follows metadata on the session only, or a later link', async () => {
    const store = await open(options)
    store.buy('solo', { metadata })
    const { customer } = store.subscribe('team', { metadata: { note: 'from sales' } })
    expect(await access(store)).toEqual({ pro: [1, null] })
    await store.bench.rows(
      `update inbox_deferred set deadline_at = deadline_at - interval '1 hour'`,
    )
    await store.deliver()
    expect(await store.findings()).toContain('wait_overdue')
    expect(await store.failedChecks()).toEqual([])
    await store.link(customer as string, 'ada')
    expect(await access(store)).toEqual({ pro: [1, null], seats: [1, null] })
    expect(await store.findings()).toEqual([])
  })
})

describe('credits of a subscription', () => {
  test('come once per paid invoice, go to the first subject, and outlast it', async () => {
    const store = await open()
    const { subscription } = store.buy('', {
      lines: [{ price: 'price_team', quantity: 2 }, { price: 'price_lifetime' }],
    })
    expect(await store.settled()).toEqual({ pro: 1, seats: 2, tokens: 8000 })
    store.stripe.changeSubscription(subscription, { metadata: { hookledger: 'app:eve' } })
    store.stripe.renewSubscription(subscription)
    store.stripe.renewSubscription(subscription, { outcome: 'failed' })
    expect(await store.settled()).toEqual({ pro: 1, seats: 2, tokens: 16_000 })
    store.stripe.cancelSubscription(subscription)
    expect(await store.settled()).toEqual({ pro: 1, tokens: 16_000 })
    expect(store.hooks.map(({ hook }) => hook).sort()).toEqual([
      'ended',
      'paid',
      'paid',
      'subscribed',
    ])
  })

  test('are the trial amount once, but the full amount under a 100% coupon', async () => {
    const store = await open()
    store.stripe.cancelSubscription(store.subscribe('solo', { trialDays: 7 }).id)
    const { id } = store.subscribe('solo', { trialDays: 7 })
    expect(await store.settled()).toEqual({ pro: 1, tokens: 50 })
    store.stripe.renewSubscription(id, { discount: 2000 })
    expect(await store.settled()).toEqual({ pro: 1, tokens: 1050 })
  })

  test.each(['invoice', 'next'] as const)(
    'follow a downgrade prorated by %s, even if it arrives first',
    async (proration) => {
      const store = await open()
      const { id } = store.subscribe('team')
      const first = store.take()
      store.stripe.changeSubscription(id, { price: 'price_solo', proration, elapsed: 0.25 })
      store.stripe.renewSubscription(id)
      await store.deliver()
      await store.deliver(first)
      expect(await store.holdings()).toEqual({ pro: 1, tokens: 4000 - 3000 + 750 + 1000 })
    },
  )

  test("come monthly on an annual plan, found by the customer's email", async () => {
    const store = await open({ billing: { subject: ({ email }) => email } })
    store.subscribe('annual', { metadata: {} })
    expect(await store.settled('ada@example.com')).toEqual({ tokens: 10 })
    expect(await store.column('select count(*)::int from credit_lots')).toEqual([12])
    expect(await store.column('select distinct subject from orders')).toEqual(['ada@example.com'])
  })

  test('are none, with a finding, if the prorated share is unknown', async () => {
    const store = await open()
    store.subscribe('solo')
    const [event] = store.take(/^invoice.paid/)
    const price = { id: 'price_solo', lookup_key: 'solo', recurring: { interval: 'fortnight' } }
    const lines = {
      data: [{ price, proration: true, amount: 500, period: { start: ago(1), end: ago(-3) } }],
    }
    await store.deliver([{ ...event, data: { object: { ...event!.data.object, lines } } }])
    expect(await store.holdings()).toEqual({})
    expect(await store.findings()).toEqual(['unknown_proration'])
  })

  test("come in full if the customer's balance pays, without a payment", async () => {
    const store = await open()
    store.subscribe('solo')
    const covered = { starting_balance: -2000, amount_due: 0, amount_paid: 0 }
    await store.deliver(withFields(store.take(/^invoice.paid/), covered))
    expect(await store.holdings()).toEqual({ tokens: 1000 })
    expect(await store.column('select payment_id from ledger_payments')).toEqual([])
  })

  test('freeze with a disputed invoice, and go with the access once that is lost', async () => {
    const store = await open()
    const { id } = store.stripe.openDispute(store.paymentOf(store.subscribe('solo')))
    expect(await store.settled()).toEqual({ pro: 1 })
    store.stripe.closeDispute(id, 'lost')
    await store.reconcile()
    expect(await store.holdings()).toEqual({})
    expect(await store.findings()).toEqual(['refunded_but_running'])
    store.stripe.reverseDispute(id)
    await store.reconcile()
    expect(await store.holdings()).toEqual({ pro: 1, tokens: 1000 })
    expect(await store.findings()).toEqual([])
  })

  test('go with a refunded invoice, with a finding while the subscription runs', async () => {
    const store = await open()
    const subscription = store.subscribe('solo')
    store.stripe.refund(store.paymentOf(subscription))
    await store.deliver(store.take(/^(?!invoice_payment)/))
    expect(await store.holdings()).toEqual({ pro: 1 })
    await store.reconcile()
    expect(await store.findings()).toEqual(['refunded_but_running'])
    store.stripe.cancelSubscription(subscription.id)
    await store.reconcile()
    expect(await store.findings()).toEqual([])
  })
})

test('a second subscription to a product raises a finding until one is canceled', async () => {
  const gold = { ids: { stripe: 'gold' }, entitlements: ['gold'] }
  const store = await open({ billing: { products: { ...products, gold } } })
  const [gold1, , solo1, , team1] = ['gold', 'gold', 'solo', 'solo', 'team', 'team'].map((price) =>
    store.subscribe(price),
  )
  await store.deliver()
  await store.reconcile()
  expect(await store.findings()).toEqual(['paid_twice', 'paid_twice', 'paid_twice'])
  for (const each of [gold1, solo1, team1]) store.stripe.cancelAtPeriodEnd(each!.id)
  await store.reconcile()
  expect(await store.findings()).toEqual([])
})
