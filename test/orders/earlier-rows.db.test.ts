// @module-tag slow
/** Rows that were paid before the first start. */
import { describe, expect, it } from 'vitest'
import { tag } from '../providers/shared/payments/account.ts'
import { price, stripeAccount } from '../providers/shared/payments/stripe-account.ts'
import { paid, refund, useOwnShop } from './own-scene.ts'
import { Provider, rowsQuery } from './own-shop.ts'
import { openWith, providers } from './requests/scene.ts'

const openShop = useOwnShop()
const before = `insert into shop.carts (id, status) values (1, 'paid')`
const statusIn = async (shop) => (await shop.column('select status from shop.carts')).join()

describe.each(Object.entries(providers))('on %s', (_, create) => {
  async function open(sale) {
    const account = await create()
    const payment = account.start(sale)
    account.webhooks.length = 0
    const shop = await openWith(openShop, { pay: account }, { before })
    const settle = async () => {
      await shop.deliverAll()
      await shop.send()
      return [await shop.summary(), await statusIn(shop)]
    }
    return { account, payment, shop, settle }
  }

  it('keeps the row after a partial refund, and follows the refund of the rest', async () => {
    const { account, payment, shop, settle } = await open()
    account.refund(payment, 900)
    expect(await settle()).toEqual(['paid', 'paid'])
    account.refund(payment, 4000)
    expect(await settle()).toEqual(['refunded', 'returned'])
    await shop.reconcile()
    expect([await shop.summary(), shop.parcels]).toEqual(['refunded', []])
    expect(await shop.column(`select 1 from fulfillment_effects where data ? 'byHand'`)).toEqual([])
    await shop.expectAudit()
  })

  it.each([
    ['lost', ['lost', 'returned']],
    ['won', ['paid', 'paid']],
  ])('follows a dispute that is %s', async (verdict, expected) => {
    const { account, payment, settle } = await open()
    account.dispute(payment, verdict)
    expect(await settle()).toEqual(expected)
  })

  it('follows a refund whose webhook was lost', async () => {
    const { account, payment, shop, settle } = await open()
    account.refund(payment, 4900)
    account.webhooks.length = 0
    await expect.poll(async () => (await shop.reconcile(), (await settle())[1])).toBe('returned')
  })

  it('opens a problem for the refund of a deposit, and leaves the row', async () => {
    const { account, payment, settle } = await open({ cents: 1000 })
    account.refund(payment, 1000)
    expect(await settle()).toEqual([expect.stringMatching(/contradicted$/), 'paid'])
  })
})

describe('with Stripe', () => {
  /** `sell` runs before the first start, and returns the payment that is refunded afterwards. */
  async function afterRefund(sell, orders = {}, reason = undefined) {
    const account = await stripeAccount()
    const paymentIntent = sell(account)
    account.webhooks.length = 0
    const shop = await openWith(openShop, { pay: account }, { before, orders })
    account.double.refund({ paymentIntent, reason })
    await shop.deliverAll()
    expect((await shop.send()).failures).toBeUndefined()
    return [await shop.summary(), await statusIn(shop), shop.parcels]
  }
  const checkout =
    (fields) =>
    ({ double }) =>
      double.completeSession(double.createSession({ ...price, ...fields }).id).payment_intent
  const idOf = ({ metadata }) => metadata.order_id ?? metadata.client_reference_id

  it.each([
    { metadata: tag },
    { metadata: { order_id: '1' } },
    { clientReferenceId: '1', paymentIntentMetadata: { campaign: 'spring' } },
  ])('finds the row that only the Checkout Session names, by %j', async (fields) => {
    expect(await afterRefund(checkout(fields), { idOf })).toEqual(['refunded', 'returned', []])
  })

  it.each([{}, { metadata: { hookledger_order: 'other:1', order_id: '1' } }])(
    'leaves the row alone after the refund of a session with %j',
    async (fields) => {
      expect(await afterRefund(checkout(fields), { idOf })).toEqual(['', 'paid', []])
    },
  )

  it('keeps the row of a buyer who had paid twice, and opens a problem', async () => {
    const twice = (account) => (account.start(), account.start())
    expect(await afterRefund(twice, {}, 'duplicate')).toEqual([
      expect.stringMatching(/contradicted$/),
      'paid',
      [],
    ])
  })

  it('follows a row whose created_at is later than its payment', async () => {
    const rows = rowsQuery.replace('select id,', `select id, now() + '1 hour' as created_at,`)
    const sell = (account) => account.start()
    expect(await afterRefund(sell, { rows })).toEqual(['refunded', 'returned', []])
  })
})

it('fetches a payment again after an outage, and not once it is known to be of no row', async () => {
  const provider = new Provider()
  const paidAt = new Date(1e12)
  provider.change({ ...paid(), paidAt })
  provider.change({ ...paid(4900, 'other'), metadata: {}, paidAt })
  const shop = await openShop({ before, provider, reconcile: false })
  await shop.play(refund(4900, 'succeeded', 'other'), refund())
  await shop.rows(`update inbox_events set received_at = received_at - interval '2 minutes'`)
  provider.held.get = () => {
    throw new Error('the provider is down')
  }
  expect((await shop.send()).failures).toHaveLength(1)
  delete provider.held.get
  await shop.send()
  expect(await statusIn(shop)).toBe('returned')
  const { fetches } = provider
  await shop.send()
  expect(provider.fetches).toBe(fetches)
})

it('fetches nothing in a shop that had no paid rows', async () => {
  const shop = await openShop({ reconcile: false })
  await shop.play(refund())
  await shop.send()
  expect(shop.provider.fetches).toBe(0)
})
