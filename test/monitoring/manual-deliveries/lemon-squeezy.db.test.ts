// @module-tag slow
// @module-tag isolated
/** Lemon Squeezy's ids are plain numbers, so another object or a later sale can have the one in an answer. */
import { handle } from 'hookledger'
import { expect, it } from 'vitest'
import { minute } from '../../across/advice/shop.ts'
import { findProblem, useTable } from '../../across/advice/table.ts'
import { mockLemonSqueezy } from '../../providers/shared/seller/mocks.ts'

const { open } = useTable()
const type = 'order_created'

async function lemonSqueezySeller(shop) {
  const account = await mockLemonSqueezy()
  const price = account.ids.once
  /** The sale's webhooks arrive only when `deliver` is called. */
  function sell(custom = {}) {
    const data = { custom, variant_quantities: [{ quantity: 1 }] }
    account.pay(account.add('checkouts', { variant_id: price, checkout_data: data }).id)
    const { headers, body } = account.takeDeliveries().find((each) => each.body.includes(type))
    const deliver = () =>
      shop.hookledger.ingest({ source: 'pay', headers, rawBody: Buffer.from(body) }).then(shop.work)
    return { id: `order-${JSON.parse(body).data.id}`, deliver }
  }
  return { source: account.source, price, sell }
}

it('does not take a number elsewhere in a body for the order', async () => {
  const shop = await open({ kind: 'handlers' })
  const { source, sell } = await lemonSqueezySeller(shop)
  const handlers = [handle('pay', type, async () => {})]
  await shop.deploy({ options: { sources: { pay: source }, handlers } })
  const sale = sell({ user: '987654', cart: 'order-987655' })
  await sale.deliver()
  for (const id of ['order-987654', 'order-987655'])
    expect((await shop.cli(`payments delivered ${id}`, { mayFail: true })).stderr).toContain(
      '--unknown',
    )
  expect((await shop.cli(`payments delivered ${sale.id}`, { mayFail: true })).stderr).toContain(
    'handler has already run',
  )
})

it.each([
  ['is repeated', '', {}, 0],
  ['is taken back', ' --undo', { ada: { tokens: 500, pro: 1 } }, 1],
])(
  'billing holds a later sale under a mistyped id, until the answer %s',
  async (_, flag, money, hooks) => {
    const shop = await open({ kind: 'handlers' })
    const { source, price, sell } = await lemonSqueezySeller(shop)
    let paid = 0
    const pack = { ids: { pay: price }, credits: { tokens: 500 }, entitlements: ['pro'] }
    const billing = {
      products: { pack },
      subject: () => 'ada',
      inTransaction: { paid: async () => void paid++ },
    }
    await shop.deploy({ kind: 'billing', billing, options: { sources: { pay: source } } })
    shop.buyers.add('ada')
    const { id, deliver } = sell()
    await shop.cli(`payments delivered ${id} --unknown --myself`)
    await shop.rows(
      `update ${shop.schema}.hand_deliveries set covers_before = now() - interval '1 minute'`,
    )
    await deliver()
    await shop.pass(11 * minute)
    await shop.cli('billing sync --apply')
    expect([await shop.money(), paid]).toEqual([{}, 0])
    const problem = await findProblem(shop, 'delivery_unmatched')
    expect(problem.evidence).toEqual({ sale: id, found: 'later' })

    await shop.cli(`payments delivered ${id}${flag}`)
    for (const wait of [11, 120]) await shop.pass(wait * minute)
    expect([await shop.money(), await shop.causes()]).toEqual([money, []])
    await shop.cli('billing sync --apply')
    await deliver().then(() => shop.pass(120 * minute))
    expect([await shop.money(), paid, await shop.causes()]).toEqual([money, hooks, []])
  },
)
