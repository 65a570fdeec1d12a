// @module-tag slow
// @module-tag isolated
import { PermanentError } from 'hookledger'
import { createConsole } from 'hookledger/console'
import { expect, it } from 'vitest'
import { attempt, paid, useOwnShop } from '../orders/own-scene.ts'
import { rowsQuery, shopOrders } from '../orders/own-shop.ts'

const openShop = useOwnShop()

it.each([
  ['is retried', Error, []],
  ['is dead', PermanentError, []],
  ['follows an attempt', Error, [attempt('processing')]],
])('lists an order whose fulfill fails, when its event %s', async (_, Failure, earlier) => {
  let isBroken = true
  const shop = await openShop({
    orders: {
      rows: rowsQuery.replace('select', `select 'Two mugs' as title,`),
      columns: { description: 'title' },
      fulfill: (input) =>
        isBroken ? Promise.reject(new Failure('no stock table')) : shopOrders.fulfill(input),
    },
  })
  const ops = createConsole(shop.hookledger, {
    authorize: () => ({ actor: 'ada', roles: ['viewer'] }),
  })
  const get = async (path) => (await ops.fetch(new Request(`http://localhost/api${path}`))).json()
  await shop.play(...earlier, paid())
  for (const filter of ['', 'state=failing', 'text=1'])
    expect(await get(`/orders?${filter}`)).toMatchObject({
      items: [{ order_id: '1', state: 'failing', product: 'Two mugs' }],
    })
  const { app_order: own, open } = await get('/orders/1')
  expect(own.row.description).toBe('Two mugs')
  expect(own.problems[0]).toContain('hook fails')
  expect(open[0].text).toContain('no stock table')
  expect((await get('/search?q=1')).items[0].where).toContain('Two mugs')

  isBroken = false
  await shop.rows('update inbox_delayed set due_at = now()')
  await shop.play(paid())
  await shop.send()
  await shop.reconcile()
  expect((await get('/orders')).items).toMatchObject([{ state: 'paid' }])
})
