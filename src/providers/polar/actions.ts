/**
 * Changes and cancellations on Polar. Its catalogue ids are products, so a plan's price is one too.
 *
 * A subscription that is set to cancel changes only with `resume`. Only seat-based and unit-based
 * prices have a quantity. These are refused: a change that would end a trial without `endTrial`, a
 * change from seats or units to a product without them, and a scheduled change to a product with
 * them. Polar always prorates, so a downgrade in a refunded period is refused as `unpaid`. It takes
 * refund amounts without tax, so a partial refund can differ by rounding.
 *
 * With `endTrial`, Polar charges in the background, so the result is `done` even if the card then
 * fails. A change from a flat price to seats or units starts at the new price's minimum.
 */
import * as z from 'zod'
import type { BillingOutlook } from '../../billing/rules/account/statements.ts'
import type { BillingActions, Change, Command, CurrentBill } from '../../billing/rules/actions.ts'
import type {
  CurrentDiscount,
  CurrentPrice,
  CurrentSubscription,
} from '../../billing/rules/actions.ts'
import { actionFailure } from '../shared/seller/action-failure.ts'
import { presentBills, withReturns } from '../shared/seller/bills.ts'
import { allPages, type Json } from '../shared/seller/newest-first.ts'
import { orMissing, path, type RestApi } from '../shared/seller/rest-api.ts'
import {
  id,
  intervalUnit,
  lengthOf,
  optional,
  periodFrom,
  read,
  time,
} from '../shared/seller/translate.ts'
import { Vocabulary } from '../shared/payments/vocabulary.ts'
import { fetchFailure, returnsOf, statuses } from './events.ts'
import { isPaidRenewal, ordersOf, pages } from './lists.ts'
import { costIn, intervalIn, price, recurrence } from './prices.ts'
import { polarRefunds, type Sold } from './refunds.ts'
import { countsOf } from './seats.ts'
import { unitsOf } from './usage.ts'

const product = recurrence.extend({
  name: optional(z.string()),
  prices: z.array(price),
  trial_interval: optional(intervalUnit),
  trial_interval_count: optional(z.int()),
})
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
  currency: optional(z.string()),
  discount_id: optional(id),
  discount: optional(z.object({ duration: optional(z.string()) })),
  modified_at: optional(time),
  current_period_start: optional(time),
  current_period_end: optional(time),
  current_meter_period_end: optional(time),
  trial_start: optional(time),
  cancel_at_period_end: optional(z.boolean()),
  pause_at_period_end: optional(z.boolean()),
  resumes_at: optional(time),
  pending_update: optional(counted),
})
const orders = z.array(
  z.object({
    id,
    status: z.string(),
    billing_reason: z.string(),
    created_at: optional(time),
    total_amount: z.int(),
    applied_balance_amount: optional(z.int()),
    product_id: optional(id),
    items: z.array(
      z.object({
        label: optional(z.string()),
        amount: optional(z.int()),
        proration: z.boolean(),
        start_timestamp: optional(time),
      }),
    ),
    next_payment_attempt_at: optional(time),
  }),
)

type Current = CurrentSubscription<{
  /** The field that holds the quantity, if the product has one. */
  readonly field: 'seats' | 'units' | undefined
  readonly trialStart: string | undefined
  readonly discount: CurrentDiscount | undefined
  readonly changedAt: string | undefined
}>

/** A change may wait this long before it is sent. */
const longestWaitMs = 3_600_000

/** A discount's products limit only its redemption, so it follows the subscription to any product. */
function discountOf(of: z.infer<typeof subscription>): CurrentDiscount | undefined {
  if (of.discount_id === undefined) return undefined
  // Polar removes a used-up discount when a cycle starts, and these two can start before the period's end.
  const mayCycle = of.status === 'trialing' || of.current_meter_period_end !== undefined
  return { coupon: of.discount_id, isOnce: mayCycle && of.discount?.duration !== 'forever' }
}

function bodyOf({ plan, status, raw }: Current, command: Command): Json {
  if (command.kind === 'resume') return { cancel_at_period_end: false }
  if (command.kind === 'cancel')
    return command.when === 'now' ? { revoke: true } : { cancel_at_period_end: true }
  const { to, when, prorate } = command
  const proration_behavior = when !== 'now' ? 'next_period' : prorate ? 'prorate' : 'invoice'
  const trial = command.endTrial && status === 'trialing' ? { trial_end: 'now' } : undefined
  if (to.price !== plan.price) return { product_id: to.price, proration_behavior, ...trial }
  if (to.quantity !== plan.quantity)
    return { [raw.field ?? 'seats']: to.quantity, proration_behavior }
  return trial ?? { pending_update: null }
}

