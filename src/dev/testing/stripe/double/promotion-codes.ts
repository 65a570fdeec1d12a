/** Codes that buyers type to redeem a coupon. */
import type Stripe from 'stripe'
import { nested, requiredText, text } from './parameter-readers.ts'
import { endpoint, type WriteEndpoint } from './write-parameters.ts'

/** Creates one. */
export const promotionCodeEndpoint: WriteEndpoint = endpoint(
  'POST /v1/promotion_codes',
  'code promotion',
  (given) => (tx) => {
    const coupon = requiredText(nested(given, 'promotion'), 'coupon')
    const id = tx.id('promotion_code')
    return tx.create<Stripe.PromotionCode>({
      ...{ id, object: 'promotion_code', active: true, created: tx.now, livemode: tx.livemode },
      ...{ customer: null, customer_account: null, expires_at: null, max_redemptions: null },
      code: text(given, 'code') ?? id.slice(-8).toUpperCase(),
      metadata: {},
      promotion: { type: 'coupon', coupon: tx.get('coupon', coupon, 'coupon').id },
      restrictions: {
        first_time_transaction: false,
        minimum_amount: null,
        minimum_amount_currency: null,
      },
      times_redeemed: 0,
    })
  },
)
