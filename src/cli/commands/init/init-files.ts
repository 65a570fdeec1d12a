/** What `hookledger init` writes: a configuration for one way in. */
import { checkoutDeclarations, checkoutImports, checkoutOptions } from './init-checkout.ts'
import type { VariableNames } from './init-project.ts'
import { setupLines } from './init-tables.ts'

/** For an app whose usual variable holds the secret of its old endpoint. */
export const secondSecret = 'STRIPE_HOOKLEDGER_WEBHOOK_SECRET'

export type WayIn = 'checkout' | 'handlers' | 'inline' | 'orders' | 'billing'

/** The expression that reads a variable. Hookledger's name comes first, because `dev` sets that. */
export function variableText(names: VariableNames, name: keyof VariableNames): string {
  return [name, names[name] ?? []]
    .flat()
    .map((each) => `process.env.${each}`)
    .join(' || ')
}

/** The text of the configuration. With `call`, that route of the app fulfills the orders. */
export function configFile(
  names: VariableNames,
  hasOldEndpoint: boolean,
  way: Exclude<WayIn, 'inline'>,
  call?: URL,
): string {
  const [imports, before, options] = {
    handlers: ['handle, stripe', `${handler}\n\n`, handlers],
    checkout: ['custom, hold, stripe', checkoutDeclarations, checkoutOptions(new Date())],
    orders: call
      ? ['http, stripe', '', orders('shop', shopRoute(call))]
      : ['custom, NotDone, stripe', '', orders('warehouse', warehouse)],
    billing: ['stripe', '', catalogue],
  }[way]
  const hasOwnNames = hasOldEndpoint || Object.keys(names).length > 0
  const read = (name: keyof VariableNames): string => variableText(names, name)
  const secret = hasOldEndpoint
    ? `// Each endpoint has its own secret. Set ${secondSecret} in production only.
const STRIPE_WEBHOOK_SECRET = process.env.${secondSecret} || process.env.STRIPE_WEBHOOK_SECRET`
    : `const STRIPE_WEBHOOK_SECRET = ${read('STRIPE_WEBHOOK_SECRET')}`
  const variables = hasOwnNames
    ? `// "hookledger dev" sets these under Hookledger's names. For the real Stripe, leave STRIPE_API_BASE unset.
const database = ${read('DATABASE_URL')}
const apiKey = ${read('STRIPE_API_KEY')}
const apiBase = process.env.STRIPE_API_BASE
${secret}`
    : `// "hookledger dev" sets all three for its simulated Stripe. For the real one, leave STRIPE_API_BASE unset.
const { STRIPE_WEBHOOK_SECRET, STRIPE_API_KEY: apiKey, STRIPE_API_BASE: apiBase } = process.env`
  return `// Your app and the hookledger command both load this file.${hasOwnNames ? '' : ' The database is DATABASE_URL.'}
import { createHookledger, ${imports} } from 'hookledger'
${way === 'checkout' ? checkoutImports : ''}
${variables}

${before}export const hookledger = createHookledger({${hasOwnNames ? '\n  database,' : ''}
  sources: { stripe: stripe({ signingSecrets: [STRIPE_WEBHOOK_SECRET], apiKey, apiBase }) },
${options}

export default hookledger
`
}

export const handler: string = `// Its writes commit with the event, so they happen once however often Stripe delivers it.
const recordInvoice = handle('stripe', 'invoice.paid', async ({ event, db }) => {
  const { id, amount_paid } = event.data.object
  await db.query('insert into paid_invoices (id, amount) values ($1, $2)', [id, amount_paid])
})`

const handlers = `  handlers: [recordInvoice],
})

// Creates your table for "hookledger dev" and "hookledger drill". It never runs in production.
export async function setup(db: { query(text: string): Promise<unknown> }) {
${setupLines('paid_invoices')}
}`

const catalogue = `  billing: {
    // What you sell. An id is a Stripe lookup key, price id or product id.
    products: {
      lifetime: { ids: { stripe: 'pro_lifetime' }, entitlements: ['pro'] },
      pack: { ids: { stripe: 'token_pack' }, credits: { tokens: 500 } },
      team: { ids: { stripe: 'team_monthly' }, entitlements: ['pro'], credits: { tokens: 2000 } },
    },
  },
})

// Optional: what the simulated Stripe charges, in minor units. Real prices are set in Stripe.
export const simulatedPrices = {
  // team: { amount: 2000, interval: 'month' },
}`

const warehouse = `    // Called after the commit. Replace the call with your own, or use http({ url, contract }).
    // A call is repeated after a timeout or a crash, so the warehouse must ship each key only once.
    warehouse: custom({
      contract: { idempotency: 'key' },
      async call({ key, body }) {
        // A real parcel waits in the outbox until you have replaced this.
        if (!apiKey?.includes('_test_')) throw new NotDone('no warehouse is connected')
        console.warn('No warehouse is connected. It would ship', key, body)
      },
    }),`

const shopRoute = ({
  href,
  host,
}: URL): string => `    // Called after the commit. Your route must check the signature, and store each webhook-id with its work.
    shop: http({
      url: ${JSON.stringify(href)},
      allow: [${JSON.stringify(host)}],
      signingSecret: [process.env.SHOP_SIGNING_SECRET],
      contract: { idempotency: 'key', retentionMs: 365 * 86_400_000, maxAttempts: 100 },
    }),`

const orders = (name: string, destination: string): string => `  destinations: {
${destination}
  },
  // Give each payment metadata: hookledger.orders.tag(id).
  orders: {
    app: 'shop',
    // Your table, with the total in minor units. A closed order is never fulfilled,
    // and a payment from before created_at is held, because a restore can reuse an id.
    rows: \`select id, total, currency, created_at,
             case when status = 'pending' then 'open'
                  when status in ('paid', 'shipped') then 'paid'
                  else 'closed' end as state
           from public.orders\`,
    // Runs once per order, in the transaction that locks its row and records the payment.
    async fulfill({ db, order, outbox }) {
      await db.query("update public.orders set status = 'paid' where id = $1", [order.id])
      await outbox.add({ to: '${name}', key: order.id, body: { order: order.id } })
    },
    // Runs after fulfill, and after every later fact. It can see the same state twice.
    async changed({ db, order, restoring }) {
      if (order.fulfilled && (order.state === 'refunded' || order.state === 'lost')) {
        // Refunded, or a dispute is lost: revoke the order.
        await db.query("update public.orders set status = 'refunded' where id = $1", [order.id])
      } else if (restoring) {
        // An operator resets the row: make it match the payments.
        const status = order.state === 'paid' ? 'paid' : 'pending'
        await db.query('update public.orders set status = $2 where id = $1', [order.id, status])
      } else if (order.state === 'paid') {
        // The refund failed: give the order back, if you have its whole total again.
        await db.query(
          "update public.orders set status = 'paid' where id = $1 and status = 'refunded' and total <= $2",
          [order.id, order.kept.amount],
        )
      }
    },
  },
})

// Creates your table for "hookledger dev" and "hookledger drill". It never runs in production.
export async function setup(db: { query(text: string): Promise<unknown> }) {
${setupLines('orders')}
}

// Both commands get their test orders from here.
export const drill = {
  async order(db: import('hookledger').TransactionClient) {
    const { rows } = await db.query<{ id: string }>(
      "insert into public.orders (total, currency) values (4900, 'EUR') returning id",
    )
    return rows[0]?.id
  },
}`
