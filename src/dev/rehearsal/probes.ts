/** Questions about Stripe that its documentation leaves open. A probe records the response, and does not judge it. */
import { randomUUID } from 'node:crypto'
import type Stripe from 'stripe'
import { billedUnits, Buyer, hour } from './buyer.ts'
import { errorText } from './relay.ts'
import type { Answer } from './report.ts'

interface Lab {
  readonly api: Stripe
  readonly buyer: Buyer
  readonly isRestricted: boolean
  /** A price of a product that is archived afterwards. Default: 10 USD a month. */
  price(params?: Partial<Stripe.PriceCreateParams>): Promise<string>
  meter(): Promise<Stripe.Billing.Meter>
  subscribe(price: string): Promise<Stripe.Subscription>
}

interface Probe {
  readonly question: string
  run(lab: Lab): Promise<string | null>
}

const metered = (meter: string): Partial<Stripe.PriceCreateParams> => ({
  recurring: { interval: 'month', usage_type: 'metered', meter },
})

/** Stripe's refusal is an answer too. */
function outcome(request: Promise<unknown>): Promise<string> {
  return request.then(
    () => 'accepted',
    (error: Stripe.errors.StripeError) => {
      if (![400, 402, 403].includes(error.statusCode ?? 0)) throw error
      return `refused: ${errorText(error)}`
    },
  )
}

/** Every probe by name. */
export const probes: Readonly<Record<string, Probe>> = {
  tiers: {
    question: "Do the quantities of a tiered price's lines add up to the usage?",
    async run({ api, buyer, ...lab }) {
      const meter = await lab.meter()
      const tiers = [
        { up_to: 10, unit_amount: 0 },
        { up_to: 'inf' as const, unit_amount: 100 },
      ]
      const price = await lab.price({
        ...metered(meter.id),
        billing_scheme: 'tiered',
        tiers_mode: 'graduated',
        tiers,
      })
      const { items } = await lab.subscribe(price)
      const payload = { stripe_customer_id: buyer.id, value: '25' }
      await api.billing.meterEvents.create({
        event_name: meter.event_name,
        payload,
        timestamp: buyer.now + 1,
      })
      if ((await buyer.usage(meter.id, 25)) === 0)
        throw new Error('the meter showed no usage within four minutes')
      await buyer.advance(items.data[0]!.current_period_end + 2 * hour)
      return `25 units were billed as ${billedUnits(await buyer.invoices(), price).join(' + ') || 'none'}`
    },
  },
  'invoice-url': {
    question:
      'Does a one-off invoice have a payment page after a decline or a demand for 3-D Secure?',
    async run({ api, buyer, ...lab }) {
      const price = await lab.price({ recurring: undefined as never })
      const answers: string[] = []
      for (const card of ['pm_card_chargeCustomerFail', 'pm_card_authenticationRequired']) {
        await buyer.use(card)
        const id = await buyer.invoice([{ price }])
        await buyer.charge(id)
        const { status, hosted_invoice_url: url } = await api.invoices.retrieve(id)
        answers.push(`${card}: ${status}, ${url ? 'with' : 'without'} a page`)
      }
      return answers.join('; ')
    },
  },
  'metered-change': {
    question: 'Can an item change from a metered to a licensed price?',
    async run({ api, ...lab }) {
      const { id, items } = await lab.subscribe(await lab.price(metered((await lab.meter()).id)))
      const item = { id: items.data[0]!.id, price: await lab.price(), quantity: 1 }
      return outcome(api.subscriptions.update(id, { items: [item] }))
    },
  },
  'bank-debit': {
    question: 'What does pending_if_incomplete do with a bank account?',
    async run({ api, buyer, ...lab }) {
      const { id, items } = await lab.subscribe(await lab.price())
      await buyer.use('pm_usBankAccount_success')
      const result = await outcome(
        api.subscriptions.update(id, {
          items: [{ id: items.data[0]!.id, quantity: 2 }],
          proration_behavior: 'always_invoice',
          payment_behavior: 'pending_if_incomplete',
        }),
      )
      return `${result}; the update is ${(await api.subscriptions.retrieve(id)).pending_update ? '' : 'not '}pending`
    },
  },
  permissions: {
    question:
      'Which permissions do previews and schedules need? Only a restricted key can show this.',
    async run({ api, isRestricted, ...lab }) {
      if (!isRestricted) return null
      const { id } = await lab.subscribe(await lab.price())
      const preview = await outcome(api.invoices.createPreview({ subscription: id }))
      return `preview ${preview}; schedule ${await outcome(api.subscriptionSchedules.create({ from_subscription: id }))}`
    },
  },
}

/** Runs one probe with a clock and a product of its own, all named `name`. An error leaves it without an answer. */
export async function runProbe(
  probe: string,
  api: Stripe,
  name: string,
  isRestricted: boolean,
): Promise<Answer> {
  const { question } = probes[probe]!
  try {
    const buyer = await Buyer.create(api, name)
    const { id: product } = await api.products.create({ name })
    await buyer.use('pm_card_visa')
    const answer = await probes[probe]!.run({
      ...{ api, buyer, isRestricted },
      async price(params = {}) {
        const usual = { product, currency: 'usd', recurring: { interval: 'month' as const } }
        return (
          await api.prices.create({
            ...usual,
            ...(!params.tiers && { unit_amount: 1000 }),
            ...params,
          })
        ).id
      },
      meter: () =>
        api.billing.meters.create({
          display_name: name,
          event_name: `rehearsal_${randomUUID().slice(0, 8)}`,
          default_aggregation: { formula: 'sum' },
        }),
      subscribe: (price) => api.subscriptions.create({ customer: buyer.id, items: [{ price }] }),
    })
    return { probe, answer, detail: question }
  } catch (error) {
    return { probe, answer: null, detail: `${question} It failed: ${errorText(error)}` }
  }
}
