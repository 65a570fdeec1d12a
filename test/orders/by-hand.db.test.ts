// @module-tag slow
/** A buyer whom a person has served gets nothing a second time, until that answer is taken back. */
import { handle } from 'hookledger'
import { describe, expect, it } from 'vitest'
import { syncBilling } from '../../src/billing/import/sync.ts'
import { confirmSales } from '../../src/operator/takings/confirm.ts'
import { markDelivered, undoDelivered } from '../../src/monitoring/manual-deliveries/delivered.ts'
import { listSkipped, markGroup } from '../../src/operator/takings/skipped.ts'
import { useTakingsShop } from '../monitoring/payments/scene.ts'
import { paid, refund, useOwnShop } from './own-scene.ts'
import { shopOrders } from './own-shop.ts'
import { club } from './sales/scene.ts'

const by = { reason: 'checked', actor: 'ada' }

describe('a row', () => {
  const open = useOwnShop()
  const inDollars = { ...paid(), amount: { amount: 6000n, currency: 'USD' } }

  it.each([
    ['its total is corrected', [paid(3900)], 'total = 3900'],
    ['the rest is paid', [paid(3900)], paid(1000, 'p2')],
    ['it is reopened', [`status = 'canceled'`, paid()], `status = 'pending'`],
    ['its currency is corrected', [inDollars], `currency = 'usd', total = 6000`],
  ])('does not ship when %s, unless the answer is taken back', async (when, held, fix) => {
    const shop = await open()
    // The row is open at the answer, unless it was canceled.
    const answered = when === 'it is reopened' ? 'paid' : 'paid row_differs'
    await shop.play(...held)
    await shop.repair('payment_held', { choice: 'delivered' })
    expect(await shop.reconcile().then(shop.summary)).toBe(answered)
    await shop.play(fix)
    expect(await shop.reconcile().then(shop.summary)).toBe(answered)
    expect(await undoDelivered(shop.parts, ['1'], by)).toEqual(['1'])
    expect(await shop.reconcile().then(shop.summary)).toBe('paid fulfilled')
    expect(await undoDelivered(shop.parts, ['1'], by)).toEqual([])
    await expect(markDelivered(shop.parts, ['1'], by)).rejects.toThrow('Hookledger has delivered')
  })

  it('is held again after each wrong answer', async () => {
    const shop = await open()
    await shop.play(paid(3900))
    for (const id of ['1', 'p1']) {
      await markDelivered(shop.parts, [id], by)
      expect(await shop.summary()).toBe('paid row_differs')
      await undoDelivered(shop.parts, [id], by)
      expect(await shop.summary()).toBe('held payment_held')
    }
    await shop.repair('payment_held', { choice: 'accept' })
    expect(await shop.summary()).toBe('paid fulfilled')
  })

  it('does not ship when it appears only after the answer', async () => {
    const shop = await open({ before: '' })
    shop.provider.change({ ...paid(), paidAt: new Date(Date.now() - 1_800_000) })
    await shop.rows(`update earlier_paid_rows set recorded_at = now() - interval '1 hour'`)
    await shop.reconcile()
    await shop.repair('payment_without_order', { choice: 'delivered' })
    await shop.rows('insert into shop.carts (id) values (1)')
    expect(await shop.reconcile().then(shop.summary)).toBe('paid')
  })

  it.each([
    ['asks again if the kept payment becomes enough', ['total = 3900'], 'held payment_held'],
    [
      'ships for another payment',
      [refund(3900), `status = 'pending'`, paid(4900, 'p2')],
      'paid fulfilled',
    ],
  ])('after keep, %s', async (_, steps, summary) => {
    const shop = await open()
    await shop.play(paid(3900))
    await shop.repair('payment_held', { choice: 'keep' })
    await shop.play(...steps)
    expect(await shop.reconcile().then(shop.summary)).toBe(summary)
  })

  it('ships after keep has denied an earlier deposit', async () => {
    const shop = await open({
      before: 'insert into shop.carts (id, installments) values (1, true)',
    })
    await shop.play(paid(3000))
    await shop.repair('payment_held', { choice: 'keep' })
    await shop.play(paid(1900, 'p2'))
    expect(await shop.summary()).toBe('paid fulfilled')
  })

  it('is held for a payment of a lost period, although notBefore is older', async () => {
    const rows = shopOrders.rows.replace('select', `select timestamptz '2020-01-01' as placed,`)
    const shop = await open({
      orders: { rows, columns: { notBefore: 'placed' } },
      before: `insert into shop.carts (id) values (1);
        insert into incarnations (lost, known_until, noticed_at) values (true, now() - interval '30 minutes', now())`,
    })
    await shop.play({ ...paid(), paidAt: new Date(Date.now() - 600_000) })
    expect(await shop.summary()).toBe('held payment_held')
    await shop.repair('payment_held', { choice: 'delivered' })
    expect(await shop.reconcile().then(shop.summary)).toBe('paid row_differs')
  })
})

