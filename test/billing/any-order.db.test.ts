// @module-tag long
/** Any order, duplication and loss of events ends as a model of Stripe's final state says. */
import { expect, test } from 'vitest'
import { seededRandom } from '../support/seeded-random.ts'
import { useStore, type Store } from './store.ts'

const open = useStore()
const subjects = Array.from({ length: 12 }, (_, index) => `user:${index}`)

interface ModelSale {
  subject: string
  paymentIntent: string
  total: number
  seats: number
  tokens: number
}

/** The model. It reads the simulated Stripe, and shares no code with billing. */
function expected({ stripe }: Store, sales: ModelSale[], subject: string) {
  const held = { seats: 0, tokens: 0 }
  for (const sale of sales.filter((each) => each.subject === subject)) {
    const sum = (kind: 'refund' | 'dispute', status: string) =>
      stripe
        .all(kind)
        .filter((each) => each.payment_intent === sale.paymentIntent && each.status === status)
        .reduce((total, { amount }) => total + amount, 0)
    if (sum('dispute', 'needs_response') > 0) continue
    const [refunded, lost] = [sum('refund', 'succeeded'), sum('dispute', 'lost')]
    if (refunded < sale.total && lost === 0) held.seats += sale.seats
    held.tokens +=
      sale.tokens - Math.floor((sale.tokens * Math.min(refunded + lost, sale.total)) / sale.total)
  }
  for (const { metadata, status, items } of stripe.all('subscription'))
    if (metadata['hookledger'] === `app:${subject}` && status === 'active')
      held.seats += items.data[0]!.quantity!
  return Object.fromEntries(Object.entries(held).filter(([, amount]) => amount !== 0))
}

/** The sale's findings. A refund repeats a failed one's amount only if it returns all that is left. */
function expectedReturns({ stripe }: Store, { paymentIntent, total }: ModelSale) {
  const amounts = (kind: 'refund' | 'dispute', status: string) =>
    stripe
      .all(kind)
      .flatMap((each) =>
        each.payment_intent === paymentIntent && each.status === status ? each.amount : [],
      )
  const [failed, succeeded] = [amounts('refund', 'failed'), amounts('refund', 'succeeded')]
  const left = [...succeeded, ...amounts('dispute', 'lost')].reduce(
    (rest, each) => rest - each,
    total,
  )
  if (left < 0) return ['refund_excess']
  const pending = amounts('refund', 'pending').reduce((sum, each) => sum + each, 0)
  const isOwed =
    failed.length > 0 && left > pending && amounts('dispute', 'needs_response').length === 0
  return isOwed ? ['refund_failed'] : []
}

/** One subject's life at Stripe. Each `yield` lets other lives and deliveries happen. */
function* life(store: Store, sales: ModelSale[], subject: string, below: (n: number) => number) {
  const { stripe } = store
  const metadata = store.billing.tag(subject)
  const quantity = 1 + below(3)
  let sale: ModelSale
  if (below(3) === 0) {
    const subscription = store.subscribe('team', { metadata, quantity })
    sale = {
      subject,
      ...store.paymentOf(subscription),
      total: 8000 * quantity,
      seats: 0,
      tokens: 4000 * quantity,
    }
    yield
    if (below(2))
      sales.push({ ...sale, ...store.paymentOf(stripe.renewSubscription(subscription.id)) })
    yield stripe.changeSubscription(subscription.id, { quantity: 4 + below(3), proration: 'next' })
    if (below(2)) yield stripe.cancelSubscription(subscription.id)
  } else {
    const discount = below(2000)
    const { paymentIntent } = store.buy('', {
      metadata,
      discount,
      lines: [{ price: 'price_bundle', quantity }],
    })
    sale = {
      subject,
      paymentIntent,
      total: 3000 * quantity - discount,
      seats: 2 * quantity,
      tokens: 100 * quantity,
    }
  }
  sales.push(sale)
  let left = sale.total
  for (let refunds = below(4); refunds > 0 && left > 0; refunds--) {
    const amount = below(3) === 0 ? left : 1 + below(left)
    const { id, status } = stripe.refund({
      ...sale,
      amount,
      status: below(3) ? 'succeeded' : 'pending',
    })
    yield
    if (status === 'pending' && below(2)) yield stripe.succeedRefund(id)
    if (below(2)) yield stripe.failRefund(id)
    else left -= amount
  }
  if (left === 0 || below(2)) return
  const { id } = stripe.openDispute({ ...sale, amount: 1 + below(sale.total) })
  yield
  if (below(4) === 0) return
  yield stripe.closeDispute(id, below(2) ? 'won' : 'lost')
  for (let turns = below(3); turns > 0; turns--) yield stripe.reverseDispute(id)
}

const seeds = Array.from({ length: Number(process.env['BILLING_SEEDS'] ?? 3) }, (_, seed) => seed)

test.each(seeds)('seed %i', async (seed) => {
  const store = await open()
  const random = seededRandom(seed)
  const below = (n: number) => Math.floor(random() * n)
  const loss = (['none', 'deliveries', 'events'] as const)[seed % 3]
  const sales: ModelSale[] = []
  const lives = [...subjects, ...subjects.slice(0, 4)].map((subject) =>
    life(store, sales, subject, below),
  )
  const underWay: object[] = []
  while (lives.length > 0) {
    const at = below(lives.length)
    if (lives[at]!.next().done) lives.splice(at, 1)
    for (const event of store.take(/^checkout|^invoice.*paid|refund|dispute|subscription/)) {
      const isLost = loss !== 'none' && below(3) === 0
      if (isLost && loss === 'events') store.stripe.forget(event.id)
      const copies = [event, below(2) ? event : { ...event, id: `${event.id}_again` }]
      for (const copy of copies.slice(0, isLost ? 0 : below(4) ? 1 : 2))
        underWay.splice(below(underWay.length + 1), 0, copy)
    }
    if (below(6) === 0) await store.deliver(underWay.splice(0, below(underWay.length + 1)))
  }
  await store.deliver(underWay)
  if (loss !== 'none') await store.reconcile()

  for (const subject of subjects)
    expect(await store.holdings(subject), subject).toEqual(expected(store, sales, subject))
  expect(store.hooks.filter(({ hook }) => hook === 'paid')).toHaveLength(sales.length)
  expect(new Set(store.hooks.map(({ key }) => key)).size).toBe(store.hooks.length)
  // Every canceled subscription had more seats than any invoice billed.
  const canceled = store.stripe.all('subscription').filter(({ status }) => status === 'canceled')
  const ofReturns = ['refunded_but_running', 'refund_failed', 'refund_excess']
  expect((await store.findings()).filter((kind) => !ofReturns.includes(kind))).toEqual(
    loss === 'none' ? [] : canceled.map(() => 'money_forfeited'),
  )
  await store.reconcile()
  for (const sale of sales) {
    const found =
      await store.column(`select kind from findings join ledger_payments using (order_id)
      where payment_id = '${sale.paymentIntent}' and state = 'open' and kind in ('refund_failed', 'refund_excess')`)
    expect(found, sale.paymentIntent).toEqual(expectedReturns(store, sale))
  }
  expect(await store.failedChecks()).toEqual([])
})
