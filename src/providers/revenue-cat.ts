import {
  defineSource,
  environmentOf,
  type SignedSourceOptions,
} from './shared/source/define-source.ts'
import { hmacSigning, matchSignature } from './hmac.ts'
import type { Source } from './shared/source/provider.ts'
import { warnUnknown } from '../base/core/unknown-options.ts'
import { signedOptions } from './shared/source/source-options.ts'
import { revenueCatTypes } from './shared/source/type-forms.ts'

/** Options of `revenueCat()`. */
export interface RevenueCatOptions extends SignedSourceOptions {
  /** Process sandbox purchases in a live schema too. App Review and TestFlight make them. Default: false. */
  readonly acceptSandbox?: boolean | undefined
}

/**
 * RevenueCat webhooks. A secret is the HMAC signing secret, or the whole `Authorization` value, which
 * does not cover the body. Only the latter was tested on a sample from RevenueCat.
 */
export function revenueCat(options: RevenueCatOptions): Source<'revenuecat'> {
  warnUnknown('revenueCat()', options, [...signedOptions, 'acceptSandbox'])
  return defineSource('revenuecat', options, (settings) => {
    const { verify, sign } = hmacSigning(settings, {
      header: 'x-revenuecat-webhook-signature',
      fields: { timestamp: 't', signature: 'v1' },
    })
    return {
      verify(request, nowMs) {
        const signed = verify(request, nowMs)
        const given = request.headers('authorization')
        return signed.ok || !given ? signed : matchSignature([given], settings.secrets)
      },
      sign,
      misspelled: revenueCatTypes,
      describe({ field }) {
        const ms = field('event.event_timestamp_ms')
        const environment = environmentOf(field('event.environment'), 'PRODUCTION', 'SANDBOX')
        const isAccepted = environment === 'test' && options.acceptSandbox === true
        return {
          id: field('event.id'),
          type: field('event.type'),
          time: typeof ms === 'number' ? ms / 1000 : undefined,
          environment: isAccepted ? undefined : environment,
        }
      },
    }
  })
}
