// @module-tag slow
/** Authorizations, partial disputes and holds, as shops have reported them, from each provider's webhooks to the row. */
import { describe, expect, it } from 'vitest'
import { findCauses } from '../../../../src/monitoring/health/diagnose.ts'
import { requestsOf } from '../../../orders/requests/scene.ts'
import { tag, type FullAccount } from './account.ts'
import { adyenAccount, razorpayAccount } from './example-accounts.ts'
import { mollieAccount } from './mollie-account.ts'
import { paypalAccount } from './paypal-account.ts'
import { useProviderShop } from './shop.ts'
import { price, stripeAccount } from './stripe-account.ts'

const open = useProviderShop()
const accounts: Record<string, () => Promise<FullAccount>> = {
  stripe: stripeAccount,
  mollie: mollieAccount,
  paypal: paypalAccount,
}

describe.each(Object.entries(accounts))('%s', (_, create) => {
  it.each(['in order', 'reversed', 'lost'])(
    'keeps the rest after a partial dispute, with its webhooks %s',
    async (how) => {
      const { account, deliver, reconcile, kept, row } = await open(create)
      const id = account.pay()
      await deliver()
      account.dispute(id, 'lost', 1000)
      if (how === 'reversed') account.webhooks.reverse()
      if (how !== 'lost') expect(await deliver()).toBe('paid fulfilled')
      expect([await reconcile(), await kept(), await row()]).toEqual([
        'paid fulfilled',
        3900,
        'paid',
      ])
    },
  )

  it.each(['first', 'last'])(
    'lets the app ship on an authorization whose webhook comes %s',
    async (when) => {
      const { account, shop, deliver, reconcile, row } = await open(create)
      const authorization = account.start({ outcome: 'authorized' })
      if (when === 'first') expect(await deliver()).toBe('processing')
      await shop.play(`status = 'paid'`)
      if (when === 'first') expect(await reconcile()).toBe('processing')
      const id = account.capture(authorization)
      account.webhooks.reverse()
      expect([await deliver(), await reconcile()]).toEqual(['paid', 'paid'])
      expect(await shop.hookledger.orders.get(1)).toMatchObject({
        fulfilled: true,
        authorized: { amount: 0n },
      })
      account.refund(id, 4900)
      expect([await deliver(), await row()]).toEqual(['refunded', 'returned'])
    },
  )

  it.each([
    [
      'is released',
      (account: FullAccount, id: string) => account.release(id),
      /^unpaid row_differs$/,
    ],
    [
      'is captured below the total',
      (account: FullAccount, id: string) => account.capture(id, 3000),
      /^held payment_held/,
    ],
  ])('reports a shipment whose authorization %s', async (_how, end, expected) => {
    const { account, shop, deliver, reconcile } = await open(create)
    const id = account.start({ outcome: 'authorized' })
    await deliver()
    await shop.play(`status = 'paid'`)
    end(account, id)
    await deliver()
    expect(await reconcile()).toMatch(expected)
  })

  it('holds an unrelated payment for a row that was marked as paid', async () => {
    const { account, shop, deliver } = await open(create)
    await shop.play(`status = 'paid'`)
    account.pay()
    expect(await deliver()).toBe('held payment_held')
  })

  it('refunds two surplus payments, one with each repair', async () => {
    const { account, shop, deliver, reconcile, kept } = await open(create)
    for (let count = 0; count < 3; count++) account.pay()
    expect(await deliver()).toBe('paid fulfilled paid_twice')
    for (const refunds of [[4900], [4900, 4900]]) {
      await shop.repair('paid_twice', { choice: 'refund' })
      await shop.send()
      await deliver()
      expect(account.books().refunds).toEqual(refunds)
    }
    expect([await reconcile(), await kept()]).toEqual(['paid fulfilled', 4900])
  })

  it('recovers an authorization and its capture without any webhook', async () => {
    const { account, shop, reconcile } = await open(create)
    const id = account.start({ outcome: 'authorized' })
    expect(await reconcile()).toBe('processing')
    expect(await shop.hookledger.orders.get(1)).toMatchObject({ authorized: { amount: 4900n } })
    account.capture(id)
    expect(await reconcile()).toBe('paid fulfilled')
  })
})

