import { defineSource } from '../shared/source/define-source.ts'
import { hmacSigning } from '../hmac.ts'
import type { Source } from '../shared/source/provider.ts'
import { sellerApi, type SellerOptions } from '../shared/seller/seller.ts'
import { paddleBilling } from './billing.ts'
import { listings } from './lists.ts'
import { warnUnknown } from '../../base/core/unknown-options.ts'
import { signedOptions, apiOptions } from '../shared/source/source-options.ts'
import { dottedTypes } from '../shared/source/type-forms.ts'

const fixes = {
  adjustment_pending_refund_request: 'wait until Paddle has decided the earlier refund',
  subscription_locked_consent_review_period:
    "the buyer is being asked to consent to the renewal, so try again after it, or contact Paddle's support",
  subscription_outstanding_pending_refund: 'wait until Paddle has decided the refund',
  subscription_outstanding_transaction:
    "have the buyer pay the open transaction, or cancel it in Paddle's dashboard",
  subscription_payment_declined: 'have the buyer add a working card in billing.portal',
  subscription_update_transaction_balance_less_than_charge_limit:
    "the charge is below Paddle's minimum, so pass prorate: 'next_invoice'",
  subscription_update_when_past_due:
    "have the buyer pay in billing.portal, or cancel with when: 'now'",
  transaction_price_different_trial_period:
    "give each add-on a price with the plan's interval and trial, and list it in the add-on's ids",
}

/**
 * Paddle Billing, in version 1 of its API. It calls the sandbox unless the environment or the API key is live.
 *
 * Lost events are recovered for 90 days. A refund of tax alone, which Paddle makes when a buyer adds a tax number,
 * takes nothing back, whatever `partialRefund` says. A subscription that Paddle has imported gives access at once, and
 * credits with its first payment.
 */
export function paddle(options: SellerOptions): Source<'paddle'> {
  warnUnknown('paddle()', options, [...signedOptions, ...apiOptions])
  return defineSource(
    'paddle',
    options,
    (settings) => ({
      ...hmacSigning(settings, {
        header: 'paddle-signature',
        fields: { timestamp: 'ts', signature: 'h1', separator: ';' },
        signedPrefix: (time) => `${time}:`,
      }),
      misspelled: dottedTypes,
      describe: ({ field }) => ({
        id: field('event_id'),
        type: field('event_type'),
        time: field('occurred_at'),
      }),
      ...sellerApi('paddle', settings, listings, (isLive) => ({
        base: `https://${isLive || settings.apiKey?.startsWith('pdl_live_') ? '' : 'sandbox-'}api.paddle.com`,
        headers: { 'paddle-version': '1' },
        fixes,
        callsPerMinute: 240,
      })),
    }),
    paddleBilling,
  )
}
