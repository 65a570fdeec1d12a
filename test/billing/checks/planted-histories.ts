/** The customers' histories on which faults in the adapters are measured. */
import { vi } from 'vitest'
import { day, products } from '../store.ts'
import { mockLemonSqueezy, mockPaddle, mockPolar } from '../../providers/shared/seller/mocks.ts'

export const ago = (days: number) => Math.floor(Date.now() / 1000 - days * day)

/** A customer of a simulated seller pays, and `then` happens. A seat gives 100 tokens, and a trial 7. */
const paid = (seller, right, then = (_seller, _bought) => {}, options = {}) => ({
  seller,
  right,
  ...options,
  *history({ seller, checkout }) {
    options.prepare?.(seller, checkout)
    // The expected credits are a fixed share of the period, which must not depend on today's month.
    if (options.daysAgo) seller.period = () => ({ start: seller.now(), end: seller.now(30) })
    const clock = vi
      .spyOn(Date, 'now')
      .mockReturnValue(Date.now() - (options.daysAgo ?? 0) * day * 1000)
    const bought = options.isTrial ? seller.startTrial(checkout) : seller.pay(checkout, false)
    clock.mockRestore()
    yield
    then(seller, bought)
  },
})

/** The same for a Stripe subscription that started some days ago. */
const subscribed = (plan, days, right, then, options = {}) => ({
  right,
  ...options,
  *history({ store }) {
    const earlierMs = options.isPaidAtStart ? days * day * 1000 : 0
    store.clockMs -= earlierMs
    const subscription = store.subscribe(plan, { start: ago(days) })
    store.clockMs += earlierMs
    yield
    yield* then(store.stripe, subscription.id, store.paymentOf(subscription))
  },
})