it.each([
  ['Razorpay', razorpayAccount, 'processing'],
  ['Adyen', () => adyenAccount('EUR', true), 'paid'],
] as const)('captures and refunds through the example for %s', async (_, create, outcome) => {
  const { account, shop, deliver, kept } = await open(create, { autoCapture: true })
  const { orders } = shop.hookledger
  account.pay(outcome)
  expect(await deliver()).toBe('processing')
  await shop.send()
  expect(await deliver()).toBe('paid fulfilled')
  await requestsOf(shop).ask('refund', { key: 'part', amount: 900 })
  await shop.send()
  await deliver()
  await shop.send()
  expect([await shop.summary(), await kept(), account.refunded()]).toEqual([
    'paid fulfilled',
    4000,
    [900],
  ])
  expect((await orders.get(1)).requests).toMatchObject([
    { kind: 'capture', status: 'done' },
    { key: 'part', status: 'done' },
  ])
})

it('counts a Mollie refund that includes return postage', async () => {
  const { account, deliver, reconcile, kept } = await open(mollieAccount)
  const id = account.pay()
  await deliver()
  account.refund(id, 5595)
  expect([await deliver(), await reconcile(), await kept()]).toEqual([
    'refunded fulfilled',
    'refunded fulfilled',
    0,
  ])
})

it.each([
  ['display_bank_transfer_instructions', 'processing'],
  ['verify_with_microdeposits', 'processing'],
  ['oxxo_display_details', 'processing'],
  ['use_stripe_sdk', 'unpaid'],
])('reads a Stripe intent that awaits %s as %s', async (action, state) => {
  const { account, deliver, confirm } = await open(stripeAccount)
  const { double } = account
  const { id } = double.createPaymentIntent({ ...price, metadata: tag })
  double.payPaymentIntent(id, { outcome: 'failed' })
  double.requireAction(id, action)
  expect(await deliver()).toBe(state)
  expect(await confirm(id)).toMatchObject({ state })
  double.payPaymentIntent(id)
  expect(await deliver()).toBe('paid fulfilled')
})

