import { defineSource, environmentOf } from '../shared/source/define-source.ts'
import { hmacSigning } from '../hmac.ts'
import type { Source } from '../shared/source/provider.ts'
import { sellerApi, type SellerOptions } from '../shared/seller/seller.ts'
import { lemonSqueezyBilling } from './billing.ts'
import { listings } from './lists.ts'
import { warnUnknown } from '../../base/core/unknown-options.ts'
import { signedOptions, apiOptions } from '../shared/source/source-options.ts'
import { lemonSqueezyTypes } from '../shared/source/type-forms.ts'

/** Options of `lemonSqueezy()`. */
export interface LemonSqueezyOptions extends SellerOptions {
  /** Limits reconciliation and import to one store. A key sees all of the account's. */
  readonly storeId?: string | number | undefined
}

/**
 * Lemon Squeezy, which stops all payments on 31 March 2027. Its events have no id, so the body's hash identifies them.
 *
 * - A renewal needs one request, because its invoice names no plan. One that also bills an unknown plan change grants
 *   only its own period. A usage-based variant gives access and no credits.
 * - A change of quantity may send no webhook. Its invoice, the next renewal or the daily check finds it.
 * - A change applies even if its payment fails. After the grace period, the customer keeps the plan and seats that
 *   were paid for, until the end of that period.
 * - A canceled subscription runs until `ends_at`, and no longer shows whether it was paused. If its latest invoice is
 *   void, or its last paid period ends over four days before `ends_at`, it counts as `paused` and keeps only its paid
 *   time. This also ends a free pause, whose third unpaid period otherwise opens `access_unpaid`.
 * - An order that is marked `fraudulent` counts as a lost dispute. No webhook reports it. Like a lost refund webhook,
 *   it is found around midnight UTC, for orders of the last 180 days.
 */
export function lemonSqueezy(options: LemonSqueezyOptions): Source<'lemonsqueezy'> {
  warnUnknown('lemonSqueezy()', options, [...signedOptions, ...apiOptions, 'storeId'])
  const headers = { accept: 'application/vnd.api+json', 'content-type': 'application/vnd.api+json' }
  return defineSource(
    'lemonsqueezy',
    options,
    (settings) => ({
      ...hmacSigning(settings, { header: 'x-signature' }),
      misspelled: lemonSqueezyTypes,
      describe: ({ field }) => ({
        type: field('meta.event_name'),
        time: field('data.attributes.updated_at'),
        environment: environmentOf(
          field('meta.test_mode') ?? field('data.attributes.test_mode'),
          false,
          true,
        ),
      }),
      ...sellerApi('lemonSqueezy', settings, listings(options.storeId?.toString()), () => ({
        base: 'https://api.lemonsqueezy.com',
        headers,
        callsPerMinute: 300,
      })),
    }),
    lemonSqueezyBilling,
  )
}
