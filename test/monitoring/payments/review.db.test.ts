/** What scheduled runs judge and read again, and when. */
import { defineWorkflow, fulfill, name, orderId, skip } from 'hookledger'
import { describe, expect, it } from 'vitest'
import { outOfTime } from '../../../src/recovery/reconciliation/schedule/due.ts'
import { flaws } from '../../../src/monitoring/payments/finding-kinds.ts'
import { club } from '../../orders/sales/scene.ts'
import { withoutCreates } from '../../orders/sales/shop.ts'
import { useTakingsShop } from './scene.ts'

const open = useTakingsShop()
const due = { isDue: true }
const paths = (reads) => reads.map(({ path }) => path.slice(4)).join(' ')
const backdate = (days) => `update takings_lines set occurred_at = now() - interval '${days} days'`
const decisionsCommitted = `update ledger_decisions set decided_at = now() - interval '6 minutes'`

describe('the daily work of takings', () => {
  it('begins in the last part of a deep run, and later runs finish it', async () => {
    const shop = await open()
    const { id } = shop.buy()
    await shop.settle()
    await shop.takings('scheduled', due)
    const earlierPart = (run) => run.steps.problems.push(outOfTime)
    expect(await shop.takings('deep', due, earlierPart)).toEqual([])
    expect((await shop.stored()).complete).toBe(true)

    expect(await shop.takings('deep', { ...due, signal: AbortSignal.abort() })).toEqual([])
    expect((await shop.stored()).notes).toEqual([
      'source stripe: the time ran out, and the next run continues',
    ])
    const rest = paths(await shop.takings('scheduled', due))
    expect(rest).toMatch(/^charges events refunds disputes /)
    expect(rest).toContain(id)
    expect((await shop.stored()).complete).toBe(true)
    expect(await shop.takings('scheduled', due)).toEqual([])
  })

  it('finds every old difference in seven days, which a count trusts until then', async () => {
    const shop = await open()
    for (let sales = 0; sales < 8; sales++) shop.buy()
    await shop.deliver().then(shop.settle)
    const counted = async () => (await shop.hookledger.takings()).counts.payment.unexplained
    await shop.asOwner('update ledger_payments set amount = 49')
    expect(await counted()).toBe(8)
    await shop.asOwner(backdate(28))
    expect(await counted()).toBe(0)
    await shop.takings('deep', due)
    expect(await counted()).toBeLessThan(8)
    for (let day = 2; day <= 7; day++) await shop.takings('deep', due)
    expect(await shop.problems()).toEqual(Array(8).fill(flaws.paid))
  })
})

describe('a decision about an order', () => {
  it('has the lines of every kind of sale judged again, at any age', async () => {
    const products = { pro: { ids: { stripe: 'price_pro' }, entitlements: ['pro'] } }
    const billing = { app: 'app', sharedAccount: true, products }
    const shop = await open({ rows: withoutCreates.rows }, { billing })
    const { stripe } = shop
    stripe.createPrice({ id: 'price_pro', unitAmount: 1900, interval: 'month' })
    await shop.rows(`insert into shop.carts (id, total) values ('1', 4900), ('2', 4900), ('3', 0)`)
    const [row, tag] = [(id) => ({ hookledger_order: `shop:${id}` }), { hookledger: 'app:ada' }]
    shop.buy({ invoiceCreation: true })
    shop.buy({ coupon: 'FREE' })
    shop.buy({ metadata: row(1), invoiceCreation: true })
    shop.buy({ metadata: row(3), coupon: 'FREE' })
    for (const metadata of [{}, row(2)]) stripe.payInvoice(shop.invoice({ metadata }))
    const plan = { lines: [{ price: 'price_pro' }], metadata: tag, subscriptionMetadata: tag }
    for (const each of [plan, { lines: club }])
      stripe.renewSubscription(shop.buy(each).subscription)
    stripe.refund({ paymentIntent: shop.buy().payment_intent, amount: 100 })
    await shop.deliver().then(shop.settle)

    await shop.asOwner(`${backdate(90)}, outcome = 'too_early'; ${decisionsCommitted}`)
    await shop.takings('scheduled', due)
    const lines = await shop.rows('select * from takings_verdicts where order_id is not null')
    expect(lines.length).toBeGreaterThan(20)
    expect(lines.filter((line) => line.counted_as !== line.verdict)).toEqual([])
  })

  it("serves an unclaimed payment at once if the app's workflow has an effect for it", async () => {
    const gifts = defineWorkflow('gifts', {
      ...{
        sources: ['stripe'],
        initial: 'open',
        opens: 'event',
        accepts: () => true,
        states: { open: {} },
      },
      ...{ transitions: {}, effects: { gift: {} } },
    }).on('charge.succeeded', {
      order: () => orderId('fund'),
      learn: ({ event }) => [name('payment_intent', event.data.object.payment_intent)],
      decide({ event }) {
        const { amount, payment_intent: reference } = event.data.object
        return amount > 500
          ? fulfill({ effects: [{ type: 'gift', reference }] })
          : skip('too small')
      },
    })
    const shop = await open(withoutCreates, { workflows: [gifts] })
    for (const amount of [900, 500])
      shop.stripe.payPaymentIntent(shop.stripe.createPaymentIntent({ amount }).id)
    await shop.takings()
    await shop.deliver()
    await shop.takings('scheduled', due)
    expect((await shop.stored()).counts.payment).toMatchObject({ served: 1, unclaimed: 1 })
    expect(await shop.column('select amount from skipped_sales')).toEqual(['500'])
  })

  it('shows a refund in the next run, for one request', async () => {
    const shop = await open()
    const { payment_intent: paymentIntent } = shop.buy()
    await shop.deliver().then(shop.settle)
    shop.stripe.refund({ paymentIntent })
    await shop.deliver()
    await shop.asOwner(`${backdate(20)}; ${decisionsCommitted}`)
    expect(await shop.takings('scheduled', due)).toHaveLength(1)
    expect((await shop.stored()).counts).toMatchObject({
      payment: { returned: 1 },
      sale: { returned: 1 },
    })
  })
})
