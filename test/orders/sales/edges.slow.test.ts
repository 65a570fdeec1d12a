import { money } from 'hookledger'
import { describe, expect, it } from 'vitest'
import { club, useSalesShop } from './scene.ts'
import { withoutCreates } from './shop.ts'

const open = useSalesShop()
const minutes = 60_000
const confirm = (shop, id) => shop.hookledger.orders.confirm({ id, payment: id, source: 'stripe' })

describe('a sale is held', () => {
  it.each([
    [4900, true],
    [4000, { minimum: money(4900, 'usd') }],
  ])('if a credit note took %i off its open invoice', async (amount, result) => {
    const shop = await open({ creates: () => result })
    const invoice = shop.invoice()
    shop.stripe.createCreditNote({ invoice, amount })
    if (amount < 4900) shop.stripe.payInvoice(invoice)
    await shop.deliver()
    expect(await shop.summary()).toBe('held payment_held')
    await shop.repair('accept')
    expect(await shop.summary()).toBe('paid delivered')
  })

  it('if it was paid before a lost period, and the backup has no order for it', async () => {
    const shop = await open()
    shop.agoMs = 21 * minutes
    shop.buy()
    await shop.store()
    const debit = shop.buy({}, { outcome: 'unpaid' })
    shop.agoMs = 15 * minutes
    shop.stripe.asyncPaymentSucceeded(debit.id)
    await shop.rows(
      `insert into incarnations (lost, known_until, noticed_at) values (true, now() - interval '20 minutes', now() - interval '10 minutes')`,
    )
    await confirm(shop, debit.id)
    await shop.work()
    await shop.rows('delete from incarnations where lost')
    expect(await shop.summary()).toBe('held held payment_held payment_held')
  })

  it.each([
    ['its minimum', { creates: () => ({ minimum: money(5000, 'usd') }) }],
    ['createsFrom', { createsFrom: new Date(Date.now() - 10 * minutes) }],
  ])('for %s, even after changed has inserted its row', async (_, own) => {
    const shop = await open({
      ...own,
      rows: withoutCreates.rows,
      changed: ({ db, order }) =>
        db.query('insert into shop.carts (id) values ($1) on conflict do nothing', [order.id]),
    })
    shop.agoMs = 20 * minutes
    const { id } = shop.buy({}, { outcome: 'unpaid' })
    shop.agoMs = 2000
    shop.stripe.asyncPaymentSucceeded(id)
    await shop.deliver().then(() => shop.reconcile())
    expect(await shop.summary()).toBe('held payment_held')
    await shop.repair('accept')
    expect(await shop.summary()).toBe('paid delivered')
  })

  it('if it was ignored under a createsFrom that is then moved back', async () => {
    const shop = await open({ createsFrom: new Date(Date.now() + 60 * minutes) })
    shop.agoMs = 50 * minutes
    shop.buy()
    await shop.deliver().then(() => shop.reconcile())
    await shop.deploy()
    await shop.reconcile()
    expect(await shop.summary()).toBe('held payment_held')
  })
})

describe('beside billing', () => {
  const billing = {
    products: { pro: { ids: { stripe: 'pro' }, entitlements: ['pro'] } },
    subject: () => 'ada',
  }
  it.each([undefined, '2024-06-20'])(
    'the invoices of a subscription outside the catalogue are sales (API version %s)',
    async (apiVersion) => {
      const shop = await open({}, { apiVersion, billing: { ...billing, sharedAccount: true } })
      const { subscription } = shop.buy({ lines: club })
      await shop.deliver()
      shop.stripe.renewSubscription(subscription)
      await shop.deliver()
      shop.stripe.refund({ paymentIntent: shop.stripe.all('payment_intent')[0].id })
      await shop.deliver().then(() => shop.reconcile())
      expect(await shop.summary()).toBe('paid refunded delivered delivered')
    },
  )

  it('a sale that billing took without creates is reported', async () => {
    const shop = await open({}, { billing, orders: undefined })
    shop.buy()
    await shop.deliver()
    await shop.deploy({}, { billing })
    await shop.reconcile()
    expect(await shop.summary()).toBe('unpaid fulfilled_twice unknown_price')
  })
})

it.each([
  {},
  { lines: club },
  { lines: club, trialDays: 7 },
  { invoiceCreation: true, coupon: 'FREE' },
])(
  'makes one order of events that come together before the session is listed (%j)',
  async (session) => {
    const shop = await open()
    shop.stripe.setListLag(60_000)
    shop.buy(session)
    await shop.deliver()
    expect(await shop.summary()).toBe('paid delivered')
  },
)

it('runs changed for what a deployment without orders has recently ignored', async () => {
  const shop = await open()
  shop.agoMs = 50 * minutes
  const [first, second] = [shop.buy(), shop.buy()]
  await shop.deliver().then(() => shop.reconcile())
  await shop.deploy({}, { orders: undefined })
  shop.stripe.refund({ paymentIntent: first.payment_intent })
  shop.stripe.closeDispute(
    shop.stripe.openDispute({ paymentIntent: second.payment_intent }).id,
    'lost',
  )
  await shop.deliver().then(() => shop.reconcile())
  await shop.deploy()
  await shop.reconcile()
  expect(await shop.summary()).toBe('lost refunded delivered delivered')
})

it("accepts the id of the source's own account", async () => {
  const shop = await open()
  shop.access.account = 'acct_simulated'
  await shop.deploy({ accounts: true })
  shop.buy({ metadata: { seller: 'acct_simulated' } })
  await shop.deliver()
  expect(await shop.summary()).toBe('paid delivered')
})

it('does not report the tagged receipt of an installment', async () => {
  const shop = await open({
    ...withoutCreates,
    rows: 'select *, true as installments from shop.carts',
  })
  await shop.rows(`insert into shop.carts (id, total) values ('7', 9800)`)
  const metadata = { hookledger_order: 'shop:7' }
  shop.buy({ metadata, invoiceCreation: true })
  const events = structuredClone(shop.events.splice(0))
  events.find(({ type }) => type === 'invoice.paid').data.object.metadata = metadata
  const settle = async (given?) => {
    await shop.deliver(given)
    await shop.rows(`update inbox_events set received_at = received_at - interval '1 minute'`)
    await shop.rows('update inbox_delayed set due_at = now()').then(shop.work)
  }
  await settle(events)
  expect(await shop.summary()).toBe('partly_paid')
  shop.agoMs = -10 * minutes
  shop.stripe.payInvoice(shop.invoice({ metadata }))
  await settle()
  expect(await shop.summary()).toBe('partly_paid payment_without_order')
})
