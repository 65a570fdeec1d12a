import { defineSource } from './define-source.ts'
import { hmacSigning } from './hmac.ts'
import type { Source } from './provider.ts'
import { unsignedId, withEventHeaders, type UnsignedIdOptions } from './unsigned-id.ts'
import { warnUnknown } from '../core/unknown-options.ts'
import { signedOptions } from './source-options.ts'

/** GitHub webhooks with the content type `application/json`. The type is `X-GitHub-Event`, such as `push`. */
export function github(options: UnsignedIdOptions): Source<'github'> {
  warnUnknown('github()', options, [...signedOptions, 'identity'])
  return defineSource('github', options, (settings) => {
    const { verify, sign } = hmacSigning(settings, {
      header: 'x-hub-signature-256',
      prefix: 'sha256=',
    })
    return {
      verify,
      sign: withEventHeaders(sign, 'x-github-event', 'x-github-delivery'),
      describe({ headers, rawBody }) {
        const type = headers('x-github-event')
        return { type, id: unsignedId(options, type, headers('x-github-delivery'), rawBody) }
      },
    }
  })
}
