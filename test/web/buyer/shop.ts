/** A catalogue on the simulated Stripe, with a buyer in any status. The cookie `who` says who is signed in. */
import { randomUUID } from 'node:crypto'
import { createBuyer } from 'hookledger/buyer'
import { stockCatalogue } from '../../../src/testing/simulators/stripe/catalog/catalogue-prices.ts'
import { useStore } from '../../billing/store.ts'

const plan = (ids, tokens, more = {}) => ({
  ids: { stripe: ids },
  group: 'plan',
  entitlements: ['exports'],
  credits: { tokens },
  ...more,
})
export const products = {
  base: plan(['base_monthly', 'base_private_monthly'], 1000),
  plus: plan(['plus_monthly', 'plus_yearly', 'plus_retired_monthly'], 3000, { trialDays: 14 }),
  scale: plan('scale_monthly', 50_000, { with: ['events'] }),
  secret: plan('secret_monthly', 9000),
  events: { ids: { stripe: 'events_monthly' }, meter: 'events' },
  servers: { ids: { stripe: ['servers_monthly', 'servers_yearly'] }, entitlements: { servers: 1 } },
  pack: { ids: { stripe: 'token_pack' }, credits: { tokens: 500 } },
  euro: plan(['euro_usd_monthly', 'euro_eur_monthly'], 2000),
  forever: { ids: { stripe: 'forever' }, entitlements: ['exports'] },
}
const prices = {
  base: { amount: 1000 },
  plus: { amount: 3000 },
  plus_yearly: { amount: 30_000 },
  plus_retired_monthly: { amount: 2500 },
  scale: { amount: 19_900 },
  secret: { amount: 9000 },
  events: { amount: 0.5, included: 10_000 },
  servers: { amount: 500 },
  pack: { amount: 900 },
  euro_usd_monthly: { amount: 3000 },
  euro_eur_monthly: { amount: 2600, currency: 'eur' },
}
export const offers = [
  { product: 'base' },
  {
    product: 'plus',
    prices: ['plus_monthly', 'plus_yearly'],
    quantity: { min: 1, max: 50 },
    addOns: { servers: { max: 3 } },
  },
  { product: 'scale' },
  { product: 'pack', topUp: { credit: 'tokens', below: 100, maxPerMonth: 3 } },
]
export const origin = 'https://app.example'
const dayMs = 86_400_000

/** `who` is a subject, followed by `/member` for someone who cannot manage it. */
function authorize({ headers }) {
  const [, subject, member] = /who=([^/;]+)(\/member)?/.exec(headers.get('cookie') ?? '') ?? []
  return subject ? { subject, actor: 'user:1', canManage: member === undefined } : null
}

/** Mounts the routes, and returns functions that call them as a browser would. */
export function mount(hookledger, options = {}) {
  const buyer = createBuyer(hookledger, {
    prefix: '/api/billing',
    pageUrl: `${origin}/billing`,
    authorize,
    offers,
    ...options,
  })
  async function ask(who, path, body?, headers = {}) {
    const response = await buyer.fetch(
      new Request(`https://proxy.example/api/billing/${path}`, {
        method: body === undefined ? 'GET' : 'POST',
        body: typeof body === 'object' ? JSON.stringify(body) : body,
        headers: { cookie: `who=${who}`, origin, 'content-type': 'application/json', ...headers },
      }),
    )
    return { status: response.status, headers: response.headers, body: await response.json() }
  }
  const agreed = async (who, body = {}) => ({
    revision: (await ask(who, 'account')).body.revision,
    ...body,
  })
  const post = async (who, path, body?) => ask(who, path, await agreed(who, body))
  const act = async (who, path, body?) =>
    (await post(who, path, { key: randomUUID(), ...body })).body
  async function change(who, choice) {
    const { body: quote } = await post(who, 'quote', choice)
    return { quote, result: await act(who, 'change', { ...choice, dueNow: quote.dueNow }) }
  }
  return { buyer, ask, agreed, post, act, change }
}

export function useShop() {
  const open = useStore()
  return async (options = {}, billing = {}) => {
    const store = await open({ billing: { products, afterCommit: {}, ...billing } })
    const { stripe } = store
    stockCatalogue(stripe, products, 'stripe', prices)
    const priceOf = (key) => stripe.all('price').find(({ lookup_key }) => lookup_key === key).id
    const customers = {}
    async function subscribe(
      subject,
      { price = 'plus_monthly', daysAgo = 10, card = 'works', ...input } = {},
      then?,
    ) {
      const now = store.clockMs
      store.clockMs -= daysAgo * dayMs
      const customer = (customers[subject] = stripe.createCustomer({}).id)
      stripe.setCard(customer, card)
      await store.link(customer, subject)
      const metadata = { hookledger: `app:${subject}` }
      const made = stripe.createSubscription({
        customer,
        metadata,
        price: priceOf(price),
        quantity: 2,
        ...input,
      })
      await then?.(made)
      store.clockMs = now
      await store.deliver()
      return made
    }
    /** The seller schedules nine seats in the Dashboard. */
    const negotiate = ({ id }) => {
      const { id: schedule, phases } = stripe.createSchedule(id)
      const [{ items, start_date: start, end_date: end }] = phases
      const next = { items: [{ price: items[0].price, quantity: 9 }] }
      stripe.updateSchedule(schedule, { phases: [{ items, start, end }, next] })
    }
    const failRenewal = ({ id, customer, items }) => {
      store.clockMs = items.data[0].current_period_end * 1000
      stripe.setCard(customer, 'declines')
      stripe.renewSubscription(id)
    }
    // A trial of 30 days fixes the day of the renewal, whatever the month's length is.
    const enter = {
      confirming: (who) => subscribe(who, { daysAgo: 0, card: 'declines' }),
      paused: (who) => subscribe(who, { trialDays: 5 }, ({ id }) => stripe.pauseSubscription(id)),
      lapsed: (who) => subscribe(who, { daysAgo: 40, trialDays: 30 }, failRenewal),
      past_due: (who) => subscribe(who, { daysAgo: 31, trialDays: 30 }, failRenewal),
      ending: (who) => subscribe(who).then(() => store.billing.cancel({ subject: who, key: who })),
      trialing: (who) => subscribe(who, { trialDays: 14 }),
      active: (who) => subscribe(who),
      async granted(who) {
        const { id } = await store.billing.checkout({
          subject: who,
          product: 'forever',
          successUrl: origin,
        })
        stripe.completeSession(id)
        await store.deliver()
      },
      ended: async (who) => (stripe.cancelSubscription((await subscribe(who)).id), store.deliver()),
      none: async () => {},
    }
    const charges = (subject) =>
      stripe
        .all('invoice')
        .filter(({ customer }) => customer === customers[subject])
        .map(({ amount_paid }) => amount_paid)
    const outage = () =>
      stripe.fault({
        match: {},
        respond: {
          status: 503,
          headers: { 'stripe-should-retry': 'false' },
          body: { error: { message: 'secret detail' } },
        },
      })
    return {
      store,
      stripe,
      billing: store.billing,
      priceOf,
      subscribe,
      negotiate,
      enter,
      charges,
      outage,
      ...mount(store.hookledger, options),
    }
  }
}
