/** Changes, cancellations and refunds on Lemon Squeezy. A plan's price is a variant. */
import * as z from 'zod'
import type { BillingActions, CurrentSubscription, RecordName } from '../../billing/actions.ts'
import { actionFailure } from '../seller/action-failure.ts'
import type { Json } from '../seller/newest-first.ts'
import { orMissing, path, type RestApi } from '../seller/rest-api.ts'
import { id, optional, read, time } from '../seller/translate.ts'
import { get, pages, paymentStatuses } from './lists.ts'
import { cents, planOf, resource } from './plans.ts'

const subscription = resource(
  z.object({
    status: z.string(),
    customer_id: id,
    product_id: id,
    variant_id: id,
    payment_processor: optional(z.string()),
    renews_at: optional(time),
    first_subscription_item: optional(
      z.object({ id, price_id: id, quantity: z.int(), is_usage_based: optional(z.boolean()) }),
    ),
  }),
)
const invoice = resource(
  z.object({ status: z.string(), billing_reason: z.string(), subscription_id: id }),
)
const payment = resource(
  z.object({ status: z.string(), total: cents, refunded_amount: optional(cents) }),
)
const portal = resource(z.object({ urls: z.object({ update_payment_method: z.string() }) }))

/** A subscription has no item during a trial. */
type Current = CurrentSubscription<{ readonly item?: string; readonly isPayPal: boolean }>

const body = (type: string, id: string, attributes: Json): Json => ({
  data: { type, id, attributes },
})

/** Sales have a prefix, because ids are numbers per type. */
const numberOf = ({ id }: RecordName): string => id.replace(/^[a-z]+-/, '')

async function fetchSubscription(api: RestApi, id: string): Promise<Current> {
  const current = read(subscription, await get(api, 'subscription', id))
  const { status, variant_id: price, first_subscription_item: bought } = current
  const priced = bought && (await api.getOnce<Json>(path`/v1/prices/${bought.price_id}`))['data']
  const { ids, quantity, interval } = planOf(current, bought, priced).item
  const [newest] = (await pages('subscription-invoice', 'subscription_id', id)(api, undefined))
    .items
  const latest = read(optional(invoice), newest)
  const isChange = latest?.billing_reason === 'updated'
  const plan = { price, quantity }
  return {
    ...{ id, plan, ids, interval },
    customer: current.customer_id,
    itemCount: 1,
    // While a payment is retried, `renews_at` is the next attempt.
    periodEnd: status === 'past_due' ? undefined : current.renews_at,
    ends: status === 'expired' ? 'ended' : status === 'cancelled' ? 'period_end' : 'never',
    unpaid: isChange && latest.status === 'pending' ? { plan, invoice: latest.id } : undefined,
    raw: { ...(bought && { item: bought.id }), isPayPal: current.payment_processor === 'paypal' },
  }
}

/** The actions of every Lemon Squeezy source. */
export const lemonSqueezyActions: BillingActions<RestApi, Current['raw'], RecordName> = {
  async price(api, id) {
    const variant = id.startsWith('product:') ? null : await orMissing(get(api, 'variant', id))
    if (variant === null) return null
    const product_id = String(variant.attributes['product_id'])
    const { store_id } = (await get(api, 'product', product_id)).attributes
    const store = await api.getOnce<Json>(path`/v1/stores/${String(store_id)}`)
    const { currency } = read(resource(z.object({ currency: z.string() })), store['data'])
    const [newest] = (await pages('price', 'variant_id', id)(api, undefined)).items
    const { item, unitAmount, cost } = planOf({ variant_id: id, product_id }, undefined, newest)
    const amount = cost === 0 ? 0 : (unitAmount ?? null)
    return { id, amount, currency, interval: item.interval, isUsage: item.isUsage }
  },
  subscription: fetchSubscription,
  cannotUpdate({ plan, ends, raw }, command, hasCredits) {
    if (command.kind === 'cancel' && command.when === 'now')
      return "Lemon Squeezy cancels only at the period's end: omit when"
    if (command.kind === 'resume' && raw.isPayPal && ends !== 'never')
      return "Lemon Squeezy's API cannot resume a subscription that is paid with PayPal: use billing.portal"
    if (command.kind !== 'change') return undefined
    if (command.when === 'period_end')
      return "Lemon Squeezy cannot change a plan at the period's end: change it now"
    if (raw.isPayPal) return 'the buyer must confirm a change at PayPal: use billing.portal'
    if (hasCredits)
      return 'Lemon Squeezy does not say what share of the period it prorates, so the credits would be unknown: use billing.portal'
    if (command.to.quantity === plan.quantity) return undefined
    if (command.to.price !== plan.price)
      return 'Lemon Squeezy cannot change the product and the quantity at once: make two changes'
    return raw.item
      ? undefined
      : 'Lemon Squeezy cannot change the quantity during a trial: wait for its end'
  },
  update(api, { id, plan, raw }, command) {
    const patch = (type: string, of: string, attributes: Json): Promise<unknown> =>
      api.patch(path`/v1/${type}/${of}`, body(type, of, attributes))
    // An update of a subscription that is paid with PayPal succeeds, and changes nothing.
    if (command.kind === 'cancel' && raw.isPayPal) return api.delete(path`/v1/subscriptions/${id}`)
    if (command.kind !== 'change')
      return patch('subscriptions', id, { cancelled: command.kind === 'cancel' })
    const { price, quantity } = command.to
    const now = { invoice_immediately: true, disable_prorations: false }
    return price === plan.price
      ? patch('subscription-items', raw.item ?? '', { quantity, ...now })
      : patch('subscriptions', id, { variant_id: Number(price), ...now })
  },
  async payment(api, id) {
    const { status, subscription_id } = read(invoice, await get(api, 'subscription-invoice', id))
    if (status !== 'pending') return Object.hasOwn(paymentStatuses, status) ? 'paid' : 'void'
    const { urls } = read(portal, await get(api, 'subscription', subscription_id))
    return { url: urls.update_payment_method }
  },
  async sale(api, raw) {
    const paid = read(payment, await get(api, raw.record, numberOf(raw)))
    const { status, total, refunded_amount = 0 } = paid
    const rest = status === 'refunded' ? 0 : total - refunded_amount
    return { raw, rest, isDisputed: status === 'fraudulent' }
  },
  async refund(api, { raw }, { amount }) {
    const [type, id] = [`${raw.record}s`, numberOf(raw)]
    await api.post(path`/v1/${type}/${id}/refund`, body(type, id, { amount }))
    return raw
  },
  failureOf: actionFailure,
}
