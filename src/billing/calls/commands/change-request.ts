/** The argument of `change` and `quote`, and the checks that need no subscription. */
import type { CancelFeedback, Change, LossKind, When } from '../../rules/actions.ts'
import { lossKinds } from '../../rules/commands/losses.ts'
import { checkedName } from '../../rules/credits/input.ts'
import { invalid } from '../action-operations.ts'
import { checkedAddOns, type AddOns } from '../add-ons.ts'
import { checkedSubject } from '../sellers.ts'
import type { SubscriptionChoice } from './subscription-commands.ts'

/**
 * A change, as `billing.change` and `billing.quote` take it. What is omitted stays as it is.
 *
 * `prorate`, `endTrial`, `coupon` and `promotionCode` apply only to a change now. Access follows
 * the items at once, and credits follow paid invoices.
 */
export interface PlanChange<Product extends string = string> extends SubscriptionChoice {
  /**
   * The plan. It takes its first price with the present interval, and prefers one in the
   * subscription's currency. A buyer who keeps the product keeps the price, also after its lookup
   * key has moved to a newer one.
   */
  readonly product?: Product | undefined
  /**
   * One of the product's ids. Default: the first with the present interval, or else the first.
   *
   * Pass it to go from monthly to yearly, or to move a buyer to a newer price that you list by its
   * own id.
   */
  readonly price?: string | undefined
  /**
   * The plan's quantity. A product's `maxQuantity` lowers an inherited quantity, and a larger
   * explicit one throws. So does 0: cancel instead, or change to a free product.
   */
  readonly quantity?: number | undefined
  /**
   * Absolute quantities of further products. 0 removes one.
   *
   * Each takes its price with the plan's interval, and the call throws if it has none. Items that
   * the catalogue does not list are kept. The plan is the item whose product has a `group`, or else
   * the only item that is not metered, and the call throws if that is ambiguous. A metered product
   * has no quantity, so only a plan's `with` can add it.
   */
  readonly addOns?: AddOns<Product> | undefined
  /**
   * `period_end` schedules the change for the next renewal. Default: `now`.
   *
   * A scheduled change is replaced by another one. It is withdrawn by a cancellation, a change to
   * the present product, and a change now that succeeds or ends in `needs_payment`. The last of
   * these lists it in `losses`. It stays after a refused change. A call that only confirms the
   * present quantities writes them into it: if three seats of `team` are to become one `pro`,
   * `change({ quantity: 3 })` makes that three.
   *
   * On Stripe, it is a subscription schedule, which keeps the discounts with their end dates, the
   * tax settings, the payment method and the metadata.
   *
   * It can be scheduled in every state, also while an invoice is unpaid, unless the subscription is
   * paused or has ended.
   */
  readonly when?: When | undefined
  /**
   * When the difference is billed. `now` invoices it at once, and `next_invoice` adds it to the
   * next invoice. `none` bills nothing, and so neither grants nor takes credits before the renewal.
   * A new interval starts a new period, and takes only the default. Default: `now`.
   */
  readonly prorate?: 'now' | 'next_invoice' | 'none' | undefined
  /**
   * Also withdraws a scheduled cancellation, unless the change is refused.
   *
   * By default the cancellation stays, so that a seat sync does not bill people who have left.
   */
  readonly resume?: boolean | undefined
  /**
   * Ends a trial now. On Stripe, the trial continues if the card fails. Polar charges in the
   * background, so there the trial ends and the result is `done` even if the card then fails.
   */
  readonly endTrial?: boolean | undefined
  /**
   * The provider's id of a coupon to add to the existing discounts.
   *
   * One that is already attached is not sent again, because that would restart its duration.
   */
  readonly coupon?: string | undefined
  /**
   * A code that the buyer typed. It adds its coupon, within the code's own limits.
   *
   * Pass it instead of `coupon`. A code that is unknown, expired, for another customer or currency,
   * for first orders or with a minimum amount throws `HKL_BILLING_PROMOTION_CODE`.
   */
  readonly promotionCode?: string | undefined
  /** The losses to accept. A change with any other is refused as `would_lose`. */
  readonly allowLoss?: readonly LossKind[] | undefined
  /**
   * An integer that orders racing calls. One below the subscription's highest is `superseded`.
   *
   * One that equals it is carried out.
   */
  readonly version?: number | undefined
}

export type AddOnEntries = ReturnType<typeof checkedAddOns>

/** The options that differ from their defaults, and `when`. */
export type ChangeOptions = Pick<Change, 'when' | 'prorate' | 'resume' | 'endTrial' | 'coupon'> &
  Pick<PlanChange, 'allowLoss' | 'version' | 'promotionCode'> & { readonly addOns?: AddOnEntries }

