/**
 * Subscription items as Stripe's API writes them since 2025: each has its own period.
 */
import type Stripe from 'stripe'
import { defaults } from '../state/object-defaults.ts'
import type { Transaction } from '../state/transaction.ts'

/** A period of a subscription, in seconds since 1970. */
export interface Period {
  start: number
  end: number
}

/** A price and how many of it. */
export interface ItemInput {
  price: Stripe.Price
  quantity: number
  offerDays?: number | undefined
}

/** A new item of a subscription. */
export function buildSubscriptionItem(
  tx: Transaction,
  subscription: string,
  { price, quantity, offerDays }: ItemInput,
  period: Period,
): Stripe.SubscriptionItem {
  const { quantity: _, ...item } = defaults.item
  return {
    ...item,
    id: tx.id('subscription_item'),
    created: tx.billingNow,
    current_period_end: period.end,
    current_period_start: period.start,
    ...(offerDays !== undefined && {
      current_trial: {
        start_date: period.start,
        end_date: period.start + Math.round(offerDays * 86_400),
        trial_offer: offerOf(tx, price).id,
      },
    }),
    ...itemPrice(price),
    ...(price.recurring?.usage_type !== 'metered' && { quantity }),
    subscription,
  }
}

/** The trial offer that has this price. Its first use creates it. */
function offerOf(tx: Transaction, price: Stripe.Price): { readonly id: string } {
  const [id, object] = [`to_${price.id}`, 'product_catalog.trial_offer'] as const
  return (
    tx.find(object, id) ??
    tx.create<Stripe.ProductCatalog.TrialOffer>({
      ...{ id, object, active: true, livemode: tx.livemode, nickname: null, price: price.id },
      duration: { type: 'relative', relative: { iterations: 1 } },
      end_behavior: { type: 'transition' },
    })
  )
}

/** The fields of an item that its price fills. `plan` is the older form of a recurring price, which items still carry. */
export function itemPrice(price: Stripe.Price): Pick<Stripe.SubscriptionItem, 'plan' | 'price'> {
  const plan: Stripe.Plan = {
    ...defaults.item.plan,
    id: price.id,
    active: price.active,
    amount: price.unit_amount,
    amount_decimal: price.unit_amount_decimal,
    created: price.created,
    currency: price.currency,
    interval: price.recurring?.interval ?? 'month',
    interval_count: price.recurring?.interval_count ?? 1,
    livemode: price.livemode,
    meter: price.recurring?.meter ?? null,
    nickname: price.nickname,
    product: price.product as string,
    usage_type: price.recurring?.usage_type ?? 'licensed',
  }
  return { plan, price }
}
