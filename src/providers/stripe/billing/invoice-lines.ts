/** Translates an invoice line: what it sells, for which period, and which share of that period. */
import type { Line, UnknownValue } from '../../../billing/rules/facts.ts'
import { listIn, recordIn, textIn, type Json } from '../records/json-fields.ts'
import { isCreditLine, lineDetails, priceIds } from '../subscription/prices.ts'
import { required, timeIn, wholeNumber } from './fields.ts'
import { integerIn, isMetered, lineTotal, mayBeDiscounted, unitAmountOf } from './line-amounts.ts'

/** Ten years of daily periods. */
const mostPeriods = 3660
const statuses = ['draft', 'open', 'paid', 'uncollectible', 'void']
const lineTypes = [
  'invoice_item_details',
  'subscription_item_details',
  'invoiceitem',
  'subscription',
]
const billingReasons = [
  'automatic_pending_invoice_item_invoice',
  'manual',
  'quote_accept',
  'subscription',
  'subscription_create',
  'subscription_cycle',
  'subscription_threshold',
  'subscription_update',
]

/** The status, billing reason and line types of an invoice that this adapter does not list. */
export function unknownOfInvoice(invoice: Json, lines: readonly Json[]): UnknownValue[] {
  return [
    ...unlisted('status', invoice['status'], statuses),
    ...unlisted('billing_reason', invoice['billing_reason'], billingReasons),
    ...[...new Set(lines.map(typeOf))].flatMap((type) => unlisted('line type', type, lineTypes)),
  ]
}

/** `line.price` must be the whole price. */
export function readInvoiceLine(
  line: Json,
  index: number,
  invoice: Json,
  subscription: Json,
): Line {
  const price = recordIn(line, 'price') ?? {}
  // After a billing threshold, a metered line deducts the earlier units, so its quantity may be negative.
  const isDeduction = isMetered(price) && Number(line['quantity']) < 0
  const quantity = isDeduction ? 0 : wholeNumber(line['quantity'] ?? 1, 'quantity')
  const isProration = prorates(line, invoice)
  const billedUnit = isProration ? undefined : recordIn(line, 'pricing')?.['unit_amount_decimal']
  const common = {
    id: textIn(line, 'id') ?? String(index),
    ...priceIds(price),
    trial: false,
    amount: integerIn(line, 'amount'),
    total: lineTotal(line),
    unitAmount:
      isProration && mayBeDiscounted(line, invoice, subscription)
        ? undefined
        : unitAmountOf(price, line['currency'] ?? invoice['currency'], billedUnit),
  }
  if (unlisted('', typeOf(line), lineTypes).length > 0)
    return { ...common, quantity, recurring: true, share: null }
  if (!isRecurring(line, price)) {
    // Stripe archives an inline price at once, so such a fee has a new price for each subscriber.
    const isInlineFee = price['active'] === false && subscription['id'] !== undefined
    return {
      ...common,
      ...{ quantity: isCreditLine(line) ? 0 : quantity, recurring: false, share: 1 },
      ...(isInlineFee && { hasCustomPrice: true }),
    }
  }

  const period = required(recordIn(line, 'period'), 'period')
  const billed = Math.abs(Number(common.amount)) / (Number(common.unitAmount) * quantity)
  const periods = shareByAnchor(period, recordIn(price, 'recurring') ?? {}, subscription, billed)
  // A line that is no proration bills one period, unless its dates and its amount both say more.
  const isPrebilled =
    (periods ?? 0) > 1.5 && Number(common.amount) > Number(common.unitAmount) * quantity
  const share = isProration === undefined ? null : isProration || isPrebilled ? periods : 1
  const trial = isTrialLine(line, invoice, subscription)
  return {
    ...common,
    // The quantity of a metered price is past usage, not something bought.
    ...(isMetered(price) ? { quantity: 0, isUsage: true } : { quantity }),
    recurring: true,
    trial,
    ...(!trial && line['offers_refused'] === true && { mayBeTrial: true }),
    period: { start: timeIn(period, 'start'), end: timeIn(period, 'end') },
    share: share !== null && isCreditLine(line) ? -share : share,
  }
}

function unlisted(field: string, value: unknown, listed: readonly string[]): UnknownValue[] {
  return typeof value === 'string' && !listed.includes(value) ? [{ field, value }] : []
}

function typeOf(line: Json): unknown {
  return (recordIn(line, 'parent') ?? line)['type']
}

/** Undefined if the line does not say, and the invoice's reason is unknown. */
function prorates(line: Json, { billing_reason: reason }: Json): boolean | undefined {
  const { proration } = lineDetails(line)
  if (typeof proration === 'boolean') return proration
  return unlisted('', reason, billingReasons).length > 0
    ? undefined
    : reason === 'subscription_update'
}

