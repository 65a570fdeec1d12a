/** The simulated Stripe's page for the app's own orders under `dev`: pay a row, and see what became of it. */
import { html } from 'hono/html'
import type { DrillConfig } from '../../testing/drill/drill-config.ts'
import { openCheckout, testOrderOf } from '../../testing/drill/test-checkout.ts'
import {
  checkoutState,
  paymentState,
} from '../../testing/simulators/stripe/checkout/checkout-actions.ts'
import { statusText } from '../../testing/simulators/stripe/pages/hosted-pages.ts'
import type { Markup, PageResult } from '../../testing/simulators/stripe/pages/page-frame.ts'
import { amountText } from '../../testing/simulators/stripe/pages/page-text.ts'
import type { StripeDouble } from '../../testing/simulators/stripe/stripe-double.ts'
import type { StripeVerbs } from '../../testing/simulators/stripe/verbs.ts'
import { partsOf, type Hookledger } from '../../hookledger.ts'
import { tagKey } from '../../orders/rules/options/options.ts'
import type { AppRow, AppRows } from '../../orders/rules/rows/app-rows.ts'
import { flawOf } from '../../orders/rules/decide/state.ts'
import type { TransactionClient } from '../../base/core/transaction-client.ts'
import type { DevEmails } from './emails.ts'
import type { SimulatedMerchants } from './merchants.ts'
import { caughtUp } from './storefront.ts'

interface Desk {
  readonly double: StripeDouble
  readonly hookledger: Hookledger
  readonly merchants?: SimulatedMerchants | undefined
  readonly rows: AppRows
  readonly emails: DevEmails
  readonly insert: DrillConfig['order']
}

const authorizeOnly = html`<label><input type="checkbox" name="authorize" /> Authorize only</label>`
const existingOrder = html`<form method="post">
  <label>Order id <input name="id" required /></label><button>Pay an existing order</button>
  ${authorizeOnly}
</form>`

/** Renders the page, or starts the checkout that its form requests. */
export async function ordersPage(
  desk: Desk,
  url: URL,
  form: URLSearchParams | null,
): Promise<PageResult> {
  if (form !== null) return checkout(desk, form, url)
  const isCurrent = await caughtUp(desk.double, desk.hookledger)
  const body = html`${
      desk.insert
        ? html`<form method="post"><button>Place a new order</button>${authorizeOnly}</form>`
        : html`<p>Export <code>drill.order</code> from your configuration to place orders here.</p>`
    }
    ${partsOf(desk.hookledger).options.orders?.rows && existingOrder}
    ${!isCurrent && html`<p role="alert">Some events are not processed yet. Reload, or run <code>hookledger status</code>.</p>`}
    <h2>Payments</h2>
    ${await payments(desk)}
    ${
      desk.rows.derives &&
      html`<h2>Emails</h2>
        ${desk.emails.list()}`
    }`
  return { title: 'Your orders', body }
}

async function checkout(desk: Desk, form: URLSearchParams, back: URL): Promise<URL> {
  const { hookledger, rows, insert } = desk
  const db = partsOf(hookledger).database()
  const order = await db.transaction(async (tx) => {
    const client = { query: (text: string, values: never[] = []) => tx.execute({ text, values }) }
    return testOrderOf(form.get('id')?.trim() ?? (await insert?.(client as TransactionClient)))
  })
  const { id } = order
  if (id === undefined) {
    const sale = { ...order, success_url: back.href, cancel_url: back.href }
    if (form.has('authorize'))
      sale.payment_intent_data = { ...sale.payment_intent_data, capture_method: 'manual' }
    return new URL(`/c/pay/${await openCheckout(desk.double, sale)}`, back)
  }
  const [row] = (await db.transaction((tx) => rows.read(tx, [id]))).values()
  if (row === undefined) throw new Error(`orders.rows has no row with the id "${id}".`)
  const flaw = flawOf(row)
  if (flaw !== null) throw new Error(`Order ${id} cannot be paid: ${flaw}.`)
  const tag = { ...(order.metadata as Record<string, string>), ...hookledger.orders.tag(row.id) }
  const session = (await payeeOf(desk, row)).createSession({
    amount: Number(row.total),
    currency: String(row.currency).toLowerCase(),
    description: `Order ${row.id}`,
    metadata: tag,
    paymentIntentMetadata: tag,
    manualCapture: form.has('authorize'),
    successUrl: back.href,
    cancelUrl: back.href,
  })
  return new URL(`/c/pay/${session.id}`, back)
}