describe('PayPal', () => {
  it.each([
    ['CHARGEBACK', 'disputed fulfilled', 'removed'],
    ['CHARGEBACK', 'disputed fulfilled', 'COMPLETED'],
    ['INQUIRY', 'paid fulfilled', 'PENDING'],
  ])(
    'sees a paid capture behind the hold of a %s (%s), whose entry ends %s',
    async (stage, summary, hold) => {
      const { account, shop, deliver, reconcile, kept } = await open(paypalAccount)
      const id = account.pay()
      await deliver()
      const dispute = account.openDispute(id, 4900, stage)
      expect(await reconcile()).toBe(summary)
      account.closeDispute(dispute, 'won', { hold })
      expect([await reconcile(), await kept()]).toEqual(['paid fulfilled', 4900])
      expect((await shop.hookledger.orders.get(1)).payments).toMatchObject([{ refunds: [] }])
    },
  )

  it('reports a refund that ends as CANCELLED, as one does that the bank has refused', async () => {
    const { account, deliver, reconcile } = await open(paypalAccount)
    const id = account.pay()
    await deliver()
    account.failRefund(account.refund(id, 900), 'CANCELLED')
    const owed = 'paid fulfilled refund_failed'
    expect([await deliver(), await reconcile()]).toEqual([owed, owed])
  })

  it('records a held capture whose own webhook was lost', async () => {
    const { account, reconcile } = await open(paypalAccount)
    account.openDispute(account.pay(), 4900, 'INQUIRY')
    expect(await reconcile()).toBe('paid fulfilled')
  })

  it.each([
    [true, 'paid fulfilled', 4900],
    [false, 'refunded fulfilled reversal_unreturned', 0],
  ])('wins a reversed payment back only with proof (%s)', async (isRestored, summary, cents) => {
    const changed = async () => {}
    const { account, shop, deliver } = await open(paypalAccount, { changed })
    const id = account.pay()
    await deliver()
    const dispute = account.openDispute(id)
    account.refund(id, 4900, 'REVERSED')
    await deliver()
    account.closeDispute(dispute, 'won', { isRestored })
    expect(await deliver()).toBe(summary)
    await shop.reconcile()
    expect(await shop.summary()).toContain(summary)
    expect((await shop.hookledger.orders.get(1)).kept.amount).toBe(BigInt(cents))
  })

  it('waits for a refund by eCheck before it doubts a closed row', async () => {
    const { account, shop, deliver, reconcile } = await open(paypalAccount)
    const id = account.pay()
    await deliver()
    account.refund(id, 4900, 'PENDING')
    await deliver()
    await shop.play(`status = 'canceled'`)
    expect(await reconcile()).toBe('paid fulfilled')
  })

  it('reports an approval that nobody captures, until it is captured', async () => {
    const { account, deliver, reconcile } = await open(paypalAccount)
    account.state.ageMs = 20 * 60_000
    const id = account.start({ outcome: 'approved' })
    expect(await deliver()).toBe('unpaid')
    expect(await reconcile()).toBe('unpaid approval_uncaptured')
    account.capture(id)
    await deliver()
    expect(await reconcile()).toBe('paid fulfilled')
  })

  it('reports no approval that arrives after its capture', async () => {
    const { account, deliver, reconcile } = await open(paypalAccount)
    account.state.ageMs = 20 * 60_000
    account.capture(account.start({ outcome: 'approved' }))
    account.webhooks.reverse()
    expect([await deliver(), await reconcile()]).toEqual(['paid fulfilled', 'paid fulfilled'])
  })

  it("names signingSecrets if PayPal's app has no webhook with that id", async () => {
    const { shop, reconcile } = await open(() => paypalAccount({ signingSecrets: ['efgh'] }))
    expect(await reconcile()).toBe('endpoint_unfit')
    const { found } = await findCauses(shop.parts.database(), shop.parts.config)
    expect(found.find(({ name }) => name === 'endpoint_unfit')).toMatchObject({
      title: 'The configured webhook endpoint was not found',
      action: expect.stringContaining('signingSecrets'),
    })
  })

  it('reports a webhook that lacks a needed event type', async () => {
    const { account, shop, reconcile } = await open(paypalAccount)
    const { types, optionalTypes } = account.source.payments
    const needed = types.filter((type) => !optionalTypes.includes(type))
    account.state.subscribed = needed.filter((type) => type !== 'PAYMENT.CAPTURE.COMPLETED')
    account.pay()
    expect(await reconcile()).toBe('endpoint_unfit')
    expect(String(await shop.column('select f::text from findings f'))).toContain(
      'not delivered: PAYMENT.CAPTURE.COMPLETED',
    )
    account.state.subscribed = needed
    expect(await reconcile()).toBe('')
  })

  it.each([
    ['SHEPACCEUNT23', 'paid fulfilled'],
    ['THEBUYER23456', 'dead_event'],
  ])("checks the order's payee %s if the capture has none", async (merchant_id, summary) => {
    const { account, deliver } = await open(paypalAccount)
    account.state.unitOf(`O${account.pay('paid', { payee: undefined })}`).payee = { merchant_id }
    expect(await deliver()).toBe(summary)
  })

  it('keeps its token when events arrive before the API has them', async () => {
    const { account, post } = await open(paypalAccount)
    account.pay()
    account.state.held['webhooks-events'] = {}
    for (let count = 0; count < 3; count++) expect(await post(account.webhooks[0])).toBe(503)
    const logins = () =>
      account.api.traffic.filter(({ url }) => url.pathname.endsWith('/token')).length
    expect(logins()).toBe(1)
    account.login.token = 'second'
    for (let count = 0; count < 2; count++) await post(account.webhooks[0])
    expect(logins()).toBe(2)
  })
})
