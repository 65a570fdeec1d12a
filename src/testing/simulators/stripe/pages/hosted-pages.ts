/** Local replacements for Stripe's checkout page, payment form, invoice page and customer portal. */
import { html } from 'hono/html'
import type Stripe from 'stripe'
import { missing } from '../api/api-error.ts'
import {
  actionLabels,
  checkoutState,
  intentActions,
  paymentState,
  possibleActions,
  runAction,
  type Actions,
  type CheckoutAction,
  type CheckoutState,
  type PaymentState,
} from '../checkout/checkout-actions.ts'
import type { Markup, PageResult } from './page-frame.ts'
import { amountText, priceText } from './page-text.ts'
import { invoicePage, portalPage, runPortalAction } from './portal-page.ts'
import { planId, sessionLines } from '../checkout/session-lines.ts'
import type { StripeVerbs } from '../verbs.ts'
import { defined } from '../api/parameter-readers.ts'
import { defaultShipping } from '../checkout/shipping.ts'

/** Matches the request targets that are pages rather than API calls. */
export const pagePath: RegExp = /^\/(?:c\/pay\/|p\/session\/|[bi]\/|\?|$)/

/** Renders the list of checkouts, a checkout, a PaymentIntent, an invoice or a portal session, or runs a page's action. */
export function hostedPage(
  stripe: StripeVerbs,
  url: URL,
  form: URLSearchParams | null,
): PageResult {
  const [, kind, ...rest] = url.pathname.split('/')
  const id = rest.at(-1) ?? ''
  if (kind === '') return { title: 'Checkouts', body: checkoutList(stripe, () => true) }
  if (kind === 'b') {
    const clientReferenceId = url.searchParams.get('client_reference_id') ?? undefined
    const customerEmail = url.searchParams.get('prefilled_email') ?? undefined
    const session = stripe.openPaymentLink(id, defined({ clientReferenceId, customerEmail }))
    return new URL(`/c/pay/${session.id}`, url)
  }
  if (kind === 'i') {
    const invoice = stripe.find('invoice', id)
    if (!invoice) throw missing('invoice', id, 'id')
    if (form === null) return { title: `Invoice ${invoice.number}`, body: invoicePage(invoice) }
    stripe.payInvoice(id)
    return url
  }
  if (kind === 'p') {
    const portal = stripe.find('billing_portal.session', id)
    if (!portal) throw missing('portal session', id, 'id')
    if (form !== null) {
      runPortalAction(stripe, portal.customer, form)
      return url
    }
    const list = checkoutList(stripe, ({ customer }) => customer === portal.customer)
    return {
      title: 'Customer portal',
      body: html`${portalPage(stripe, portal.customer)}
        <h2>Checkouts</h2>
        ${list}${backLink(webUrl(portal.return_url, id))}`,
    }
  }
  const state = id.startsWith('pi_') ? undefined : checkoutState(stripe, id)
  const isDeclined = url.searchParams.has('declined')
  if (form === null)
    return state
      ? { title: 'Checkout', body: checkoutPage(stripe, state, isDeclined) }
      : { title: 'Payment', body: intentPage(stripe, id, isDeclined) }
  const action = form.get('action') ?? ''
  const amount = form.get('amount')
  const shipping = [...form].flatMap(([name, value]) =>
    name.startsWith('shipping_') ? [[name.slice(9), value] as const] : [],
  )
  runAction(stripe, id, action, {
    shipping: shipping.length > 0 ? Object.fromEntries(shipping) : undefined,
    email: form.get('email') || undefined,
    amount: amount ? Number(amount) : undefined,
  })
  url.search = action === 'decline' ? 'declined' : ''
  return (action === 'pay' && webUrl(state?.session.success_url ?? null, id)) || url
}

/** The latest 20 matching checkouts, each with a link to its page. */
export function checkoutList(
  stripe: StripeVerbs,
  matches: (session: Stripe.Checkout.Session) => boolean,
): Markup {
  const sessions = stripe.all('checkout.session').filter(matches).slice(-20).reverse()
  if (sessions.length === 0) return html`<p>No checkouts yet.</p>`
  const rows = sessions.map(
    ({ id, metadata }) =>
      html`<tr>
        <td><a href="/c/pay/${id}">${sessionLines(stripe, id)?.map(lineText).join(', ')}</a></td>
        <td>${metadata?.['hookledger']}</td>
        <td>${statusText(checkoutState(stripe, id))}</td>
      </tr>`,
  )
  return html`<p>Open a checkout to refund, dispute, renew or cancel it.</p>
    <table>
      ${rows}
    </table>`
}

