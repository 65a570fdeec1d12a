/** A subscription and its invoices as actions need them. */
import type Stripe from 'stripe'
import type { CurrentBill, CurrentSubscription, Plan } from '../../../billing/actions.ts'
import { idOf } from '../../../workflow/resolution.ts'
import { idIn, recordIn, type Json } from '../records/json-fields.ts'
import { termsOf } from '../subscription/period.ts'
import { pausedCollection } from '../subscription/states.ts'
import { recentInvoices } from '../subscription/unpaid.ts'
import { creditNoteFacts, fetchCreditNotes } from './credit-notes.ts'
import { required } from './fields.ts'
import { fetchPayments, paymentFacts } from './invoice-payments.ts'
import { isMetered } from './line-amounts.ts'
import { fetchReturns, returnFacts } from './returns.ts'
import { readSchedule, unlessRefused, type Scheduling } from './schedules.ts'
import { statusOf } from './subscriptions.ts'

/** Stripe's own objects. */
export interface Subscribed extends Scheduling {
  readonly subscription: Stripe.Subscription
}

/** A subscription on Stripe. */
export type Current = CurrentSubscription<Subscribed>

/** What one unit costs. Null for tiers, packages and usage. */
export function amountOf(price: Stripe.Price): number | null {
  return isMetered({ ...price }) || price.transform_quantity ? null : price.unit_amount
}

/** Fetches the subscription, and its schedule and coupons if it has any. */
export async function currentSubscription(api: Stripe, id: string): Promise<Current> {
  const subscription = await api.subscriptions.retrieve(id)
  const { status, pending_update: pending } = subscription
  const { periodStart, periodEnd, endsAt, hasMoreItems, ...terms } = termsOf(subscription)
  const items = terms.items.map(({ ids, price = '', quantity, interval, isUsage, item }) => ({
    ...{ ids, price, quantity, interval, isUsage },
    amount: amountOf(item.price),
  }))
  const { ids, price, quantity, interval } = required(items[0], 'items')
  const invoice = idOf(subscription.latest_invoice)
  const isOver = status === 'canceled' || status === 'incomplete_expired'
  const end = endsAt === undefined ? 'never' : endsAt > (periodEnd ?? '') ? 'later' : 'period_end'
  const scheduling = await readSchedule(api, subscription)
  const scheduledItems = scheduling.next?.items.map(planOf)
  const coupons = await fetchCoupons(api, subscription)
  const awaited = (pending?.subscription_items ?? items).map(planOf)
  return {
    ...{ id, ids, interval, periodStart, periodEnd, endsAt, items, scheduledItems },
    raw: { subscription, ...scheduling },
    customer: idOf(subscription.customer) ?? undefined,
    plan: { price, quantity },
    itemCount: items.length + Number(hasMoreItems === true),
    status: statusOf(status),
    pause: pausedCollection(subscription) ?? undefined,
    ends: isOver ? 'ended' : end,
    scheduled: scheduledItems?.[0],
    coupons: coupons.attached,
    unpaid:
      pending && invoice !== null
        ? {
            plan: awaited[0] ?? { price, quantity },
            items: awaited,
            invoice,
            endsTrial: status === 'trialing' && pending.trial_end != null,
            coupons: coupons.pending,
          }
        : undefined,
    latestSale: invoice === null ? undefined : { id: invoice, record: 'invoice' },
  }
}

function planOf(item: { price: string | { id: string }; quantity?: number }): Plan {
  return { price: idOf(item.price) ?? '', quantity: item.quantity ?? 0 }
}

/** A key that may not read coupons must still be able to cancel. */
async function fetchCoupons(
  api: Stripe,
  { id, discounts, pending_update: pending }: Stripe.Subscription,
): Promise<{ readonly attached: string[]; readonly pending: string[] }> {
  const expand = [
    ...(discounts?.length ? ['discounts'] : []),
    ...(pending?.discounts?.length ? ['pending_update.discounts'] : []),
  ]
  const found =
    expand.length > 0 ? await unlessRefused(api.subscriptions.retrieve(id, { expand })) : undefined
  // Before 2025-09-30, a discount has its coupon itself.
  const couponsOf = (list: readonly unknown[] | null | undefined): string[] =>
    ((list ?? []) as Json[]).flatMap(
      (each) => idIn(recordIn(each, 'source') ?? each, 'coupon') ?? [],
    )
  return {
    attached: couponsOf(found?.discounts),
    pending: couponsOf(found?.pending_update?.discounts),
  }
}

/** The invoices back to the latest renewal, and older open ones. That of a pending update is no bill yet. */
export async function currentBills(
  api: Stripe,
  { id, raw: { subscription }, unpaid }: Current,
  withReturns: boolean,
): Promise<CurrentBill[]> {
  const bills: CurrentBill[] = []
  let isEarlier = false
  for (const invoice of await recentInvoices(api, id)) {
    if (invoice.id === unpaid?.invoice || (isEarlier && invoice.status !== 'open')) continue
    const isPeriod = /^subscription(_create|_cycle)?$/.test(invoice.billing_reason ?? '')
    const isSent = invoice.collection_method === 'send_invoice'
    const status = billStatus(invoice, subscription)
    bills.push({
      ...{ id: invoice.id, total: invoice.total, status, isSent, isEarlier },
      reason: isPeriod ? 'period' : 'change',
      willRetry:
        status === 'failed' &&
        invoice.status === 'open' &&
        !isSent &&
        invoice.auto_advance === true,
      ...(withReturns && status === 'paid' && invoice.total > 0 && (await returnsOf(api, invoice))),
    })
    isEarlier ||= isPeriod
  }
  return bills
}

function billStatus(
  invoice: Stripe.Invoice,
  { status }: Stripe.Subscription,
): CurrentBill['status'] {
  const isLate = status === 'past_due' || status === 'unpaid'
  const isFirst = invoice.billing_reason === 'subscription_create'
  const wasAttempted = invoice.attempt_count > 0 || (isFirst && invoice.attempted)
  if (invoice.status === 'paid') return 'paid'
  if (invoice.status === 'draft') return invoice.auto_advance === true ? 'pending' : 'waived'
  // When a first bank debit fails, Stripe voids the invoice and leaves the subscription active.
  if (invoice.status !== 'open') return isFirst && wasAttempted ? 'failed' : 'waived'
  if (invoice.collection_method === 'send_invoice') return isLate ? 'failed' : 'pending'
  if (!wasAttempted) return 'pending'
  // A debit that is still processing is an attempt too, and has no retry planned.
  return isLate || (!isFirst && invoice.next_payment_attempt != null) ? 'failed' : 'processing'
}

async function returnsOf(
  api: Stripe,
  invoice: Stripe.Invoice,
): Promise<Pick<CurrentBill, 'returned' | 'isDisputed'>> {
  const payments = await fetchPayments(api, { ...invoice })
  const ids = payments.flatMap((each) => paymentFacts([each]).payment?.id ?? [])
  const { refunds = [], disputes = [] } = returnFacts(await fetchReturns(api, ids))
  const { refunds: noted = [] } = creditNoteFacts(await fetchCreditNotes(api, { ...invoice }))
  const returned = [...refunds, ...noted.filter(({ via }) => via !== undefined), ...disputes]
    .filter(({ status }) => ['pending', 'succeeded', 'lost'].includes(status))
    .reduce((sum, { money }) => sum + Number(money.amount), 0)
  return {
    returned: Math.min(returned, invoice.total),
    isDisputed: disputes.some(({ status }) => status === 'open'),
  }
}
