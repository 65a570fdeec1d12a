import { defineSource } from '../define-source.ts'
import type { Source } from '../provider.ts'
import { invalid } from '../source-options.ts'
import { standardDefinition } from '../svix-presets.ts'
import { sellerApi, type SellerOptions } from '../seller/seller.ts'
import { polarBilling } from './billing.ts'
import { listings } from './lists.ts'

/** Options of `polar()`. */
export interface PolarOptions extends SellerOptions {
  /** The API version to request. Once Polar removes it, requests use its current one. Default: `2026-10`. */
  readonly apiVersion?: string | undefined
}

function versionOf({ apiVersion = '2026-10' }: PolarOptions): string {
  if (typeof apiVersion === 'string' && /^\d{4}-\d{2}$/.test(apiVersion)) return apiVersion
  throw invalid('polar', 'apiVersion', "must be a year and a month, such as '2027-01'")
}

/** Polar. It calls the sandbox unless the environment is live. */
export function polar(options: PolarOptions): Source<'polar'> {
  return defineSource(
    'polar',
    options,
    (settings) => ({
      ...standardDefinition({ ...settings, textSecrets: true }, 'timestamp'),
      ...sellerApi('polar', settings, listings, (isLive) => ({
        base: `https://${isLive ? '' : 'sandbox-'}api.polar.sh`,
        versionHeader: { header: 'polar-version', requested: versionOf(options) },
        callsPerMinute: isLive ? 500 : 100,
      })),
    }),
    polarBilling,
  )
}