describe('a sale', () => {
  const open = useTakingsShop()
  const declining = { creates: () => false }
  const reload = (shop, id) =>
    shop.hookledger.orders.confirm({ id, payment: id, source: 'stripe', timeoutMs: 30_000 })
  const groups = (shop) => listSkipped(shop.parts.database(), shop.parts.config)
  async function list(shop, upgraded = '2 hours') {
    await shop.asOwner(
      `update migrations set applied_at = now() - case when migration_id > 86 then interval '${upgraded}' else interval '2 hours' end`,
    )
    await shop.deliver().then(() => shop.hookledger.reconcile({ deep: true }))
    await shop.rows(`update skipped_sales set seen_at = now() - interval '1 hour'`)
    await shop.settle()
  }

  it.each([
    ['before it is listed', (shop, sale) => markDelivered(shop.parts, [sale.payment_intent], by)],
    [
      'after it is listed',
      (shop, sale) => list(shop).then(() => markDelivered(shop.parts, [sale.id], by)),
    ],
  ])('that was marked %s is not delivered by its success page', async (_, mark) => {
    const shop = await open(declining)
    const sale = shop.buy()
    await shop.deliver().then(() => mark(shop, sale))
    await list(shop)
    expect([await shop.outcomes(), await groups(shop)]).toEqual(['payment served, sale served', []])
    await shop.deploy()
    expect(await reload(shop, sale.id)).toMatchObject({ state: 'paid', fulfilled: true })
    await list(shop)
    expect([await shop.summary(), await shop.outcomes()]).toEqual([
      'paid',
      'payment served, sale served',
    ])
    await shop.expectAudited()
    await undoDelivered(shop.parts, [sale.id], by).then(shop.work)
    await list(shop)
    expect([await shop.summary(), await groups(shop)]).toEqual(['paid delivered', []])
    await shop.expectAudited()
  })

  it('does not cover its renewals', async () => {
    const shop = await open(declining)
    const { id, subscription } = shop.buy({ mode: 'subscription', lines: club })
    await list(shop)
    await markDelivered(shop.parts, [id], by)
    await shop.deploy()
    shop.stripe.renewSubscription(subscription)
    await shop.deliver().then(() => reload(shop, id))
    expect(await shop.column('select left(id, 3) from shop.delivered')).toEqual(['in_'])
  })

  it('is asked about again when the serving handler goes, and a watcher stays', async () => {
    const handlers = ['charge.succeeded', 'checkout.session.completed'].map((type) =>
      handle('stripe', type, async () => {}),
    )
    const shop = await open(declining, { handlers })
    const answer = () => markGroup(shop.parts, 'stripe:price_ebook', 'handler', by)
    shop.buy()
    await list(shop).then(answer)
    await shop.deploy(declining, { handlers: handlers.slice(0, 1) })
    await shop.hookledger.runOnce({ budgetMs: 60_000 })
    shop.agoMs = -1000
    const { id } = shop.buy()
    await list(shop)
    expect(await groups(shop)).toMatchObject([
      { state: 'open', sales: [id] },
      { state: 'processed', count: 1 },
    ])
    expect(await answer().then(() => groups(shop))).toMatchObject([
      { state: 'processed', count: 2 },
    ])
  })

  it("is held on its success page before its handler's event is indexed", async () => {
    const shop = await open(declining, {
      handlers: [handle('stripe', 'checkout.session.completed', async () => {})],
    })
    const { id } = shop.buy()
    await shop.deliver().then(() => shop.deploy())
    await shop.asOwner(
      'delete from customer_index; update customer_index_progress set event_key = 0',
    )
    await shop.asOwner(`insert into inbox_events overriding user value
      select later.* from (select * from inbox_events limit 1) e, generate_series(1, 600) n,
        jsonb_populate_record(e::inbox_events, jsonb_build_object('event_id', 'evt_later' || n)) later`)
    expect(await reload(shop, id)).toMatchObject({ state: 'held' })
  })

  it('cannot be marked once it is refunded', async () => {
    const shop = await open(declining)
    const sales = [shop.buy(), shop.buy()]
    shop.stripe.refund({ paymentIntent: sales[1].payment_intent })
    await list(shop)
    await expect(
      markDelivered(
        shop.parts,
        sales.map(({ id }) => id),
        by,
      ),
    ).rejects.toThrow('none of its money is kept')
    expect(await shop.rows('select from hand_deliveries')).toEqual([])
  })

  it.each([
    ['2 hours', 'open'],
    ['0 hours', 'processed'],
  ])(
    'for which a handler ran, %s after the upgrade, is %s and delivered only by name',
    async (upgraded, state) => {
      const shop = await open(declining, {
        handlers: [handle('stripe', 'checkout.session.completed', async () => {})],
      })
      const [named, reloaded] = [shop.buy().id, shop.buy().id]
      await list(shop, upgraded)
      expect(await groups(shop)).toMatchObject([{ state, handler_ran: true, count: 2 }])
      await shop.deploy()
      const offer = (isInBulk) =>
        confirmSales(shop.parts, [{ sale: named, source: 'stripe', account: null, isInBulk }], by)
      expect(await offer(true)).toMatchObject([{ result: 'not_offered' }])
      expect(await offer(false)).toMatchObject([{ result: 'fulfilled' }])
      expect(await reload(shop, reloaded)).toMatchObject({ state: 'held' })
    },
  )

  describe('that billing has not recorded', () => {
    const products = { ebook: { ids: { stripe: 'price_ebook' }, credits: { tokens: 500 } } }
    const selling = (subject?) => ({ orders: undefined, billing: { products, subject } })

    it('can be marked while it waits for its subject, and is granted once that is taken back', async () => {
      const shop = await open({}, selling())
      const sync = async () => {
        await syncBilling(shop.parts, { apply: by }).then(shop.work)
        return shop.hookledger.billing.balance('ada', 'tokens')
      }
      const { id } = shop.buy()
      await shop.deliver()
      expect(await markDelivered(shop.parts, [id], by)).toEqual([id])
      await sync()
      await shop.deploy(
        {},
        selling(() => 'ada'),
      )
      expect(await sync()).toBe(0)
      await undoDelivered(shop.parts, [id], by)
      expect(await sync()).toBe(500)
    })

    it('cannot be marked if only its refund waits', async () => {
      const shop = await open(
        {},
        selling(() => 'ada'),
      )
      const { id, payment_intent: paymentIntent } = shop.buy({}, { outcome: 'unpaid' })
      await shop.deliver()
      shop.stripe.asyncPaymentSucceeded(id)
      shop.events.length = 0
      shop.stripe.refund({ paymentIntent })
      await shop.deliver()
      await expect(markDelivered(shop.parts, [id], by)).rejects.toThrow('nothing was changed')
    })
  })

  it.each([
    ['a pack', 'ebook', true],
    ['a pack with an unknown price', 'ebook', false],
    ['a subscription', 'club', true],
  ])('of %s gets nothing from billing sync', async (_, name, sharedAccount) => {
    const selling = (product) => ({
      orders: undefined,
      billing: {
        sharedAccount,
        subject: ({ reference }) => reference,
        products: {
          [product]: {
            ids: { stripe: `price_${product}` },
            entitlements: ['pro'],
            credits: { tokens: 500 },
          },
        },
      },
    })
    const shop = await open({}, selling('other'))
    shop.stripe.createPrice({ id: 'price_other', unitAmount: 100 })
    const isPlan = name === 'club'
    const { id } = shop.buy({
      clientReferenceId: 'ada',
      ...(isPlan && { mode: 'subscription', lines: club }),
    })
    await shop.asOwner(
      `update workflow_versions set first_registered_at = now() - interval '1 hour'`,
    )
    await list(shop)
    await shop.deploy({}, selling(name))
    const sync = async () => {
      expect((await syncBilling(shop.parts, { apply: by })).unfinished).toEqual([])
      await list(shop)
      expect((await syncBilling(shop.parts, {})).changes).toEqual([])
      expect([
        await shop.summary(),
        await groups(shop),
        await shop.column('select distinct outcome from takings'),
      ]).toEqual(['', [], ['served']])
      return [
        await shop.hookledger.billing.balance('ada', 'tokens'),
        await shop.column('select entitlement from entitlements where active'),
      ]
    }
    await markDelivered(shop.parts, [id], by)
    expect(await sync()).toEqual([0, isPlan ? ['pro'] : []])
    await undoDelivered(shop.parts, [id], by)
    expect(await shop.hookledger.billing.balance('ada', 'tokens')).toBe(500)
    expect(await sync()).toEqual([500, ['pro']])
  })
})
