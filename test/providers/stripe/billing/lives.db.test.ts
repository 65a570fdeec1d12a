// @module-tag long
/** What happens after a first sale on Stripe: access and credits follow the money that was kept. */
import { defineWorkflow, stripeSubscription } from 'hookledger'
import { describe, expect, test } from 'vitest'
import { day, products, useStore, withFields, type Store } from '../../../billing/store.ts'

const open = useStore()
const ago = (days: number) => Math.floor(Date.now() / 1000 - days * day)
/** A tag would make it the catalogue's. */
const untagged = { metadata: {} }
const metadata = { hookledger: 'app:ada' }

/** Also after a reconciliation run, and without a finding. */
async function expectSettled(store: Store, holdings: object) {
  expect(await store.settled()).toEqual(holdings)
  await store.reconcile()
  expect([await store.holdings(), await store.findings()]).toEqual([holdings, []])
}

/** A metered price of the same product as `team`. */
function addUsage({ stripe }: Store) {
  const product = stripe.find('price', 'price_team')!.product as string
  stripe.createPrice({
    id: 'price_calls',
    product,
    unitAmount: 2,
    interval: 'month',
    metered: true,
  })
  return product
}

function byWorkflow(seats = 'team') {
  const { workflow, types, mirror } = stripeSubscription({
    plans: { [seats]: ({ quantity }) => ({ entitlement: 'seats', quantity }) },
    subject: () => 'ada',
  })
  const options = { sources: ['stripe'], opens: 'event', ...workflow, effects: {} } as const
  const plans = defineWorkflow('plans', options).mirror(types, mirror)
  // The catalogue only supplies the credit that `holdings` reads.
  return { billing: { products: { pack: products.pack } }, workflows: [plans] }
}

const byCatalogue = (seats = 'team') => ({
  billing: {
    subject: () => 'ada',
    products: { pack: products.pack, team: { ids: { stripe: seats }, entitlements: { seats: 1 } } },
  },
})

describe.each([
  ['billing', byCatalogue],
  ['stripeSubscription', byWorkflow],
])('access under %s', (_, options) => {
  test('lasts while the first debit is pending, and ends when it fails', async () => {
    const store = await open(options())
    const { id, latest_invoice } = store.subscribe('team', { ...untagged, outcome: 'processing' })
    await expectSettled(store, { seats: 1 })
    store.stripe.settleDebit(latest_invoice as string, 'failed')
    expect(store.stripe.find('subscription', id)!.status).toBe('active')
    expect(await store.settled()).toEqual({})
    await store.reconcile(new Date(Date.now() - 3_600_000))
    expect(await store.holdings()).toEqual({})
    store.stripe.renewSubscription(id, { early: true })
    expect(await store.settled()).toEqual({ seats: 1 })
  })

  test.each(['before', 'after'])(
    'does not return with a downgrade %s that failure',
    async (when) => {
      const store = await open(options())
      const pending = { ...untagged, quantity: 3, start: ago(2), outcome: 'processing' } as const
      const { id, latest_invoice } = store.subscribe('team', pending)
      const steps = [
        () =>
          store.stripe.changeSubscription(id, { quantity: 2, proration: 'invoice', elapsed: 0.05 }),
        () => store.stripe.settleDebit(latest_invoice as string, 'failed'),
      ]
      for (const step of when === 'before' ? steps : steps.toReversed()) {
        await store.deliver()
        step()
      }
      expect(await store.settled()).toEqual({})
    },
  )

  test('ends with the daily fetch if no event tells of the failed debit', async () => {
    const store = await open(options())
    const { latest_invoice } = store.subscribe('team', { ...untagged, outcome: 'processing' })
    expect(await store.settled()).toEqual({ seats: 1 })
    store.stripe.settleDebit(latest_invoice as string, 'failed')
    for (const { id } of store.take()) store.stripe.forget(id)
    await store.bench.rows(
      `update looked_at set answered_at = now() - interval '2 days', checked_at = null`,
    )
    await store.reconcile()
    expect(await store.holdings()).toEqual({})
  })

  test('ends with a pause, which gives the unused time back', async () => {
    const store = await open(options())
    const { id } = store.subscribe('team', { ...untagged, start: ago(1) })
    expect(await store.settled()).toEqual({ seats: 1 })
    store.stripe.pauseSubscription(id)
    await expectSettled(store, {})
  })

  test('counts a metered item only if it is alone', async () => {
    const store = await open()
    await store.deploy(options(addUsage(store)))
    const { id, items } = store.subscribe('team', {
      ...untagged,
      quantity: 5,
      more: [{ price: 'price_calls' }],
    })
    expect(await store.settled()).toEqual({ seats: 5 })
    store.stripe.changeSubscription(id, { items: [{ id: items.data[0]!.id, deleted: true }] })
    expect(await store.settled()).toEqual({ seats: 1 })
  })
})

