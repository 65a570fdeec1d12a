// @module-tag slow
/** Plays docs/guides/shop-recipes.md as it is printed, on the simulated Stripe. */
import { randomUUID } from 'node:crypto'
import { stripe } from 'hookledger'
import { simulateStripe, stripeDelivery } from 'hookledger/testing'
import { expect, it, onTestFinished } from 'vitest'
import { createBench } from '../support/hookledger-database.ts'
import { writeExamples } from './example-project.ts'
import { blocks, page } from './pages.ts'

const recipes = page('docs/guides/shop-recipes.md')

async function open(file) {
  const project = writeExamples(recipes)
  const simulated = await simulateStripe()
  const { orders } = await project.load(file)
  const sources = { stripe: stripe(simulated.options) }
  const bench = await createBench({ sources, orders })
  onTestFinished(async () => {
    await bench.close()
    await simulated.close()
    project.remove()
  })
  const { hookledger, rows } = bench
  await rows(blocks(recipes).find(({ language }) => language === 'sql').text)
  const { double } = simulated
  const events = []
  double.onEvent((event) => events.push(event))
  const column = async (sql, values) => (await rows(sql, values)).flatMap(Object.values)
  return {
    double,
    rows,
    column,
    insert: async (into) => (await column(`insert into public.${into} returning id`))[0],
    statuses: () => column('select status from public.orders order by total, status'),
    pay(id, amount) {
      const metadata = hookledger.orders.tag(id)
      return double.payPaymentIntent(double.createPaymentIntent({ amount, metadata }).id).id
    },
    /** Delivers the new events twice, newest first. */
    async deliver() {
      while (events.length > 0) {
        const newest = events.splice(0).reverse()
        for (const event of [...newest, ...newest]) {
          await hookledger.ingest(stripeDelivery(event, { secret: double.signingSecret }))
          await hookledger.runOnce({ budgetMs: 60_000, checks: false })
        }
      }
    },
    work: () => hookledger.runOnce({ budgetMs: 60_000, checks: false }),
    async findings() {
      await hookledger.reconcile()
      return column(`select kind from findings where state = 'open' and order_id is not null`)
    },
  }
}

it('stores each payment and refund once', async () => {
  const shop = await open('payments.ts')
  const id = await shop.insert('orders (total) values (2900)')
  const paymentIntent = shop.pay(id, 2900)
  const elsewhere = [randomUUID(), 'stripe', paymentIntent, 'failed', null]
  for (const row of [elsewhere, [id, 'stripe', 'replaced', 'authorized', 2900]])
    await shop.rows('insert into public.payments values ($1, $2, $3, $4, $5)', row)
  await shop.deliver()
  const first = shop.double.refund({ paymentIntent, amount: 900, status: 'pending' })
  const second = shop.double.refund({ paymentIntent })
  await shop.deliver()
  expect(await shop.statuses()).toEqual(['paid'])
  shop.double.succeedRefund(first.id)
  await shop.deliver()
  const stored = await shop.column('select * from public.payments order by status')
  expect(stored).toEqual([...elsewhere, id, 'stripe', paymentIntent, 'paid', '2900'])
  expect(await shop.rows('select id, status, amount from public.refunds order by amount')).toEqual([
    { id: first.id, status: 'succeeded', amount: '900' },
    { id: second.id, status: 'succeeded', amount: '2000' },
  ])
  expect(await shop.statuses()).toEqual(['refunded'])
  expect(await shop.findings()).toEqual([])
})

it('sells the last unit once, and refunds the other buyer once', async () => {
  const shop = await open('sold-out.ts')
  await shop.rows(`insert into public.stock values ('mug', 1)`)
  for (const total of [1000, 2000]) {
    shop.pay(await shop.insert(`orders (total, sku) values (${total}, 'mug')`), total)
    await shop.deliver()
  }
  expect(await shop.statuses()).toEqual(['paid', 'pending'])
  expect(await shop.column('select units from public.stock')).toEqual([0])
  expect(shop.double.all('refund').map(({ amount }) => amount)).toEqual([2000])
  expect(await shop.findings()).toEqual([])
})

it('follows an untagged payment, whether the browser or the webhook is first', async () => {
  const shop = await open('framework.ts')
  await shop.work()
  const payments = []
  for (const status of ['pending', 'paid']) {
    const { id } = shop.double.createPaymentIntent({ amount: 900 })
    await shop.insert(`orders (total, status, payment_id) values (900, '${status}', '${id}')`)
    payments.push(shop.double.payPaymentIntent(id).id)
  }
  await shop.deliver()
  expect(await shop.statuses()).toEqual(['paid', 'paid'])
  expect(await shop.findings()).toEqual([])
  for (const paymentIntent of payments) shop.double.refund({ paymentIntent })
  await shop.deliver()
  expect(await shop.statuses()).toEqual(['refunded', 'refunded'])
})

it('pays and refunds the orders of a purchase together', async () => {
  const shop = await open('purchases.ts')
  const id = await shop.insert('purchases default values')
  await shop.insert(`orders (total, status, purchase_id)
    values (1000, 'pending', '${id}'), (2000, 'pending', '${id}'), (4000, 'canceled', '${id}')`)
  const paymentIntent = shop.pay(id, 3000)
  await shop.deliver()
  expect(await shop.statuses()).toEqual(['paid', 'paid', 'canceled'])
  await shop.rows(`update public.orders set status = 'canceled' where total = 1000`)
  const partial = shop.double.refund({ paymentIntent, amount: 1000, status: 'pending' })
  await shop.deliver()
  expect(await shop.findings()).toEqual([])
  shop.double.succeedRefund(partial.id)
  await shop.deliver()
  expect(await shop.statuses()).toEqual(['canceled', 'paid', 'canceled'])
  expect(await shop.findings()).toEqual([])
  shop.double.refund({ paymentIntent })
  await shop.deliver()
  expect(await shop.statuses()).toEqual(['canceled', 'refunded', 'canceled'])
  expect(await shop.findings()).toEqual([])
})

it('reports no row without a refunded status', async () => {
  const shop = await open('kept.ts')
  const payments = []
  for (const total of [1000, 2000, 3000])
    payments.push(shop.pay(await shop.insert(`orders (total) values (${total})`), total))
  await shop.deliver()
  const [, failing] = payments
    .slice(0, 2)
    .map((paymentIntent) => shop.double.refund({ paymentIntent }))
  const charge = shop.double.find('payment_intent', payments[2]).latest_charge
  shop.double.closeDispute(shop.double.openDispute({ charge }).id, 'lost')
  await shop.deliver()
  shop.double.failRefund(failing.id)
  await shop.deliver()
  expect(await shop.statuses()).toEqual(['paid', 'paid', 'paid'])
  expect(await shop.column('select kept from public.orders order by total')).toEqual([
    '0',
    '2000',
    '0',
  ])
  expect(await shop.findings()).toEqual(['refund_failed'])
})