/** Polar replaces a trial with the new product's own, counted from the same start. Without one, it charges at once. */
function trialEnd(
  { status, plan, raw }: Current,
  { when, to }: Change,
  price?: CurrentPrice,
): string | undefined {
  if (status !== 'trialing' || when !== 'now' || to.price === plan.price) return undefined
  const trial = price?.raw as Current['interval']
  if (trial === undefined || raw.trialStart === undefined) return new Date().toISOString()
  return periodFrom(raw.trialStart, trial).end
}

function endsTrial(current: Current, change: Change, price?: CurrentPrice): boolean {
  const end = trialEnd(current, change, price)
  return end !== undefined && Date.parse(end) < Date.now() + longestWaitMs
}

function cannotChange(current: Current, change: Change, price?: CurrentPrice): string | undefined {
  const { plan, ends, status, raw } = current
  const { to, endTrial } = change
  if (status === 'unpaid') return 'the trial has ended: have the buyer pay in billing.portal'
  if (ends !== 'never') return 'Polar cannot change a canceled subscription: pass resume: true'
  if (to.price === plan.price) {
    if (to.quantity === plan.quantity) return undefined
    if (!raw.field) return 'the Polar product has no seat-based or unit-based price: add one'
    return endTrial && status === 'trialing'
      ? 'Polar cannot change the quantity and end the trial at once: make two changes'
      : undefined
  }
  // A subscription without seats or units gets the new product's minimum.
  const quantity = raw.field ? plan.quantity : (price?.minQuantity ?? 1)
  return to.quantity === quantity
    ? undefined
    : `Polar cannot change the product and the quantity at once, and would set the quantity ${quantity}: make two changes`
}

function billOf(order: z.infer<typeof orders>[number], isOverdue: boolean): CurrentBill[] {
  const willRetry = order.status === 'pending' && order.next_payment_attempt_at !== undefined
  const status = new Vocabulary().meaning<CurrentBill['status'] | null>('status', order.status, {
    draft: null,
    pending: isOverdue || willRetry ? 'failed' : 'processing',
    paid: 'paid',
    partially_refunded: 'paid',
    refunded: 'paid',
    void: 'waived',
  })
  if (status === null) return []
  const reason = /^subscription_(create|cycle)$/.test(order.billing_reason) ? 'period' : 'change'
  const used = order.items.filter(({ label }) => unitsOf(label) !== undefined)
  const units = used.reduce((sum, { label }) => sum + (unitsOf(label) ?? 0), 0)
  const amount = used.reduce((sum, each) => sum + (each.amount ?? 0), 0)
  return [
    {
      id: order.id,
      reason,
      status: status ?? 'failed',
      createdAt: order.created_at,
      total: order.total_amount,
      due: Math.max(0, order.total_amount + (order.applied_balance_amount ?? 0)),
      willRetry,
      isStopped: order.status === 'void',
      ...(used.length > 0 && { usage: { units, amount } }),
    },
  ]
}

async function bills(
  api: RestApi,
  { id, status }: Current,
  needsReturns: boolean,
): Promise<CurrentBill[]> {
  const all = await ordersOf(api, id, isPaidRenewal)
  const present = presentBills(read(orders, all).flatMap((o) => billOf(o, status === 'past_due')))
    // A lapsed trial has no paid time left, and Polar can only revoke it.
    .filter((bill) => status !== 'unpaid' || bill.status !== 'paid')
  const order_id = present.flatMap((bill) => (bill.total > 0 ? bill.id : []))
  if (!needsReturns || order_id.length === 0) return present
  const list = (kind: string): Promise<Json[]> => allPages(api, pages(kind, { order_id }))
  const returned = returnsOf({ refunds: await list('refund'), disputes: await list('dispute') })
  return present.map((bill) => withReturns(bill, returned))
}

/**
 * The portal defers a proration by default, and the API does not list it. A plan that differs from its
 * last order shows it. The change happened at the subscription's last update at the latest.
 */
async function deferredInPortal(api: RestApi, current: Current): Promise<number[]> {
  const { id: subscription_id, plan, periodStart: start = '', periodEnd: end = '', raw } = current
  const billsPlan = (each: Json): boolean => each['billing_reason'] !== 'subscription_meter_cycle'
  const last = read(orders, await ordersOf(api, subscription_id, billsPlan)).find(billsPlan)
  const [count = 1] = (raw.field && last ? last.items : [])
    .toSorted((a, b) => String(b.start_timestamp).localeCompare(String(a.start_timestamp)))
    .flatMap((each) => countsOf(each)?.to ?? [])
  const billed = last?.product_id
  // A discount can make a change of seats free.
  if (
    billed === undefined ||
    (billed === plan.price && (count === plan.quantity || raw.discount !== undefined))
  )
    return []
  const costOf = async (id: string, quantity: number): Promise<number> =>
    (await polarActions.price(api, id, true, current.currency))?.costOf?.(quantity) ?? NaN
  const added = (await costOf(plan.price, plan.quantity)) - (await costOf(billed, count))
  const share = lengthOf({ start: raw.changedAt ?? '', end }) / lengthOf({ start, end })
  return share > 0 && added > 0 ? [added * share] : []
}

