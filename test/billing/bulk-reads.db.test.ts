// @module-tag slow
import { expect, it } from 'vitest'
import { importBilling } from '../../src/billing/import/import.ts'
import { useStore } from './store.ts'

const open = useStore()
const count = 50
const paths = (store) => store.stripe.log.entries('api_call').map(({ path }) => path)
const singles = (all) => all.filter((path) => path.startsWith('/v1/subscriptions/')).length

it('imports and checks many subscribers from lists', async () => {
  const store = await open({ billing: { subject: ({ reference }) => reference } })
  const now = store.clockMs
  store.clockMs -= 45 * 86_400_000
  const ids = Array.from(
    { length: count },
    (_, n) =>
      store.buy('team', { mode: 'subscription', metadata: {}, clientReferenceId: `user${n}` })
        .subscription,
  )
  store.clockMs += 32 * 86_400_000
  for (const id of ids) store.stripe.renewSubscription(id)
  const renewed = store.stripe.find('subscription', ids[0])
  store.stripe.refund(store.paymentOf(renewed))
  store.clockMs = now
  store.take()

  const report = await importBilling(store.parts, { apply: { reason: 'test', actor: 'test' } })
  expect(report).toMatchObject({ subscriptions: count, sales: 2 * count, unfinished: [] })
  expect(singles(paths(store))).toBe(count)
  expect(paths(store).length).toBeLessThan(count + 15)
  expect(await store.holdings('user7')).toEqual({ seats: 1 })
  expect(await store.column(`select order_id from orders where state = 'refunded'`)).toEqual([
    `stripe:sale:${renewed.latest_invoice}`,
  ])
  expect(await store.column('select from ledger_payments')).toHaveLength(2 * count)

  const dailyCheck = async () => {
    for (const { id } of store.take()) store.stripe.forget(id)
    await store.bench.rows(
      `update looked_at set answered_at = now() - interval '2 days', checked_at = null`,
    )
    const before = paths(store).length
    await store.reconcile()
    return singles(paths(store).slice(before))
  }
  store.stripe.changeSubscription(ids[7], { quantity: 3 })
  store.stripe.cancelSubscription(ids[8])
  expect(await dailyCheck()).toBe(2)
  expect(await store.holdings('user7')).toEqual({ seats: 3 })
  expect(await store.holdings('user8')).toEqual({})

  const team = { ids: { stripe: 'team' }, entitlements: { seats: 2 }, credits: { tokens: 4000 } }
  await store.deploy({ billing: { products: { team } } })
  expect(await dailyCheck()).toBe(count - 1)
  expect(await store.holdings('user7')).toEqual({ seats: 6 })
  expect(await store.findings()).toEqual(['refunded_but_running'])
})
