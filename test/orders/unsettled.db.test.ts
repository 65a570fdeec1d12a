// @module-tag slow
/** Late changes whose webhooks are lost, at a provider whose list no longer has the payment. */
import { PermanentError } from 'hookledger'
import { expect, it } from 'vitest'
import { attempt, dispute, paid, refund, useOwnShop } from './own-scene.ts'
import { Provider } from './own-shop.ts'
import { carts } from './requests/scene.ts'

const openShop = useOwnShop()

async function open(setup = {}) {
  const provider = new Provider()
  const shop = await openShop({ provider, sources: { pay: provider.source(['list']) }, ...setup })
  const deep = () => shop.hookledger.reconcile({ deep: true })
  const age = (days: number) =>
    shop.rows(`update orders set updated_at = now() - interval '${days} days'`)
  return { ...shop, deep, age }
}

it.each([
  ['a pending refund', [paid(), refund(4900, 'pending')], 200, refund(), 'refunded fulfilled'],
  ['an open dispute', [paid(), dispute('open')], 200, dispute('lost'), 'lost fulfilled'],
  ['an open payment', [attempt('open')], 29, paid(), 'paid fulfilled'],
  ['an abandoned payment', [attempt('open')], 31, paid(), 'unpaid'],
])('a deep run follows %s', async (_, steps, days, change, expected) => {
  const shop = await open()
  await shop.play(...steps)
  const hooks = await shop.column('select hook from shop.calls')
  await shop.deep()
  expect(await shop.column('select hook from shop.calls')).toEqual(hooks)
  await shop.age(days)
  shop.provider.change(change)
  await shop.deep()
  expect(await shop.summary()).toBe(expected)
  const { fetches } = shop.provider
  await shop.deep()
  expect([shop.provider.fetches, await shop.column('select 1 from unsettled_orders')]).toEqual([
    fetches,
    [],
  ])
})

it('takes turns within callsPerPass, and gets past an unreadable payment', async () => {
  const shop = await open({ before: carts(3), reconcile: { callsPerPass: 2, lagMs: 0 } })
  for (const id of [1, 2, 3])
    await shop.play({ ...paid(4900, `p${id}`, id), status: 'open', amount: undefined })
  const fetched = []
  shop.provider.held.get = (id) => {
    fetched.push(id)
    throw new PermanentError('unknown status')
  }
  expect([await shop.deep(), await shop.deep()]).toMatchObject([
    { complete: false },
    { complete: false },
  ])
  expect(fetched).toEqual(['p1', 'p2', 'p3', 'p1'])
})
