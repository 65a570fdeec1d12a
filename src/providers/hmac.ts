/** Senders that put an HMAC of the body in a header. */
import { Buffer } from 'node:buffer'
import { createHmac } from 'node:crypto'
import {
  defineSource,
  type SignedSourceOptions,
  type SigningSettings,
  type SourceDefinition,
} from './shared/source/define-source.ts'
import type { Source, Verdict } from './shared/source/provider.ts'
import { equalDigest, judgeAge, parseTimestamp } from './shared/source/signature.ts'
import { invalid, signedOptions } from './shared/source/source-options.ts'
import { warnUnknown } from '../base/core/unknown-options.ts'
import { noPatterns } from './shared/source/type-forms.ts'

/** How a sender signs. */
export interface HmacScheme {
  /** The header that holds the signature. */
  readonly header: string
  /** The hash function of the HMAC. Default: `sha256`. */
  readonly algorithm?: 'sha1' | 'sha256' | 'sha512' | undefined
  /** How the header encodes the digest. Default: `hex`. */
  readonly encoding?: 'hex' | 'base64' | undefined
  /** Text before the digest in the header, such as `sha256=`. */
  readonly prefix?: string | undefined
  /** How the secret becomes the key. Default `utf8`. */
  readonly secretEncoding?: 'utf8' | 'hex' | 'base64' | undefined
  /** A header with Unix seconds. It is signed, and checked against `toleranceSeconds`. */
  readonly timestampHeader?: string | undefined
  /** For a header such as `t=1700000000,v1=…`: the two keys, and the separator (default `,`). */
  readonly fields?:
    | { readonly timestamp: string; readonly signature: string; readonly separator?: string }
    | undefined
  /** Text signed before the body. Default: `<timestamp>.` if there is a timestamp, else none. */
  readonly signedPrefix?: ((timestamp: string) => string) | undefined
}

/** Options of `hmac()`. */
export interface HmacOptions extends SignedSourceOptions, HmacScheme {
  /**
   * Returns the `id` and `type` of the event in a verified request. Leave out `id` only if the sender has none. The
   * body's SHA-256 then identifies the event, so a retry whose body differs runs again.
   */
  readonly describe: SourceDefinition['describe']
}

const schemeOptions = [
  'header',
  'algorithm',
  'encoding',
  'prefix',
  'secretEncoding',
  'timestampHeader',
  'fields',
  'signedPrefix',
] as const

/**
 * A source for any sender that signs with an HMAC.
 *
 * @example hmac({ signingSecrets: [secret], header: 'x-signature', describe: ({ field }) => ({ id: field('id'), type: field('type') }) })
 */
export function hmac(options: HmacOptions): Source<'hmac'> {
  warnUnknown('hmac()', options, [...signedOptions, 'describe', ...schemeOptions])
  const source = defineSource('hmac', options, (settings) => ({
    ...signing(settings, options),
    misspelled: (type) => (isMadeBy(options.describe, type) ? undefined : noPatterns(type)),
    describe: options.describe,
  }))
  const unsafe = (): string | undefined =>
    typeof options.describe === 'function' ? undefined : undescribed
  return Object.freeze({ ...source, unsafe })
}

/** The app's `describe` may give a type with a `*` on purpose, for example a constant for all its events. */
function isMadeBy(describe: HmacOptions['describe'], type: string): boolean {
  if (!type.includes('*')) return false
  const read = (): string => type.replaceAll('*', 'any')
  try {
    return describe({ field: read, headers: read, rawBody: new Uint8Array() }).type === type
  } catch {
    return false
  }
}

const undescribed =
  "does not say where an event's id is, so a retry whose body differs would run again: add describe: ({ field }) => ({ id: field('id'), type: field('type') ?? field('event') }), with the sender's own field names. Leave out id if the sender has none, or if a stored event may still be sent again"

const choices = {
  algorithm: ['sha1', 'sha256', 'sha512'],
  encoding: ['hex', 'base64'],
  secretEncoding: ['utf8', 'hex', 'base64'],
}

/** The `verify` and `sign` of a scheme. */
export function hmacSigning(
  settings: SigningSettings,
  scheme: HmacScheme,
): { verify: Source['verify']; sign: NonNullable<Source['sign']> } {
  warnUnknown('hmacSigning()', scheme, [...schemeOptions])
  return signing(settings, scheme)
}

