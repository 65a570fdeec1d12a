// @module-tag slow
/** An owner says that a buyer is served while the sale's event fails, or before it has come. */
import { handle, stripe } from 'hookledger'
import { describe, expect, it, vi } from 'vitest'
import { syncBilling } from '../../src/billing/import/sync.ts'
import { settledUntil } from '../../src/base/core/finding-states.ts'
import { markDelivered, undoDelivered } from '../../src/monitoring/manual-deliveries/delivered.ts'
import { answerSales } from '../../src/monitoring/manual-deliveries/answers.ts'
import { dismissFinding } from '../../src/recovery/reconciliation/findings/actions.ts'
import { useTakingsShop } from '../monitoring/payments/scene.ts'
import { attempt, paid, useOwnShop } from './own-scene.ts'
import { shopOrders } from './own-shop.ts'
import { club, ebook } from './sales/scene.ts'
import { withoutCreates } from './sales/shop.ts'

const by = { reason: 'checked', actor: 'ada' }
const mark = (shop, id, isUnknown?) => markDelivered(shop.parts, [id], by, isUnknown)
const aDayLater = (shop) =>
  shop.rows(`update hand_deliveries set marked_at = marked_at - interval '25 hours'`)
const diesAtOnce = { limits: { partitionsAheadDays: 3, pollMs: 20, maxAttempts: 1 } }
const fail = () => {
  throw new TypeError('a bad deploy')
}
function signal() {
  let resolve
  const promise = new Promise((done) => (resolve = done))
  return { promise, resolve }
}
const revive = (shop) =>
  shop.rows(`with dead as (delete from inbox_dead returning *)
    insert into inbox_ready (event_key, received_on) select event_key, received_on from dead`)

describe('a row', () => {
  const open = useOwnShop()
  const earlier = () => ({ ...paid(), paidAt: new Date(Date.now() - 60_000) })
  const summary = (shop) => shop.reconcile().then(shop.summary)

  it('is not shipped when its dead event is replayed', async () => {
    let fulfill = fail
    const shop = await open({ ...diesAtOnce, orders: { fulfill: (input) => fulfill(input) } })
    await shop.play(earlier())
    expect(await mark(shop, '001')).toEqual(['1'])
    await aDayLater(shop)
    expect(await summary(shop)).not.toContain('delivery_unmatched')
    fulfill = shopOrders.fulfill
    await revive(shop).then(shop.decide)
    expect(await summary(shop)).toBe('paid row_differs')
  })

  it.each([
    ['its row', '1'],
    ['its payment', 'p1'],
  ])('is not shipped when its lost payment comes, after an answer for %s', async (_, id) => {
    const shop = await open()
    shop.provider.change(earlier())
    await mark(shop, id)
    expect(await summary(shop)).toBe('paid row_differs')
    await aDayLater(shop)
    expect(await summary(shop)).toBe('paid row_differs')
    await undoDelivered(shop.parts, ['1'], by)
    expect(await summary(shop)).toBe('paid fulfilled')
  })

  it('takes a payment under way for a match', async () => {
    const shop = await open()
    await shop.play(attempt('processing'))
    await mark(shop, '1').then(() => aDayLater(shop))
    expect(await summary(shop)).toBe('processing')
    await shop.play(paid())
    expect(await summary(shop)).toBe('paid row_differs')
  })

  it('holds the payment that follows a failed one', async () => {
    const shop = await open()
    await shop.play(attempt('processing'))
    await mark(shop, '1')
    await shop.play(attempt('failed'), paid(4900, 'p2'))
    expect(await shop.summary()).toBe('held payment_held')
  })

  it.each([
    ['the answer is taken back', (shop) => undoDelivered(shop.parts, ['2'], by), 'paid fulfilled'],
    ['the answer is repeated', (shop) => mark(shop, '2'), 'paid row_differs'],
    [
      'it is accepted',
      (shop) => shop.repair('payment_held', { choice: 'accept' }),
      'paid fulfilled',
    ],
    [
      'it is delivered',
      (shop) => shop.repair('payment_held', { choice: 'delivered' }),
      'paid row_differs',
    ],
  ])('holds the next order after a mistyped id, until %s', async (_, answer, result) => {
    const shop = await open()
    await expect(mark(shop, '2')).rejects.toThrow('--unknown')
    expect(await mark(shop, '2', true)).toEqual(['2'])
    await shop.rows('insert into shop.carts (id) values (2)')
    await shop.play(paid(4900, 'p2', 2))
    expect(await summary(shop)).toBe('held payment_held')
    await answer(shop)
    expect(await summary(shop)).toBe(result)
  })

  it.each([
    ['1', false],
    ['77', true],
  ])('reports the id %s after a day without a payment', async (id, isUnknown) => {
    const shop = await open()
    await mark(shop, id, isUnknown)
    expect(await summary(shop)).toBe('')
    await aDayLater(shop)
    expect(await summary(shop)).toBe('delivery_unmatched')
    expect(await undoDelivered(shop.parts, [id], by)).toEqual([id])
    expect(await summary(shop)).toBe('')
  })

  it.each([
    ['commits', shopOrders.fulfill, 'its buyer has been served twice'],
    ['fails', fail, '1'],
  ])('waits for a running fulfill that %s, and reports the result', async (_, end, said) => {
    const [entered, released] = [signal(), signal()]
    const fulfill = async (input) => {
      entered.resolve()
      await released.promise
      await end(input)
    }
    const shop = await open({ ...diesAtOnce, orders: { fulfill } })
    const working = shop.play(paid())
    await entered.promise
    const answer = mark(shop, '1').then(String, String)
    await vi.waitFor(
      async () => expect(await shop.rows('select from hand_deliveries')).toHaveLength(1),
      20_000,
    )
    released.resolve()
    await working
    expect(await answer).toContain(said)
  })
})

