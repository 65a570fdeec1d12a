/** Plans and an add-on on one of the three simulators, with the states of a subscription and its money. */
import { onTestFinished } from 'vitest'
import { createShop } from '../../../support/shop.ts'
import { mockLemonSqueezy, mockPaddle, mockPolar } from './mocks.ts'

/** Each product's id and its price with tax. */
const prices = {
  basic: ['2001', 1000],
  pro: ['2002', 2000],
  max: ['2003', 3000],
  yearly: ['2004', 30_000],
  servers: ['2005', 500],
}
export const ids = Object.fromEntries(Object.entries(prices).map(([name, [id]]) => [name, id]))
const nameOf = (id) => Object.keys(ids).find((name) => ids[name] === String(id))
const sum = (values) => values.reduce((a, b) => a + Number(b), 0)

/** `bills` are newest first. They and `state` read the simulator's records, and no code of an adapter. */
export const providers = {
  paddle: {
    mock: mockPaddle,
    setPrice: (seller, id, amount) => (seller.get('prices', id).unit_price.amount = String(amount)),
    bills: (seller, { id }) =>
      seller.filter('transactions', { subscription_id: id }).map((sale) => ({
        id: sale.id,
        total: Number(sale.details.totals.total),
        isPaid: sale.status === 'completed',
        isPeriod: sale.origin !== 'subscription_update',
        returned: sum(
          seller
            .filter('adjustments', { transaction_id: sale.id })
            .map((each) => each.totals.total),
        ),
      })),
    accrued: (seller, items) => Number(seller.draft({ items }).details.totals.total),
    state: ({ items: [item], status, scheduled_change }) => ({
      plan: { product: nameOf(item.price_id), quantity: item.quantity },
      ended: status === 'canceled',
      isEnding: scheduled_change?.action === 'cancel',
    }),
  },
  polar: {
    mock: mockPolar,
    setPrice: (seller, id, amount) =>
      (seller.get('products', id).prices[0].tiers.tiers[0].unit_amount = `${amount * 0.8}`),
    bills: (seller, { id }) =>
      seller.filter('orders', { subscription_id: id }).map((order) => ({
        id: order.id,
        total: order.total_amount,
        isPaid: order.paid,
        isPeriod: order.billing_reason !== 'subscription_update',
        returned: sum(
          ['refunds', 'disputes']
            .flatMap((list) => seller.filter(list, { order_id: order.id }))
            .map((each) => each.amount + each.tax_amount),
        ),
      })),
    accrued: (_, items) => Math.round(sum(items.map(({ amount }) => amount)) * 1.25),
    state: ({ product_id, seats, status, cancel_at_period_end }) => ({
      plan: { product: nameOf(product_id), quantity: seats ?? 1 },
      ended: status === 'canceled',
      isEnding: cancel_at_period_end === true,
    }),
  },
  lemonSqueezy: {
    mock: mockLemonSqueezy,
    quantity: 1,
    setPrice: (seller, id, amount) => (seller.get('prices', id).unit_price = amount),
    bills: (seller, { id, order_id }) =>
      seller.filter('subscription-invoices', { subscription_id: id }).map((invoice) => {
        const isFirst = invoice.billing_reason === 'initial'
        const sale = isFirst ? seller.get('orders', String(order_id)) : invoice
        return {
          id: sale.id,
          total: invoice.subtotal,
          isPaid: !['pending', 'void'].includes(invoice.status),
          isPeriod: invoice.billing_reason !== 'updated',
          returned: sale.status === 'fraudulent' ? sale.total : (sale.refunded_amount ?? 0),
        }
      }),
    accrued: (_, amounts) => sum(amounts),
    state: ({ variant_id, first_subscription_item: item, status }) => ({
      plan: { product: nameOf(variant_id), quantity: item?.quantity ?? 1 },
      ended: status === 'expired',
      isEnding: status === 'cancelled',
    }),
  },
}

/** Lemon Squeezy cannot prorate credits, so its plans have none. */
export function productsOf(name) {
  const credits = (tokens) => name !== 'lemonSqueezy' && { credits: { tokens } }
  return Object.fromEntries(
    Object.entries(prices).map(([product, [id, amount]]) => [
      product,
      {
        ids: { shop: id },
        entitlements: { [product]: 1 },
        ...(product === 'servers'
          ? { credits: { tokens: 1 } }
          : { group: 'plan', ...credits(amount / 10) }),
      },
    ]),
  )
}

/** `edit` may change the catalogue. */
export async function actingShop(name, edit = (products) => products) {
  const provider = providers[name]
  const seller = await provider.mock()
  for (const [product, [id, amount]] of Object.entries(prices)) {
    seller.addPrice(id, product === 'yearly' ? 'year' : 'month')
    provider.setPrice(seller, id, amount)
  }
  const shop = await createShop({
    sources: { shop: seller.source },
    workflows: [],
    handlers: [],
    reconcile: false,
    gather: { callsPerSecond: 10_000, callsPerSecondPerAccount: 10_000 },
    billing: { products: edit(productsOf(name)) },
  })
  onTestFinished(() => shop.close())
  const { billing } = shop.hookledger
  const subscriptions = new Map()

  async function subscribe(subject, { isTrial = false, ...request } = {}) {
    const { id } = await billing.checkout({
      ...{ subject, product: 'pro', quantity: provider.quantity ?? 2, ...request },
      successUrl: 'https://app.example/paid',
      params: { customer_email: `${subject}@example.com` },
    })
    const sold = isTrial ? seller.startTrial(id) : seller.pay(id, false)
    subscriptions.set(subject, seller.get('subscriptions', sold.subscription))
    return { ...sold, id: sold.subscription, current: subscriptions.get(subject) }
  }

  async function settle() {
    for (const { headers, body } of seller.takeDeliveries())
      await shop.hookledger.ingest({ source: 'shop', headers, rawBody: Buffer.from(body) })
    await shop.work()
  }

  function money(subject) {
    const current = subscriptions.get(subject)
    const bills = provider.bills(seller, current)
    const paid = bills.filter(({ isPaid }) => isPaid)
    const present = bills.slice(0, bills.findIndex(({ isPeriod }) => isPeriod) + 1)
    const unbilled = seller.takeUnbilled(current.id)
    seller.addUnbilled(current.id, unbilled)
    return {
      paid: sum(paid.map(({ total }) => Math.max(0, total))),
      balance: sum(paid.map(({ total }) => Math.max(0, -total))),
      kept: sum(present.map((bill) => (bill.isPaid ? bill.total - bill.returned : 0))),
      accrued: provider.accrued(seller, unbilled),
      isPaused: current.status === 'paused',
      ...provider.state(current),
    }
  }

  const findings = async () =>
    (await shop.rows(`select kind from findings where state = 'open'`)).map(({ kind }) => kind)
  const access = async (subject) =>
    Object.fromEntries(
      Object.entries((await billing.access(subject)).entitlements).filter(([, count]) => count > 0),
    )
  return { ...shop, seller, billing, subscribe, settle, money, findings, access }
}
