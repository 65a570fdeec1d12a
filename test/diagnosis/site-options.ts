/** A Checkout shop that emails each buyer. `broken` holds what an incident changes. */
import { custom, stripe } from 'hookledger'
import { orders, shopConfig } from '../orders/sales/shop.ts'

export const signingSecret = 'whsec_of_the_diagnosis_0123456789'
const apiKey = 'sk_test_diagnosis'

export function siteOptions(apiBase, broken = {}) {
  const access = { signingSecrets: [broken.secret ?? signingSecret], apiKey, apiBase }
  const config = shopConfig(access, {
    ...(broken.creates && { creates: broken.creates }),
    async fulfill(context) {
      await (broken.fulfill ?? orders.fulfill)(context)
      await context.outbox.add({ to: 'email', key: context.order.id, body: {} })
    },
  })
  const call = async () => broken.mail?.() ?? { id: 'sent' }
  return {
    ...config,
    sources: { stripe: stripe(access) },
    destinations: { email: custom({ contract: { idempotency: 'key' }, call }) },
    ...broken.options,
  }
}
