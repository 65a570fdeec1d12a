// @module-tag slow
import { hold } from 'hookledger'
import { describe, expect, it } from 'vitest'
import { dismissFinding } from '../../../src/recovery/reconciliation/findings/actions.ts'
import { isAllServed, takingsHeadline } from '../../../src/monitoring/payments/headline.ts'
import { club } from '../../orders/sales/scene.ts'
import { orders, withoutCreates } from '../../orders/sales/shop.ts'
import { useTakingsShop } from './scene.ts'

const open = useTakingsShop()
const both = (outcome) => `payment ${outcome}, sale ${outcome}`

describe('takings', () => {
  it("do not report an old debt that a downgrade's invoice collects", async () => {
    const shop = await open()
    const { stripe } = shop
    stripe.createPrice({ id: 'price_lite', unitAmount: 400, interval: 'month' })
    const { subscription, customer } = shop.buy({ lines: club })
    stripe.updateCustomer(customer, { balance: 2000 })
    stripe.changeSubscription(subscription, { price: 'price_lite', proration: 'always_invoice' })
    await shop.deliver().then(shop.settle)
    expect(await shop.outcomes()).toBe('payment served, payment unclaimed, sale served')
    expect(await shop.unexplained()).toEqual([])
  })

  it.each([undefined, '2024-06-20'])(
    'explain every kind of ordinary sale without a finding (API version %s)',
    async (apiVersion) => {
      const fulfill = (input) => {
        if (input.sale.metadata.held) throw hold('unknown product')
        return orders.fulfill(input)
      }
      const shop = await open({ fulfill }, { apiVersion })
      const { stripe } = shop
      const member = shop.buy({ lines: club })
      const sales = {
        plain: shop.buy({ metadata: { note: 'ada@example.com' } }, { email: 'ada@example.com' }).id,
        receipt: shop.buy({ invoiceCreation: true }).id,
        free: shop.buy({ invoiceCreation: true, coupon: 'FREE' }).id,
        member: member.id,
        renewal: stripe.renewSubscription(member.subscription).latest_invoice,
        bare: stripe.payPaymentIntent(stripe.createPaymentIntent({ amount: 500 }).id).id,
        declined: shop.buy({ metadata: { declined: 'yes' } }).id,
        declinedInvoice: stripe.payInvoice(shop.invoice({ metadata: { declined: 'yes' } })).id,
        other: stripe.payInvoice(shop.invoice({ metadata: { hookledger_order: 'other:1' } })).id,
        held: shop.buy({ metadata: { held: 'yes' } }).id,
        debit: shop.buy({}, { outcome: 'unpaid' }).id,
      }
      const [refunded, disputed] = [shop.buy(), shop.buy()]
      await shop.deliver()
      stripe.refund({ paymentIntent: refunded.payment_intent })
      stripe.closeDispute(stripe.openDispute({ paymentIntent: disputed.payment_intent }).id, 'lost')
      await shop.deliver()
      await shop.reconcile()
      await shop.settle()

      const all = { ...sales, refunded: refunded.id, disputed: disputed.id }
      const found = {}
      for (const [name, id] of Object.entries(all)) found[name] = await shop.outcomes(id)
      expect(found).toEqual({
        plain: both('served'),
        receipt: `${both('served')}, sale served`,
        free: 'sale served, sale served',
        member: both('served'),
        renewal: both('served'),
        bare: 'payment served',
        declined: both('declined'),
        declinedInvoice: both('declined'),
        other: both('other_app'),
        held: both('reported'),
        debit: 'payment waiting',
        refunded: 'payment returned, refund recorded, sale returned',
        disputed: 'dispute recorded, payment returned, sale returned',
      })
      expect(await shop.unexplained()).toEqual([])
      const summary = await shop.stored()
      expect(summary).toMatchObject(await shop.hookledger.takings())
      expect(takingsHeadline(summary)).toBe(
        'Stripe took 12 payments: 5 were served, 2 were returned, 1 is waiting, 1 has an open problem, 1 belongs to another app, and 2 were skipped by your code.',
      )
      expect(isAllServed(summary)).toBe(false)
      const stored =
        'select l::text from takings_lines l union all select o::text from takings_objects o'
      expect((await shop.column(stored)).join()).not.toContain('example.com')
    },
  )

  it('count a payment as returned only if a lost dispute took about all of it', async () => {
    const shop = await open({ creates: () => false })
    const [part, nearlyAll] = [500, 4870].map((amount) => {
      const { id, payment_intent: paymentIntent } = shop.buy()
      shop.stripe.closeDispute(shop.stripe.openDispute({ paymentIntent, amount }).id, 'lost')
      return id
    })
    await shop.deliver()
    await shop.reconcile()
    await shop.settle()
    expect(await shop.outcomes(part)).toContain(both('declined'))
    expect(await shop.outcomes(nearlyAll)).toContain(both('returned'))
  })

  it('report a lost sale once, after the grace period, until it is served or dismissed', async () => {
    const shop = await open()
    const [first, second] = [shop.buy(), shop.buy()]
    // A stored event explains nothing until it has led to an order.
    await shop.store()
    await shop.takings()
    expect(await shop.outcomes(first.id)).toBe(both('waiting'))
    expect(await shop.unexplained()).toEqual([])

    await shop.settle()
    expect(await shop.outcomes(first.id)).toBe(both('unexplained'))
    const findings = await shop.unexplained()
    expect(findings).toHaveLength(2)
    const of = ({ id }) => findings.find(({ evidence }) => evidence.sale === id)
    expect(of(first).evidence).toMatchObject({ payment: first.payment_intent, amount: '49.00 USD' })

    await shop.hookledger.orders.confirm({ source: 'stripe', id: first.id, payment: first.id })
    const by = { reason: 'served by hand', actor: 'ada' }
    await dismissFinding(shop.parts.database(), of(second).finding_id, new Date('2200-01-01'), by)
    await shop.takings('scheduled')
    expect(await shop.unexplained()).toEqual([])
    expect(await shop.outcomes(first.id)).toBe(both('served'))
    expect(await shop.outcomes(second.id)).toBe(both('dismissed'))
    expect(isAllServed(await shop.stored())).toBe(false)
  })

  it('hold a sale whose finding was dismissed before it had an order', async () => {
    const shop = await open()
    const { id } = shop.buy()
    shop.buy({ lines: club, trialDays: 7 })
    shop.stripe.payInvoice(shop.invoice())
    shop.stripe.captureSession(shop.buy({ manualCapture: true }).id)
    await shop.store()
    await shop.settle()
    const by = { reason: 'served by hand', actor: 'ada' }
    for (const { finding_id: finding } of await shop.unexplained())
      await dismissFinding(shop.parts.database(), finding, new Date('2200-01-01'), by)
    await shop.hookledger.orders.confirm({ source: 'stripe', id, payment: id })
    await shop.work()
    expect(await shop.summary()).toBe(`${'held '.repeat(4)}${'payment_held '.repeat(4)}`.trim())
    await shop.repair('accept').then(shop.work)
    expect(await shop.column('select id from shop.delivered')).toHaveLength(1)
  })

  it('follow a tag to its row, and leave other sales unclaimed without creates', async () => {
    const shop = await open({
      ...withoutCreates,
      rows: 'select * from shop.numbered',
      async fulfill({ db, order }) {
        await db.query(`update shop.numbered set state = 'paid' where id = $1`, [order.id])
      },
    })
    await shop.rows('insert into shop.numbered (id) values (7), (8)')
    const paid = shop.buy({ metadata: { hookledger_order: 'shop:007' } })
    const free = shop.buy({ metadata: { hookledger_order: 'shop:8' }, coupon: 'FREE' })
    const untagged = shop.buy()
    await shop.deliver()
    await shop.settle()
    expect(await shop.outcomes(paid.id)).toBe(both('served'))
    expect(await shop.outcomes(free.id)).toBe('sale unclaimed')
    expect(await shop.outcomes(untagged.id)).toBe(both('unclaimed'))
    expect(await shop.unexplained()).toEqual([])
  })

  it("follow a payment's tag to the receipt of its checkout", async () => {
    const shop = await open(withoutCreates)
    await shop.rows(`insert into shop.carts (id) values ('7')`)
    shop.buy({ paymentIntentMetadata: { hookledger_order: 'shop:7' }, invoiceCreation: true })
    await shop.deliver()
    await shop.settle()
    expect(await shop.outcomes()).toBe(`${both('served')}, sale served`)
  })

  it('count a declined invoice as returned once it is refunded', async () => {
    const shop = await open({ creates: () => false })
    shop.buy({ lines: club })
    await shop.deliver()
    await shop.takings()
    const [paymentIntent] = await shop.column(`select payment from takings where kind = 'payment'`)
    shop.stripe.refund({ paymentIntent })
    await shop.settle()
    expect(await shop.outcomes()).toBe('payment returned, refund unclaimed, sale returned')
  })

  it('report a payment that the ledger has with another amount, and a refund that it lacks', async () => {
    const shop = await open()
    const [changed, refunded] = [shop.buy(), shop.buy()]
    await shop.deliver()
    await shop.asOwner(`update ledger_payments set amount = 49 where order_id = '${changed.id}'`)
    shop.stripe.refund({ paymentIntent: refunded.payment_intent, amount: 100 })
    await shop.settle()
    expect(await shop.outcomes(changed.id)).toBe('payment unexplained, sale served')
    expect(await shop.outcomes(refunded.id)).toBe('payment served, refund unexplained, sale served')
    expect(await shop.unexplained()).toHaveLength(2)
  })

  it('wait for the rest of a row, but not of one that is covered or that a sale created', async () => {
    const shop = await open({ rows: 'select *, true as installments from shop.carts' })
    await shop.rows(`insert into shop.carts (id, total) values ('7', 9800), ('8', 4900)`)
    const whole = shop.buy({ metadata: { hookledger_order: 'shop:8' } })
    const [deposit, created] = [shop.buy({ metadata: { hookledger_order: 'shop:7' } }), shop.buy()]
    await shop.deliver()
    await shop.asOwner(`update orders set state = 'partly_paid';
      delete from fulfillment_effects where effect_type = 'fulfillment'`)
    await shop.settle()
    expect(await shop.outcomes(deposit.id)).toBe(both('waiting'))
    expect(await shop.outcomes(created.id)).toBe(both('unexplained'))
    expect(await shop.outcomes(whole.id)).toBe(both('unexplained'))
  })

  it('fetch a line again before they report it', async () => {
    const shop = await open()
    const { id, payment_intent: paymentIntent } = shop.buy()
    await shop.takings()
    shop.stripe.refund({ paymentIntent })
    await shop.age('2 hours')
    await shop.rows(`update takings_positions set due_at = 'infinity'`)
    await shop.takings('scheduled')
    expect(await shop.outcomes(id)).toBe(both('returned'))
    expect(await shop.unexplained()).toEqual([])
  })

  it('follow a debit and a deposit at any age', async () => {
    const shop = await open()
    const { stripe } = shop
    const [failing, lost] = [1, 2].map(() => shop.buy({}, { outcome: 'unpaid' }))
    const deposit = stripe.payPaymentIntent(stripe.createPaymentIntent({ amount: 900 }).id).id
    stripe.attachPayment(shop.invoice(), deposit)
    await shop.settle()
    expect(await shop.outcomes()).toBe('payment waiting, payment waiting, payment waiting')
    stripe.asyncPaymentFailed(failing.id)
    stripe.asyncPaymentSucceeded(lost.id)
    await shop.age('2 days')
    await shop.rows(`update takings_positions set due_at = 'infinity'`)
    await shop.takings('scheduled')
    await shop.age('2 hours')
    await shop.takings('scheduled')
    expect(await shop.outcomes(failing.id)).toBe('payment returned')
    expect(await shop.outcomes(lost.id)).toBe('payment unexplained')
    expect(await shop.outcomes(deposit)).toBe('payment waiting')
  })

  it('leave out sales from before createsFrom', async () => {
    const shop = await open({ createsFrom: new Date(Math.floor(Date.now() / 1000) * 1000) })
    shop.buy()
    await shop.deliver()
    await shop.settle()
    expect(await shop.outcomes()).toBe(both('too_early'))
    expect(isAllServed(await shop.stored())).toBe(false)
  })

  it('know the sales of billing by their tag, their price or their subscription', async () => {
    const billing = {
      app: 'app',
      sharedAccount: true,
      subject: () => 'ada',
      products: {
        club: { ids: { stripe: 'club' }, entitlements: ['club'] },
        ebook: { ids: { stripe: 'price_ebook' }, entitlements: ['ebook'] },
      },
    }
    const shop = await open({}, { orders: undefined, billing })
    const { stripe } = shop
    await shop.rows(`update workflow_versions set first_registered_at = now() - interval '1 hour'`)
    stripe.createPrice({ id: 'price_other', unitAmount: 100 })
    const member = shop.buy({ lines: club })
    const served = [member.id, member.invoice, shop.buy({ invoiceCreation: true }).id]
    const other = shop.buy({ metadata: { hookledger: 'blog:user:7' } })
    const unlisted = shop.buy({ lines: [{ price: 'price_other' }] })
    await shop.deliver()
    const lost = [
      shop.buy({ metadata: { hookledger: 'app:user:7' } }).id,
      shop.buy().id,
      stripe.renewSubscription(member.subscription).latest_invoice,
    ]
    await shop.settle()
    expect(await shop.outcomes(...served)).toMatch(/^(\w+ served(, |$)){5}$/)
    expect(await shop.outcomes(other.id)).toBe(both('other_app'))
    expect(await shop.outcomes(unlisted.id)).toBe(both('unclaimed'))
    expect((await shop.unexplained()).map(({ evidence }) => evidence.sale).sort()).toEqual(
      lost.sort(),
    )
    expect((await shop.column('select o::text from takings_objects o')).join()).not.toContain(
      'user:7',
    )
  })
})
