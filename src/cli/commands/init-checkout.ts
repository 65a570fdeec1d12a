/** What `init --checkout` writes: a shop that sells one download and emails its link. */

export const checkoutImports = `import { Resend } from 'resend'
import type Stripe from 'stripe'
`

export const checkoutDeclarations = `export const siteUrl = process.env.APP_URL || (apiBase && 'http://localhost:3000')

// What you sell. The amount is in cents.
export const checkout: Stripe.Checkout.SessionCreateParams = {
  mode: 'payment',
  metadata: { product: 'ebook' },
  line_items: [
    { quantity: 1, price_data: { currency: 'usd', unit_amount: 1900, product_data: { name: 'E-book' } } },
  ],
}

// Called after the commit, and retried if it fails. Resend sends each key only once.
const email = custom<{ to: string; subject: string; text: string }>({
  contract: { idempotency: 'key' },
  call: ({ body, key }) =>
    new Resend().emails.send({ from: 'shop@example.com', ...body }, { idempotencyKey: key }),
})

`

export function checkoutOptions(now: Date): string {
  return `  destinations: { email },
  orders: {
    app: 'shop',
    // Earlier sales are ignored. Keep this time fixed.
    createsFrom: new Date('${now.toISOString().slice(0, 19)}Z'),
    // Which of your Stripe account's sales this code fulfills.
    creates: (sale) => sale.metadata.product === 'ebook',
    // Runs once per sale, in the transaction that records the payment.
    async fulfill({ db, order, sale, outbox }) {
      const token = crypto.randomUUID()
      await db.query('insert into public.downloads values ($1, $2)', [order.id, token])
      const text = \`Download it here: \${new URL(\`/download/\${token}\`, siteUrl)}\`
      const body = { to: sale.buyer.email, subject: 'Your e-book', text }
      await outbox.add({ to: 'email', key: order.id, body })
    },
    // Runs after every new fact, such as a refund or a lost dispute.
    async changed({ db, order: { id, state } }) {
      const revoked = state === 'refunded' || state === 'lost'
      await db.query('update public.downloads set revoked = $2 where order_id = $1', [id, revoked])
    },
  },
})

// Creates your table for "hookledger dev" and "hookledger drill". It never runs in production.
export async function setup(db: { query(text: string): Promise<unknown> }) {
  await db.query(\`create table if not exists public.downloads (
    order_id text primary key, token text not null unique, revoked boolean not null default false)\`)
}

// Both commands buy this.
export const drill = { order: async () => checkout }`
}

/** A Stripe client that follows `dev` to its simulation. `apiKey` is the expression that reads the key. */
export function stripeClientFile(apiKey: string): string {
  return `import Stripe from 'stripe'

// A function, so that the build needs no key. "hookledger dev" sets STRIPE_API_BASE to its simulated Stripe.
export function stripeClient() {
  const key = ${apiKey} || ''
  if (!process.env.STRIPE_API_BASE) return new Stripe(key)
  const { hostname: host, port } = new URL(process.env.STRIPE_API_BASE)
  return new Stripe(key, { host, port, protocol: 'http' })
}
`
}

/**
 * The pages and routes for Next.js, by path.
 *
 * @param root the folder of `app/`
 * @param client the name of the Stripe client's module in `lib/`
 * @param database the expression that reads the database's URL
 */
export function checkoutPages(
  root: string,
  client: string,
  database: string,
): Record<string, string> {
  const config = `${root ? '../' : ''}../../hookledger.config`
  return {
    [`${root}app/buy/page.tsx`]: `export default function Buy() {
  return (
    <form method="post" action="/api/checkout">
      <button>Buy the e-book</button>
    </form>
  )
}
`,
    [`${root}app/api/checkout/route.ts`]: `import { checkout, siteUrl } from '../${config}'
import { stripeClient } from '../../../lib/${client}'

export async function POST() {
  if (!siteUrl) throw new Error('Set APP_URL to the address of this site')
  const session = await stripeClient().checkout.sessions.create({
    ...checkout,
    success_url: \`\${new URL('/success', siteUrl)}?id={CHECKOUT_SESSION_ID}\`,
    cancel_url: new URL('/buy', siteUrl).href,
  })
  return Response.redirect(session.url!, 303)
}
`,
    [`${root}app/success/page.tsx`]: `import { after } from 'next/server'
import { Suspense } from 'react'
import { hookledger } from '${config}'

type Props = { searchParams: Promise<{ id?: string | string[] }> }

export default function Success(props: Props) {
  return (
    <Suspense fallback={<p>Checking your payment…</p>}>
      <Result {...props} />
    </Suspense>
  )
}

async function Result({ searchParams }: Props) {
  const { id } = await searchParams
  if (typeof id !== 'string' || !/^cs_\\w{1,190}$/.test(id)) return <p>We found no such purchase.</p>
  // The buyer can arrive before the webhook. Whichever comes first fulfills the sale.
  const result = await hookledger.orders.confirm({ id, source: 'stripe', payment: id })
  if (result.outcome === 'unknown') return <p>We found no such purchase.</p>
  if (result.outcome === 'pending') return <p>We will email your link once the payment is confirmed.</p>
  if (result.state !== 'paid') return <p>This purchase is not available. Please contact us.</p>
  // Sends the email now, on a host without a worker.
  after(() => hookledger.runOnce({ budgetMs: 10_000, checks: false }))
  return <p>Thank you! Your download link is on its way by email.</p>
}
`,
    [`${root}app/download/[token]/route.ts`]: `import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import pg from 'pg'

// Use your app's own database client, if it has one.
const db = new pg.Pool({ connectionString: ${database} }).on('error', ({ message }) => console.error(message))
const valid = 'select from public.downloads where token = $1 and not revoked'

export async function GET(_request: Request, { params }: { params: Promise<{ token: string }> }) {
  const { token } = await params
  if (!/^[\\w-]+$/.test(token) || !(await db.query(valid, [token])).rowCount)
    return new Response('This link is not valid.', { status: 404 })
  const file = await readFile(join(process.cwd(), 'private/ebook.txt'))
  const headers = { 'content-disposition': 'attachment; filename=ebook.txt', 'cache-control': 'no-store' }
  return new Response(new Uint8Array(file), { headers })
}
`,
    'private/ebook.txt': 'Replace this file with what you sell.\n',
  }
}
