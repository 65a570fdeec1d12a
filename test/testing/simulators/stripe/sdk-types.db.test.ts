// @module-tag slow
/** Our requests, and the simulated Stripe's responses and events, have the types of the SDK. */
import type Stripe from 'stripe'
import { expect, test } from 'vitest'
import { catalogueProblems } from '../../../../src/billing/calls/check-ids.ts'
import { sellersOf } from '../../../../src/billing/calls/sellers.ts'
import { money } from '../../../../src/base/core/money.ts'
import {
  removedIn,
  writeEndpoints,
} from '../../../../src/testing/simulators/stripe/api/api-writes.ts'
import { findLostPayment } from '../../../../src/billing/jobs/lost-payments.ts'
import { importBilling } from '../../../../src/billing/import/import.ts'
import { syncBilling } from '../../../../src/billing/import/sync.ts'
import { sourceNeeds } from '../../../../src/monitoring/health/setup/source-needs.ts'
import { useStore, type Store } from '../../../billing/store.ts'
import { failure, withCard } from '../../../billing/top-up/shop.ts'
import { products, UsageShop } from '../../../billing/usage/shop.ts'
import { routeOf } from '../../../support/stripe-types/sdk-routes.ts'
import { mismatches, recordTraffic } from '../../../support/stripe-types/traffic.ts'

const open = useStore()
const request = { subject: 'ada', successUrl: 'https://example.com/thanks' }
const apply = { reason: 'test', actor: 'test' }

