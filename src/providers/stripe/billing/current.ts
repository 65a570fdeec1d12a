/** A subscription and its invoices as actions need them. */
import type Stripe from 'stripe'
import type { CurrentBill, Plan } from '../../../billing/rules/actions.ts'
import { isSameInterval, itemsOf } from '../../../billing/rules/commands/items.ts'
import { idOf } from '../../../engine/workflow/route/resolution.ts'
import { recordsIn, timeOf, type Json } from '../records/json-fields.ts'
import { unlessRefused } from '../subscription/pages.ts'
import { termsOf } from '../subscription/period.ts'
import { invoiceLines, lineDetails, priceIdOf } from '../subscription/prices.ts'
import { pausedCollection } from '../subscription/states.ts'
import { recentInvoices } from '../subscription/unpaid.ts'
import { creditNoteFacts, fetchCreditNotes } from './credit-notes.ts'
import { couponIdOf, required } from './fields.ts'
import { fetchPayments, intentOf, paymentFacts } from './invoice-payments.ts'
import { amountOf, taxOf } from './price-terms.ts'
import { fetchReturns, returnFacts } from './returns.ts'
import { readSchedule, scheduledTerms, type Current } from './schedules.ts'
import { sumOf, usageLines } from './stakes.ts'
import { isOverdue, statusOf } from './subscriptions.ts'

