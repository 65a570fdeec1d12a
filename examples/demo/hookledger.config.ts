/** A billing catalogue, the ticket shop and custom workflows in one app, as the campaigns run them. */
import { createHookledger } from 'hookledger'
import { options, routes as shopRoutes, setup as setupShop } from '../shop/hookledger.config.ts'
import { setup as setupTickets, ticketOrders } from '../tickets/box-office.ts'
import { routes as ticketRoutes } from '../tickets/pages.ts'
import { routes as jobRoutes, setup as setupStudio, studioBilling } from './studio.ts'

export { drill } from '../tickets/box-office.ts'

export const hookledger = createHookledger({
  ...options,
  orders: ticketOrders,
  // The custom workflows sell other things through the same Stripe account.
  billing: { ...studioBilling, sharedAccount: true },
})

/** Creates the app's tables. `hookledger dev` runs this when it starts. */
export const setup: typeof setupShop = async (db) => {
  await setupShop(db)
  await setupTickets(db)
  await setupStudio(db)
}

export const routes: typeof shopRoutes = (context) => (request, response, path) =>
  [shopRoutes, ticketRoutes, jobRoutes].some((each) => each(context)(request, response, path))