/** To check a new call or verb, add a scene that uses it. Its events are delivered afterwards. */
const scenes: Record<string, (store: Store) => unknown> = {
  async 'checkout, confirm and portal'({ billing, stripe }) {
    const params = { automatic_tax: { enabled: true }, tax_id_collection: { enabled: true } }
    for (const product of ['pack', 'solo']) {
      const { id } = await billing.checkout({ ...request, product, params })
      stripe.completeSession(id)
      await billing.confirm({ id, subject: 'ada' })
    }
    await billing.portal({ subject: 'ada', returnUrl: request.successUrl })
  },
  async 'the sales of orders'(store) {
    const { stripe } = store
    store.buy('pack', { invoiceCreation: true, shippingCountries: ['DE'] })
    stripe.completeSession(
      (await store.billing.checkout({ ...request, subject: 'member', product: 'solo' })).id,
    )
    stripe.payPaymentIntent(stripe.createPaymentIntent({ amount: 500 }).id)
    const { payments } = store.parts.config.sources.get('stripe').source
    for (const { id } of stripe.all('event').filter(payments.saleOf))
      await (await payments.sale(id, new AbortController().signal)).catalogueIds()
  },
  'refunds, disputes and delayed payments'(store) {
    const { stripe } = store
    stripe.failRefund(stripe.refund(store.buy('pack', { invoiceCreation: true })).id)
    stripe.closeDispute(stripe.openDispute(store.buy('pack')).id, 'lost')
    stripe.asyncPaymentSucceeded(store.buy('pack', {}, { outcome: 'unpaid' }).id)
    stripe.asyncPaymentFailed(store.buy('solo', {}, { outcome: 'unpaid' }).id)
    stripe.captureSession(store.buy('pack', { manualCapture: true }).id)
  },
  'a credit note with a second page of lines'({ stripe }) {
    const lines = Array(11).fill({ price: 'price_pack' })
    const { id } = stripe.createInvoice({ customer: stripe.createCustomer().id, lines })
    const line = stripe.find('invoice_lines', `lines_${id}`).data.map((each) => each.id)
    stripe.createCreditNote({ invoice: stripe.payInvoice(id).id, line, balance: 11_000 })
  },
  'a subscription with changes, a credit note and a failed renewal'(store) {
    const { stripe } = store
    stripe.createPrice({ id: 'price_calls', unitAmount: 2, interval: 'month', metered: true })
    const { id } = store.subscribe('solo', { trialDays: 3, more: [{ price: 'price_calls' }] })
    const invoice = stripe.renewSubscription(id).latest_invoice as string
    stripe.createCreditNote({ invoice, amount: 900, refund: 300, balance: 300 })
    stripe.changeSubscription(id, { price: 'price_team', proration: 'next', elapsed: 0.5 })
    stripe.invoicePendingItems(id)
    stripe.renewSubscription(id, { outcome: 'failed' })
    stripe.pauseSubscription(store.subscribe('team').id)
  },
  'a trial offer that has ended before its invoice is read'(store) {
    const { id: price } = store.stripe.createPrice({ unitAmount: 0, interval: 'month' })
    const { id } = store.subscribe('solo', { price, offerDays: 30 })
    store.stripe.changeSubscription(id, { price: 'price_solo', proration: 'none' })
  },
  async 'the search for a lost payment'(store) {
    const subscription = store.subscribe('gold', { metadata: { hookledger: 'app:eve' } })
    store.take()
    store.stripe.refund(store.paymentOf(subscription))
    await store.deliver()
    const { config, signals } = store.parts
    await findLostPayment({ db: store.parts.database(), config, signals })
  },
  async 'actions and prices'(store) {
    const { billing, stripe } = store
    const subject = 'bob'
    const { id } = await billing.checkout({ ...request, subject, product: 'solo' })
    const { customer, invoice } = stripe.completeSession(id)
    await store.deliver()
    await billing.prices()
    await billing.quote({ subject, product: 'team' })
    const actions = [await billing.change({ subject, key: 'a', product: 'team' })]
    stripe.setCard(customer as string, 'declines')
    actions.push(
      await billing.change({ subject, key: 'b', quantity: 3 }),
      await billing.cancel({ subject, key: 'c' }),
      await billing.resume({ subject, key: 'd' }),
      await billing.refund({ order: `stripe:sale:${invoice}`, key: 'e', ...apply }),
      await billing.cancel({ subject, key: 'f', when: 'now' }),
    )
    expect(actions.filter(({ status }) => status !== 'done')).toMatchObject([
      { status: 'needs_payment' },
    ])
  },
  async 'a statement, a promotion code and a new card'(store) {
    const { billing, stripe } = store
    const subject = 'eli'
    const { id } = await billing.checkout({ ...request, subject, product: 'solo' })
    const { customer } = stripe.completeSession(id)
    await store.deliver()
    stripe.createCoupon({ id: 'CODED', percentOff: 10, months: 3 })
    await fetch(`${store.url}/v1/promotion_codes`, {
      method: 'POST',
      headers: { authorization: 'Bearer sk_test_0123456789' },
      body: new URLSearchParams({
        code: 'TEN',
        'promotion[type]': 'coupon',
        'promotion[coupon]': 'CODED',
      }),
    })
    const change = { subject, quantity: 2, promotionCode: 'TEN' }
    await billing.quote(change)
    await billing.change({ ...change, key: 'code-a' })
    await billing.quote({ subject, cancel: true })
    await billing.change({ subject, key: 'code-b', quantity: 1, when: 'period_end' })
    await billing.portal({ subject, returnUrl: request.successUrl, flow: 'payment_method' })
    stripe.saveCardInPortal(customer as string)
    await billing.cancel({ subject, key: 'code-c' })
    await billing.statement({ subject, topUps: [{ product: 'pack', quantity: 1 }] })
    await billing.prices({ currency: 'EUR' })
  },
  async 'a cancellation that is withdrawn during a bank debit'(store) {
    const { billing, stripe } = store
    const subject = 'dee'
    const { id } = await billing.checkout({ ...request, subject, product: 'solo' })
    const { customer } = stripe.completeSession(id)
    await store.deliver()
    stripe.setCard(customer as string, 'debits')
    expect([
      await billing.change({ subject, key: 'debit-a', product: 'team' }),
      await billing.cancel({ subject, key: 'debit-b' }),
      await billing.resume({ subject, key: 'debit-c' }),
    ]).toMatchObject(Array(3).fill({ status: 'done' }))
  },
  async 'purchases with a saved card'(store) {
    const subject = 'cy'
    const { customer, set, spend, statuses } = await withCard(store, subject)
    await store.billing.buy({ subject, product: 'pack', key: 'buy' })
    const once = { match: { path: /finalize$/ }, respond: failure(400), once: true }
    store.stripe.fault(once)
    await store.billing.buy({ subject, product: 'pack', key: 'rejected' })
    store.stripe.setCard(customer, 'declines')
    await set()
    await spend(900)
    await store.work()
    expect(statuses()).toEqual(['paid', 'void'])
  },
  async 'scheduled and unpaid changes, coupons and a lost response'(store) {
    const { billing, stripe } = store
    const subject = 'cleo'
    const { id, customer } = store.subscribe('solo', { metadata: { hookledger: `app:${subject}` } })
    await store.link(customer as string, subject)
    await store.deliver()
    stripe.createCoupon({ id: 'TEN', percentOff: 10, months: 3 })
    stripe.createCoupon({ id: 'LOYAL', percentOff: 5, duration: 'forever' })
    stripe.discountCustomer(customer, 'LOYAL')
    const change = (key, options) => billing.change({ subject, key, ...options })
    const actions = [
      await change('g', { quantity: 2, coupon: 'TEN', prorate: 'next_invoice' }),
      await change('h', { product: 'annual', when: 'period_end' }),
    ]
    stripe.changeSubscription(id, { quantity: 3, proration: 'invoice', outcome: 'failed' })
    actions.push(await billing.cancel({ subject, key: 'i' }))
    expect(actions).toMatchObject([{ status: 'done' }, { status: 'done' }, { status: 'done' }])
    const [seller] = sellersOf(store.parts.config)
    const call = { key: 'lost', since: new Date() }
    await seller.call((api) => seller.adapter.actions.wasAccepted(api, undefined, call))
    await seller.call((api) => seller.adapter.actions.changeLog.prorationsAt(api, id, Date.now()))
  },
  async "a shop's intents, and the fetch and refund of a payment"({ stripe, parts }) {
    const { calls, payments } = parts.config.sources.get('stripe').source
    const signal = AbortSignal.timeout(60_000)
    const intents = (calls.client('', signal) as Stripe).paymentIntents
    const authorize = async () => {
      const { id } = await intents.create({
        amount: 900,
        currency: 'eur',
        capture_method: 'manual',
      })
      await intents.update(id, { amount: 700 })
      expect(stripe.payPaymentIntent(id).amount_capturable).toBe(700)
      return id
    }
    const requestOf = (id: string, key: string, cents = 500) => ({
      id,
      key,
      operationId: key,
      amount: money(cents, 'eur'),
      signal,
    })
    const [released, id] = [await authorize(), await authorize()]
    await payments.cancel.call(requestOf(released, 'release'))
    await payments.capture.call(requestOf(id, 'capture'))
    expect(await payments.cancel.lookup(requestOf(released, 'release'))).toMatchObject({
      kind: 'present',
    })
    expect(await payments.refund.lookup(requestOf(id, 'part'))).toEqual({ kind: 'absent' })
    const sold = stripe.createPaymentIntent({
      amount: 900,
      destination: 'acct_seller',
      applicationFee: 90,
    })
    stripe.requireAction(sold.id, 'use_stripe_sdk')
    stripe.payPaymentIntent(sold.id)
    const params = { reverse_transfer: true, refund_application_fee: true }
    await payments.refund.call({ ...requestOf(sold.id, 'connect'), params })
    await expect(intents.update(id, { amount: 800 })).rejects.toThrow('status of succeeded')
    await payments.refund.call(requestOf(id, 'part', 200))
    stripe.openDispute({ paymentIntent: id })
    expect(await payments.fetch(id, signal)).toMatchObject({
      amount: money(500, 'eur'),
      refunds: [{ amount: money(200, 'eur'), status: 'succeeded' }],
      disputes: [{ status: 'open' }],
    })
  },
  async 'doctor, import, sync and reconciliation'(store) {
    await catalogueProblems(store.parts.config)
    await importBilling(store.parts, { apply })
    await syncBilling(store.parts, {})
    await store.reconcile()
  },
  async 'takings, with each kind of line fetched again'(store) {
    await store.column(`update takings_lines set status = 'pending'`)
    const before = store.stripe.log.entries('api_call').length
    // A period without sales, because a list would correct the statuses.
    await store.reconcile(new Date(store.clockMs + 1000))
    const paths = store.stripe.log.entries('api_call').slice(before)
    for (const read of [
      'charges',
      'refunds',
      'disputes',
      'invoices',
      'checkout/sessions',
      'prices',
    ])
      expect(paths.map(({ path }) => path).join()).toContain(`/v1/${read}/`)
  },
}

