/** The shop for the command line, with a cast that hides the index of its ids. */
import { createHookledger } from 'hookledger'
import { Provider, rowsQuery, shopConfig, shopOrders } from './own-shop.ts'

export const hookledger = createHookledger({
  ...shopConfig(new Provider()),
  sources: { pay: new Provider().source(['fetch', 'list']) },
  orders: { ...shopOrders, rows: rowsQuery.replace('id', 'id::text') },
})
