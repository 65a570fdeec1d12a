/** A ticket shop that keeps its orders in its own table. */
import { createHookledger, stripe } from 'hookledger'
import { emailDestination } from '../shop/email-destination.ts'
import { ticketOrders } from './box-office.ts'

const { STRIPE_WEBHOOK_SECRET, STRIPE_API_KEY: apiKey, STRIPE_API_BASE: apiBase } = process.env

export const hookledger = createHookledger({
  sources: { stripe: stripe({ signingSecrets: [STRIPE_WEBHOOK_SECRET], apiKey, apiBase }) },
  destinations: { email: emailDestination(process.env['SHOP_EMAIL_URL']) },
  orders: {
    ...ticketOrders,
    async fulfill(input) {
      const { db, order, outbox } = input
      await ticketOrders.fulfill(input)
      const { rows } = await db.query<{ email: string }>(
        'select email from tickets.orders where id = $1',
        [order.id],
      )
      await outbox.add({
        to: 'email',
        key: order.id,
        body: { to: rows[0]?.email, template: 'tickets', order: order.id },
      })
    },
  },
})

export { drill, setup } from './box-office.ts'
export { routes } from './pages.ts'
