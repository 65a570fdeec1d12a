/** What `npm start` runs: a ticket shop with its own table of orders, and a studio with a billing catalogue. */
import { createHookledger, stripe } from 'hookledger'
import {
  routes as jobRoutes,
  setup as setupStudio,
  studioBilling,
} from '../examples/demo/studio.ts'
import { setup as setupTickets, ticketOrders } from '../examples/tickets/box-office.ts'
import { routes as ticketRoutes } from '../examples/tickets/pages.ts'

export { drill } from '../examples/tickets/box-office.ts'

const env = process.env

export const hookledger = createHookledger({
  environment: 'test',
  sources: {
    stripe: stripe({
      signingSecrets: [env['STRIPE_WEBHOOK_SECRET'] || 'whsec_development_only_0123456789'],
      apiKey: env['STRIPE_API_KEY'] || 'sk_test_development_only',
      apiBase: env['STRIPE_API_BASE'],
    }),
  },
  orders: ticketOrders,
  billing: { ...studioBilling, operatorActions: ['refund', 'cancel'] },
  // These make the demo show in seconds what takes minutes in production. Do not copy them.
  limits: { firstRetryMs: 10 },
  ...(env['STRIPE_API_BASE'] && {
    reconcile: { everyMs: 3000, lagMs: 2000, overlapMs: 60_000, callsPerSecond: 100 },
    gather: { callsPerSecond: 200, callsPerSecondPerAccount: 200 },
  }),
})

export const simulatedPrices = {
  lifetime: { amount: 14_900, currency: 'eur' },
  pack: { amount: 1900, currency: 'eur' },
  crew: { amount: 2900, currency: 'eur' },
}

export const setup: typeof setupTickets = async (db) => {
  await setupTickets(db)
  await setupStudio(db)
}

export const routes: typeof ticketRoutes = (context) => (request, response, path) =>
  [ticketRoutes, jobRoutes].some((each) => each(context)(request, response, path))
