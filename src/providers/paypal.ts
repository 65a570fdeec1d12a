/**
 * PayPal signs only a CRC32 of the body, which is easy to forge. So a delivery only names an event: what is
 * stored, and what handlers see, is the copy that PayPal's API returns.
 */
import { Buffer } from 'node:buffer'
import { verify, X509Certificate } from 'node:crypto'
import { crc32 } from 'node:zlib'
import { VerificationFailure } from '../inbox/source.ts'
import {
  defineSource,
  fieldOf,
  parseJson,
  unknownShape,
  type SignedSourceOptions,
} from './define-source.ts'
import type { RawRequest, Source, Verdict } from './provider.ts'
import { invalid } from './source-options.ts'

/** Options of `paypal()`. `signingSecrets` holds the webhook's id. */
export interface PayPalOptions extends SignedSourceOptions {
  /** `<client id>:<secret>`. Without it, deliveries are stored as dead letters that no handler sees. */
  readonly apiKey?: string | undefined
  /** Replaces PayPal's hosts, for API calls and certificates. */
  readonly apiBase?: string | undefined
}

const certificateUrl =
  /^https:\/\/api(?:-m)?(\.sandbox)?\.paypal\.com(\/v1\/notifications\/[\w/-]{1,200})$/
const signer = /^CN=messageverificationcerts\.(?:sandbox\.)?paypal\.com$/m
const unconfirmed = 'unconfirmed'
/** Bounds both the cache and the downloads that unauthenticated requests can have running. */
const mostCertificates = 16

const urlOf = ({ headers }: RawRequest): string => headers('paypal-cert-url') ?? ''
const isSandbox = (request: RawRequest): boolean => urlOf(request).includes('.sandbox.')

/** PayPal webhooks. */
export function paypal(options: PayPalOptions): Source<'paypal'> {
  return defineSource('paypal', options, ({ secrets, apiKey, apiBase }) => {
    if (apiKey && !apiKey.includes(':'))
      throw invalid('paypal', 'apiKey', 'must be "<client id>:<secret>"')
    if (apiBase && !URL.canParse(apiBase)) throw invalid('paypal', 'apiBase', 'must be a URL')
    const certificates = new Map<string, X509Certificate>()
    const downloads = new Map<string, Promise<Buffer>>()
    const fetchEvent = apiKey ? eventFetcher(apiKey) : undefined
    return {
      async prepare(request, signal) {
        const [url, , path = ''] = certificateUrl.exec(urlOf(request)) ?? []
        if (url === undefined || certificates.has(url)) return
        if (downloads.size >= mostCertificates) throw new Error('too many certificate downloads')
        const pem =
          downloads.get(url) ??
          download('certificate', new URL(path, apiBase || url), { signal }).finally(() =>
            downloads.delete(url),
          )
        downloads.set(url, pem)
        const certificate = new X509Certificate(await pem)
        if (certificates.size >= mostCertificates) certificates.clear()
        certificates.set(url, certificate)
      },
      verify: (request, nowMs) =>
        verifyDelivery(request, certificates.get(urlOf(request)), secrets, nowMs),
      async unpack(request, signal) {
        const id = eventId(fieldOf(parseJson(request.rawBody), 'id'))
        const base = apiBase || `https://api-m${isSandbox(request) ? '.sandbox' : ''}.paypal.com`
        return fetchEvent && id ? [await fetchEvent(base, id, signal)] : []
      },
      describe(delivery) {
        const { field } = delivery
        const environment = isSandbox(delivery) ? 'test' : 'live'
        const id = eventId(field('id'))
        // An unconfirmed body must not take the id of the real event.
        if (!id || !fetchEvent) return { type: id && unconfirmed, environment }
        return { id, type: field('event_type'), time: field('create_time'), environment }
      },
      unusable: (type) =>
        type === unconfirmed
          ? 'the event was not confirmed with PayPal: set apiKey, then resend it from the PayPal dashboard'
          : unknownShape(type),
    }
  })
}

function eventId(value: unknown): string | undefined {
  return typeof value === 'string' && /^[\w-]{1,100}$/.test(value) ? value : undefined
}

function verifyDelivery(
  { headers, rawBody }: RawRequest,
  certificate: X509Certificate | undefined,
  webhookIds: readonly string[],
  nowMs: number,
): Verdict {
  const [id, time, signature] = ['id', 'time', 'sig'].map((name) =>
    headers(`paypal-transmission-${name}`),
  )
  if (!id || !time || !signature) return { ok: false, reason: 'missing' }
  if (!certificate || !signer.test(certificate.subject)) return { ok: false, reason: 'malformed' }
  const secret = webhookIds.findIndex((webhookId) =>
    verify(
      'sha256',
      Buffer.from(`${id}|${time}|${webhookId}|${crc32(rawBody)}`),
      certificate.publicKey,
      Buffer.from(signature, 'base64'),
    ),
  )
  if (secret === -1) return { ok: false, reason: 'mismatch' }
  return nowMs <= Date.parse(certificate.validTo)
    ? { ok: true, secret }
    : { ok: false, reason: 'too_old' }
}

function eventFetcher(
  apiKey: string,
): (base: string, id: string, signal: AbortSignal) => Promise<Buffer> {
  let token: { base: string; value: string; until: number } | undefined
  return async (base, id, signal) => {
    if (token?.base !== base || token.until < Date.now()) {
      const granted = parseJson(
        await download('token', new URL('/v1/oauth2/token', base), {
          method: 'POST',
          headers: { authorization: `Basic ${btoa(apiKey)}` },
          body: new URLSearchParams({ grant_type: 'client_credentials' }),
          signal,
        }),
      ) as { access_token: string; expires_in: number }
      token = {
        base,
        value: granted.access_token,
        until: Date.now() + (granted.expires_in - 60) * 1000,
      }
    }
    const headers = { authorization: `Bearer ${token.value}` }
    return download('event', new URL(`/v1/notifications/webhooks-events/${id}`, base), {
      headers,
      signal,
    }).catch((error: unknown) => {
      token = undefined
      throw error
    })
  }
}

async function download(
  step: 'certificate' | 'token' | 'event',
  url: URL,
  init: RequestInit,
): Promise<Buffer> {
  const request = `PayPal's ${step} request`
  let status: number
  try {
    // Cloudflare Workers reject redirect: 'error'.
    const response = await fetch(url, { ...init, redirect: 'manual' })
    const bytes = Buffer.from(await response.arrayBuffer())
    if (response.ok) return bytes
    status = response.status
  } catch {
    throw new VerificationFailure('verify_failed', `${request} got no response`)
  }
  const text = `${request} returned ${status}`
  // A 401 for the event only means that the token was revoked. The retry gets a new one.
  if ((step === 'token' && status === 401) || (step !== 'certificate' && status === 403))
    throw new VerificationFailure('api_key_refused', `${text}: check apiKey and its environment`)
  if (step === 'event' && status === 404)
    throw new VerificationFailure('event_not_ready', `${text}: PayPal will deliver the event again`)
  throw new VerificationFailure('verify_failed', text)
}
