/** A shop whose first order has payments at one provider. */
import { useOwnShop } from '../own-scene.ts'
import { openWith } from './scene.ts'

export function useSoldOrder() {
  const openShop = useOwnShop()

  async function open(account, orders = {}) {
    const shop = await openWith(openShop, { pay: account }, { orders })
    const refund = async (request = {}) => {
      // Mollie refuses an equal refund for an hour.
      account.forgetKeys()
      await shop.ask('refund', request)
      await shop.send()
    }
    const fail = async (key: string) => {
      const { payments } = await shop.hookledger.orders.get(1)
      account.failRefund(payments[0].refunds.find((each) => each.key === key).id)
      account.forgetKeys()
      await shop.deliverAll()
    }
    return { ...shop, account, refund, fail }
  }

  async function sold(create, sales: object[] = [{}], orders = {}) {
    const shop = await open(await create(), orders)
    const ids = sales.map((sale) => shop.account.start(sale))
    const webhooks = [...shop.account.webhooks]
    await shop.deliverAll()
    return { ...shop, ids, webhooks }
  }

  return { open, sold }
}