/** Each `yield` delivers the webhooks so far. `right` is what the customer has two days later. */
export const histories = {
  stripeUpgrade: subscribed('solo', 16, { seats: 1, tokens: 2500 }, function* (stripe, id) {
    yield stripe.changeSubscription(id, { price: 'price_team', proration: 'invoice', elapsed: 0.5 })
  }),
  stripeUnpaid: subscribed('team', 45, { tokens: 4000 }, function* (stripe, id) {
    yield stripe.renewSubscription(id, { outcome: 'failed' })
    stripe.giveUpPayment(id, 'unpaid')
  }),
  stripeGrace: subscribed(
    'team',
    33,
    { seats: 1, tokens: 4000 },
    function* (stripe, id) {
      yield stripe.renewSubscription(id, { outcome: 'failed' })
    },
    { billing: { grace: { days: 14 } } },
  ),
  stripeRenewal: subscribed('team', 45, { seats: 1, tokens: 8000 }, function* (stripe, id) {
    yield stripe.renewSubscription(id, { outcome: 'paid' })
  }),
  stripeCancel: subscribed('team', 10, { seats: 1, tokens: 4000 }, function* (stripe, id) {
    yield stripe.cancelAtPeriodEnd(id)
  }),
  stripeReturns: subscribed(
    'team',
    10,
    { seats: 1, tokens: 3000 },
    function* (stripe, id, payment) {
      const { latest_invoice: invoice } = stripe.find('subscription', id)
      yield stripe.createCreditNote({ invoice, amount: 2000, refund: 1000 })
      const failing = stripe.refund({ ...payment, amount: 4000 })
      yield
      stripe.failRefund(failing.id)
    },
    { findings: ['refund_failed'] },
  ),
  stripePack: {
    right: { tokens: 500 },
    *history({ store }) {
      yield store.buy('pack')
    },
  },
  paddleSeats: paid(mockPaddle, { seats: 3, tokens: 300 }, (seller, { subscription }) =>
    seller.changeQuantity(subscription, 3, true),
  ),
  paddleUnpaidSeats: paid(mockPaddle, { seats: 1, tokens: 100 }, (seller, { subscription }) =>
    seller.changeQuantity(subscription, 5, false),
  ),
  paddleRefund: paid(mockPaddle, { seats: 1, tokens: 10 }, (seller, { sale }) =>
    seller.refund(sale, 900),
  ),
  paddleChargeback: paid(mockPaddle, {}, (seller, { sale }) => seller.dispute(sale, 'lost'), {
    findings: ['refunded_but_running'],
  }),
  paddleTrial: paid(mockPaddle, { seats: 1, tokens: 7 }, undefined, { isTrial: true }),
  paddleRenewal: paid(mockPaddle, { seats: 1, tokens: 200 }, (seller, { subscription }) =>
    seller.renew(subscription, true),
  ),
  polarSeats: paid(mockPolar, { seats: 3, tokens: 300 }, undefined, { quantity: 3 }),
  polarEnd: paid(mockPolar, { tokens: 100 }, (seller, { subscription: id }) => {
    seller.end(id)
    // The closing order that follows a scheduled end
    const subscription = seller.get('subscriptions', id)
    const items = [{ proration: false, product_price_id: 'usage', amount: 0 }]
    seller.bill(subscription, { subscription, billing_reason: 'subscription_cycle', items })
  }),
  polarPause: paid(mockPolar, { seats: 1, tokens: 100 }, (seller, { subscription }) =>
    seller.pause(subscription),
  ),
  polarPendingRefund: paid(mockPolar, { seats: 1, tokens: 100 }, (seller, { sale }) =>
    seller.requestRefund(sale, 500),
  ),
  lemonStart: paid(mockLemonSqueezy, { seats: 1, tokens: 100 }),
  lemonCancel: paid(mockLemonSqueezy, { seats: 1, tokens: 100 }, (seller, { subscription }) =>
    seller.cancel(subscription),
  ),
  lemonSeats: paid(mockLemonSqueezy, { seats: 3, tokens: 300 }, (seller, { subscription }) =>
    seller.changeQuantity(subscription, 3, true),
  ),
  lemonRefund: paid(mockLemonSqueezy, { seats: 1, tokens: 50 }, (seller, { sale }) =>
    seller.refund(sale, 500),
  ),
  lemonTrial: paid(
    mockLemonSqueezy,
    { seats: 1, tokens: 107 },
    (seller, { subscription }) => seller.renew(subscription, true),
    { isTrial: true },
  ),
  stripePacks: {
    right: { tokens: 1500 },
    *history({ store }) {
      yield store.buy('pack', { lines: [{ price: 'price_pack', quantity: 3 }] })
    },
  },
  stripeFailedRefund: {
    findings: ['refund_failed'],
    right: { seats: 2, tokens: 100 },
    *history({ store }) {
      const { paymentIntent } = store.buy('bundle')
      yield
      const refund = store.stripe.refund({ paymentIntent, amount: 3000 })
      yield
      store.stripe.failRefund(refund.id)
    },
  },
  stripeExpiring: subscribed(
    'team',
    45,
    { seats: 1, tokens: 4000 },
    function* (stripe, id) {
      yield stripe.renewSubscription(id, { outcome: 'paid' })
    },
    {
      isPaidAtStart: true,
      billing: {
        products: {
          team: { ...products.team, credits: { tokens: { amount: 4000, expires: 'period' } } },
        },
      },
    },
  ),
  paddleReversal: {
    seller: mockPaddle,
    product: 'lifetime',
    right: { pro: 1, tokens: 100 },
    *history({ seller, checkout }) {
      const { sale } = seller.pay(checkout, false)
      yield
      yield seller.dispute(sale, 'lost')
      seller.dispute(sale, 'won')
    },
  },
  // Here and in `polarMoreSeats`, slightly less time has passed, because credits are rounded down.
  paddleUpgrade: paid(
    mockPaddle,
    { support: 1, tokens: 400 },
    (seller, { subscription }) => seller.changeQuantity(subscription, 1, true, seller.ids.other),
    { daysAgo: 7.49 },
  ),
  paddleAddOn: paid(mockPaddle, { seats: 1, support: 1, tokens: 600 }, undefined, {
    prepare: (seller, checkout) =>
      seller.get('transactions', checkout).items.push({ price_id: seller.ids.other, quantity: 1 }),
  }),
  polarBaseFee: paid(mockPolar, { seats: 3, tokens: 300 }, undefined, {
    quantity: 3,
    prepare: addBaseFee,
  }),
  polarMoreSeats: paid(
    mockPolar,
    { seats: 5, tokens: 400 },
    (seller, { subscription }) => seller.changeQuantity(subscription, 5, true),
    { quantity: 3, daysAgo: 14.97 },
  ),
  lemonPartialRefund: paid(
    mockLemonSqueezy,
    { pro: 1, tokens: 75 },
    (seller, { sale }) => seller.refund(sale, 250),
    { product: 'lifetime' },
  ),
  lemonEnd: paid(mockLemonSqueezy, { tokens: 100 }, (seller, { subscription }) =>
    seller.end(subscription),
  ),
  lemonSwitch: paid(mockLemonSqueezy, { support: 1, tokens: 600 }, (seller, { subscription }) => {
    const url = new URL(`/v1/subscriptions/${subscription}`, seller.apiBase)
    seller.respond({ url, body: { data: { attributes: { variant_id: seller.ids.other } } } })
    seller.renew(subscription, true)
  }),
}

/** Gives Polar's plan a flat price beside its seat price, so that an order has an item for each. */
function addBaseFee(seller) {
  const product_id = seller.ids.monthly
  const price = { id: 'base', product_id, amount_type: 'fixed', price_amount: 400 }
  seller.get('products', product_id).prices.push(price)
  const add = seller.add.bind(seller)
  seller.add = (list, fields) => {
    if (list !== 'orders') return add(list, fields)
    const fee = { ...fields.items[0], label: 'Plan', product_price_id: 'base', amount: 400 }
    return add(list, {
      ...fields,
      items: [fee, ...fields.items],
      total_amount: fields.total_amount + 500,
    })
  }
}
