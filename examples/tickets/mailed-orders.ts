/** Adds an email to each fulfillment. It is queued in the same transaction, and sent after the commit. */
import type { OrdersOptions } from 'hookledger'
import { ticketOrders } from './box-office.ts'

export const mailedOrders: OrdersOptions = {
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
}
