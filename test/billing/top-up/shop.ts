/** A buyer who has bought 500 tokens and saved their card. */
import { products, type Store } from '../store.ts'

export const subject = 'ada'
export const rule = {
  subject,
  credit: 'tokens',
  product: 'pack',
  below: 200,
  maxPerMonth: 5,
  actor: 'buyer',
}
export const failure = (status: number, headers = {}) => ({
  status,
  headers,
  body: { error: { type: status < 500 ? 'invalid_request_error' : 'api_error', message: 'no' } },
})

export async function withCard(store: Store, name = subject, checkout = {}) {
  const request = { subject: name, product: 'pack', saveCard: true, successUrl: 'https://a.test' }
  const { id } = await store.billing.checkout({ ...request, ...checkout })
  const customer = store.stripe.completeSession(id).customer as string
  await store.deliver()
  let spends = 0
  const invoices = () => store.stripe.all('invoice').filter((each) => each.customer === customer)
  return {
    customer,
    invoices,
    statuses: () => invoices().map(({ status }) => status),
    /** The payment of the newest invoice. */
    payment: () => store.paymentOf({ latest_invoice: invoices().at(-1).id }),
    spend: (amount: number, more = {}) =>
      store.billing.spend({ subject: name, credit: 'tokens', amount, key: `${spends++}`, ...more }),
    set: (more = {}) => store.billing.setTopUp({ ...rule, subject: name, ...more }),
    shown: async () => (await store.billing.overview(name)).topUps[0],
    balance: () => store.billing.balance(name, 'tokens'),
  }
}

/** Opens a store whose hook `topUpStopped` is recorded in `stops`. */
export async function openShop(open, options = {}) {
  const stops = []
  const billing = { products, afterCommit: { topUpStopped: (event) => void stops.push(event) } }
  const store: Store = await open({ billing, ...options })
  return {
    store,
    billing,
    stops,
    reasons: () => stops.map(({ reason }) => reason),
    /** Makes the queued purchases, and delivers their events. */
    async settle() {
      await store.deliver()
      await store.deliver()
    },
    ...(await withCard(store)),
  }
}