/** The permissions whose names differ from the first segment of their paths. */
const permissionNames = {
  billing_portal: 'customer portal',
  charges: 'charges and refunds',
  checkout: 'checkout sessions',
  invoice_payments: 'invoices',
  invoiceitems: 'invoices',
  refunds: 'charges and refunds',
  subscription_items: 'subscriptions',
  subscription_schedules: 'subscriptions',
}

/** The permissions that these requests need, and `doctor` does not list. */
function unlisted(store: Store, traffic) {
  const [needs] = sourceNeeds(store.parts.config)
  const listed = [
    ...needs.read_permissions.map((name) => `${name} (read)`),
    ...[...needs.write_permissions, ...needs.action_permissions].flatMap((name) => [
      `${name} (read)`,
      `${name} (write)`,
    ]),
    ...(needs.usage_permissions ?? []),
  ].map((each) => each.toLowerCase())
  const used = traffic.map(({ method, path }) => {
    const resource = path.replace('/billing/', '/billing_').split('/')[2]
    const name = permissionNames[resource] ?? resource.replaceAll('_', ' ')
    return `${name} (${method === 'GET' ? 'read' : 'write'})`
  })
  return [...new Set(used)].filter((each) => !listed.includes(each)).sort()
}

test('requests, responses and events match the SDK', async () => {
  const store = await open({ source: { account: 'acct_simulated' } })
  const traffic = recordTraffic(store.url)
  for (const scene of Object.values(scenes)) {
    await scene(store)
    await store.deliver()
  }
  expect(mismatches(traffic, store.stripe.all('event'))).toEqual([])
  // A refusal names the account too, and only the shop's own code writes intents and codes.
  expect(unlisted(store, traffic)).toEqual([
    'account (read)',
    'payment intents (write)',
    // Stripe's name for this permission is not known. Only an invoice that is read after its offer needs it.
    'product catalog (read)',
    'promotion codes (write)',
  ])
  const routes = new Set(traffic.map(({ method, path }) => routeOf(method, path)!.name))
  expect(routes.size).toBeGreaterThanOrEqual(20)
})

