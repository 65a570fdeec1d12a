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

handle('stripe', ['invoice.paid', 'invoice.voided'], async ({ id, type, body, db }) => {
  const handled: 'invoice.paid' | 'invoice.voided' = type
  await db.query('select $1', [id.trim(), handled, body.data.object.amount_paid])
  // @ts-expect-error Only `event` has Hookledger's fields.
  await db.query('select $1', [body.receivedAt])
})

handle('github', 'issues', async ({ body, db }) => void (await db.query('', [body['action']])))

handle('payments', 'paid', async ({ id, type, body, db }: HandlerInput<Paid>) => {
  await db.query('select $1', [id.trim(), type.trim(), body.data.account])
})

// A test that calls its handler may leave out `id`, `type` and `body`.
declare const input: Pick<HandlerInput<Paid>, 'event' | 'db' | 'outbox' | 'onCommit' | 'evidence'>
await onPaid(input)
