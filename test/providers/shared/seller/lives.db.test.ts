// @module-tag long
/** Random subscription lives in any event order: credits match money, and no check raises a false alarm. */
import { isDeepStrictEqual } from 'node:util'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { partsOf } from '../../../../src/hookledger.ts'
import { seededRandom } from '../../../support/seeded-random.ts'
import { createShop } from '../../../support/shop.ts'
import { mockLemonSqueezy, mockPaddle, mockPolar } from './mocks.ts'

const [solo, team] = ['1002', '1003']
const products = {
  solo: {
    ids: { shop: solo },
    entitlements: { solo: 1 },
    credits: { tokens: { amount: 500, trial: { perUnit: 50 } } },
  },
  team: { ids: { shop: team }, entitlements: { team: 1 }, credits: { tokens: 1500 } },
}
const cents = { [solo]: 1000, [team]: 3000 }
const tokensPerCent = 0.5
/** A period has five steps. A step is longer than the grace period. */
const [stepMs, stepsPerPeriod] = [6 * 86_400_000, 5]
const sum = (values) => values.reduce((a, b) => a + b, 0)

/** How each provider takes the steps that they do not share. */
const providers = {
  paddle: {
    mock: mockPaddle,
    setUp: (seller) => (seller.get('prices', team).unit_price.amount = '3000'),
    change: (seller, id, to, paid) => seller.changeQuantity(id, to.quantity, paid, to.price),
    lastSale: (seller) => seller.all('transactions')[0].id,
  },
  polar: {
    mock: mockPolar,
    setUp: (seller) => (seller.get('products', team).prices[0].tiers.tiers[0].unit_amount = '2400'),
    change: (seller, id, to) =>
      seller.get('subscriptions', id).product_id === to.price
        ? seller.changeQuantity(id, to.quantity, true)
        : seller.changeProduct(id, to.price),
    lastSale: (seller) => seller.all('orders')[0].id,
    refusesUnpaidChanges: true,
    // The credit for a downgrade can cover a renewal, which then needs no card.
    neededNoCard(seller) {
      const [{ total_amount, applied_balance_amount }] = seller.all('orders')
      return total_amount + applied_balance_amount <= 0
    },
  },
  lemonSqueezy: {
    mock: mockLemonSqueezy,
    setUp(seller) {
      const days = { renewal_interval_unit: 'day', renewal_interval_quantity: 30 }
      for (const id of [solo, team])
        Object.assign(seller.get('prices', id), days, { unit_price: cents[id] })
    },
    change: (seller, id, to, paid) => seller.changeQuantity(id, to.quantity, paid, to.price),
    lastSale: (seller) => seller.all('subscription-invoices')[0].id,
    renewalList: 'subscription-invoices',
    keepsPausedPeriods: true,
  },
}

/** One subscription, and the model of what it must have. The model shares no code with billing. */
class Life {
  status = 'new'
  story = []
  /** What each paid bill charged, in cents by period, and how much of that was refunded. */
  bills = []
  unbilled = []
  period = 0
  trialTokens = 0

  constructor(world, subject) {
    Object.assign(this, world, { subject, firstStep: world.below(4) })
    this.plan = { price: this.below(2) ? solo : team, quantity: 1 + this.below(4) }
  }

  step(step) {
    const age = step - this.firstStep
    if (age < 0 || this.status === 'ended') return
    const phase = age % stepsPerPeriod
    const moves = {
      active: ['change', 'change', 'change', 'refund', 'refund', 'pause', 'cancel'],
      trialing: ['cancel'],
      past_due: ['recover', 'recover', 'recover', 'cancel', 'cancel'],
      paused: ['cancel', 'cancel'],
    }[this.status]
    const move = age === 0 ? 'start' : phase === 0 ? 'endPeriod' : moves[this.below(12)]
    if (move === undefined || (this.isEnding && phase > 0)) return
    this.story.push(`${step} ${move} ${this[move](1 - phase / stepsPerPeriod) ?? ''}`)
  }

  start() {
    const isTrial = this.below(4) === 0
    const sold = isTrial ? this.seller.startTrial(this.checkout) : this.seller.pay(this.checkout)
    Object.assign(this, { id: sold.subscription, status: isTrial ? 'trialing' : 'active' })
    if (!isTrial) this.bill({ id: sold.sale }, this.cost(), true)
    else if (this.plan.price === solo) this.trialTokens = 50 * this.plan.quantity
    return `${this.status} ${this.plan.quantity} × ${this.plan.price}`
  }