function checkoutPage(stripe: StripeVerbs, state: CheckoutState, declined: boolean): Markup {
  const { id, status, amount_total, currency, cancel_url, success_url, customer, customer_email } =
    state.session
  const email = customer_email ?? stripe.find('customer', customer as string)?.email
  const trialDays = stripe.find('session_plan', planId(id))?.subscription?.trialDays
  const actions = possibleActions(stripe, state)
  const lines = sessionLines(stripe, id)?.map(
    (line) =>
      html`<tr>
        <td>${lineText(line)}</td>
        <td>${line.price && priceText(line.price)}</td>
      </tr>`,
  )
  return html`<table>
      ${lines}
      <tr>
        <th>Total</th>
        <td>${amountText(amount_total, currency!)}</td>
      </tr>
    </table>
    ${trialDays && html`<p>Free trial of ${trialDays} days. The first payment is due when it ends.</p>`}
    <p role="status">${statusText(state)}</p>
    ${status === 'expired' && html`<p>This checkout has expired, and nothing was charged. Start a new one in the app.</p>`}
    ${actionForm(id, actions, declined, email, actionLabels.pay, defaultShipping(state.session))}
    ${backLink(webUrl(status === 'complete' ? success_url : cancel_url, id))}`
}

/** It replaces the app's own payment form, which would need Stripe.js. */
function intentPage(stripe: StripeVerbs, id: string, declined: boolean): Markup {
  const [actions, state] = [intentActions(stripe, id), paymentState(stripe, id)]
  const { amount, currency, capture_method: method, receipt_email: email } = state.intent!
  const payLabel = method === 'manual' ? 'Authorize' : 'Pay'
  return html`<p><code>${id}</code>: ${amountText(amount, currency)}</p>
    <p role="status">${statusText(state)}</p>
    ${actionForm(id, actions, declined, email, payLabel)}`
}

function actionForm(
  id: string,
  actions: Actions,
  declined: boolean,
  email: string | null | undefined,
  payLabel: string,
  shipping: Record<string, string> = {},
): Markup {
  const buttons = (Object.keys(actions) as CheckoutAction[]).map(
    (name) =>
      html`<button name="action" value="${name}">
        ${name === 'pay' ? payLabel : actionLabels[name]}
      </button>`,
  )
  const address = Object.entries(shipping).map(
    ([name, value]) =>
      html`<p>
        <label
          >Shipping ${name.replace('_', ' ')} <input name="shipping_${name}" value="${value}"
        /></label>
      </p>`,
  )
  return html`${declined && actions.pay && html`<p role="alert">Your card was declined. You can try again.</p>`}
    <form method="post" action="/c/pay/${id}">
      ${
        actions.pay &&
        html`<p>
          <label
            >Email
            <input name="email" type="email" value="${email}" placeholder="buyer@example.com"
          /></label>
        </p>`
      }
      ${
        (actions.refund || actions.capture) &&
        html`<p>
          <label
            >Amount in minor units
            <input name="amount" type="number" min="1" placeholder="All that is left"
          /></label>
        </p>`
      }
      ${actions.pay && address} ${buttons}
    </form>`
}

export function statusText({
  session,
  subscription,
  intent,
  charge,
  dispute,
}: PaymentState & Partial<CheckoutState>): string {
  if (session?.status === 'expired') return 'Expired'
  const isPaid = session ? session.payment_status !== 'unpaid' : intent?.status === 'succeeded'
  const unpaid = { requires_capture: 'Authorized', canceled: 'Canceled' }[intent?.status as string]
  return [
    isPaid ? 'Paid' : (unpaid ?? 'Not paid'),
    subscription && `subscription ${subscription.status}`,
    charge?.amount_refunded && `${amountText(charge.amount_refunded, charge.currency)} refunded`,
    dispute && `dispute ${dispute.status}`,
  ]
    .filter(Boolean)
    .join(', ')
    .replaceAll('_', ' ')
}

function lineText({ quantity, description, price }: Stripe.LineItem): string {
  const count = price?.recurring?.usage_type === 'metered' ? '' : `${quantity} × `
  return `${count}${description ?? 'item'}`
}

function webUrl(template: string | null, id: string): URL | undefined {
  const text = template?.replaceAll('{CHECKOUT_SESSION_ID}', id) ?? ''
  return /^https?:/i.test(text) && URL.canParse(text) ? new URL(text) : undefined
}

function backLink(url: URL | undefined): Markup | undefined {
  return url && html`<p><a href="${url.href}">Back to the app</a></p>`
}