/** The actions of every Polar source. A cancellation withdraws a scheduled pause by itself. */
export const polarActions: BillingActions<RestApi, Current['raw'], Sold> = {
  permissions: ['refunds:write', 'subscriptions:write'],
  supports: ['dropChange', 'endNow', 'endTrial', 'next_invoice'],
  resumes: 'before',
  async price(api, id, _, currency) {
    const found = read(optional(product), await orMissing(api.get(path`/v1/products/${id}`)))
    const cost = found && costIn(found.prices, currency)
    if (found === undefined || cost === undefined) return null
    const { trial_interval: unit, trial_interval_count: count } = found
    return {
      ...{ id, ...cost, interval: intervalIn(found), name: found.name },
      raw: unit && count ? { unit, count } : undefined,
    }
  },
  async subscription(api, id) {
    const current = read(subscription, await api.get(path`/v1/subscriptions/${id}`))
    const { product_id: price, seats, units, status, pending_update: next } = current
    const quantity = seats ?? units ?? 1
    // Polar counts an unpaid subscription as revoked, and refuses every update of it.
    const isOver = ['canceled', 'incomplete_expired', 'unpaid'].includes(status)
    return {
      id,
      customer: current.customer_id,
      plan: { price, quantity },
      ids: [price],
      currency: current.currency,
      itemCount: 1,
      interval: intervalIn(current),
      status: new Vocabulary().meaning('status', status, statuses) ?? { unknown: status },
      periodStart: current.current_period_start,
      periodEnd: current.current_period_end,
      ends: isOver ? 'ended' : current.cancel_at_period_end ? 'period_end' : 'never',
      hasScheduledPause: current.pause_at_period_end,
      resumesAt: current.resumes_at,
      scheduled: next && {
        price: next.product_id ?? price,
        quantity: next.seats ?? next.units ?? quantity,
      },
      raw: {
        field: seats !== undefined ? 'seats' : units !== undefined ? 'units' : undefined,
        trialStart: current.trial_start,
        discount: discountOf(current),
        changedAt: current.modified_at,
      },
    }
  },
  bills,
  deferredInPortal,
  discounts: async (_, { raw }) => (raw.discount ? [raw.discount] : []),
  prepare: (api, { id }) => api.patch(path`/v1/subscriptions/${id}`, { pending_update: null }),
  cannotUpdate: (current, command, _, price) =>
    command.kind === 'change' ? cannotChange(current, command, price) : undefined,
  refuses: (current, change, price) =>
    !change.endTrial && endsTrial(current, change, price)
      ? "Polar would end the trial and charge at once, because the new product's own trial does not last: pass when: 'period_end', or endTrial: true"
      : undefined,
  defersUsage: true,
  forfeits({ status }, command) {
    if (command.kind !== 'cancel' || command.when !== 'now') return []
    // A revocation's order has only the usage, and only an active subscription gets one.
    return status === 'active' ? ['proration'] : ['usage', 'proration']
  },
  async update(api, current, command) {
    const { id, plan, scheduled } = current
    const patch = (body: Json): Promise<unknown> => api.patch(path`/v1/subscriptions/${id}`, body)
    const body = bodyOf(current, command)
    // Polar would merge a scheduled product with a scheduled quantity, and the later change must replace it.
    const kept = 'product_id' in body ? 'quantity' : 'price'
    if (body['proration_behavior'] === 'next_period' && scheduled && scheduled[kept] !== plan[kept])
      await patch({ pending_update: null })
    return patch(body)
  },
  ...polarRefunds,
  failureOf: actionFailure,
}

/** A subscription keeps the prices that its product had when it was bought. Polar has no preview in its public API. */
export const polarOutlook: BillingOutlook<RestApi, Current['raw']> = {
  failure: fetchFailure,
  trialEnd,
  async prices(api, { id, plan, interval, currency }) {
    const own = z.object({ prices: z.array(price) })
    const cost = costIn(read(own, await api.get(path`/v1/subscriptions/${id}`)).prices, currency)
    return cost === undefined ? [] : [{ id: plan.price, ...cost, interval }]
  },
}
