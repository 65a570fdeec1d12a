import { handle, type HandlerInput } from 'hookledger/inline'

type Paid = { id: number; data: { account: string } }

handle(
  'payments',
  'paid',
  async ({ event, db }: HandlerInput<Paid>) => {
    await db.query('select $1', [event.data.account.trim(), event.id.toFixed(), event.receivedAt])
  },
  { oneAtATime: (event) => event.data.account },
)

handle('payments', 'paid', async ({ event, db }) => {
  // @ts-expect-error Without an annotation, the data is unknown.
  await db.query('select $1', [event.data.account])
})

declare const onPaid: (input: HandlerInput<Paid>) => Promise<void>
// @ts-expect-error Stripe's events keep their own types.
handle('stripe', 'invoice.paid', onPaid)

handle<'stripe', 'invoice.paid'>('stripe', 'invoice.paid', async ({ event, db }) => {
  await db.query('select $1', [event.data.object.amount_paid])
})
