/** The simulated Stripe's home page under `dev`: buy from the catalogue and see what a subject gets. */
import { setTimeout as sleep } from 'node:timers/promises'
import { html } from 'hono/html'
import type Stripe from 'stripe'
import { billingOf } from '../../billing/calls/sellers.ts'
import { unlimited } from '../../billing/rules/catalogue.ts'
import { meterNames } from '../../billing/rules/usage/terms.ts'
import { partsOf, type Hookledger } from '../../hookledger.ts'
import { checkoutList } from '../../testing/simulators/stripe/pages/hosted-pages.ts'
import { dateText, priceText } from '../../testing/simulators/stripe/pages/page-text.ts'
import type { SharedClock } from '../../testing/simulators/stripe/clocks/shared-clock.ts'
import type { Markup, PageResult } from '../../testing/simulators/stripe/pages/page-frame.ts'
import type { StripeDouble } from '../../testing/simulators/stripe/stripe-double.ts'
import { isWorkedOff } from './worked-off.ts'

/** What the page sells. */
export interface Store {
  readonly hookledger: Hookledger
  readonly source: string
  readonly clock: SharedClock
  /** By product name. */
  readonly prices: ReadonlyMap<string, Stripe.Price>
}

/** Renders the page, or starts the checkout or moves the clock as its form requests. */
export async function storefront(
  double: StripeDouble,
  store: Store,
  url: URL,
  form: URLSearchParams | null,
): Promise<PageResult> {
  const { hookledger, source, prices, clock } = store
  const { billing } = hookledger
  const subject = (form ?? url.searchParams).get('subject') || 'user:1'
  if (form !== null) {
    const here = `${url.origin}/?subject=${encodeURIComponent(subject)}`
    if (form.has('days')) await advance(double, store, Number(form.get('days')))
    const product = form.get('product')
    if (product === null) return new URL(here)
    const quantity = Number(form.get('quantity') || 1)
    const purchase = { subject, product, quantity, source, successUrl: here, cancelUrl: here }
    return new URL((await billing.checkout(purchase)).url)
  }
  const isCurrent = await caughtUp(double, hookledger)
  const overview = await billing.overview(subject)
  const tag = billing.tag(subject).hookledger
  const access = overview.entitlements.map(({ entitlement, quantity }) =>
    quantity === 1
      ? entitlement
      : `${quantity >= unlimited ? 'unlimited' : quantity} × ${entitlement}`,
  )
  const credits = Object.entries(overview.balances).map(
    ([credit, balance]) => `${balance} ${credit}`,
  )
  const rows = [...prices].map(
    ([name, price]) =>
      html`<tr>
        <th>${name}</th>
        <td>${priceText(price)}</td>
        <td><button name="product" value="${name}">Buy ${name}</button></td>
      </tr>`,
  )
  const body = html`<form method="post">
      <label>Subject <input name="subject" value="${subject}" /></label><button>Show</button>
      <label>Quantity <input name="quantity" type="number" min="1" max="999" value="1" /></label>
      <table>
        ${rows}
      </table>
    </form>
    <p>
      To change a price or whether it recurs, export <code>simulatedPrices</code> from your
      configuration.
    </p>
    ${clockForm(clock, subject)}
    <h2>What ${subject} has</h2>
    ${!isCurrent && html`<p role="alert">Some events are not processed yet. Reload, or run <code>hookledger status</code>.</p>`}
    <p>Access: ${access.join(', ') || 'none'}</p>
    <p>Credits: ${credits.join(', ') || 'none'}</p>
    <details>
      <summary>billing.overview()</summary>
      <pre>${JSON.stringify(overview, null, 2)}</pre>
    </details>
    ${partsOf(hookledger).config.orders && html`<p><a href="/orders">Pay an order from your own table</a></p>`}
    <h2>Checkouts</h2>
    ${checkoutList(double, ({ metadata }) => metadata?.['hookledger'] === tag)}`
  return { title: 'Your catalogue', body }
}

function clockForm(clock: SharedClock, subject: string): Markup {
  return html`<h2>Today is ${dateText(clock.now() / 1000)}</h2>
    <form method="post">
      <input type="hidden" name="subject" value="${subject}" />
      <label>Days <input name="days" type="number" min="1" max="3660" value="31" required /></label>
      <button>Advance the clock</button>
    </form>
    <p>
      Trials end, subscriptions renew and credits expire. This database's clock cannot go back.
    </p>`
}

function advance(double: StripeDouble, store: Store, days: number): Promise<void> {
  const { hookledger, clock } = store
  const stopped = (cause: string): Error =>
    new Error(
      `The clock stopped on ${dateText(clock.now() / 1000)}, because ${cause}, and run "hookledger status".`,
    )
  const settle = async (): Promise<void> => {
    if (!(await caughtUp(double, hookledger, 600)))
      throw stopped('some events are not processed. Check that their receiver is running')
    if (!(await within(600, () => isUsageSent(store))))
      throw stopped('some usage is not sent. Check that a worker is running')
  }
  return clock.advance({ stripe: double, db: partsOf(hookledger).database(), settle }, days)
}

/** Usage that is still due when the clock passes its period's end would miss the invoice. */
async function isUsageSent({ hookledger, source }: Store): Promise<boolean> {
  const parts = partsOf(hookledger)
  if (meterNames(billingOf(parts.config).catalogue, source).length === 0) return true
  const db = parts.database()
  const s = db.schema
  const unsent = await db.query({
    text: `select from ${s}usage_periods p where source = $1 and (
      exists (select from ${s}usage_due where period_id = p.period_id and due_at <= ${s}billing_time())
      or exists (select from ${s}usage_sends where period_id = p.period_id and state in ('pending', 'sending', 'uncertain')))`,
    values: [source],
  })
  return unsent.length === 0
}

/** Waits a few seconds for the events of the last click, so that the page shows their result. */
export function caughtUp(
  double: StripeDouble,
  hookledger: Hookledger,
  attempts = 50,
): Promise<boolean> {
  const db = partsOf(hookledger).database()
  return within(attempts, async () => double.unacknowledged().length === 0 && isWorkedOff(db))
}

async function within(attempts: number, isDone: () => Promise<boolean>): Promise<boolean> {
  for (let attempt = 0; attempt < attempts; attempt++) {
    if (await isDone()) return true
    await sleep(100)
  }
  return false
}