/** With `orders.accounts`, a row is paid on the account that it names. */
async function payeeOf(
  { double, hookledger, merchants }: Desk,
  { id, account }: AppRow,
): Promise<StripeVerbs> {
  const sources = [...partsOf(hookledger).config.sources.values()].filter(
    ({ source }) => source.provider === 'stripe',
  )
  if (sources.some((each) => account == null || each.account === account)) return double
  if (account == null)
    throw new Error(`Order ${id} cannot be paid here: its row names no merchant.`)
  if (sources.some(({ source }) => source.allowsAccount(account))) return double.forAccount(account)
  const merchant = await merchants?.open(account)
  if (merchant !== undefined) return merchant
  throw new Error(
    `Order ${id} cannot be paid here: "${account}" is neither an account that connect allows nor a merchant that find knows.`,
  )
}

/** One account's checkouts of orders, and PaymentIntents that the app created without a checkout. */
function paymentsOf(double: StripeVerbs, withSales: boolean) {
  const sessions = double.all('checkout.session')
  const ofSessions = sessions.flatMap(
    ({ id, created, amount_total: amount, currency, metadata, payment_intent: intent }) => {
      const tag =
        metadata?.[tagKey] ?? double.find('payment_intent', intent as string)?.metadata[tagKey]
      return tag === undefined && !withSales
        ? []
        : { id, created, amount, currency: currency!, tag }
    },
  )
  const taken = new Set(sessions.map((session) => session.payment_intent))
  // One without a tag is listed too, because `idOf` may find its order. An invoice's is not the app's own.
  const ofIntents = double
    .all('payment_intent')
    .filter(({ id, payment_details: details }) => !taken.has(id) && !details?.order_reference)
    .map((intent) => ({ ...intent, tag: intent.metadata[tagKey] }))
  return [...ofSessions, ...ofIntents]
}

function latestPayments(double: StripeDouble, withSales: boolean) {
  return double
    .accounts()
    .flatMap((account) => paymentsOf(double.forAccount(account), withSales))
    .sort((a, b) => a.created - b.created)
    .slice(-20)
    .reverse()
    .map(({ tag, ...payment }) => ({
      ...payment,
      order: tag?.slice(tag.indexOf(':') + 1) ?? (withSales ? payment.id : undefined),
    }))
}

async function payments({ double, hookledger, rows }: Desk): Promise<Markup> {
  const latest = latestPayments(double, rows.derives)
  if (latest.length === 0)
    return html`<p>None yet. The PaymentIntents that your app creates appear here too.</p>`
  const ids = latest.flatMap(({ order }) => order ?? [])
  const db = partsOf(hookledger).database()
  const own = await db.transaction((tx) => rows.read(tx, ids))
  const ledger = await db.query<{ id: string; state: string; calls: string | null }>({
    text: `select order_id as id, state, (select string_agg(destination || ': ' || p.state, ', ')
        from ${db.schema}outbox_operations p where p.order_id = o.order_id) as calls
      from ${db.schema}orders o where order_id = any ($1)`,
    values: [ids],
  })
  const lines = latest.map(({ id, order, amount, currency }) => {
    const { state = order === id ? 'no order' : 'unpaid', calls } =
      ledger.find((each) => each.id === order) ?? {}
    const status = statusText(
      (id.startsWith('pi_') ? paymentState : checkoutState)(double.ownerOf(id), id),
    )
    const row = order && (own.get(order)?.state ?? (order === id ? 'not needed' : 'missing'))
    // `orders.rows` says `closed` for a refunded row and a canceled one alike.
    const isReturned = row === 'closed' && (state === 'refunded' || state === 'lost')
    return html`<tr>
      <td data-label="Payment">
        <a href="/c/pay/${id}"
          >${order === undefined ? 'No tag' : order === id ? `Sale …${id.slice(-6)}` : `Order ${order}`}</a
        >
      </td>
      <td data-label="Amount">${amountText(amount, currency)}</td>
      <td data-label="At Stripe">${status}</td>
      <td data-label="Ledger">${order && state}</td>
      <td data-label="Your row">${isReturned ? `${state} (closed)` : row}</td>
      <td data-label="Calls">${calls ?? 'none'}</td>
    </tr>`
  })
  return html`<p>
      Open a payment to pay, capture, refund or dispute it. Reload to follow a pending call.
    </p>
    <table>
      <tr>
        <th>Payment</th>
        <th>Amount</th>
        <th>At Stripe</th>
        <th>Ledger</th>
        <th>Your row</th>
        <th style="text-align: right">Calls</th>
      </tr>
      ${lines}
    </table>`
}