/** The fields beside those that name the subscription. */
export const changeFields: readonly (keyof PlanChange)[] = [
  'product',
  'price',
  'quantity',
  'addOns',
  'when',
  'prorate',
  'resume',
  'endTrial',
  'coupon',
  'promotionCode',
  'allowLoss',
  'version',
]

const cancelReasons = [
  'customer_service',
  'low_quality',
  'missing_features',
  'other',
  'switched_service',
  'too_complex',
  'too_expensive',
  'unused',
]

/** A text that is none of the reasons is a comment. */
export function checkedFeedback(given: unknown): CancelFeedback | undefined {
  if (given === undefined || given === '') return undefined
  if (typeof given === 'string')
    return checkedFeedback(cancelReasons.includes(given) ? { reason: given } : { comment: given })
  const { reason, comment = '', ...others } = { ...(given as CancelFeedback) }
  if (typeof given !== 'object' || Object.keys(others).length > 0)
    throw invalid('feedback must be a text, or an object with a reason and a comment')
  if (reason !== undefined && !cancelReasons.includes(reason))
    throw invalid(`feedback.reason must be one of ${cancelReasons.join(', ')}`)
  if (typeof comment !== 'string' || comment.length > 500 || /[\0\p{Cs}]/u.test(comment))
    throw invalid('feedback.comment must be a valid text of at most 500 characters')
  return { reason, comment: comment || undefined }
}

/** @throws HookledgerError HKL_BILLING_INVALID */
export function checkedWhen(when: unknown): When {
  if (when === 'now' || when === 'period_end') return when
  throw invalid("when must be 'now' or 'period_end'")
}

/** @throws HookledgerError HKL_BILLING_INVALID, naming the field */
export function checkedChange(request: PlanChange): ChangeOptions {
  const when = checkedWhen(request?.when ?? 'now')
  checkedSubject(request?.subject)
  const { product, price, quantity, prorate = 'now', resume, endTrial, coupon } = request
  const { allowLoss = [], version, promotionCode } = request
  if (!Array.isArray(allowLoss) || allowLoss.some((kind: LossKind) => !lossKinds.includes(kind)))
    throw invalid(`allowLoss must be a list of these kinds: ${lossKinds.join(', ')}`)
  if (version !== undefined && !Number.isSafeInteger(version))
    throw invalid('version must be an integer')
  const addOns = checkedAddOns(request.addOns)
  if (quantity === 0)
    throw invalid(
      'quantity must be a positive integer: to stop billing the plan, call billing.cancel or change to a free product; to remove an add-on, pass 0 in addOns',
    )
  if (quantity !== undefined && !(Number.isSafeInteger(quantity) && quantity >= 1))
    throw invalid('quantity must be a positive integer')
  if (!['now', 'next_invoice', 'none'].includes(prorate))
    throw invalid("prorate must be 'now', 'next_invoice' or 'none'")
  for (const [name, value] of Object.entries({ resume, endTrial }))
    if (value !== undefined && typeof value !== 'boolean')
      throw invalid(`${name} must be true or false`)
  if (coupon !== undefined) checkedName(coupon, 'coupon', 'HKL_BILLING_INVALID')
  if (promotionCode !== undefined)
    checkedName(promotionCode, 'promotionCode', 'HKL_BILLING_INVALID')
  if (promotionCode !== undefined && coupon !== undefined)
    throw invalid('pass either coupon or promotionCode')
  const [immediate] =
    Object.entries({ prorate: prorate !== 'now', endTrial, coupon, promotionCode }).find(
      ([, isSet]) => isSet,
    ) ?? []
  if (when === 'period_end' && immediate !== undefined)
    throw invalid(`${immediate} applies only to a change now: omit it, or omit when`)
  const isEmpty = [product, price, quantity, addOns[0], coupon, promotionCode].every(
    (each) => each === undefined,
  )
  if (isEmpty && endTrial !== true)
    throw invalid('there is nothing to change: pass a product, a price, a quantity or addOns')
  return {
    when,
    ...(prorate !== 'now' && { prorate }),
    ...(resume === true && { resume }),
    ...(endTrial === true && { endTrial }),
    ...(coupon !== undefined && { coupon }),
    ...(promotionCode !== undefined && { promotionCode }),
    ...(addOns.length > 0 && { addOns }),
    ...(allowLoss.length > 0 && {
      allowLoss: lossKinds.filter((kind) => allowLoss.includes(kind)),
    }),
    ...(version !== undefined && { version }),
  }
}
