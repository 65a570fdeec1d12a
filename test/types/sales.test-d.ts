import { createHookledger, handle, type Sale } from 'hookledger'
import type Stripe from 'stripe'
import { check, type Equal } from './expect.ts'

const [sources, app, createsFrom] = [{}, 'shop', new Date(0)]

createHookledger({
  sources,
  orders: {
    app,
    createsFrom,
    creates: (sale) => sale.isRenewal,
    fulfill: ({ sale }) => Promise.resolve(sale.buyer.email),
  },
})

createHookledger({
  sources,
  orders: { app, rows: 'select', fetchSale: true, fulfill: ({ sale }) => Promise.resolve(sale.id) },
})

createHookledger({
  sources,
  orders: {
    app,
    rows: 'select',
    createsFrom,
    creates: () => true,
    fulfill({ sale }) {
      check<Equal<typeof sale, Sale | null | undefined>>()
      return Promise.resolve(sale)
    },
  },
})

declare const sale: Sale
const [intent]: Stripe.PaymentIntent[] = sale.raw.intents
if (intent) intent.metadata = { old: String(sale.raw.invoice?.['payment_intent']) }
check<Equal<NonNullable<typeof sale.raw.session>['amount_total'], number | null>>()

handle(
  'stripe',
  'checkout.session.expired',
  async ({ db, evidence }) => void (await db.query('select $1', [evidence.data[0]?.quantity])),
  { gather: ({ api }: { api: Stripe }) => api.checkout.sessions.listLineItems('cs_1') },
)
