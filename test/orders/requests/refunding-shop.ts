import { hold, stripe, type OrdersOptions } from 'hookledger'
import { mollie, paypal, perAccount } from 'hookledger/providers'
import { rowsQuery, shopOrders } from '../own-shop.ts'

/** With the options of two accounts, it is a platform: merchant `1` sells the even orders, and `2` the odd ones. */
export function refundingConfig({ provider, options, autoCapture }) {
  const create = { stripe, mollie, paypal }[provider]
  const orders = { ...shopOrders, ...refundingShop, autoCapture }
  if (options.length === 1) return { sources: { pay: create(options[0]) }, orders }
  const pay = perAccount(create, { find: (id) => options[Number(id) - 1], list: () => ['1', '2'] })
  const rows = rowsQuery.replace('select', 'select id % 2 + 1 as account,')
  return { sources: { pay }, orders: { ...orders, accounts: true, rows } }
}

/** Holds the orders of the buyer `late`, fails for `broken`, and gives back every payment that it cannot use. */
export const refundingShop: Partial<OrdersOptions> = {
  async fulfill(input) {
    const sql = `select buyer from shop.carts where id = $1`
    const [{ buyer }] = (await input.db.query<{ buyer: string }>(sql, [input.order.id])).rows
    if (buyer === 'late') throw hold('sold out')
    if (buyer === 'broken') throw new Error('the stock service is down')
    await shopOrders.fulfill(input)
  },
  async changed(input) {
    await shopOrders.changed(input)
    const { order, refund } = input
    if (order.reason !== 'sold out' && order.reason !== 'the row is closed') return
    for (const { id, status } of order.payments)
      if (status === 'paid') await refund({ key: `unwanted ${id}`, payment: id })
  },
}