test('a failed first debit ends access on the event of its checkout alone', async () => {
  const store = await open()
  const { id } = store.buy('solo', { subscriptionMetadata: metadata }, { outcome: 'unpaid' })
  expect(await store.settled()).toEqual({ pro: 1 })
  store.stripe.asyncPaymentFailed(id)
  await store.deliver(store.take(/^checkout/))
  expect(await store.holdings()).toEqual({})
})

test('prorations that were invoiced by hand count as paid time', async () => {
  const store = await open()
  const { id } = store.subscribe('team', { quantity: 2, start: ago(20) })
  store.stripe.changeSubscription(id, { quantity: 5, proration: 'next', elapsed: 0.5 })
  store.stripe.invoicePendingItems(id)
  await store.deliver()
  const failing = { proration: 'invoice', elapsed: 0.6, outcome: 'failed' } as const
  store.stripe.changeSubscription(id, { quantity: 9, ...failing })
  store.stripe.giveUpPayment(id, 'unpaid')
  await expectSettled(store, { seats: 5, tokens: 14_000 })
})

test.each(['refund', 'dispute'])('an unknown %s status opens a finding', async (kind) => {
  const store = await open()
  const sale = store.buy('pack')
  await store.deliver()
  const changed = { status: 'escrowed' }
  if (kind === 'refund') store.stripe.refund(sale)
  else {
    const body = { ...store.stripe.openDispute(sale), ...changed }
    store.stripe.fault({ match: { path: /disputes\// }, respond: { status: 200, body } })
  }
  await store.deliver(withFields(store.take(/^(refund|charge.dispute).created/), changed))
  expect([await store.holdings(), await store.findings()]).toEqual([
    { tokens: 500 },
    ['unknown_status'],
  ])
})

describe('credits', () => {
  test('of the first paid month come in full beside the usage of the trial', async () => {
    const store = await open()
    addUsage(store)
    await store.deploy({
      billing: { products: { ...products, calls: { ids: { stripe: 'price_calls' } } } },
    })
    const more = [{ price: 'price_calls' }]
    const { id } = store.subscribe('solo', { quantity: 2, trialDays: 7, start: ago(8), more })
    expect(await store.settled()).toEqual({ pro: 2, tokens: 50 })
    store.stripe.renewSubscription(id)
    await expectSettled(store, { pro: 2, tokens: 2050 })
    const paid = store.hooks.filter(({ hook }) => hook === 'paid')
    expect(paid.map(({ fact }) => fact.reason)).toEqual(['trial', 'period'])
  })

  test('come when the first debit succeeds', async () => {
    const store = await open()
    const { id } = store.buy('solo', { subscriptionMetadata: metadata }, { outcome: 'unpaid' })
    expect(await store.settled()).toEqual({ pro: 1 })
    store.stripe.asyncPaymentSucceeded(id)
    await expectSettled(store, { pro: 1, tokens: 1000 })
  })

  test.each([
    ['more seats', 5, 14_000],
    ['fewer seats, whose total is negative', 1, 6000],
  ])('follow %s on an invoice that names no subscription', async (_, quantity, tokens) => {
    const store = await open()
    const { id } = store.subscribe('team', { quantity: 2, start: ago(20) })
    store.stripe.changeSubscription(id, { quantity, proration: 'next', elapsed: 0.5 })
    store.stripe.invoicePendingItems(id)
    await expectSettled(store, { seats: quantity, tokens })
  })

  test('of unused months go first in a partial refund', async () => {
    const annual = {
      ids: { stripe: 'annual' },
      credits: { tokens: { amount: 10, every: 'month' } },
    }
    const store = await open({ billing: { products: { annual } } })
    const subscription = store.subscribe('annual', { start: ago(130) })
    expect(await store.settled()).toEqual({ tokens: 50 })
    store.stripe.cancelSubscription(subscription.id)
    store.stripe.refund({ ...store.paymentOf(subscription), amount: 7000 })
    await expectSettled(store, { tokens: 50 })
    expect(await store.column('select upcoming::int from credit_balances')).toEqual([0])
  })

  test('go once if the balance from a downgrade is paid out', async () => {
    const store = await open()
    const subscription = store.subscribe('team', { quantity: 3, start: ago(20) })
    store.stripe.changeSubscription(subscription.id, {
      quantity: 1,
      proration: 'invoice',
      elapsed: 0.5,
    })
    expect(await store.settled()).toEqual({ seats: 1, tokens: 8000 })
    store.stripe.refund({ ...store.paymentOf(subscription), amount: 8000 })
    await expectSettled(store, { seats: 1, tokens: 8000 })
  })

  test('do not rise with a downgrade of unpaid time', async () => {
    const store = await open()
    const { id } = store.subscribe('team', { start: ago(40) })
    store.stripe.renewSubscription(id, { outcome: 'failed' })
    store.stripe.changeSubscription(id, {
      price: 'price_solo',
      proration: 'invoice',
      elapsed: 0.25,
    })
    expect(await store.settled()).toMatchObject({ tokens: 4000 })
  })

  test('of a proration that is paid after its period leave no debt', async () => {
    const credits = { tokens: { amount: 100, expires: 'period' } }
    const store = await open({
      billing: { products: { team: { ids: { stripe: 'team' }, credits } } },
    })
    const { id } = store.subscribe('team', { quantity: 2, start: ago(25) })
    await store.deliver()
    await store.billing.spend({ subject: 'ada', credit: 'tokens', amount: 200, key: 'all' })
    store.stripe.changeSubscription(id, { quantity: 3, proration: 'next', elapsed: 0.5 })
    await store.bench.rows(`select advance_billing_clock(${12 * day * 1000})`)
    try {
      store.stripe.renewSubscription(id)
      expect(await store.settled()).toEqual({ tokens: 300 })
    } finally {
      await store.bench
        .rows(`create or replace function billing_time(moment timestamptz default now())
        returns timestamptz language sql stable parallel safe return moment`)
    }
  })

  test('expire counted from the payment, not from when the checkout was opened', async () => {
    const pack = { ...products.pack, credits: { tokens: { amount: 5, expires: { days: 1 } } } }
    const store = await open({ billing: { products: { pack } } })
    const paidMs = store.clockMs
    store.clockMs -= 20 * 3_600_000
    const { id } = store.stripe.createSession({ lines: [{ price: 'price_pack' }], metadata })
    store.clockMs = paidMs
    store.stripe.completeSession(id)
    await store.deliver()
    const [expiry] = await store.column('select expires_at from credit_lots')
    expect(+new Date(expiry as Date) / 1000).toBe(Math.floor(paidMs / 1000) + day)
  })
})

describe.each([
  ['in order', (events) => events],
  ['reversed', (events) => events.toReversed()],
])('with events %s', (_, arrange) => {
  const deliver = async (store: Store) => {
    for (const event of arrange(store.take(/paid|refund|credit_note|captured|checkout/)))
      await store.deliver([event])
  }
  const invoiceFor = ({ stripe }: Store) => {
    const lines = [{ price: 'price_pack' }, { price: 'price_workshop' }]
    return stripe.createInvoice({ customer: stripe.createCustomer().id, lines, metadata })
  }
  const billing = {
    products: { ...products, workshop: { ids: { stripe: 'workshop' }, credits: { tokens: 7 } } },
  }

  test.each([
    ['outside Stripe', {}],
    ['to the balance', { balance: 600 }],
    ['by a refund', { refund: 600 }],
    ['in three ways', { refund: 200, balance: 200 }],
  ])('a credit note that returns money %s takes from its line, once', async (_, ways) => {
    const store = await open({ billing })
    const { id, lines } = invoiceFor(store)
    store.stripe.payInvoice(id)
    store.stripe.createCreditNote({ invoice: id, line: lines.data[0]!.id, amount: 600, ...ways })
    await deliver(store)
    await expectSettled(store, { tokens: 207 })
    expect(await store.failedChecks()).toEqual([])
  })

  test('an invoice that a credit note settles grants nothing, and a voided note is void', async () => {
    const store = await open({ billing })
    store.stripe.createCreditNote({ invoice: invoiceFor(store).id })
    const { id } = invoiceFor(store)
    store.stripe.voidCreditNote(store.stripe.createCreditNote({ invoice: id, amount: 5000 }).id)
    store.stripe.payInvoice(id)
    await deliver(store)
    await expectSettled(store, { tokens: 507 })
  })

  test.each([
    [undefined, 500],
    [600, 300],
  ])('a capture of %s grants %i credits', async (amount, tokens) => {
    const store = await open()
    const sale = store.buy('pack', { manualCapture: true })
    store.buy('bundle', { manualCapture: true })
    store.stripe.captureSession(sale.id, amount)
    await deliver(store)
    await expectSettled(store, { tokens })
    store.stripe.refund(sale)
    expect(await store.settled()).toEqual({})
  })
})

test.each([
  ['billing reason', /^invoice.paid/, { billing_reason: 'subscription_recycle' }, { tokens: 1000 }],
  ['invoice status', /^invoice.paid/, { status: 'paid_in_part' }, {}],
  ['payment status', /^checkout/, { payment_status: 'escrowed' }, {}],
])('an unknown %s opens a finding', async (name, types, fields, holdings) => {
  const store = await open()
  if (name === 'payment status') store.buy('pack')
  else store.subscribe('solo')
  await store.deliver(store.take(types).flatMap((event) => withFields([event], fields)))
  expect([await store.holdings(), await store.findings()]).toEqual([holdings, ['unknown_status']])
})
