/** Chooses the card, the tax settings and the currency of a one-off invoice. */
import type Stripe from 'stripe'
import { idOf } from '../../../workflow/resolution.ts'
import { unlessMissing } from '../subscription/pages.ts'

type Settings = Pick<
  Stripe.InvoiceCreateParams,
  'default_payment_method' | 'default_source' | 'automatic_tax' | 'default_tax_rates' | 'currency'
>
type Card = Pick<Settings, 'default_payment_method' | 'default_source'>

const running: readonly string[] = ['active', 'trialing', 'past_due']

/** Tax and currency are those of the customer's latest checkout, or else of a subscription. Undefined without a card. */
export async function invoiceSettings(api: Stripe, id: string): Promise<Settings | undefined> {
  const customer = await unlessMissing(api.customers.retrieve(id))
  if (customer === null || customer.deleted === true) return undefined
  const [subscriptions, { data: sessions }] = await Promise.all([
    api.subscriptions
      .list({ customer: id, limit: 100 })
      .then(({ data }) => data.filter(({ status }) => running.includes(status))),
    api.checkout.sessions.list({
      customer: id,
      status: 'complete',
      limit: 100,
      expand: ['data.payment_intent'],
    }),
  ])
  const card =
    [{ ...customer, ...customer.invoice_settings }, ...subscriptions].map(cardOf).find(Boolean) ??
    (await savedAtCheckout(api, id, sessions))
  if (card === undefined) return undefined
  const latest = sessions.find(({ mode }) => mode !== 'setup') ?? subscriptions[0]
  const rates = subscriptions[0]?.default_tax_rates?.map((rate) => rate.id) ?? []
  return {
    ...card,
    ...(latest?.currency && { currency: latest.currency }),
    ...(latest?.automatic_tax.enabled === true
      ? { automatic_tax: { enabled: true } }
      : rates.length > 0 && { default_tax_rates: rates }),
  }
}

function cardOf(
  holder: Pick<Stripe.Subscription, 'default_payment_method' | 'default_source'>,
): Card | undefined {
  const method = idOf(holder.default_payment_method)
  if (method !== null) return { default_payment_method: method }
  const source = idOf(holder.default_source)
  return source === null ? undefined : { default_source: source }
}

/** The newest card that a checkout saved, unless the buyer has removed it since. */
async function savedAtCheckout(
  api: Stripe,
  customer: string,
  sessions: readonly Stripe.Checkout.Session[],
): Promise<Card | undefined> {
  const saved = sessions
    .map((session) => session.payment_intent as Stripe.PaymentIntent | null)
    .flatMap((intent) =>
      intent?.setup_future_usage === 'off_session' ? (idOf(intent.payment_method) ?? []) : [],
    )
  if (saved.length === 0) return undefined
  const { data: attached } = await api.customers.listPaymentMethods(customer, { limit: 100 })
  const method = saved.find((each) => attached.some(({ id }) => id === each))
  return method === undefined ? undefined : { default_payment_method: method }
}
