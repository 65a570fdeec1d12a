/** Three merchants with secrets of their own, and the platform, on the made-up provider of the shop. */
import { standardWebhooks, type HookledgerOptions } from 'hookledger'
import { perAccount } from 'hookledger/providers'
import { Provider, rowsQuery, shopConfig, shopOrders } from '../../orders/own-shop.ts'

export const merchants = ['m0', 'm1', 'm2']
export const keysOf = (id: string) => ({ signingSecrets: [`whsec_${btoa(id.padEnd(24, '-'))}`] })

export function marketConfig(): HookledgerOptions {
  const provider = new Provider()
  const { payments } = provider.source(['fetch', 'list', 'refund'])
  const make = (options) => standardWebhooks({ ...options, payments })
  return {
    ...shopConfig(provider),
    sources: {
      own: make(keysOf('own')),
      shops: perAccount(make, { find: (id) => (merchants.includes(id) ? keysOf(id) : null) }),
    },
    orders: {
      ...shopOrders,
      accounts: true,
      rows: rowsQuery.replace('select', 'select account,'),
      async fulfill(input) {
        await input.db.query('update shop.carts set sold_by = account where id = $1', [
          input.order.id,
        ])
        await shopOrders.fulfill(input)
      },
    },
    // A payment waits this long for a row that does not exist yet.
    limits: { partitionsAheadDays: 3, pollMs: 20, workBatch: 8, deferralMs: 300 },
  }
}