/** Fetches the subscription, and its schedule and coupons if it has any. */
export async function currentSubscription(api: Stripe, id: string): Promise<Current> {
  const subscription = await api.subscriptions.retrieve(id)
  const { status, pending_update: pending } = subscription
  const { periodStart, periodEnd, endsAt, hasMoreItems, ...terms } = termsOf(subscription)
  const isMixed = terms.items.some(
    ({ interval }) => !isSameInterval(interval, terms.items[0]?.interval),
  )
  const items = terms.items.map(({ ids, price = '', quantity, interval, isUsage, item }) => ({
    ...{ ids, price, quantity, interval, isUsage },
    // An item shows its price's default currency, even if it is billed in another.
    amount:
      item.price.currency === subscription.currency || item.price.unit_amount === 0
        ? amountOf(item.price)
        : undefined,
    period: isMixed ? periodOf(item) : undefined,
  }))
  const { ids, price, quantity, interval } = required(items[0], 'items')
  const invoice = idOf(subscription.latest_invoice)
  const isOver = status === 'canceled' || status === 'incomplete_expired'
  const end = endsAt === undefined ? 'never' : endsAt > (periodEnd ?? '') ? 'later' : 'period_end'
  const scheduling = await readSchedule(api, subscription)
  const scheduledItems = scheduling.next?.items.map(planOf)
  const coupons = await fetchCoupons(api, subscription)
  const raw = { subscription, ...scheduling, discounts: coupons.discounts }
  const awaited = (pending?.subscription_items ?? items).map(planOf)
  return {
    ...{ id, ids, interval, periodStart, periodEnd, endsAt, items, scheduledItems },
    raw,
    scheduledTerms: scheduledTerms(raw),
    currency: subscription.currency,
    tax: taxOf(subscription.default_tax_rates),
    mixesIntervals: subscription.billing_mode?.type === 'flexible',
    customer: idOf(subscription.customer) ?? undefined,
    plan: { price, quantity },
    itemCount: items.length + Number(hasMoreItems === true),
    status: statusOf(subscription),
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

function periodOf(item: Stripe.SubscriptionItem): { start: string; end: string } | undefined {
  const [start, end] = [timeOf(item.current_period_start), timeOf(item.current_period_end)]
  return start === undefined || end === undefined ? undefined : { start, end }
}

function planOf(item: { price: string | { id: string }; quantity?: number }): Plan {
  return { price: idOf(item.price) ?? '', quantity: item.quantity ?? 0 }
}

/** A key that may not read coupons must still be able to cancel. */
async function fetchCoupons(
  api: Stripe,
  { id, discounts, items, pending_update: pending }: Stripe.Subscription,
): Promise<{
  readonly attached: string[]
  readonly pending: string[]
  readonly discounts: Json[]
}> {
  const expand = [
    ...(discounts?.length ? ['discounts'] : []),
    ...(items.data.some((item) => item.discounts?.length) ? ['items.data.discounts'] : []),
    ...(pending?.discounts?.length ? ['pending_update.discounts'] : []),
  ]
  const found =
    expand.length > 0 ? await unlessRefused(api.subscriptions.retrieve(id, { expand })) : undefined
  const records = (list: readonly unknown[] | null | undefined): readonly Json[] =>
    recordsIn({ list }, 'list')
  const couponsOf = (list: readonly unknown[] | null | undefined): string[] =>
    records(list).flatMap((each) => couponIdOf(each) ?? [])
  return {
    attached: couponsOf(found?.discounts),
    pending: couponsOf(found?.pending_update?.discounts),
    discounts: [found, ...(found?.items.data ?? [])].flatMap((each) => records(each?.discounts)),
  }
}

/** The invoices back to the plan's latest renewal, and older unpaid ones. That of a pending update is no bill yet. */
export async function currentBills(
  api: Stripe,
  current: Current,
  withReturns: boolean,
): Promise<CurrentBill[]> {
  const bills: CurrentBill[] = []
  let isEarlier = false
  for (const invoice of await recentInvoices(api, current.raw.subscription)) {
    if (invoice.id === current.unpaid?.invoice || (isEarlier && !isUnpaid(invoice))) continue
    const bill = await billOf(api, current, invoice)
    const mayBeReturned = withReturns && bill.status === 'paid' && bill.total > 0
    bills.push({ ...bill, isEarlier, ...(mayBeReturned && (await returnsOf(api, invoice))) })
    isEarlier ||= bill.reason === 'period'
  }
  return bills
}

function isUnpaid({ status }: Stripe.Invoice): boolean {
  return status === 'open' || status === 'draft'
}

async function billOf(
  api: Stripe,
  current: Current,
  invoice: Stripe.Invoice,
): Promise<CurrentBill> {
  const { subscription } = current.raw
  const { id, billing_reason: reason, auto_advance: advances = false } = invoice
  const lines = await invoiceLines(api, { ...invoice })
  const used = await usageLines(api, current, invoice, lines)
  const arrears = lines.filter(
    (line) => used.includes(line) || lineDetails(line)['proration'] === true,
  )
  const isOfOtherInterval = (line: Json): boolean =>
    itemsOf(current).some(
      ({ price, interval }) =>
        price === priceIdOf(line) && !isSameInterval(interval, current.interval),
    )
  // A yearly plan with monthly usage has an invoice each month, which neither renews nor funds the plan.
  const isBesidePlan =
    reason === 'subscription_cycle' &&
    current.plan.quantity > 0 &&
    lines.every((line) => arrears.includes(line) || isOfOtherInterval(line))
  const isSent = invoice.collection_method === 'send_invoice'
  const status = billStatus(invoice, subscription)
  const isFinal =
    invoice.created >= (subscription.ended_at ?? Infinity) && arrears.length === lines.length
  const isDue =
    current.ends === 'ended' ? isFinal && !advances : advances && reason === 'subscription_cycle'
  const isCharged = isUnpaid(invoice) && !isSent
  const hasArrears = sumOf(used).amount > 0 || sumOf(arrears).amount > 0
  // An end stops retries, but not a debit that is under way. Only its payment tells the two apart.
  const isDebiting =
    hasArrears &&
    !advances &&
    status === 'processing' &&
    (await unlessRefused(intentOf(api, invoice)))?.status === 'processing'
  // A debit can fail days after a cancellation. Stripe voids a failed first one, and usage is owed in any case.
  const mayFailLater =
    status === 'processing' &&
    reason !== 'subscription_create' &&
    !isBesidePlan &&
    used.length < lines.length
  return {
    ...{ id, status, isSent },
    createdAt: timeOf(invoice.created),
    reason:
      /^subscription(_create|_cycle)?$/.test(reason ?? '') && !isBesidePlan ? 'period' : 'change',
    total: invoice.total - (isBesidePlan ? sumOf(used).amount : 0),
    due: invoice.amount_remaining,
    usage: used.length > 0 ? sumOf(used) : null,
    hasArrears,
    prorated: reason === 'subscription_cycle' ? sumOf(arrears).amount - sumOf(used).amount : 0,
    willRetry: (status === 'failed' || mayFailLater) && isCharged && advances,
    isUnattempted:
      isCharged &&
      isDue &&
      invoice.attempt_count === 0 &&
      !invoice.attempted &&
      current.pause === undefined,
    isStopped: isCharged && !advances && !isDebiting,
  }
}

function billStatus(
  invoice: Stripe.Invoice,
  subscription: Stripe.Subscription,
): CurrentBill['status'] {
  const isLate = isOverdue(subscription)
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