  endPeriod() {
    this.period++
    this.paidPlan = undefined
    if (this.isEnding || this.status === 'past_due') {
      this.seller.end(this.id)
      return (this.status = 'ended')
    }
    if (this.status === 'paused' && this.below(3) > 0) {
      if (this.provider.keepsPausedPeriods) this.unbilled = []
      return this.seller.skipRenewal?.(this.id)
    }
    const cardWorks = this.below(4) > 0
    this.seller.renew(this.id, cardWorks)
    const isPaid = cardWorks || this.provider.neededNoCard?.(this.seller)
    return this.bill(this.later(), this.cost(), isPaid)
  }

  change(left) {
    const { seller, plan, below } = this
    const before = this.cost()
    this.plan = below(2)
      ? { ...plan, price: plan.price === solo ? team : solo }
      : { ...plan, quantity: 1 + ((plan.quantity + below(3)) % 4) }
    const amount = (this.cost() - before) * left
    seller.proratesLater = below(3) === 0
    const owed = amount + sum(this.unbilled.map((line) => line.amount))
    const fails =
      !this.provider.refusesUnpaidChanges && !seller.proratesLater && owed > 0 && below(3) === 0
    this.provider.change(seller, this.id, this.plan, !fails)
    if (seller.proratesLater) this.unbilled.push({ period: this.period, amount })
    const outcome = seller.proratesLater ? 'later' : this.bill(this.later(), amount, !fails)
    return `${this.plan.quantity} × ${this.plan.price} ${outcome}`
  }

  recover() {
    this.seller.recover(this.id)
    this.pay(this.overdue)
  }

  refund() {
    const bill = this.bills[this.below(this.bills.length)]
    if (bill.total < 100) return 'nothing'
    const amount = 1 + this.below(Math.floor(bill.total / 7))
    this.seller.refund(bill.id, amount, bill.list)
    bill.refunded += amount
    return `${amount} of bill ${this.bills.indexOf(bill)}`
  }

  pause() {
    this.seller.pause(this.id)
    this.status = 'paused'
  }

  cancel() {
    this.seller.cancel(this.id)
    this.isEnding = true
    if (this.status === 'paused' && !this.provider.keepsPausedPeriods) this.status = 'ended'
  }

  cost = () => cents[this.plan.price] * this.plan.quantity
  later = () => ({ id: this.provider.lastSale(this.seller), list: this.provider.renewalList })

  bill(sale, amount, isPaid) {
    const lines = [...this.unbilled.splice(0), { period: this.period, amount }]
    const bill = { ...sale, lines, total: sum(lines.map((line) => line.amount)), refunded: 0 }
    if (isPaid) this.pay(bill)
    else Object.assign(this, { status: 'past_due', overdue: bill })
    return this.status
  }

  pay(bill) {
    this.bills.push(bill)
    Object.assign(this, { status: 'active', paidPlan: this.plan })
  }

  /** Each access that is right. A cancellation on Lemon Squeezy hides a pause in a paid period. */
  access() {
    const { status, plan, paidPlan, isEnding } = this
    const plans = { active: [plan], trialing: [plan], past_due: [paidPlan], paused: [paidPlan] }
    if (isEnding && paidPlan) plans.paused.push(plan)
    return (plans[status] ?? [undefined]).map((each) =>
      each ? { [each.price === solo ? 'solo' : 'team']: each.quantity } : {},
    )
  }

  /** The money that was kept for each period. It is negative if a refunded bill was also credited. */
  keptByPeriod() {
    const periods = []
    for (const { lines, total, refunded } of this.bills)
      for (const { period, amount } of lines)
        periods[period] = (periods[period] ?? 0) + amount * (refunded ? 1 - refunded / total : 1)
    return periods
  }

  /** What its changes cost that was never paid, once it has ended. */
  forfeited() {
    const failed = this.bills.includes(this.overdue) ? [] : (this.overdue?.lines ?? [])
    const lastPaid = this.keptByPeriod().length - 1
    const lines = [...this.unbilled, ...failed].filter(({ period }) => period === lastPaid)
    return this.status === 'ended' ? sum(lines.map(({ amount }) => amount)) : 0
  }

  tokenRange() {
    const periods = this.keptByPeriod()
    const kept = this.trialTokens + tokensPerCent * sum(periods.map((each) => Math.max(0, each)))
    // A refund beside an unused balance counts as its payout.
    const balance = sum(this.bills.map(({ total }) => Math.max(0, -total)))
    const payout = Math.min(balance, sum(this.bills.map(({ refunded }) => refunded)))
    const rounding = 4 * sum(this.bills.map(({ lines }) => lines.length))
    return [kept - rounding, kept + tokensPerCent * payout + rounding]
  }
}

