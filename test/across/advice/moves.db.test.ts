// @module-tag long
// @module-tag isolated
/** The advice about a refunded year, and about a change of provider or account. */
import { MovingShop, subject } from './moving-shop.ts'
import { day, hour } from './shop.ts'
import { findProblem, useTable } from './table.ts'

const { row } = useTable(MovingShop)
const fill = { SUBJECT: subject, KEY: 'advised', TEXT: 'advised' }
const month = { ada: { seats: 1, tokens: 1000 } }

/** A later refund would end the access by itself. */
const refundedYear = (from) => ({
  app: { from },
  async cause(shop) {
    await shop.start({ interval: 'year', days: 2, adds: false })
    await shop.upgradeAt()
    await shop.cancelOld()
    shop.old.refund(shop.first.sale, 1000)
  },
  money: {},
})

const cancelNow = (problem) => problem.run(/^billing cancel .+ --now/, { fill })

row('refunded_but_running', 'cancel a year now on Stripe', {
  ...refundedYear('stripe'),
  follow: cancelNow,
})

row('refunded_but_running', 'cancel a year now on Paddle', {
  ...refundedYear('paddle'),
  follow: cancelNow,
})

row('refunded_but_running', 'cancel a year now on Polar', {
  ...refundedYear('polar'),
  follow: cancelNow,
})

row('refunded_but_running', 'end a year on Lemon Squeezy with the repair', {
  ...refundedYear('lemonSqueezy'),
  follow: (problem) => problem.run(/^billing sync/),
})

row('refunded_but_running', 'leave a year as a gift', {
  ...refundedYear('lemonSqueezy'),
  follow: (problem) => problem.dismiss(),
  money: { ada: { seats: 1 } },
})

row('unknown_trial', 'take back what exceeds the trial’s credits', {
  app: { from: 'stripe' },
  async cause(shop) {
    const { api } = shop.old
    const error = { type: 'invalid_request_error', message: 'The key lacks the permission.' }
    const match = { path: '/v1/product_catalog/trial_offers' }
    api.fault({ match, respond: { status: 403, body: { error } } })
    const { product, id: regular } = api.all('price').find((each) => each.lookup_key === '1002')
    const price = api.createPrice({ product, unitAmount: 0, interval: 'month' }).id
    const { pro } = shop.app.options.billing.products
    await shop.deploy({ billing: { products: { pro: { ...pro, ids: { old: ['1002', price] } } } } })
    const buyer = { customer: api.createCustomer().id, metadata: shop.billing.tag(subject) }
    const { id } = api.createSubscription({ ...buyer, price, offerDays: 30 })
    api.changeSubscription(id, { price: regular, proration: 'none' })
  },
  async follow(problem) {
    await problem.run(/^credits take-back/, { fill: { ...fill, CREDIT: 'tokens', AMOUNT: '900' } })
    await problem.dismiss()
  },
  money: { ada: { seats: 1, tokens: 100 } },
})

/** The paid month ends within the eight days of the row. */
const removed = {
  app: { from: 'lemonSqueezy' },
  cause: (shop) => shop.start({ days: 25 }).then(() => shop.retire()),
}

async function cancelAndEnd(problem, shop) {
  problem.says(/first cancel the 1 subscription at the old provider/)
  shop.old.cancel(shop.first.subscription)
  await problem.run(/^billing sync/)
}

row('source_removed', 'end the subscriptions with their period', {
  ...removed,
  follow: (problem, shop) => cancelAndEnd(problem, shop).then(() => shop.passEnd()),
  money: { ada: { tokens: 1000 } },
})

row('source_removed', 'restore the source', {
  app: { from: 'paddle' },
  cause: (shop) => shop.start().then(() => shop.retire()),
  follow(problem, shop) {
    problem.says(/restore it/)
    return shop.deploy({ sources: { old: 'old', next: 'next' } })
  },
  money: month,
})

row('source_removed', 'end what a confirmed key has left behind', {
  app: { from: 'stripe', source: { account: undefined } },
  async cause(shop) {
    await shop.start({ adds: false })
    await shop.deploy({ sources: { old: 'next' } })
    await shop.pass(hour)
    await (await findProblem(shop, 'account_changed')).dismiss()
  },
  follow: cancelAndEnd,
  money: month,
})

row('account_changed', 'confirm a key of another Paddle account, and end what it has left behind', {
  app: { from: 'paddle', to: 'paddle' },
  cause: (shop) =>
    shop.start({ adds: false }).then(() => shop.deploy({ sources: { old: 'next' } })),
  async follow(problem, shop) {
    problem.says(/source_removed then ends the access/)
    await problem.dismiss()
    await shop.pass(day + hour)
    await cancelAndEnd(await findProblem(shop, 'source_removed'), shop)
  },
  money: month,
})

row('quantity_differs', 'take back seats that were added during the free days of a move', {
  app: { from: 'paddle', to: 'stripe' },
  async cause(shop) {
    await shop.start()
    await shop.cancelOld()
    const { subscription } = await shop.checkout()
    shop.next.api.changeSubscription(subscription, { quantity: 3 })
    return subscription
  },
  follow(problem, shop, subscription) {
    problem.says(/correct the subscription's items/i)
    shop.next.api.changeSubscription(subscription, { quantity: 1 })
  },
  money: { ada: { seats: 1, tokens: 1000 } },
})

row('paid_twice', 'cancel the older of two sources’ subscriptions', {
  app: { from: 'lemonSqueezy', to: 'paddle' },
  cause: (shop) => shop.start().then(() => shop.import()),
  follow: (problem) => problem.run(/^billing cancel/, { fill }),
  money: { ada: { seats: 1, tokens: 1000 } },
})

const paidAtBoth = {
  app: { from: 'stripe', to: 'paddle' },
  async cause(shop) {
    await shop.start()
    await shop.cancelOld()
    await shop.checkout({ skipTrial: true })
  },
}

row('paid_twice', 'refund the overlap', {
  ...paidAtBoth,
  follow: (problem) => problem.run(/^billing refund/, { fill }),
  money: { ada: { seats: 1, tokens: 1323 } },
})

row('paid_twice', 'keep the overlap', {
  ...paidAtBoth,
  follow: (problem) => problem.dismiss(),
  money: { ada: { seats: 1, tokens: 2000 } },
})

row('paid_twice', 'cancel and refund after both sources have renewed', {
  app: { from: 'lemonSqueezy', to: 'paddle' },
  async cause(shop) {
    await shop.start()
    await shop.import()
    await shop.passEnd()
    await shop.cancelOld()
    await shop.pass(day)
  },
  follow: (problem) => problem.run(/^billing refund/, { fill }),
  money: { ada: { seats: 1, tokens: 2000 } },
})
