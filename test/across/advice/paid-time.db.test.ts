// @module-tag long
// @module-tag isolated
/** The advice about access that lasts longer or shorter than it was paid for. */
import { expect } from 'vitest'
import { day, hour, minute } from './shop.ts'
import { billing, metered, selling, subscribed } from './subscriber.ts'
import { useTable } from './table.ts'

const { row } = useTable()
const club = { club: { ids: { stripe: 'price_club' }, entitlements: ['pro'] } }
const app = { ...billing, ...selling(club) }
const pro = { ada: { pro: 1 } }

/** Three weekly invoices are void. */
const forgottenPause = {
  app,
  async cause(shop) {
    shop.stripe.createPrice({ id: 'price_club', unitAmount: 500, interval: 'week' })
    const { id } = await subscribed(shop, 'club')
    shop.stripe.pauseCollection(id, 'void')
    for (let weeks = 0; weeks < 3; weeks++) await shop.pass(7 * day + hour)
    return id
  },
}

row('access_unpaid', 'leave a pause as a gift', {
  ...forgottenPause,
  follow: (problem) => problem.dismiss(),
  money: pro,
})

row('access_unpaid', 'resume collection', {
  ...forgottenPause,
  follow(problem, shop, id) {
    problem.says(/Resume collection/)
    shop.stripe.pauseCollection(id, null)
  },
  money: pro,
})

row('access_unpaid', 'have such a pause end access', {
  ...forgottenPause,
  follow(problem, shop) {
    problem.says(/add 'void' to billing.pausedBy/)
    return shop.deploy(selling(club, { pausedBy: ['void'] }))
  },
  endsDaily: true,
  money: {},
})

/** Stripe's portal ends a yearly plan with its monthly usage. That end falls into the eight days of the row. */
const earlyEnd = {
  app,
  async cause(shop) {
    shop.stripe.configure({ billingMode: 'flexible' })
    shop.stripe.createPrice({ id: 'price_club', unitAmount: 12_000, interval: 'year' })
    const subscription = await metered(shop, 'club')
    await shop.pass(26 * day)
    shop.stripe.cancelAtPeriodEnd(subscription.id)
    return subscription
  },
}

/** The simulated Stripe ends a subscription at the time to which the clock has jumped. */
const passEnd = (shop, { id }) =>
  shop.pass(shop.stripe.find('subscription', id).cancel_at * 1000 + minute - Date.now())

row('paid_time_cut', 'cancel again', {
  ...earlyEnd,
  async follow(problem, shop) {
    await shop.deploy({ billing: { ...shop.app.billing, operatorActions: ['cancel'] } })
    await problem.run(/^billing cancel/, { more: 'ada --apply --key again --reason advised' })
  },
  money: pro,
})

row('paid_time_cut', 'give the rest by hand', {
  ...earlyEnd,
  async follow(problem, shop, subscription) {
    await problem.run(/^grant/, { more: 'ada --entitlement pro --until 340d --reason advised' })
    await problem.dismiss()
    await passEnd(shop, subscription)
  },
  money: pro,
})

row('paid_time_cut', 'refund the rest after the end', {
  app,
  async cause(shop) {
    const subscription = await earlyEnd.cause(shop)
    const payment = shop.paymentOf(subscription)
    await passEnd(shop, subscription)
    return payment
  },
  async follow(problem, shop, payment) {
    problem.says(/refund the rest/)
    expect(await shop.money()).toEqual({})
    shop.stripe.refund({ ...payment, amount: 11_000 })
  },
  money: { stripe: { refunded: 11_000 } },
})

row('money_unchecked', 'look at an ended subscription that keeps answering 400', {
  app: billing,
  async cause(shop) {
    const { id } = await subscribed(shop)
    await shop.pass(day)
    shop.stripe.changeSubscription(id, { price: 'price_team', proration: 'next' })
    await shop.pass(day)
    shop.stripe.cancelSubscription(id)
    await shop.deliver()
    shop.stripe.fault({
      match: { path: /^\/v1\/subscriptions\/sub_/ },
      respond: { status: 400, body: { error: { type: 'invalid_request_error' } } },
    })
  },
  async follow(problem, shop) {
    problem.says(/last invoices at the provider/)
    expect(await shop.hookledger.reconcile()).toMatchObject({ complete: true })
    await problem.dismiss()
  },
  money: { ada: { tokens: 1000 } },
})
