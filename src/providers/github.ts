import { Buffer } from 'node:buffer'
import { defineSource } from './shared/source/define-source.ts'
import { hmacSigning } from './hmac.ts'
import type { Source } from './shared/source/provider.ts'
import { isForm } from '../engine/inbox/stored-body.ts'
import {
  unsignedId,
  withEventHeaders,
  type UnsignedIdOptions,
} from './shared/source/unsigned-id.ts'
import { warnUnknown } from '../base/core/unknown-options.ts'
import { signedOptions } from './shared/source/source-options.ts'
import { githubTypes } from './shared/source/type-forms.ts'

/**
 * GitHub webhooks, as JSON or as a form. The type is `X-GitHub-Event`, such as `push`. It has no action, so handle
 * `pull_request`, and read `body.action`.
 */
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
      unpack: ({ rawBody }) => payloadOf(rawBody),
      misspelled: githubTypes,
      describe({ headers, rawBody }) {
        const type = headers('x-github-event')
        return { type, id: unsignedId(options, type, headers('x-github-delivery'), rawBody) }
      },
    }
  })
}

/** GitHub's default content type is a form, whose field `payload` has the JSON. The signature covers the form. */
function payloadOf(rawBody: Uint8Array): Uint8Array[] {
  if (!isForm(rawBody)) return []
  const payload = new URLSearchParams(Buffer.from(rawBody).toString()).get('payload')
  return payload ? [Buffer.from(payload)] : []
}
