/** A ticket shop that keeps its orders in its own table. */
import { createHookledger, stripe } from 'hookledger'
import { emailDestination } from '../shop/email-destination.ts'
import { mailedOrders } from './mailed-orders.ts'

const { STRIPE_WEBHOOK_SECRET, STRIPE_API_KEY: apiKey, STRIPE_API_BASE: apiBase } = process.env

export const hookledger = createHookledger({
  sources: { stripe: stripe({ signingSecrets: [STRIPE_WEBHOOK_SECRET], apiKey, apiBase }) },
  destinations: { email: emailDestination(process.env['SHOP_EMAIL_URL']) },
  orders: mailedOrders,
})

export { drill, setup } from './box-office.ts'
export { routes } from './pages.ts'
