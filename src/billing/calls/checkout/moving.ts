/** A subscriber's move to another source, whose first charge waits for the time that the old subscription has paid. */
import { dayMs } from '../../../base/core/durations.ts'
import { traitsOf } from '../../../base/core/provider-traits.ts'
import { isSourceName } from '../../../engine/workflow/events/own-accounts.ts'
import { refundedTimes } from '../../rules/subscription/refunded-time.ts'
import { presentName, type Catalogue } from '../../rules/catalogue.ts'
import type { Memo } from '../../rules/subscription/memo.ts'
import { periodSlackMs } from '../../rules/subscription/paid-time.ts'
import {
  isMostlyKept,
  keptUnits,
  paidUntilMs,
  readPaidSubscriptions,
} from '../../rules/subscription/payments.ts'
import type { PaidSubscription, SubscriptionSale } from '../../rules/subscription/payments.ts'
import { billingOf, sellersOf, type BillingParts, type Seller } from '../sellers.ts'

/** What a checkout sells: quantities by product. */
export type Basket = Readonly<Record<string, number | undefined>>

/** A running subscription, with the account that has sold it. */
export interface Earlier extends Pick<Seller, 'provider' | 'account'> {
  readonly state: string
  readonly memo: Memo | null
}

/** The subscriptions that a checkout replaces, its product, and all that it sells. */
interface Leaving {
  readonly orders: readonly string[]
  readonly product: string
  readonly basket: Basket
}

/** Stripe's longest trial. */
const mostDays = 730

/** Whether the subscription is of another source than `seller`, and ends without renewing again. */
export function isLeaving(parts: BillingParts, seller: Seller, earlier: Earlier): boolean {
  const { provider, account, state, memo } = earlier
  const { endsAt = '', periodEnd = endsAt, isUnreadable, repair } = memo ?? {}
  const wasRemoved = isUnreadable === true || repair?.problem === 'source_removed'
  // Such a period's end is no renewal, so a later end proves nothing.
  const isUnpaidPeriod = state === 'past_due' && traitsOf(provider)?.unpaidPeriodEndsAtRetry
  const renewsFirst = !isUnpaidPeriod && Date.parse(endsAt) > Date.parse(periodEnd) + periodSlackMs
  if (!wasRemoved && (endsAt === '' || renewsFirst)) return false
  if (wasRemoved || provider !== seller.provider) return endsAt !== ''
  // Without the option `account`, an unknown name can be the earlier name of this very source.
  const mayBeRenamed =
    isSourceName(provider, account) &&
    seller.account === seller.name &&
    !sellersOf(parts.config).some((each) => each.provider === provider && each.account === account)
  return account !== seller.account && !mayBeRenamed
}

/** Whether the subscription has everything in the basket, so that free days give nothing more. */
export function covers(catalogue: Catalogue, memo: Memo | null, basket: Basket): boolean {
  const held = (name: string): number =>
    (memo?.items ?? [])
      .filter(({ product, price = '' }) => presentName(catalogue, product, [price]) === name)
      .reduce((sum, { quantity }) => sum + quantity, 0)
  return Object.entries(basket).every(([name, quantity = 0]) => quantity <= held(name))
}

/** The days, rounded up, for which one of these subscriptions has the product from a kept and undisputed payment. */
export async function paidDaysOf(
  parts: BillingParts,
  subject: string,
  leaving: Leaving,
  nowMs: number,
): Promise<number> {
  const db = parts.database()
  const { catalogue } = billingOf(parts.config)
  const all = await readPaidSubscriptions(db.schema, db, catalogue, [subject])
  const ends = (all.get(subject) ?? [])
    .filter(({ order }) => leaving.orders.includes(order))
    .map((each) => paidEndMs(each, leaving, nowMs))
  return Math.min(mostDays, Math.max(0, Math.ceil((Math.max(...ends) - nowMs) / dayMs)))
}

function paidEndMs(
  subscription: PaidSubscription,
  { product, basket }: Leaving,
  nowMs: number,
): number {
  const { state, memo, sales } = subscription
  const endMs = Date.parse(memo?.endsAt ?? '')
  const isPaidUp = state === 'active' && memo?.pause === undefined && memo?.needsBills !== true
  // Its payment precedes billing, or was made at the source from which it was imported.
  if (sales.length === 0) return isPaidUp ? endMs : 0
  if (memo?.returnsUnusedTime === true) return 0
  const undisputed = salesThatCount(subscription, nowMs)
  const units = keptUnits(undisputed)
  // The items can include seats or add-ons whose payment has failed or gone back. Only the paid units then count.
  const isAhead = (time = ''): boolean => Date.parse(time) > nowMs
  const hasLostPayment = undisputed.some(
    ({ isKept, bill }) => !isKept && bill.lines.some(({ period }) => isAhead(period?.end)),
  )
  const isPaidFor = ([name, wanted = 0]: [string, number | undefined]): boolean =>
    wanted === 0 ||
    units.some((each) => each.product === name && each.quantity >= wanted && isAhead(each.until))
  if ((!isPaidUp || hasLostPayment) && !Object.entries(basket).every(isPaidFor)) return 0
  // A kept payment for an added seat does not stand in for the period's own.
  const isVoided = (until: string): boolean =>
    undisputed.findLast(({ period }) => period?.endMs === Date.parse(until))?.isKept === false
  const paidMs = paidUntilMs(
    units.filter((each) => each.product === product && !isVoided(each.until)),
  )
  const { cutShortAtMs = Infinity } = undisputed.findLast(({ period }) => period) ?? {}
  return Math.min(paidMs, endMs, cutShortAtMs)
}

/**
 * A goodwill refund leaves the days, and so does one for seats that were given up. A dispute does not, and neither
 * does any other refund of most of a sale, or of its unused time.
 */
function salesThatCount(subscription: PaidSubscription, nowMs: number): SubscriptionSale[] {
  const times = refundedTimes([subscription], nowMs)
  return subscription.sales.map((sale) => {
    const { order, period, returned } = sale
    const isKept = sale.isKept && !sale.isDisputed
    const time = times.find((each) => each.sale === order)
    if (period === undefined) return { ...sale, isKept: isKept && isMostlyKept(sale) && !time }
    const isCovered = !time?.isPartlyPaid && Date.parse(time?.paidUntil ?? '') >= period.endMs
    return isCovered
      ? { ...sale, isKept, cutShortAtMs: undefined }
      : { ...sale, isKept: isKept && returned * 2 <= period.amount }
  })
}
