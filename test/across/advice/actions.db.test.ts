// @module-tag slow
// @module-tag isolated
/** The advice about cancellations, changes and top-ups that did not end as they were asked for. */
import { expect } from 'vitest'
import { day, minute } from './shop.ts'
import { billing, by, solo, subscribed, team } from './subscriber.ts'
import { useTable } from './table.ts'

const { row } = useTable()
const ada = { subject: 'ada', key: 'asked' }
const posts = (path) => ({ method: 'POST', path })
const failure = (status, headers = {}) => ({
  status,
  headers,
  body: { error: { type: 'invalid_request_error' } },
})
const tooMany = failure(429, { 'retry-after': '30' })

row('late_cancellation', 'refund the renewal', {
  app: billing,
  async cause(shop) {
    const subscription = await subscribed(shop)
    // A renewal in the subscription's first second would not move the end of its period.
    await shop.pass(day)
    const fault = shop.stripe.fault({ match: posts(/subscriptions/), respond: tooMany })
    await shop.billing.cancel(ada)
    fault.remove()
    return shop.stripe.renewSubscription(subscription.id, { early: true })
  },
  follow(problem, shop, subscription) {
    problem.says(/Refund the renewal/)
    shop.stripe.refund(shop.paymentOf(subscription))
    return problem.dismiss()
  },
  money: { ada: solo, stripe: { refunded: 2000 } },
})

row('action_differs', 'correct the subscription at the provider', {
  app: billing,
  async cause(shop) {
    const { id } = await subscribed(shop, 'team')
    // The fetch after the call fails, and somebody withdraws the cancellation before the next one.
    const faults = []
    const stop = shop.stripe.onEvent(() => faults.push(shop.stripe.fault({ respond: tooMany })))
    expect(await shop.billing.cancel(ada)).toMatchObject({ status: 'pending' })
    stop()
    for (const fault of faults) fault.remove()
    return shop.stripe.cancelAtPeriodEnd(id, false)
  },
  follow(problem, shop, { id }) {
    problem.says(/at the provider, correct them/)
    shop.stripe.cancelAtPeriodEnd(id)
    return problem.dismiss()
  },
  money: { ada: team },
})

row('money_forfeited', 'invoice an upgrade that nothing collected', {
  app: billing,
  async cause(shop) {
    const { id } = await subscribed(shop)
    await shop.pass(day)
    shop.stripe.changeSubscription(id, { price: 'price_team', proration: 'next' })
    await shop.pass(day)
    return shop.stripe.cancelSubscription(id)
  },
  async follow(problem, shop, { customer }) {
    problem.says(/Collect the amount at the provider/)
    const { id: price } = shop.stripe.createPrice({ unitAmount: 5800 })
    const { id } = shop.stripe.createInvoice({ customer, lines: [{ price }] })
    shop.stripe.payInvoice(id)
    await shop.deliver()
    await problem.run(/^payments delivered/, { fill: { INVOICE: id } })
    await problem.dismiss()
  },
  money: { ada: { tokens: 1000 } },
})

const topUp = { subject: 'ada', credit: 'tokens', product: 'pack', below: 200, maxPerMonth: 5 }

row('top_up_failed', 'fix the cause, and turn the top-up on again', {
  app: billing,
  async cause(shop) {
    const checkout = { product: 'pack', saveCard: true, successUrl: 'https://shop.example/' }
    shop.stripe.completeSession((await shop.billing.checkout({ subject: 'ada', ...checkout })).id)
    await shop.deliver()
    await shop.billing.setTopUp({ ...topUp, actor: by.actor })
    const fault = shop.stripe.fault({ match: posts(/\/pay$/), respond: failure(400) })
    await shop.billing.spend({ ...ada, credit: 'tokens', amount: 400 })
    return fault
  },
  async follow(problem, shop, fault) {
    fault.remove()
    problem.says(/removeTopUp, then setTopUp/)
    await shop.billing.removeTopUp({ subject: 'ada', credit: 'tokens', actor: by.actor })
    await shop.billing.setTopUp({ ...topUp, actor: by.actor })
    await problem.dismiss()
    await shop.pass(minute)
    expect(shop.stripe.all('invoice').map(({ status }) => status)).toEqual(['void', 'paid'])
  },
  money: { ada: { tokens: 600 } },
})
