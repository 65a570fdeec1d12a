/**
 * The life of one organization's subscription at the provider, months in seconds: each step happens at a moment
 * of simulated time, and the periods are dated back so that the last of them is the present one.
 */
import type Stripe from 'stripe'
import { later } from '../../src/testing/simulators/stripe/subscriptions/billing-period.ts'
import { defined } from '../../src/testing/simulators/stripe/api/parameter-readers.ts'
import type { Random } from '../../src/testing/simulators/stripe/state/random.ts'
import type { StripeVerbs } from '../../src/testing/simulators/stripe/verbs.ts'
import type { Step } from './order-life.ts'
import { prepareMonthlyPrices } from './subscription-lives.ts'

/** What organizations buy: a seat each, or one for all. Minor units a month. */
const monthly = [
  { lookupKey: 'team_monthly', nickname: 'Team', unitAmount: 1200 },
  { lookupKey: 'pro_monthly', nickname: 'Pro', unitAmount: 2900 },
] as const

/** The lookup key of a price that organizations buy. */
export type TeamPlan = (typeof monthly)[number]['lookupKey']

/** Prices of organizations by their lookup keys: those that an earlier run made, and the missing ones. */
export type TeamCatalog = ReadonlyMap<string, Stripe.Price>

/** Makes the prices that organizations buy, where they are missing. */
export function prepareTeamCatalog(double: StripeVerbs): TeamCatalog {
  const prices = prepareMonthlyPrices(double, 'Teams', monthly)
  return new Map(monthly.map(({ lookupKey }, at) => [lookupKey, prices[at]!]))
}

/** How a subscription begins. */
export interface Beginning {
  plan?: TeamPlan
  /** 1 to 8, drawn, when absent. */
  seats?: number
  /** How many periods will have ended when the last step is done; 0 when absent. */
  periods?: number
  /** How long ago the last period will have begun then, in days; drawn when absent. */
  sinceDays?: number
  /** The first period is a trial of so many days. */
  trialDays?: number
  outcome?: 'paid' | 'failed'
}

const daySeconds = 86_400

/** Plans a life step by step; each method adds one. */
export class TeamLife {
  readonly steps: Step[] = []
  readonly org: string
  readonly #double: StripeVerbs
  readonly #prices: TeamCatalog
  readonly #random: Random
  #atMs = 0
  #id = ''
  /** Of the last refund and dispute. */
  #refund = ''
  #dispute = ''

  constructor(double: StripeVerbs, org: string, prices: TeamCatalog, random: Random) {
    this.#double = double
    this.org = org
    this.#prices = prices
    this.#random = random
  }

  /** The organization subscribes; the further steps are about this subscription. */
  begin(beginning: Beginning = {}): this {
    const { plan = 'team_monthly', periods = 0, trialDays, outcome } = beginning
    const quantity = plan === 'pro_monthly' ? 1 : (beginning.seats ?? this.#random.integer(1, 8))
    const sinceDays = beginning.sinceDays ?? this.#random.integer(5, 20)
    return this.#then(() => {
      const customer = this.#double.createCustomer({
        email: `billing@${this.org}.example`,
        name: this.org,
      })
      const months = trialDays === undefined ? periods : periods - 1
      const since = Math.floor(Date.now() / 1000) - sinceDays * daySeconds
      const start = later(since, 'month', -months) - (trialDays ?? 0) * daySeconds
      this.#id = this.#double.createSubscription({
        customer: customer.id,
        price: this.#priceOf(plan),
        quantity,
        metadata: { org: this.org },
        start,
        ...defined({ trialDays, outcome }),
      }).id
    })
  }

  /** The next period begins. */
  renew(outcome: 'paid' | 'failed' = 'paid'): this {
    return this.#then(() => this.#double.renewSubscription(this.#id, { outcome }))
  }

  /** The next attempt to collect the last invoice. */
  retry(outcome: 'paid' | 'failed'): this {
    return this.#then(() => this.#double.payInvoice(this.#latestInvoice(), { outcome }))
  }

  /** The last attempt has failed. */
  giveUp(becomes: 'unpaid' | 'canceled'): this {
    return this.#then(() => this.#double.giveUpPayment(this.#id, becomes))
  }

  /** Nobody paid the first invoice within a day. */
  expire(): this {
    return this.#then(() => this.#double.expireSubscription(this.#id))
  }

  /** Other seats or another plan. `invoice` bills the rest of the period at once. */
  change(quantity: number, proration: 'invoice' | 'none', plan?: TeamPlan): this {
    const input = { quantity, proration, ...(plan && { price: this.#priceOf(plan) }) }
    return this.#then(() => this.#double.changeSubscription(this.#id, input))
  }

  cancelAtPeriodEnd(wanted = true): this {
    return this.#then(() => this.#double.cancelAtPeriodEnd(this.#id, wanted))
  }

  cancelNow(): this {
    return this.#then(() => this.#double.cancelSubscription(this.#id))
  }

  pause(): this {
    return this.#then(() => this.#double.pauseSubscription(this.#id))
  }

  resume(): this {
    return this.#then(() => this.#double.resumeSubscription(this.#id))
  }

  /** Money of the subscription's first invoice goes back: all of it, or so many minor units. */
  refundFirst(amount?: number): this {
    return this.#then(() => {
      const paymentIntent = this.#firstIntent()
      this.#refund = this.#double.refund({ paymentIntent, ...defined({ amount }) }).id
    })
  }

  /** The bank sends the refund back. */
  refundFails(): this {
    return this.#then(() => this.#double.failRefund(this.#refund))
  }

  /** The bank of the first invoice's customer disputes it. */
  disputeFirst(): this {
    return this.#then(() => {
      this.#dispute = this.#double.openDispute({ paymentIntent: this.#firstIntent() }).id
    })
  }

  disputeEnds(outcome: 'won' | 'lost'): this {
    return this.#then(() => this.#double.closeDispute(this.#dispute, outcome))
  }

  #then(run: () => unknown): this {
    this.steps.push({ atMs: this.#atMs, run: () => void run() })
    this.#atMs += this.#random.integer(800, 4500)
    return this
  }

  #priceOf(plan: TeamPlan): string {
    return this.#prices.get(plan)!.id
  }

  #latestInvoice(): string {
    return this.#double.find('subscription', this.#id)!.latest_invoice as string
  }

  /** What paid the first invoice that cost something. */
  #firstIntent(): string {
    const invoices = this.#double
      .all('invoice')
      .filter((each) => each.parent?.subscription_details?.subscription === this.#id)
    const paid = invoices.find((each) => each.status === 'paid' && each.amount_paid > 0)!
    const payment = this.#double.all('invoice_payment').find((each) => each.invoice === paid.id)!
    return payment.payment.payment_intent as string
  }
}
