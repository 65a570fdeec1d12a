/** Examples for the API reference. Each method has the name of a call, and its body is printed. */
import {
  byName,
  contradict,
  createHookledger,
  custom,
  customRecords,
  defer,
  defineWorkflow,
  effect,
  formatMoney,
  fulfill,
  handle,
  hold,
  http,
  idOf,
  invoiceOf,
  joinable,
  linkedCustomer,
  minorUnitDigits,
  mirrored,
  money,
  move,
  name,
  names,
  notOurs,
  operation,
  orderId,
  outsideTransaction,
  paymentOf,
  paymentsOf,
  reverse,
  skip,
  standardWebhooks,
  state,
  stripe,
  stripeCalls,
  stripeNames,
  stripeSubscription,
  subscriptionMetadataOf,
  subscriptionOf,
  type CustomPage,
  type CustomRecord,
  waitFor,
  wholeUnits,
} from 'hookledger'
import pg from 'pg'
import type Stripe from 'stripe'

declare const charge: Stripe.Charge
declare const invoice: Stripe.Invoice
declare const invoicePayment: Stripe.InvoicePayment
declare const refund: Stripe.Refund
declare const session: Stripe.Checkout.Session
declare const pool: pg.Pool
declare const stock: number
declare const sendEmail: (to: string) => Promise<void>
declare const listEvents: (from: Date, to: Date, cursor: unknown) => Promise<CustomPage>
declare const findEvent: (id: string) => Promise<CustomRecord | null>

export const examples = {
  byName() {
    return byName('payment_intent', refund.payment_intent)
  },
  contradict() {
    return contradict('the refund is in another currency')
  },
  createHookledger() {
    const { STRIPE_WEBHOOK_SECRET, STRIPE_API_KEY: apiKey } = process.env
    return createHookledger({
      sources: { stripe: stripe({ signingSecrets: [STRIPE_WEBHOOK_SECRET], apiKey }) },
    })
  },
  custom() {
    custom<{ to: string }>({
      contract: { idempotency: 'none' },
      call: ({ body }) => sendEmail(body.to),
    })
  },
  customRecords() {
    customRecords({
      kinds: [{ kind: 'event', holds: 'events' }],
      list: ({ from, to, cursor }) => listEvents(from, to, cursor),
      fetch: ({ id }) => findEvent(id),
    })
  },
  defer() {
    return defer({ missing: state('paid'), reason: 'the payment has not arrived' })
  },
  defineWorkflow() {
    // Add the events with .on() and .mirror().
    defineWorkflow('sale', {
      sources: ['stripe'],
      initial: 'pending',
      states: { pending: {}, paid: { entitles: true }, refunded: {} },
      transitions: { pending: ['paid'], paid: ['refunded'] },
      effects: { license: {}, refund: {} },
    })
  },
  effect() {
    return defer({ missing: effect('license') })
  },
  formatMoney() {
    formatMoney(money(4900, 'usd')) // '49.00 USD'
  },
  fulfill() {
    return fulfill({
      to: 'paid',
      payment: { id: 'pi_1', money: money(4900, 'usd') },
      effects: [{ type: 'license' }],
      entitle: [{ subject: 'user:42', entitlement: 'pro' }],
    })
  },
  handle() {
    handle('stripe', 'refund.created', async ({ event, db }) => {
      await db.query('insert into refund_log (id) values ($1)', [event.data.object.id])
    })
  },
  hold() {
    if (stock === 0) throw hold('sold out')
  },
  http() {
    http({ url: 'https://warehouse.example.com/parcels', contract: { idempotency: 'none' } })
  },
  idOf() {
    idOf(session.payment_intent) // 'pi_1', whether or not the field is expanded
  },
  invoiceOf() {
    return byName('invoice', invoiceOf(invoicePayment))
  },
  joinable() {
    return joinable(new pg.Pool({ connectionString: process.env.DATABASE_URL }))
  },
  linkedCustomer() {
    return defer({ missing: linkedCustomer('cus_1') })
  },
  minorUnitDigits() {
    minorUnitDigits('JPY') // 0
  },
  mirrored() {
    return mirrored({ to: 'verified', entitle: [{ subject: 'user:42', entitlement: 'seller' }] })
  },
  money() {
    money(4900, 'usd') // { amount: 4900n, currency: 'USD' }
  },
  move() {
    return move({ to: 'expired', once: { type: 'expiry', reference: session.id } })
  },
  name() {
    name('payment_intent', session.payment_intent)
  },
  names() {
    names({ payment_intent: session.payment_intent, invoice: session.invoice })
  },
  notOurs() {
    return notOurs('another app made this checkout')
  },
  operation() {
    return defer({ missing: operation('parcel', { to: 'warehouse' }) })
  },
  orderId() {
    return orderId(session.client_reference_id)
  },
  async outsideTransaction() {
    await outsideTransaction(() => pool.query('insert into attempts default values'))
  },
  paymentOf() {
    paymentOf(charge) // 'pi_1'
  },
  paymentsOf() {
    paymentsOf(invoice) // ['pi_1'], or [] if the invoice does not list them
  },
  reverse() {
    return reverse({ of: { type: 'refund', reference: refund.id }, to: 'paid' })
  },
  skip() {
    return skip('not paid yet')
  },
  standardWebhooks() {
    standardWebhooks({ signingSecrets: [process.env.WEBHOOK_SECRET] })
  },
  state() {
    return defer({ missing: state('paid', 'shipped') })
  },
  stripe() {
    const { STRIPE_WEBHOOK_SECRET, STRIPE_API_KEY: apiKey } = process.env
    stripe({ signingSecrets: [STRIPE_WEBHOOK_SECRET], apiKey })
  },
  stripeCalls() {
    stripeCalls({ apiKey: process.env.STRIPE_API_KEY })
  },
  stripeNames() {
    return waitFor(stripeNames(refund))
  },
  stripeSubscription() {
    stripeSubscription({ plans: { pro_monthly: 'pro' }, grace: { days: 3 } })
  },
  subscriptionMetadataOf() {
    return subscriptionMetadataOf(invoice)['org']
  },
  subscriptionOf() {
    return orderId(subscriptionOf(invoice))
  },
  waitFor() {
    return waitFor(names({ payment_intent: refund.payment_intent, charge: refund.charge }))
  },
  wholeUnits() {
    wholeUnits(money(4999, 'usd')) // 49n
  },
}
