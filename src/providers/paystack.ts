import {
  defineSource,
  environmentOf,
  joinNames,
  type SignedSourceOptions,
} from './shared/source/define-source.ts'
import { hmacSigning } from './hmac.ts'
import type { Source } from './shared/source/provider.ts'
import { warnUnknown } from '../base/core/unknown-options.ts'
import { signedOptions } from './shared/source/source-options.ts'
import { dottedTypes } from './shared/source/type-forms.ts'

/** These happen once per object. Other types can repeat, so their bodies identify them. */
const oncePerObject: readonly unknown[] = [
  'charge.success',
  'transfer.success',
  'transfer.reversed',
]

/** Paystack webhooks. The signing secret is the API secret key. Charges and transfers are identified by their ids. */
export function paystack(options: SignedSourceOptions): Source<'paystack'> {
  warnUnknown('paystack()', options, [...signedOptions])
  return defineSource('paystack', options, (settings) => ({
    ...hmacSigning(settings, { header: 'x-paystack-signature', algorithm: 'sha512' }),
    misspelled: dottedTypes,
    describe({ field }) {
      const type = field('event')
      return {
        type,
        id: oncePerObject.includes(type) ? joinNames(':', type, field('data.id')) : undefined,
        time: field('data.paid_at') ?? field('data.updated_at'),
        environment: environmentOf(field('data.domain'), 'live', 'test'),
      }
    },
  }))
}