function signing(
  { secrets, toleranceSeconds }: SigningSettings,
  scheme: HmacScheme,
): ReturnType<typeof hmacSigning> {
  warnUnknown('fields', scheme.fields, ['timestamp', 'signature', 'separator'])
  if (!scheme.header) throw invalid('hmac', 'header', 'must name the signature header')
  for (const [option, allowed] of Object.entries(choices)) {
    const value = scheme[option as keyof typeof choices]
    if (value !== undefined && !allowed.includes(value))
      throw invalid('hmac', option, `must be one of ${allowed.join(', ')}`)
  }
  const { algorithm = 'sha256', encoding = 'hex', prefix = '', fields } = scheme
  const header = scheme.header.toLowerCase()
  const timeHeader = scheme.timestampHeader?.toLowerCase()
  if (fields && (timeHeader || !fields.timestamp || !fields.signature))
    throw invalid('hmac', 'fields', 'needs timestamp and signature, and replaces timestampHeader')
  const separator = fields?.separator ?? ','
  const isTimed = Boolean(timeHeader ?? fields)
  const { signedPrefix = (time: string): string => (isTimed ? `${time}.` : '') } = scheme
  const keys = secrets.map((secret) => keyOf(secret, scheme.secretEncoding ?? 'utf8'))
  const signatures = (time: string, body: Uint8Array | string): string[] =>
    keys.map(
      (key) =>
        prefix +
        createHmac(algorithm, key).update(signedPrefix(time)).update(body).digest(encoding),
    )
  return {
    verify({ headers, rawBody }, nowMs) {
      const text = headers(header)
      const sentAt = timeHeader ? headers(timeHeader) : ''
      if (!text || sentAt === undefined) return { ok: false, reason: 'missing' }
      const [time, another] = fields ? valuesOf(text, separator, fields.timestamp) : [sentAt]
      if (time === undefined || another !== undefined) return { ok: false, reason: 'malformed' }
      const given = fields ? valuesOf(text, separator, fields.signature) : [text]
      const verdict = matchSignature(given, signatures(time, rawBody))
      return isTimed ? withAge(verdict, time, nowMs, toleranceSeconds) : verdict
    },
    sign({ body }, nowMs) {
      const time = isTimed ? String(Math.floor(nowMs / 1000)) : ''
      const [signature = ''] = signatures(time, body)
      const text = fields
        ? `${fields.timestamp}=${time}${separator}${fields.signature}=${signature}`
        : signature
      return { body, headers: { [header]: text, ...(timeHeader && { [timeHeader]: time }) } }
    },
  }
}

function valuesOf(header: string, separator: string, key: string): string[] {
  return header
    .split(separator)
    .flatMap((part) => (part.startsWith(`${key}=`) ? part.slice(key.length + 1) : []))
}

/** `Buffer.from` skips what it cannot decode, which could leave an empty key that anyone can sign with. */
function keyOf(secret: string, encoding: BufferEncoding): Buffer {
  const key = Buffer.from(secret, encoding)
  if (key.toString(encoding).toLowerCase() === secret.toLowerCase()) return key
  throw invalid('source', 'signingSecrets', `must be ${encoding}: copy the whole secret again`)
}

/**
 * Compares signatures in constant time, and returns the result for `verify`. `given` is what the request has, and
 * `expected` has one signature for each secret. A missing or empty signature never matches.
 *
 * @example verify: ({ headers }) => matchSignature(headers('x-token'), secrets)
 */
export function matchSignature(
  given: string | readonly string[] | null | undefined,
  expected: readonly string[],
): Verdict {
  if (!given) return { ok: false, reason: 'missing' }
  const texts = [given].flat().filter((text) => typeof text === 'string' && text !== '')
  const secret = expected.findIndex((signature) =>
    texts.some((text) => equalDigest(Buffer.from(text), Buffer.from(signature))),
  )
  return secret === -1 ? { ok: false, reason: 'mismatch' } : { ok: true, secret }
}

/** Refuses an authentic delivery whose signed timestamp is outside the tolerance. */
function withAge(verdict: Verdict, time: string, nowMs: number, toleranceSeconds: number): Verdict {
  const seconds = parseTimestamp(time)
  const reason = seconds === undefined ? 'malformed' : judgeAge(seconds, nowMs, toleranceSeconds)
  return verdict.ok && reason ? { ok: false, reason } : verdict
}
