/** Changes, cancellations and refunds on Polar. Its catalogue ids are products, so a plan's price is one too. */
import * as z from 'zod'
import type { BillingActions, Command, CurrentSubscription } from '../../billing/actions.ts'
import { actionFailure } from '../seller/action-failure.ts'
import { allPages, type Json } from '../seller/newest-first.ts'
import { orMissing, path, type RestApi } from '../seller/rest-api.ts'
import { id, intervalUnit, metadata, optional, read, time } from '../seller/translate.ts'
import { pages } from './lists.ts'

const recurrence = z.object({
  recurring_interval: optional(intervalUnit),
  recurring_interval_count: optional(z.int()),
})
const price = z.object({
  amount_type: z.string(),
  price_currency: optional(z.string()),
  price_amount: optional(z.int()),
  seat_tiers: optional(z.object({ tiers: z.array(z.object({ price_per_seat: z.int() })) })),
})
const product = recurrence.extend({ prices: z.array(price) })
const counted = z.object({
  product_id: optional(id),
  seats: optional(z.int()),
  units: optional(z.int()),
})
const subscription = recurrence.extend({
  ...counted.shape,
  product_id: id,
  status: z.string(),
  customer_id: id,
  current_period_end: optional(time),
  cancel_at_period_end: optional(z.boolean()),
  pending_update: optional(counted),
})
const order = z.object({ refundable_amount: z.int(), refundable_tax_amount: z.int() })
const refunds = z.array(
  z.object({ id, status: z.string(), amount: z.int(), tax_amount: z.int(), metadata }),
)

/** The field that holds the quantity, if the product has one. */
type Current = CurrentSubscription<'seats' | 'units' | undefined>
type Sold = { readonly id: string; readonly net: number }

function intervalOf(of: z.infer<typeof recurrence>): Current['interval'] {
  const { recurring_interval: unit, recurring_interval_count: count = 1 } = of
  return unit && { unit, count }
}

function bodyOf({ plan, raw: field = 'seats' }: Current, command: Command): Json {
  if (command.kind === 'resume') return { cancel_at_period_end: false }
  if (command.kind === 'cancel')
    return command.when === 'now' ? { revoke: true } : { cancel_at_period_end: true }
  const { to, when } = command
  const proration_behavior = when === 'now' ? 'invoice' : 'next_period'
  if (to.price !== plan.price) return { product_id: to.price, proration_behavior }
  if (to.quantity !== plan.quantity) return { [field]: to.quantity, proration_behavior }
  return { pending_update: null }
}

/** The actions of every Polar source. */
export const polarActions: BillingActions<RestApi, Current['raw'], Sold> = {
  permissions: ['refunds:write', 'subscriptions:write'],
  async price(api, id) {
    const found = read(optional(product), await orMissing(api.get(path`/v1/products/${id}`)))
    const currency = found?.prices[0]?.price_currency
    if (found === undefined || currency === undefined) return null
    const [base, another] = found.prices.filter(
      (each) => each.price_currency === currency && !each.amount_type.startsWith('metered_'),
    )
    const [tier, nextTier] = base?.seat_tiers?.tiers ?? []
    const flat = base?.amount_type === 'free' ? 0 : (base?.price_amount ?? tier?.price_per_seat)
    const amount = another === undefined && nextTier === undefined ? (flat ?? null) : null
    return { id, amount, currency, interval: intervalOf(found) }
  },
  async subscription(api, id) {
    const current = read(subscription, await api.get(path`/v1/subscriptions/${id}`))
    const { product_id: price, seats, units, status, pending_update: next } = current
    const quantity = seats ?? units ?? 1
    const isOver = status === 'canceled' || status === 'incomplete_expired'
    return {
      id,
      customer: current.customer_id,
      plan: { price, quantity },
      ids: [price],
      itemCount: 1,
      interval: intervalOf(current),
      periodEnd: current.current_period_end,
      ends: isOver ? 'ended' : current.cancel_at_period_end ? 'period_end' : 'never',
      scheduled: next && {
        price: next.product_id ?? price,
        quantity: next.seats ?? next.units ?? quantity,
      },
      raw: seats !== undefined ? 'seats' : units !== undefined ? 'units' : undefined,
    }
  },
  cannotUpdate({ plan, ends, scheduled, raw: field }, command) {
    if (command.kind !== 'change') return undefined
    if (ends !== 'never') return 'Polar cannot change a canceled subscription: resume it first'
    const kept = command.to.price === plan.price ? 'price' : 'quantity'
    if (command.when === 'period_end' && scheduled && scheduled[kept] !== plan[kept])
      return 'another change is scheduled: withdraw it first, with a change to the present product'
    if (command.to.quantity === plan.quantity) return undefined
    if (command.to.price !== plan.price)
      return 'Polar cannot change the product and the quantity at once: make two changes'
    return field ? undefined : 'the Polar product has no seat-based or unit-based price: add one'
  },
  update: (api, current, command) =>
    api.patch(path`/v1/subscriptions/${current.id}`, bodyOf(current, command)),
  async sale(api, { id }) {
    const list = (kind: string): Promise<Json[]> =>
      allPages(api, pages(kind, { order_id: id }), ['order_id', id])
    // In this order, a refund that succeeds in between counts twice and never not at all.
    const made = read(refunds, await list('refund'))
    const left = read(order, await api.get(path`/v1/orders/${id}`))
    const pending = made.filter(({ status }) => status === 'pending')
    const net = pending.reduce((rest, each) => rest - each.amount, left.refundable_amount)
    const tax = pending.reduce((rest, each) => rest - each.tax_amount, left.refundable_tax_amount)
    return {
      raw: { id, net },
      rest: net + tax,
      isDisputed: (await list('dispute')).some(({ status }) =>
        ['needs_response', 'under_review', 'lost'].includes(String(status)),
      ),
      refunds: made.map((each) => ({
        id: each.id,
        record: 'refund',
        operation: each.metadata['hookledger_operation'],
      })),
    }
  },
  async refund(api, { raw, rest }, { amount, operation }) {
    const made = await api.post('/v1/refunds/', {
      order_id: raw.id,
      reason: 'other',
      // Polar takes the amount without tax, and adds the tax's share.
      amount: Math.max(1, Math.round((amount / rest) * raw.net)),
      metadata: { hookledger_operation: operation },
    })
    return { ...read(z.object({ id }), made), record: 'refund' }
  },
  failureOf: actionFailure,
}
