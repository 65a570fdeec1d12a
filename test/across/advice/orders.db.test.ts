// @module-tag slow
// @module-tag isolated
/** The advice about sales, rows and their refunds. */
import { hold } from 'hookledger'
import { day, minute } from './shop.ts'
import { findProblem, useTable } from './table.ts'

const { row } = useTable()
const [sales, rows] = [{ kind: 'sales' }, { kind: 'rows' }]
const served = { ada: { served: 1 } }
const refunded = (amount) => ({ stripe: { refunded: amount } })
const buy = (shop) => shop.buy('ada')
const delivered = async (shop) => {
  const sale = await shop.buy('ada')
  await shop.deliver()
  return sale
}
const broken = () => Promise.reject(new TypeError('a bad deploy'))
const holding = { ...sales, serve: () => Promise.reject(hold('an unknown product')) }
const book = [{ price: 'price_book' }]

row('hook_fails', 'fix fulfill and replay', {
  app: { ...sales, serve: broken },
  cause: buy,
  async follow(problem, shop) {
    await shop.deploy({ serve: undefined })
    await problem.run(/^replay/)
  },
  money: served,
})

row('dead_event', 'serve the buyer of a sale by hand', {
  app: { ...sales, serve: broken },
  cause: buy,
  async follow(problem, shop, { id }) {
    await shop.serveByHand('ada')
    await problem.run(/^payments delivered/, { fill: { SALE: id } })
    await shop.deploy({ serve: undefined })
    await problem.run(/^replay/)
  },
  money: served,
})

row('delivery_unmatched', 'take back an answer for a mistyped id', {
  app: sales,
  cause: (shop) => shop.cli('payments delivered cs_test_mistyped --unknown'),
  follow: (problem) => problem.run(/--undo/, { fill: { SALE: 'cs_test_mistyped' } }),
  money: {},
})

row('payment_held', 'deliver now', {
  app: holding,
  cause: buy,
  async follow(problem, shop) {
    await shop.deploy({ serve: undefined })
    await problem.repair('--choice accept')
  },
  money: served,
})

row('payment_held', 'already delivered', {
  app: holding,
  cause: buy,
  async follow(problem, shop) {
    await shop.serveByHand('ada')
    await problem.repair('--choice delivered')
    await shop.deploy({ serve: undefined })
  },
  money: served,
})

row('payment_held', 'refund a payment that is too small', {
  app: rows,
  cause: (shop) => shop.buy('ada', 'pack'),
  follow: (problem) => problem.repair('--choice refund'),
  money: refunded(1000),
})

async function failRefund(shop) {
  const { paymentIntent } = await delivered(shop)
  const { id } = shop.stripe.refund({ paymentIntent, amount: 700 })
  await shop.deliver()
  shop.stripe.failRefund(id)
}

row('refund_failed', 'return it by bank transfer', {
  app: sales,
  cause: failRefund,
  follow: (problem) => problem.dismiss(),
  money: served,
})

row('refund_excess', 'settle it with the buyer', {
  app: sales,
  async cause(shop) {
    const { paymentIntent } = await delivered(shop)
    shop.stripe.refund({ paymentIntent, amount: 700 })
    shop.stripe.closeDispute(shop.stripe.openDispute({ paymentIntent, amount: 4900 }).id, 'lost')
  },
  follow: (problem) => problem.dismiss(),
  money: { ...served, ...refunded(700) },
})

async function refuseRefund(shop) {
  const sale = await delivered(shop)
  const fault = shop.stripe.fault({
    match: { method: 'POST', path: '/v1/refunds' },
    respond: { status: 400, body: { error: { type: 'invalid_request_error' } } },
  })
  await shop.rows(`select hookledger.request_refund($1, 'ticket', 500)`, [sale.id])
  await shop.pass(minute)
  fault.remove()
  return sale
}

row('request_failed', 'make the request again', {
  app: sales,
  cause: refuseRefund,
  follow: (problem) => problem.repair('--choice retry'),
  money: { ...served, ...refunded(500) },
})

row('request_failed', 'refund in the dashboard', {
  app: sales,
  cause: refuseRefund,
  async follow(problem, shop, { paymentIntent }) {
    shop.stripe.refund({ paymentIntent, amount: 500 })
    await problem.dismiss()
  },
  money: { ...served, ...refunded(500) },
})

row('paid_twice', 'refund the second payment', {
  app: rows,
  cause: (shop) => delivered(shop).then(() => buy(shop)),
  follow(problem, shop, { paymentIntent }) {
    problem.says(/refund/i)
    shop.stripe.refund({ paymentIntent })
  },
  money: { ...served, ...refunded(4900) },
})