describe('a sale', () => {
  const open = useTakingsShop()
  const products = {
    ebook: { ids: { stripe: 'price_ebook' }, credits: { tokens: 500 } },
    club: { ids: { stripe: 'price_club' }, entitlements: ['club'], credits: { tokens: 500 } },
  }
  const billing = { orders: undefined, billing: { products, subject: () => 'ada' } }
  const tokens = (shop) => shop.hookledger.billing.balance('ada', 'tokens')
  const tag = { hookledger_order: 'shop:a' }
  const keyless = ({ access: { signingSecrets } }) => ({
    sources: { stripe: stripe({ signingSecrets }) },
  })

  it.each(['id', 'payment_intent'])('whose fulfill fails is known by its %s', async (kind) => {
    const shop = await open({ fulfill: fail }, diesAtOnce)
    const sale = shop.buy()
    await shop.deliver()
    await mark(shop, sale[kind])
    await shop.deploy()
    await revive(shop).then(shop.work)
    await shop.reconcile()
    expect(await shop.summary()).toBe('paid')
    await shop.expectAudited()
  })

  it.each([
    ['its webhook', (shop) => shop.deliver()],
    ['recovery', (shop) => shop.reconcile()],
    [
      'its success page',
      (shop, { id }) =>
        shop.hookledger.orders.confirm({ id, payment: id, source: 'stripe', timeoutMs: 30_000 }),
    ],
  ])('that nothing knows is not delivered by %s', async (_, arrive) => {
    const shop = await open()
    const sales = [shop.buy(), shop.buy({ mode: 'subscription', lines: club })]
    await shop.deploy({}, { ...keyless(shop), orders: undefined })
    await expect(mark(shop, sales[0].payment_intent)).rejects.toThrow('--unknown')
    await markDelivered(shop.parts, [sales[0].payment_intent, sales[1].invoice], by, true)
    await shop.deploy()
    for (const sale of sales) await arrive(shop, sale)
    expect(await shop.column('select state from orders')).toEqual(['paid', 'paid'])
    expect(await shop.rows('select from shop.delivered')).toEqual([])
  })

  it.each([
    ['its provider knows', false],
    ['nothing knows', true],
  ])('of a row is not shipped after an answer for its checkout, which %s', async (_, isUnknown) => {
    const shop = await open(withoutCreates)
    await shop.rows(`insert into shop.carts (id) values ('a')`)
    const { id } = shop.buy({ metadata: tag, paymentIntentMetadata: tag })
    if (isUnknown) await shop.deploy(withoutCreates, keyless(shop))
    await mark(shop, id, isUnknown)
    await shop.deploy(withoutCreates)
    await shop.reconcile()
    expect(await shop.column('select state from orders')).toEqual(['paid'])
    expect(await shop.rows('select from shop.delivered')).toEqual([])
  })

  describe('whose checkout is named while Stripe cannot be read', () => {
    const only = (shop, wanted) => shop.events.filter(({ type }) => type === wanted)
    const delivered = (shop) => shop.column('select id from shop.delivered')
    const retry = (shop) => shop.rows('update inbox_delayed set due_at = now()').then(shop.work)
    const buyCart = async (shop, cart) => {
      const metadata = { hookledger_order: `shop:${cart}` }
      await shop.rows('insert into shop.carts (id) values ($1)', [cart])
      return shop.buy({ metadata, paymentIntentMetadata: metadata }).id
    }
    /** The buyer of `a` is served by hand, and that of `b` is not. */
    async function answered() {
      const shop = await open(withoutCreates)
      await shop.deploy(withoutCreates, keyless(shop))
      await buyCart(shop, 'b')
      await mark(shop, await buyCart(shop, 'a'), true)
      return shop
    }

    it.each([
      ['its own event', (shop) => shop.deliver()],
      ['reconciliation', (shop) => shop.deploy(withoutCreates).then(() => shop.reconcile())],
    ])('is not shipped by its payment’s event, which waits for %s', async (_, trace) => {
      const shop = await answered()
      await shop.deliver(only(shop, 'payment_intent.succeeded'))
      expect(await delivered(shop)).toEqual([])
      await trace(shop).then(() => retry(shop))
      expect([await shop.summary(), await delivered(shop)]).toEqual([
        'paid paid delivered row_differs',
        ['b'],
      ])
    })

    it('is not shipped by an event that fetches its sale', async () => {
      const shop = await answered()
      await shop.deploy({ ...withoutCreates, fetchSale: true })
      await shop.deliver(only(shop, 'payment_intent.succeeded'))
      expect([await shop.summary(), await delivered(shop)]).toEqual([
        'paid paid delivered row_differs',
        ['b'],
      ])
    })

    it.each([
      ['it is traced', (shop) => shop.deploy(withoutCreates)],
      [
        'the row is named instead',
        async (shop) => {
          const checkouts = await shop.column('select sale from hand_deliveries')
          await mark(shop, 'a').then(() => undoDelivered(shop.parts, checkouts, by))
        },
      ],
    ])('delays no later payment, and reports an hour’s wait until %s', async (_, end) => {
      const shop = await answered()
      shop.agoMs = -2000
      await buyCart(shop, 'c')
      await shop.deliver(only(shop, 'payment_intent.succeeded'))
      await shop.reconcile()
      expect([await shop.summary(), await delivered(shop)]).toEqual(['paid delivered', ['c']])
      await shop.asOwner(
        `update inbox_events set received_at = received_at - interval '61 minutes'`,
      )
      await retry(shop).then(() => shop.reconcile())
      expect(await shop.summary()).toBe('paid delivered delivery_unmatched')
      await end(shop).then(() => shop.reconcile())
      await retry(shop).then(() => shop.reconcile())
      expect(await shop.summary()).toBe('paid paid paid delivered delivered row_differs')
      expect(await delivered(shop)).toEqual(['c', 'b'])
    })

    it('reports the wait again a day after its dismissal', async () => {
      const shop = await answered()
      await shop.deliver(only(shop, 'payment_intent.succeeded'))
      await shop.asOwner(`update inbox_events set received_at = received_at - interval '2 hours'`)
      await shop.reconcile()
      const [id] = await shop.column(`select finding_id from findings where state = 'open'`)
      await dismissFinding(shop.parts.database(), id, settledUntil(), by)
      expect(await shop.reconcile().then(() => shop.summary())).toBe('')
      // Only the answer is moved back, so a retry would take the payment for a later one.
      await shop.rows(`update inbox_delayed set due_at = now() + interval '1 day'`)
      await aDayLater(shop).then(() => shop.reconcile())
      expect(await shop.summary()).toBe('delivery_unmatched')
    })

    it('is not granted by the invoice of its subscription', async () => {
      const shop = await open({}, billing)
      await shop.deploy({}, { ...keyless(shop), orders: undefined })
      await mark(shop, shop.buy({ mode: 'subscription', lines: club }).id, true)
      await shop.deploy({}, billing)
      await shop.deliver(only(shop, 'invoice.paid'))
      await shop.reconcile().then(() => retry(shop))
      expect(
        await shop.rows(`select from fulfillment_effects where effect_type = 'sale'`),
      ).toHaveLength(1)
      expect(await tokens(shop)).toBe(0)
    })
  })

  it('does not wait for a checkout that Stripe does not have', async () => {
    const shop = await open(withoutCreates)
    await shop.rows(`insert into shop.carts (id) values ('a')`)
    shop.buy({ metadata: tag, paymentIntentMetadata: tag })
    await mark(shop, 'cs_test_mistyped', true)
    await shop.deliver(shop.events.filter(({ type }) => type === 'payment_intent.succeeded'))
    expect(await shop.summary()).toBe('paid delivered')
  })

  it('of a row is covered while the debit of its subscription is under way', async () => {
    const shop = await open({ ...withoutCreates, fetchSale: true })
    await shop.rows(`insert into shop.carts (id, total) values ('a', 900)`)
    const session = { mode: 'subscription', lines: club, metadata: tag }
    const { id } = shop.buy(session, { outcome: 'unpaid' })
    expect(await mark(shop, id)).toEqual([id])
    await aDayLater(shop).then(() => shop.reconcile())
    expect(await shop.summary()).not.toContain('delivery_unmatched')
    shop.agoMs = -2000
    shop.stripe.asyncPaymentSucceeded(id)
    await shop.deliver().then(() => shop.reconcile())
    expect(await shop.summary()).toBe('paid row_differs')
  })

  it('is held if its checkout is paid after the answer, and an app with rows must name the row', async () => {
    const shop = await open(withoutCreates)
    const { id } = shop.stripe.createSession({ lines: ebook })
    await expect(mark(shop, id)).rejects.toThrow('name your row instead')
    await shop.deploy()
    await mark(shop, id)
    shop.agoMs = 0
    shop.stripe.completeSession(id, {})
    await shop.deliver()
    expect(await shop.summary()).toBe('held payment_held')
  })

  it.each([
    ['a pack', {}, 'id'],
    ['a pack', {}, 'payment_intent'],
    ['a subscription', { mode: 'subscription', lines: club }, 'id'],
    ['a subscription', { mode: 'subscription', lines: club }, 'invoice'],
  ])('of %s that is only stored is not granted (%j, named by its %s)', async (_, session, kind) => {
    const shop = await open({}, billing)
    await shop.deploy({}, { ...keyless(shop), orders: undefined })
    const sale = shop.buy(session)
    await shop.store()
    await mark(shop, sale[kind])
    await shop.deploy({}, billing)
    await shop.work()
    await syncBilling(shop.parts, { apply: by }).then(() => aDayLater(shop))
    await shop.reconcile()
    expect([await tokens(shop), await shop.summary()]).toEqual([0, ''])
    await undoDelivered(shop.parts, [sale[kind]], by)
    await syncBilling(shop.parts, { apply: by })
    expect(await tokens(shop)).toBe(500)
  })

  it('that billing has granted is refused by the checkout of its subscription', async () => {
    const shop = await open({}, billing)
    const { id } = shop.buy({ mode: 'subscription', lines: club })
    await shop.deliver()
    await expect(mark(shop, id, true)).rejects.toThrow('Hookledger has delivered it')
  })

  it.each(['sub_1', 'cus_1', 'evt_1', 'ch_1', 'tr_1', 'cs_live_1', '42'])(
    'cannot have the id %j',
    async (id) => {
      const shop = await open()
      await expect(markDelivered(shop.parts, [shop.buy().id, id], by, true)).rejects.toThrow(
        /cannot be the id of one of your sales, so nothing was changed: give cs_/,
      )
      expect(await shop.rows('select from hand_deliveries')).toEqual([])
    },
  )

  it('that only a handler serves warns until its event has come, and then settles that', async () => {
    const handlers = [handle('stripe', 'checkout.session.completed', fail)]
    const shop = await open({}, { ...diesAtOnce, orders: undefined, handlers })
    const { id } = shop.buy()
    const notes = async () => (await answerSales(shop.parts, [id], {}, by)).notes
    expect(await notes()).toEqual([expect.stringContaining('arrives')])
    await shop.deliver()
    expect(await notes()).toEqual([expect.stringContaining('its event is settled')])
  })
})
