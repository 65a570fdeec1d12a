/** PayPal's access token, and the downloads that a delivery needs. */
import { coded } from '../../base/core/failure-codes.ts'
import { Buffer } from 'node:buffer'
import { phrases } from '../../base/core/stored-phrases.ts'
import { VerificationFailure } from '../../engine/inbox/source.ts'
import { parseJson } from '../shared/source/define-source.ts'

/** Keeps an access token until shortly before it expires. */
export class PayPalLogin {
  readonly #apiKey: string
  #token: { base: string; value: string; until: number } | undefined

  constructor(apiKey: string) {
    this.#apiKey = apiKey
  }

  async token(base: string, signal: AbortSignal): Promise<string> {
    if (this.#token?.base === base && this.#token.until >= Date.now()) return this.#token.value
    const granted = parseJson(
      await download('token', new URL('/v1/oauth2/token', base), {
        method: 'POST',
        headers: { authorization: `Basic ${btoa(this.#apiKey)}` },
        body: new URLSearchParams({ grant_type: 'client_credentials' }),
        signal,
      }),
    ) as { access_token: string; expires_in: number }
    this.#token = {
      base,
      value: granted.access_token,
      until: Date.now() + (granted.expires_in - 60) * 1000,
    }
    return granted.access_token
  }

  /** Fetches what a delivery needs. A 404 is usual for a new event, and keeps the token. */
  async get(base: string, path: string, signal: AbortSignal): Promise<Buffer> {
    const headers = { authorization: `Bearer ${await this.token(base, signal)}` }
    return download('event', new URL(path, base), { headers, signal }, () => this.forget())
  }

  /** The next request gets a new token, because this one may have been revoked. */
  forget(): void {
    this.#token = undefined
  }
}

export async function download(
  step: 'certificate' | 'token' | 'event',
  url: URL,
  init: RequestInit,
  onRefused?: () => void,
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
    throw coded(
      'no_response',
      new VerificationFailure('verify_failed', `${request} got no response`),
    )
  }
  if (status === 401 || status === 403) onRefused?.()
  const text = `${request} ${phrases.returnedStatus} ${status}`
  // A 401 for the event only means that the token was revoked. The retry gets a new one.
  if ((step === 'token' && status === 401) || (step !== 'certificate' && status === 403))
    throw new VerificationFailure('api_key_refused', `${text}: check apiKey and its environment`)
  if (step === 'event' && status === 404)
    throw new VerificationFailure('event_not_ready', `${text}: PayPal will deliver the event again`)
  throw new VerificationFailure('verify_failed', text)
}
