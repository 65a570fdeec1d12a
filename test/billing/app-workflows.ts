/** What an app had before it used `billing`. */
import {
  byName,
  defineWorkflow,
  fulfill,
  handle,
  money,
  move,
  names,
  stripeSubscription,
} from 'hookledger'

export const license = defineWorkflow('license', {
  sources: ['stripe'],
  opens: 'event',
  accepts: () => true,
  initial: 'pending',
  states: { pending: {}, paid: { entitles: true }, refunded: {} },
  transitions: { pending: ['paid'], paid: ['refunded'] },
  effects: { refund: {} },
})
  .on('checkout.session.completed', {
    order: ({ event }) => event.data.object.client_reference_id,
    learn: ({ event }) => names({ payment_intent: event.data.object.payment_intent }),
    decide: ({ event, order }) =>
      fulfill({
        to: 'paid',
        payment: {
          id: event.data.object.payment_intent as string,
          money: money(event.data.object.amount_total!, 'usd'),
        },
        entitle: [{ subject: order.id, entitlement: 'license' }],
      }),
  })
  .on('refund.created', {
    order: ({ event }) => byName('payment_intent', event.data.object.payment_intent),
    decide: ({ event }) =>
      move({ to: 'refunded', once: { type: 'refund', reference: event.data.object.id } }),
  })

const parts = stripeSubscription({
  plans: { solo: 'plan' },
  claims: ({ metadata }) => 'org' in metadata,
  subject: ({ subscription }) => subscription.metadata['org'],
})

export const plans = defineWorkflow('plans', {
  sources: ['stripe'],
  opens: 'event',
  accepts: () => true,
  ...parts.workflow,
  effects: {},
}).mirror(parts.types, parts.mirror)

/** Adds a row to `shop.customers` for each call, with the event's type as its name. */
export const journal = handle(
  'stripe',
  ['checkout.session.completed', 'refund.created'],
  async ({ event, db }) => {
    await db.query('insert into shop.customers values (gen_random_uuid(), null, $1, now())', [
      event.type,
    ])
  },
)