row('overpaid', 'refund the difference', {
  app: rows,
  cause: (shop) => shop.buy('ada', 'gold'),
  follow(problem, shop, { paymentIntent }) {
    problem.says(/refund the difference/i)
    shop.stripe.refund({ paymentIntent, amount: 5000 })
  },
  money: { ...served, ...refunded(5000) },
})

row('row_differs', 'correct a row that was reopened', {
  app: rows,
  cause: (shop) => delivered(shop).then(() => shop.rows(`update shop.carts set state = 'open'`)),
  follow(problem, shop) {
    problem.says(/correct the order in your app/)
    return shop.rows(`update shop.carts set state = 'paid'`)
  },
  money: served,
})

row('payment_without_order', 'refund it', {
  app: rows,
  cause: (shop) => buy(shop).then((sale) => shop.rows('delete from shop.carts').then(() => sale)),
  follow(problem, shop, { paymentIntent }) {
    problem.says(/refund the payment/)
    shop.stripe.refund({ paymentIntent })
  },
  money: refunded(4900),
})

row('credit_unreturned', 'return the credit', {
  app: sales,
  async cause(shop) {
    const customer = shop.stripe.createCustomer({ balance: -4000 }).id
    const { id } = shop.stripe.createInvoice({ customer, lines: book, metadata: { buyer: 'ada' } })
    shop.stripe.payInvoice(id)
    await shop.deliver()
    shop.stripe.refund({ paymentIntent: shop.stripe.all('payment_intent')[0].id })
  },
  follow: (problem) => problem.dismiss(),
  money: { ...served, ...refunded(900) },
})

row('fulfilled_without_items', 'deliver what is missing', {
  app: sales,
  async cause(shop) {
    const customer = shop.stripe.createCustomer({}).id
    const { id } = shop.stripe.createInvoice({ customer, lines: book, metadata: { buyer: 'ada' } })
    shop.stripe.attachPayment(id, (await buy(shop)).paymentIntent)
  },
  follow: (problem, shop) => shop.serveByHand('ada').then(() => problem.dismiss()),
  money: { ada: { served: 2 } },
})

row('renewal_declined', 'have creates decline later invoices', {
  app: { ...sales, orders: { creates: ({ metadata }) => metadata.buyer !== undefined } },
  async cause(shop) {
    const { subscription } = await shop.buy('ada', 'solo', { mode: 'subscription' })
    await shop.deliver()
    shop.stripe.renewSubscription(subscription, { early: true })
  },
  async follow(problem, shop) {
    await shop.deploy({ orders: { creates: ({ checkout }) => checkout !== null } })
    await problem.dismiss()
    problem.says(/skipped sales, until you mark/)
    await shop.pass(11 * minute)
    await (await findProblem(shop, 'buyers_skipped')).run(/^payments mark/)
  },
  money: served,
})

const declining = { ...sales, orders: { creates: () => false } }

row('buyers_skipped', 'accept them and confirm', {
  app: declining,
  cause: buy,
  async follow(problem, shop) {
    await shop.deploy({ orders: undefined })
    await problem.run(/^payments confirm/)
  },
  money: served,
})

row('buyers_skipped', 'mark them as another app’s', {
  app: declining,
  cause: buy,
  follow: (problem) => problem.run(/^payments mark/),
  money: {},
})

row('unexplained_money', 'serve the buyer by hand', {
  app: sales,
  failsAudit: true,
  async cause(shop) {
    const sale = await delivered(shop)
    // As after a fault in routing, the ledger has nothing of a sale that creates accepted.
    await shop.edit(`set local search_path = hookledger; delete from shop.served; delete from fulfillment_effects; delete from ledger_payments;
      delete from order_names; delete from orders; delete from ledger_decisions where order_id is not null`)
    return sale
  },
  async follow(problem, shop, { id }) {
    await shop.serveByHand('ada')
    await problem.run(/^payments delivered/, { fill: { SALE: id } })
  },
  money: served,
})

row('tampered', 'restore the order', {
  app: sales,
  cause: (shop) =>
    delivered(shop).then(() => shop.edit(`update hookledger.orders set state = 'lost'`)),
  follow: (problem) => problem.repair(),
  money: served,
})

row('beyond_reach', 'compare the period with an export', {
  app: rows,
  cause: (shop) => delivered(shop).then(() => shop.skip(45 * day)),
  follow: (problem) => problem.dismiss(),
  money: served,
})