test('the requests of usage match the SDK', async () => {
  const shop = new UsageShop(await open({ billing: { products } }))
  const traffic = recordTraffic(shop.store.url)
  const subscription = await shop.subscribe()
  await shop.report(15)
  await shop.skip(26 * 3_600_000)
  await shop.work()
  await shop.reconciled()
  await shop.closePeriod(subscription)
  await shop.skip(3 * 3_600_000)
  expect(await shop.reconciled()).toEqual([])
  shop.stripe.createCoupon({ id: 'TEN', percentOff: 10, duration: 'forever' })
  shop.stripe.configure({ billingMode: 'flexible', draftHour: true })
  const bob = await shop.subscribe('bob', { discounts: [{ coupon: 'TEN' }] })
  shop.stripe.renewSubscription(bob.id)
  shop.stripe.changeSubscription(bob.id, { price: 'price_annual' })
  for (const when of ['period_end', 'now']) {
    const request = {
      subject: 'bob',
      key: when,
      when,
      feedback: { reason: 'unused', comment: 'a' },
    }
    expect(await shop.billing.cancel(request)).toMatchObject({ status: 'done' })
  }
  const cy = await shop.subscribe('cy')
  await shop.billing.change({ subject: 'cy', key: 'up', quantity: 5, prorate: 'next_invoice' })
  shop.stripe.renewSubscription(cy.id)
  await shop.billing.cancel({ subject: 'cy', key: 'in the draft hour', when: 'now' })
  expect(shop.stripe.all('credit_note')).toHaveLength(1)
  const { billing, calls } = shop.store.parts.config.sources.get('stripe').source
  const rate = await billing.usage.rate(
    calls.client('', new AbortController().signal),
    'price_events',
  )
  expect(rate.costOf(15)).toBe(10)
  expect(mismatches(traffic)).toEqual([])
  expect(unlisted(shop.store, traffic)).toEqual([])
  expect(traffic.filter(({ path }) => /meter_events$|event_summaries$/.test(path))).toHaveLength(2)
})

test('the simulator accepts only parameters that the SDK has', () => {
  // The SDK has no method for the request with which the Stripe CLI pays a session.
  const documented = writeEndpoints.filter(({ path }) => !path.startsWith('/v1/payment_pages/'))
  const unknown = documented.flatMap(({ method, path, parameters }) => {
    const { params } = routeOf(method, path)!
    return parameters
      .filter((name) => !(name in removedIn) && params.getProperty(name) === undefined)
      .map((name) => `${path} ${name}`)
  })
  expect(unknown).toEqual([])
})

test.each([
  [{ path: '/v1/receipts' }, 'is no route'],
  [{ form: 'colour=red' }, 'params.colour is unknown'],
  [{ form: 'limit=many' }, 'params.limit is "many"'],
  [{ form: 'status=settled' }, 'params.status is "settled"'],
  [{ form: 'expand[0]=data.total' }, 'cannot expand data.total'],
  [
    { response: { object: 'list', url: '', data: [{}], has_more: false } },
    'data[].total is missing',
  ],
])('the check reports %j', (change, problem) => {
  expect(mismatches([{ method: 'GET', path: '/v1/invoices', ...change }])).toContainEqual(
    expect.stringContaining(problem),
  )
})
