/** Plans with seats, usage and two intervals on the simulated Stripe, and the states in which something is at stake. */
import { timeline } from '../../src/testing/simulators/stripe/clocks/timeline.ts'
import { day, minute, useUsageShop } from './usage/shop.ts'

const plan = (ids, more = {}) => ({
  ids: { stripe: ids },
  group: 'plan',
  entitlements: { seats: 1 },
  ...more,
})

export const products = {
  solo: plan(['solo', 'annual'], { with: ['events'] }),
  scale: plan('price_scale', { with: ['minutes'] }),
  team: plan('team'),
  gold: plan('gold', { maxQuantity: 1 }),
  events: { ids: { stripe: ['events', 'price_events_yearly'] }, meter: 'events' },
  minutes: { ids: { stripe: 'minutes' }, meter: 'minutes' },
}

export function useLossShop() {
  const open = useUsageShop()
  return async (options = {}) => {
    const shop = await open({ billing: { products, afterCommit: {} }, ...options })
    const { stripe, store } = shop
    stripe.configure({ billingMode: 'flexible', retries: true, draftHour: true })
    const { meter } = stripe.find('price', 'price_events').recurring
    stripe.createPrice({ id: 'price_events_yearly', unitAmount: 2, interval: 'year', meter })
    stripe.createPrice({ id: 'price_scale', unitAmount: 50_000, interval: 'year' })
    stripe.createCoupon({ id: 'HALF', percentOff: 50, duration: 'forever' })
    stripe.createCoupon({ id: 'TENTH', percentOff: 10, duration: 'forever' })
    stripe.createCoupon({ id: 'MONTH', percentOff: 50, months: 1 })
    return { shop, store, stripe, buyer: (subject, input) => buyerOf(shop, subject, input) }
  }
}

/** A subscriber of `solo` with usage or, given `seats`, of `team`. */
async function buyerOf(shop, subject = 'ada', { seats, ...input } = {}) {
  const { stripe, store, billing } = shop
  const team = seats && { price: 'price_team', quantity: seats, more: [] }
  const { id, customer } = await shop.subscribe(subject, { ...team, ...input })
  const current = () => stripe.find('subscription', id)
  let keys = 0
  const call = (method) => (request) =>
    billing[method]({ subject, key: `${subject}-${keys++}`, ...request })
  const pass = async (ms) => {
    const until = store.clockMs + ms
    for (let due; (due = timeline(stripe)[0]) && due.at * 1000 <= until; due.run())
      await shop.skip(Math.max(0, due.at * 1000 - store.clockMs))
    await shop.skip(Math.max(0, until - store.clockMs))
    await store.deliver()
  }
  return {
    ...{ id, customer, current },
    ...{
      change: call('change'),
      cancel: call('cancel'),
      resume: call('resume'),
      quote: call('quote'),
    },
    card: (state) => stripe.setCard(customer, state),
    seats: () => billing.limit(subject, 'seats'),
    invoices: () => stripe.all('invoice').filter((each) => each.customer === customer),
    days: (days) => pass(days * day),
    toDraft: () => pass(current().items.data[0].current_period_end * 1000 + minute - store.clockMs),
    /** The first ten units are free, and each further one costs 2. */
    async use(units) {
      await shop.report(units, { subject })
      await shop.skip(61 * minute)
      await shop.work()
    },
    /** The seller schedules a renewal at half price in the Dashboard. */
    negotiate(quantity, more = {}) {
      const { id: schedule, phases } = stripe.createSchedule(id)
      const [{ items, start_date: start, end_date: end }] = phases
      const next = { items: [{ price: 'price_team', quantity }], discounts: [{ coupon: 'HALF' }] }
      stripe.updateSchedule(schedule, { phases: [{ items, start, end }, next], ...more })
    },
  }
}
