/** Whenever a sale is fetched while its objects appear, and whatever Stripe answers, no partial view is returned. */
import { RetryAfter, stripe } from 'hookledger'
import { createStripeDouble, drawStripeAnswers, serveStripeDouble } from 'hookledger/testing'
import { expect, it } from 'vitest'

const [ebook, club] = ['price_ebook', 'price_club'].map((price) => [{ price }])
const signingSecret = 'whsec_of_the_steps_0123456789'
const sessions = {
  purchase: { lines: ebook },
  receipt: { lines: ebook, invoiceCreation: true },
  'free receipt': { lines: ebook, invoiceCreation: true, coupon: 'FREE' },
  subscription: { lines: club },
  trial: { lines: club, trialDays: 7 },
}

it.each(Array.from({ length: Number(process.env['HOOKLEDGER_LIVES'] ?? 6) }, (_, seed) => seed))(
  'gives the whole sale or none under the answers of seed %i',
  async (seed) => {
    const answers = drawStripeAnswers(seed)
    const double = createStripeDouble({ signingSecret, answers })
    const served = await serveStripeDouble(double)
    const apiVersion = seed % 3 === 2 ? '2024-06-20' : undefined
    const access = { signingSecrets: [signingSecret], apiKey: 'sk_test_steps', apiVersion }
    const { payments, calls } = stripe({ ...access, apiBase: served.url })
    calls.allow(100_000)
    double.createPrice({ id: 'price_ebook', unitAmount: 4900 })
    double.createPrice({ id: 'price_club', unitAmount: 900, interval: 'month' })
    double.createCoupon({ id: 'FREE', percentOff: 100 })
    const announced = new Set<string>()
    double.onEvent((event) => {
      const notice = payments.saleOf(event)
      if (notice) announced.add(notice.id)
    })
    const viewOf = async (id: string) => {
      const found = await payments.sale(id, AbortSignal.timeout(20_000)).catch((error) => {
        if (error instanceof RetryAfter) return 'waits'
        throw error
      })
      if (typeof found === 'string') return found
      const { id: order, items, subscription } = found.sale
      return { order, items, subscription, due: found.due, paid: found.payments.length }
    }
    try {
      for (const [kind, options] of Object.entries(sessions)) {
        double.configure({ lateMs: 60_000 })
        const { id } = double.createSession(options)
        const { step } = double.stepwise(() => double.completeSession(id))
        const views = []
        // The success page can ask at any time, and an announcement is fetched until it has an answer.
        const look = async (): Promise<void> => {
          views.push(await viewOf(id))
          for (const each of announced) {
            const view = await viewOf(each)
            if (view !== 'waits') announced.delete(each)
            views.push(view)
          }
        }
        while (step()) if (announced.size > 0) await look()
        double.configure({ lateMs: 0 })
        await look()
        const whole = await viewOf(id)
        const about = `${kind} ${JSON.stringify(answers)}`
        expect([...announced], about).toEqual([])
        expect(whole, about).toMatchObject({ order: id, items: options.lines })
        for (const view of views) if (typeof view !== 'string') expect(view, about).toEqual(whole)
      }
    } finally {
      await served.close()
    }
  },
)
