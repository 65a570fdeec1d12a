/** Examples for the API reference. Each method has the name of a call, and its body is printed. */
import { createHookledger, stripe, type Hookledger, type Source, type Workflow } from 'hookledger'
import { perAccount } from 'hookledger/providers'
import {
  charge,
  chargeDisputeClosed,
  chargeDisputeCreated,
  chargeRefunded,
  checkBilling,
  checkSource,
  checkoutSession,
  checkoutSessionAsyncPaymentSucceeded,
  checkoutSessionCompleted,
  checkoutSessionExpired,
  crashAt,
  createStripeDouble,
  createTestClock,
  createWebhookSender,
  customer,
  customerUpdated,
  deliverEvents,
  deliverTwice,
  dispute,
  drawStripeAnswers,
  everyOrder,
  invoice,
  invoicePaid,
  invoicePayment,
  invoicePaymentPaid,
  paymentIntent,
  paymentIntentSucceeded,
  play,
  recordOperations,
  refund,
  refundCreated,
  refundFailed,
  refundUpdated,
  serveStripeDouble,
  shuffle,
  signStandardWebhook,
  signStripe,
  simulateSeller,
  simulateStripe,
  standardWebhookBody,
  standardWebhookDelivery,
  standardWebhookEvent,
  standardWebhookId,
  stripeBody,
  stripeDelivery,
  stripeEvent,
  subscription,
  subscriptionCreated,
  subscriptionDeleted,
  subscriptionUpdated,
  type SimulatedStripe,
  type StripeDouble,
} from 'hookledger/testing'

declare const hookledger: Hookledger
declare const createShop: () => Hookledger
declare const simulated: SimulatedStripe
declare const double: StripeDouble
declare const acme: (options: { signingSecrets: readonly string[] }) => Source
declare const source: Source
declare const sale: Workflow
declare const event: object
declare const secret: string
declare const url: string

