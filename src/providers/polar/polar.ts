import { defineSource } from '../shared/source/define-source.ts'
import type { Source } from '../shared/source/provider.ts'
import { invalid, signedOptions, apiOptions } from '../shared/source/source-options.ts'
import { standardDefinition } from '../svix-presets.ts'
import { sellerApi, type SellerOptions } from '../shared/seller/seller.ts'
import { polarBilling } from './billing.ts'
import { listings } from './lists.ts'
import { warnUnknown } from '../../base/core/unknown-options.ts'
import { dottedTypes } from '../shared/source/type-forms.ts'

/** Options of `polar()`. */
export interface PolarOptions extends SellerOptions {
  /**
   * The API version to request. Default: `2027-01`.
   *
   * Polar is due to remove that version in July 2027. Requests then use its current one, and the next reconciliation
   * opens `api_version_differs`. Update Hookledger, or check a purchase and set this option, and the problem closes. If
   * the new version has changed a field that Hookledger reads, the event becomes a dead letter: replay it after the update.
   */
  readonly apiVersion?: string | undefined
}

const fixes = {
  AlreadyCanceledSubscription: 'the subscription is canceled or paused, so resume it first',
  SeatsAlreadyAssigned: 'revoke assigned seats in billing.portal first',
  BelowMinimumSeats: "pass at least the price's minimum as quantity",
  BelowMinimumUnits: "pass at least the price's minimum as quantity",
  AboveMaximumSeats: "pass at most the price's maximum as quantity",
  AboveMaximumUnits: "pass at most the price's maximum as quantity",
  PaymentFailed: 'have the buyer add a working card in billing.portal',
  'body.customer_email': 'pass a valid address as params.customer_email',
  'body.product_id':
    "choose the current version of an active product in the subscription's currency, and one with seats or units if the present one has them",
  'body.proration_behavior': "a change to a product with seats or units needs when: 'now'",
  'body.subscription_id':
    'only a free subscription is upgraded by a checkout, so use billing.change',
}

function versionOf({ apiVersion = '2027-01' }: PolarOptions): string {
  if (typeof apiVersion === 'string' && /^\d{4}-\d{2}$/.test(apiVersion)) return apiVersion
  throw invalid('polar', 'apiVersion', "must be a year and a month, such as '2027-01'")
}

/**
 * Polar. It calls the sandbox unless the environment is live.
 *
 * Each reconciliation run reads the last 180 days of disputes, in case the endpoint lacks their events. A free
 * subscription that you create through the API has no order, so its first period's credits come with the subscription. One that
 * Polar has imported gives access once it has a subject, and credits with its first payment.
 */
export function polar(options: PolarOptions): Source<'polar'> {
  warnUnknown('polar()', options, [...signedOptions, ...apiOptions, 'apiVersion'])
  return defineSource(
    'polar',
    options,
    (settings) => ({
      ...standardDefinition({ ...settings, textSecrets: true }, 'timestamp'),
      misspelled: dottedTypes,
      ...sellerApi('polar', settings, listings, (isLive) => ({
        base: `https://${isLive ? '' : 'sandbox-'}api.polar.sh`,
        versionHeader: { header: 'polar-version', requested: versionOf(options) },
        fixes,
        callsPerMinute: isLive ? 500 : 100,
      })),
    }),
    polarBilling,
  )
}
