// @module-tag slow
/** Random subscription lives in any event order: credits match money, and no check raises an alarm. */
import type Stripe from 'stripe'
import { expect, test } from 'vitest'
import { seededRandom } from '../support/seeded-random.ts'
import { day, useStore, type Store } from './store.ts'

const open = useStore()
const sum = (values: number[]) => values.reduce((a, b) => a + b, 0)
/** Both plans give one token for two cents. */
const tokensPerCent = 0.5

interface Life {
  readonly subject: string
  customer?: string
  trialTokens: number
  access: object
}

/** The model. It reads only amounts of money at the simulated Stripe, and shares no code with billing. */
function tokenRange({ stripe }: Store, { customer, trialTokens }: Life) {
  const invoices = stripe
    .all('invoice')
    .filter((each) => each.customer === customer && each.status === 'paid')
  const periods = new Map<number, number>()
  let allReturned = 0
  for (const { id, total, lines } of invoices) {
    const intent = stripe.all('invoice_payment').find(({ invoice }) => invoice === id)
      ?.payment.payment_intent
    const refunds = stripe
      .all('refund')
      .filter((each) => each.payment_intent === intent && each.status === 'succeeded')
    const notes = stripe.all('credit_note').filter(({ invoice }) => invoice === id)
    const returned = sum([
      ...refunds.map(({ amount }) => amount),
      ...notes.map((note) => note.out_of_band_amount ?? 0),
    ])
    allReturned += returned
    for (const { amount, period } of lines.data)
      periods.set(
        period.end,
        (periods.get(period.end) ?? 0) + amount * (returned ? 1 - returned / total : 1),
      )
  }
  const kept =
    trialTokens + tokensPerCent * sum([...periods.values()].map((cents) => Math.max(0, cents)))
  // A refund beside an unused balance counts as its payout.
  const payout = Math.min(allReturned, -stripe.find('customer', customer!)!.balance)
  const rounding = 2 * sum(invoices.map(({ lines }) => lines.data.length))
  return [kept - rounding, kept + tokensPerCent * payout + rounding] as const
}

function accessOf({ items }: Stripe.Subscription) {
  const { price, quantity } = items.data[0]!
  return price.lookup_key === 'team' ? { seats: quantity } : { pro: quantity }
}

function giveBack({ stripe }: Store, { customer }: Life, below: (n: number) => number) {
  const charged = stripe
    .all('invoice')
    .filter((each) => each.customer === customer && each.amount_paid >= 100)
  const invoice = charged[below(charged.length)]
  if (invoice === undefined) return
  const amount = 1 + below(Math.floor(invoice.amount_paid / 7))
  const paymentIntent = stripe.all('invoice_payment').find((each) => each.invoice === invoice.id)!
    .payment.payment_intent as string
  const way = below(4)
  if (way < 2) return stripe.createCreditNote({ invoice: invoice.id, amount, refund: way * amount })
  const refund = stripe.refund({ paymentIntent, amount })
  return way === 3 && stripe.failRefund(refund.id)
}

/** One to three periods, of which the last is current. Each `yield` lets other lives and deliveries happen. */
function* live(store: Store, life: Life, below: (n: number) => number) {
  const { stripe } = store
  const plan = () => ({ price: below(2) ? 'price_team' : 'price_solo', quantity: 1 + below(4) })
  const [periods, first, trialDays] = [1 + below(3), plan(), below(3) === 0 ? 7 : 0]
  const start = Math.floor(store.clockMs / 1000) - (31 * (periods - 1) + 14 + trialDays) * day
  const metadata = store.billing.tag(life.subject)
  const { id, customer } = store.subscribe('', {
    ...first,
    start,
    metadata,
    ...(trialDays && { trialDays }),
  })
  const current = () => stripe.find('subscription', id)!
  const pay = () =>
    current().status === 'past_due' && stripe.payInvoice(current().latest_invoice as string)
  Object.assign(life, {
    customer,
    trialTokens: trialDays && first.price === 'price_solo' ? 50 : 0,
  })
  for (let period = 0; period < periods; period++) {
    if (period > 0 || trialDays)
      yield stripe.renewSubscription(id, { outcome: below(3) ? 'paid' : 'failed' })
    yield pay()
    let paid = accessOf(current())
    for (const elapsed of [0.15, 0.3].filter(() => below(2))) {
      const { latest_invoice: before } = current()
      const proration = below(3) ? 'invoice' : 'next'
      yield stripe.changeSubscription(id, {
        ...plan(),
        proration,
        elapsed,
        outcome: below(4) ? 'paid' : 'failed',
      })
      if (current().status === 'past_due' && period === periods - 1 && below(2)) {
        life.access = paid
        return yield stripe.giveUpPayment(id, 'unpaid')
      }
      yield pay()
      if (current().latest_invoice !== before) paid = accessOf(current())
      if (below(3) === 0) yield giveBack(store, life, below)
    }
  }
  if (below(2)) yield giveBack(store, life, below)
  const ending = below(6)
  if (ending === 0) yield stripe.cancelSubscription(id)
  if (ending === 1 || ending === 2) yield stripe.pauseSubscription(id)
  if (ending === 2) yield stripe.resumeSubscription(id)
  life.access = ending < 2 ? {} : accessOf(current())
}

test.each([1, 2, 3])('credits match money, and access what was paid (seed %i)', async (seed) => {
  const store = await open()
  const random = seededRandom(seed)
  const below = (n: number) => Math.floor(random() * n)
  const lives = Array.from({ length: 10 }, (_, n): Life => ({
    subject: `user:${n}`,
    trialTokens: 0,
    access: {},
  }))
  const running = lives.map((life) => live(store, life, below))
  const shuffled = () =>
    store
      .take()
      .map((event) => [random(), event] as const)
      .sort(([a], [b]) => a - b)
      .map(([, event]) => event)
  while (running.length > 0) {
    const index = below(running.length)
    if (running[index]!.next().done) running.splice(index, 1)
    if (below(25) > 0) continue
    const events = shuffled()
    // A third arrives later, and some arrive twice.
    store.queued.push(...events.slice(Math.floor(events.length * 0.6)))
    await store.deliver(events.slice(0, Math.ceil(events.length * 0.67)))
  }
  await store.deliver(shuffled())
  for (const life of lives) {
    const { tokens = 0, ...access } = await store.holdings(life.subject)
    const [least, most] = tokenRange(store, life)
    expect.soft(tokens, life.subject).toBeGreaterThanOrEqual(least)
    expect.soft(tokens, life.subject).toBeLessThanOrEqual(most)
    expect.soft(access, life.subject).toEqual(life.access)
  }
  // The second run sees the bills that the first one fetched for its suspects.
  await store.reconcile()
  await store.reconcile()
  const found = await store.bench.rows(`select kind, evidence from findings where state = 'open'`)
  const failed = store.stripe.all('refund').filter(({ status }) => status === 'failed')
  expect(found.filter(({ kind }) => kind !== 'refund_failed')).toEqual([])
  expect(found.flatMap(({ evidence }) => evidence.refunds.split(', ')).sort()).toEqual(
    failed.map(({ id }) => id).sort(),
  )
  expect(await store.failedChecks()).toEqual([])
})
