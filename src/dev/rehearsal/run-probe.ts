/** Gives a probe its own customer, product and clock. */
import { randomUUID } from 'node:crypto'
import type Stripe from 'stripe'
import { questions } from '../testing/stripe/questions/questions.ts'
import { Buyer } from './buyer.ts'
import { probes, type Lab } from './probes.ts'
import { errorText } from './relay.ts'
import type { Answer } from './report.ts'

/** Runs one probe with a clock and a product of its own, all named `name`. An error leaves it without an answer. */
export async function runProbe(
  probe: string,
  api: Stripe,
  name: string,
  isRestricted: boolean,
  instruct?: Lab['instruct'],
): Promise<Answer> {
  const { question } = questions[probe]!
  try {
    const buyer = await Buyer.create(api, name)
    const { id: product } = await api.products.create({ name })
    await buyer.use('pm_card_visa')
    const answer = await probes[probe]!.run({
      ...{ api, buyer, isRestricted, instruct },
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