async function openShop(provider, random) {
  const seller = await provider.mock()
  provider.setUp(seller)
  // The model prorates in equal steps. `test/across/lives` has calendar months.
  seller.period = () => ({ start: seller.now(), end: seller.now(30) })
  const shop = await createShop({
    sources: { shop: seller.source },
    workflows: [],
    handlers: [],
    reconcile: false,
    gather: { callsPerSecond: 10_000, callsPerSecondPerAccount: 10_000 },
    billing: { products },
  })
  onTestFinished(() => shop.close())
  let queued = []
  /** With a `share` below 1, the rest arrives later, and some events arrive twice. */
  async function deliver(share) {
    const events = [...queued, ...seller.takeDeliveries()]
      .map((event) => [random(), event])
      .sort(([a], [b]) => a - b)
      .map(([, event]) => event)
    queued = share < 1 ? events.slice(Math.floor(events.length * share * 0.9)) : []
    for (const { headers, body } of events.slice(0, Math.ceil(events.length * share)))
      await shop.hookledger.ingest({ source: 'shop', headers, rawBody: Buffer.from(body) })
    await shop.work()
  }
  return { ...shop, seller, deliver }
}

/** Lemon Squeezy's invoices have no lines. Where its amounts explain no change, a finding must say so. */
async function expectModel(shop, lives, name) {
  const reconciler = await partsOf(shop.hookledger).reconciler({ decides: true })
  // The second run sees the bills that the first one fetched for its suspects.
  for (let run = 0; run < 2; run++) await reconciler.run({ actor: 'test', how: 'deep' })
  const findings = await shop.rows(
    `select kind, evidence, subject from findings left join orders using (order_id) where findings.state = 'open'`,
  )
  const isExcused = ({ kind }) => name === 'lemonSqueezy' && kind === 'unknown_proration'
  const wrong = []
  for (const life of lives) {
    const report = (what, has, due) =>
      wrong.push(
        `${what} ${JSON.stringify(has)}, not ${JSON.stringify(due)}: ${life.story.join('; ')}`,
      )
    const { entitlements, balances } = await shop.hookledger.billing.access(life.subject)
    const access = Object.fromEntries(Object.entries(entitlements).filter(([, count]) => count > 0))
    if (!life.access().some((each) => isDeepStrictEqual(each, access)))
      report('access', access, life.access())
    const isUnbacked = life.keptByPeriod().some((kept) => kept < 0)
    const own = findings.filter(
      ({ subject, kind }) =>
        subject === life.subject &&
        !(isUnbacked && kind === 'balance_unbacked') &&
        !(life.forfeited() > 0 && kind === 'money_forfeited'),
    )
    if (!own.every(isExcused)) report('findings', own, [])
    if (own.some(isExcused) && life.story.some((each) => each.includes('change'))) continue
    const [least, most] = life.tokenRange()
    if (!(least <= balances.tokens && balances.tokens <= most))
      report('tokens', balances.tokens, [least, most])
  }
  expect.soft(wrong).toEqual([])
  expect(findings.filter(({ subject }) => subject === null)).toEqual([])
}

/** HOOKLEDGER_SEED=2,3 plays other lives. */
const seeds = (process.env.HOOKLEDGER_SEED || '1').split(',').map(Number)

describe.each(Object.entries(providers))('on %s', (name, provider) => {
  test.each(seeds)('credits match money, and access what was paid (seed %i)', async (seed) => {
    const random = seededRandom(seed)
    const shop = await openShop(provider, random)
    const world = { provider, seller: shop.seller, below: (n) => Math.floor(random() * n) }
    const lives = Array.from({ length: 24 }, (_, n) => new Life(world, `user:${n}`))
    for (const life of lives) {
      const { subject, plan } = life
      const product = plan.price === solo ? 'solo' : 'team'
      const request = {
        subject,
        product,
        quantity: plan.quantity,
        successUrl: 'https://app.example',
      }
      life.checkout = (await shop.hookledger.billing.checkout(request)).id
    }
    const startMs = Date.now()
    for (let step = 0; step < 15; step++) {
      vi.setSystemTime(startMs + step * stepMs)
      for (const life of lives) life.step(step)
      vi.useRealTimers()
      const isChecked = step % 5 === 4
      await shop.deliver(isChecked ? 1 : 0.67)
      await shop.rows(`select advance_billing_clock(${stepMs * 0.75})`)
      if (isChecked) await expectModel(shop, lives, name)
      await shop.rows(`select advance_billing_clock(${stepMs * 0.25})`)
    }
  })
})