/**
 * A free line that bills a trial offer, or starts within the subscription's trial. A coupon does not make
 * a trial. Beside a paid item, an offer leaves the subscription `active` and without trial dates.
 */
function isTrialLine(line: Json, invoice: Json, subscription: Json): boolean {
  const start = Number(recordIn(line, 'period')?.['start'])
  const isWithin = (from: unknown, to: unknown): boolean =>
    start >= Number(from ?? 0) && start < Number(to ?? 0)
  const itemId = textIn(lineDetails(line), 'subscription_item')
  const item = listIn(subscription, 'items').find(({ id }) => id === itemId)
  const offer = recordIn(item ?? {}, 'current_trial') ?? {}
  const isFree = line['amount'] === 0 || invoice['total'] === 0
  return (
    isFree &&
    !isCreditLine(line) &&
    (line['trial_offer'] !== undefined ||
      isWithin(offer['start_date'], offer['end_date']) ||
      isWithin(subscription['trial_start'], subscription['trial_end']))
  )
}

/** In doubt a line recurs, because a one-time line grants access without an end. */
function isRecurring(line: Json, price: Json): boolean {
  if (recordIn(price, 'recurring') !== null) return true
  return price['type'] !== 'one_time' && recordIn(line, 'period') !== null
}

/**
 * A change of interval replaces the anchor. Without the old one, a month that ends on February 28 may
 * have started on January 28 to 31, so the share that was billed chooses among those days.
 */
function shareByAnchor(
  period: Json,
  interval: Json,
  subscription: Json,
  billed: number,
): number | null {
  const anchor = Number(subscription['billing_cycle_anchor'])
  const isReplaced = Number(period['start']) <= anchor && anchor < Number(period['end'])
  if (!isReplaced || !Number.isFinite(billed)) return shareOf(period, interval, subscription)
  const distance = (share: number | null): number => Math.abs(Number(share) - billed)
  return [28, 29, 30, 31]
    .map((day) => ({ ...subscription, billing_cycle_anchor: Date.UTC(2001, 0, day) / 1000 }))
    .map((anchored) => shareOf(period, interval, anchored))
    .reduce((best, share) => (distance(share) < distance(best) ? share : best))
}

/**
 * Stripe prorates by the second. Amounts would be distorted by discounts and tiers. A backdated line
 * covers whole periods, counted back from its end, and a part of the one before them.
 */
function shareOf(period: Json, interval: Json, subscription: Json): number | null {
  const [from, end] = [Number(period['start']), Number(period['end'])]
  const current = currentStart(end, subscription)
  if (current !== undefined && current <= from && from <= end && current < end)
    return (end - from) / (end - current)
  let later = end
  for (let whole = 0; whole < mostPeriods && from <= end; whole++) {
    const earlier = calendarStart(end, whole + 1, interval, subscription)
    if (!(earlier < later)) break
    if (earlier <= from) return whole + (later - from) / (later - earlier)
    later = earlier
  }
  return null
}

/** The start of the current period if it ends at `end`. A shortened first or last period is not a whole one. */
function currentStart(end: number, subscription: Json): number | undefined {
  if (subscription['billing_cycle_anchor'] === end || subscription['cancel_at'] === end)
    return undefined
  const holders = [subscription, ...listIn(subscription, 'items')]
  const starts = new Set(
    holders
      .filter((each) => each['current_period_end'] === end)
      .map((each) => each['current_period_start']),
  )
  return starts.size === 1 ? Number([...starts][0]) : undefined
}

/** So many intervals before `end`. NaN if the interval is unknown. */
function calendarStart(
  end: number,
  periods: number,
  { interval, interval_count }: Json,
  subscription: Json,
): number {
  const count = periods * Number(interval_count ?? 1)
  if (interval === 'day' || interval === 'week')
    return end - count * (interval === 'day' ? 1 : 7) * 86_400
  if (interval !== 'month' && interval !== 'year') return NaN
  const date = new Date(end * 1000)
  // A period that ends on February 28 started on January 31 if the anchor is a 31st.
  const isMonthEnd = new Date((end + 86_400) * 1000).getUTCDate() === 1
  const anchor = new Date(Number(subscription['billing_cycle_anchor'] ?? end) * 1000)
  const day = Math.max(date.getUTCDate(), isMonthEnd ? anchor.getUTCDate() : 0)
  date.setUTCMonth(date.getUTCMonth() - count * (interval === 'year' ? 12 : 1), day)
  if (date.getUTCDate() !== day) date.setUTCDate(0)
  return date.getTime() / 1000
}