export const examples = {
  'simulated.merchant'() {
    perAccount(stripe, { find: (id) => simulated.merchant(id) })
  },
  'simulated.connect'() {
    simulated.connect(hookledger, { pro: { amount: 1000, interval: 'month' } })
  },
  async 'simulated.advance'() {
    await simulated.advance({ days: 31 })
  },
  'simulated.now'() {
    console.log(simulated.now().toISOString())
  },
  async 'simulated.settle'() {
    simulated.double.refund({ paymentIntent: 'pi_1', amount: 500 })
    await simulated.settle()
  },
  async 'simulated.close'() {
    await simulated.close()
  },
  charge() {
    charge({ order: '1001', amount: 4900 })
  },
  checkoutSession() {
    checkoutSession({ order: '1001', amount: 4900 })
  },
  checkoutSessionAsyncPaymentSucceeded() {
    checkoutSessionAsyncPaymentSucceeded({ order: '1001', amount: 4900 })
  },
  paymentIntent() {
    paymentIntent({ order: '1001', amount: 4900 })
  },
  paymentIntentSucceeded() {
    paymentIntentSucceeded({ order: '1001', amount: 4900 })
  },
  chargeDisputeCreated() {
    chargeDisputeCreated({ order: '1001' })
  },
  dispute() {
    dispute({ order: '1001' })
  },
  checkoutSessionExpired() {
    checkoutSessionExpired({ order: '1001' })
  },
  chargeDisputeClosed() {
    chargeDisputeClosed({ order: '1001', status: 'lost' })
  },
  chargeRefunded() {
    chargeRefunded({ order: '1001', amountRefunded: 900 })
  },
  checkoutSessionCompleted() {
    checkoutSessionCompleted({ order: '1001', email: 'ada@example.com' })
  },
  customer() {
    customer({ id: 'cus_1', email: 'ada@example.com' })
  },
  customerUpdated() {
    customerUpdated({ id: 'cus_1', email: 'ada@example.com' })
  },
  invoice() {
    invoice({ id: 'in_1', amount: 2000 })
  },
  invoicePaid() {
    invoicePaid({ id: 'in_1', amount: 2000 })
  },
  invoicePayment() {
    invoicePayment({ invoice: 'in_1' })
  },
  invoicePaymentPaid() {
    invoicePaymentPaid({ invoice: 'in_1' })
  },
  refund() {
    refund({ order: '1001', id: 're_1', amount: 900 })
  },
  refundCreated() {
    refundCreated({ order: '1001', id: 're_1', amount: 900 })
  },
  refundFailed() {
    refundFailed({ order: '1001', id: 're_1', amount: 900 })
  },
  refundUpdated() {
    refundUpdated({ order: '1001', id: 're_1', amount: 900 })
  },
  subscription() {
    subscription({ id: 'sub_1', status: 'trialing' })
  },
  subscriptionCreated() {
    subscriptionCreated({ id: 'sub_1', status: 'trialing' })
  },
  subscriptionUpdated() {
    subscriptionUpdated({ id: 'sub_1', status: 'past_due' })
  },
  subscriptionDeleted() {
    subscriptionDeleted({ id: 'sub_1' })
  },
  async checkBilling() {
    const seller = await simulateSeller(source)
    await checkBilling(seller, process.env.DATABASE_URL)
    await seller.close()
  },
  async checkSource() {
    await checkSource({
      create: (signingSecrets) => acme({ signingSecrets }),
      secrets: ['the_first_test_secret', 'the_second_test_secret'],
      type: 'sale.paid',
      body: { id: 'evt_1', type: 'sale.paid' },
    })
  },
  async crashAt() {
    await crashAt('W5', () => createShop().runOnce({ budgetMs: 5000 }))
    await createShop().runOnce({ budgetMs: 5000 }) // The restart
  },
  createStripeDouble() {
    const double = createStripeDouble({ signingSecret: secret })
    double.createPrice({ unitAmount: 900, interval: 'month' })
  },
  createTestClock() {
    const clock = createTestClock()
    createStripeDouble({ signingSecret: secret, clock: clock.now })
    clock.advance(60_000)
  },
  createWebhookSender() {
    createWebhookSender({ url: 'http://localhost:3000/webhooks/stripe', signingSecret: secret })
  },
  deliverEvents() {
    deliverEvents(double, createWebhookSender({ url, signingSecret: double.signingSecret }))
  },
  async deliverTwice() {
    await deliverTwice([event], (each) => hookledger.ingest(stripeDelivery(each, { secret })))
  },
  async drawStripeAnswers() {
    await simulateStripe({ answers: drawStripeAnswers(7) })
  },
  everyOrder() {
    const order = '1001'
    everyOrder([checkoutSessionCompleted({ order }), refundCreated({ order })], sale)
  },
  play() {
    const app = play([sale])
    app.deliver(checkoutSessionCompleted({ order: '1001' }))
    console.log(app.order('1001').state)
  },
  async recordOperations() {
    const sent = recordOperations(hookledger)
    await hookledger.runOnce({ budgetMs: 10_000, checks: false })
    console.log(sent) // [{ to: 'email', body: … }]
  },
  async serveStripeDouble() {
    const { url } = await serveStripeDouble(double)
    stripe({ signingSecrets: [double.signingSecret], apiKey: 'sk_test_1', apiBase: url })
  },
  shuffle() {
    shuffle([subscriptionCreated(), invoicePaid(), subscriptionDeleted()], 7)
  },
  async signStandardWebhook() {
    const body = standardWebhookBody(event)
    const headers = signStandardWebhook(body, secret, { id: 'msg_1' })
    await fetch(url, { method: 'POST', body, headers })
  },
  async signStripe() {
    const body = stripeBody(invoicePaid())
    await fetch(url, { method: 'POST', body, headers: signStripe(body, secret) })
  },
  async simulateSeller() {
    const seller = await simulateSeller(source)
    createHookledger({ sources: { seller: seller.source } })
  },
  async simulateStripe() {
    const simulated = await simulateStripe()
    simulated.connect(createHookledger({ sources: { stripe: stripe(simulated.options) } }))
  },
  standardWebhookBody() {
    standardWebhookBody(standardWebhookEvent('user.created', { id: 42 }))
  },
  async standardWebhookDelivery() {
    await hookledger.ingest(standardWebhookDelivery(event, { secret, source: 'accounts' }))
  },
  standardWebhookEvent() {
    standardWebhookEvent('user.created', { id: 42 })
  },
  standardWebhookId() {
    standardWebhookId(event) // 'msg_…'
  },
  stripeBody() {
    stripeBody(invoicePaid())
  },
  async stripeDelivery() {
    await hookledger.ingest(stripeDelivery(invoicePaid(), { secret }))
  },
  stripeEvent() {
    stripeEvent('customer.created', customer({ id: 'cus_1' }))
  },
}
