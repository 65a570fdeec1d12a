/**
 * The official SDK, an optional package that is loaded with the first request, as a client of one request:
 * nothing is repeated behind its back, everything ends by the signal, and what the connection saw is known.
 */
import type StripeClient from 'stripe'
import { parseJsonText } from '../../../base/core/json-values.ts'
import { priority, type Priority } from '../../../base/core/priority.ts'
import { withTimeout } from '../../../base/core/with-timeout.ts'
import { countedRequest } from '../../../base/runtime/provider-requests.ts'
import { RecordsError } from '../../../engine/workflow/provider-reads/records.ts'
import type { RequestLimits } from '../request-limits.ts'
import { sdkClient, sdkProblem, type MakeRequest, type SdkResponse } from '../sdk.ts'

/** More of one answer is not read: a page of a hundred records has a few megabytes at most. */
export const largestAnswerBytes: number = 64 * 1024 * 1024

/** What came over the connection, whatever the SDK makes of it. */
export interface SeenAnswer {
  status: number | undefined
  headers: Readonly<Record<string, string>>
  /** Whether the answer was JSON, read to its end. */
  isJson: boolean
  /** Why there is no whole answer; undefined where there is one. */
  failure?: { readonly error: unknown; readonly hasBegun: boolean }
}

/** How Stripe's API is reached. */
export interface StripeReach {
  /** Without a slash at the end. */
  readonly base: string
  readonly key: string
  /** How long one request may take, in milliseconds. */
  readonly callMs: number
  /** Undefined: the SDK's. */
  readonly apiVersion?: string | undefined
  /** The connected account of every request; null or absent: the one that the key belongs to. */
  readonly stripeAccount?: string | null | undefined
  /** Whether an answer that is not Stripe's is an error, whoever asks: {@link NotStripes}. */
  readonly isStrict?: boolean | undefined
  /** The source's own account, which an organization key must name in every request. */
  readonly account?: string | undefined
  /** Shared by all clients of a source. */
  readonly limits?: RequestLimits | undefined
  /** Default: `interactive`. */
  readonly priority?: Priority | undefined
  /** Awaited before a 404 reaches the caller. */
  readonly onNotFound?: (() => Promise<unknown>) | undefined
}

/** What came is no JSON, or says no success and is no error of Stripe's: something on the way has answered. */
export class NotStripes extends Error {
  readonly status: number

  constructor(status: number) {
    super(`HTTP ${status} is not a Stripe response`)
    this.name = 'NotStripes'
    this.status = status
  }
}

/** A client for one request, and what its connection sees. */
export function createStripeClient(
  reach: StripeReach,
  signal: AbortSignal,
): { readonly client: StripeClient; readonly seen: SeenAnswer } {
  const problem = sdkProblem()
  if (problem !== undefined) throw new RecordsError('refused', problem)
  const base = new URL(reach.base)
  const seen: SeenAnswer = { status: undefined, headers: {}, isJson: false }
  const client = sdkClient(reach.key, base, requester(reach, base, signal, seen), {
    timeout: reach.callMs,
    ...(reach.apiVersion !== undefined && { apiVersion: reach.apiVersion as never }),
    ...(typeof reach.stripeAccount === 'string' && { stripeAccount: reach.stripeAccount }),
  })
  return { client, seen }
}

function requester(
  reach: StripeReach,
  base: URL,
  signal: AbortSignal,
  seen: SeenAnswer,
): MakeRequest {
  const send: MakeRequest = async (...[, , path, method, headers, data]) => {
    let hasBegun = false
    try {
      const account = reach.stripeAccount ?? textHeaders(headers)['Stripe-Account'] ?? ''
      const rank = reach.priority ?? priority.interactive
      await reach.limits?.take({ account, method, path, priority: rank }, signal)
      const answer = await fetch(new URL(base.pathname.replace(/(?<!\/)\/+$/, '') + path, base), {
        method,
        headers: withContext(textHeaders(headers), reach),
        ...(method !== 'GET' && data ? { body: data } : {}),
        // Followed, a redirect would carry the key to another host.
        redirect: 'manual',
        signal: withTimeout(signal, reach.callMs),
      })
      hasBegun = true
      const body = await readText(answer)
      if (answer.status === 404) await reach.onNotFound?.()
      seen.status = answer.status
      seen.headers = Object.fromEntries(answer.headers)
      return toResponse(seen, body, reach.isStrict === true)
    } catch (error) {
      seen.failure = { error, hasBegun }
      throw error
    }
  }
  return (...request) => countedRequest(signal, () => send(...request))
}

export class TooLong extends Error {}

function toResponse(seen: SeenAnswer, body: string, isStrict: boolean): SdkResponse {
  return {
    getStatusCode: () => seen.status ?? 0,
    getHeaders: () => ({ ...seen.headers }),
    getRawResponse: () => ({ statusCode: seen.status, headers: seen.headers }),
    toStream: () => {
      throw new Error('records have no stream')
    },
    toJSON: () =>
      Promise.resolve().then(() => {
        if (isStrict) return stripesOwn(seen.status ?? 0, body)
        const parsed = JSON.parse(body) as unknown
        // The SDK writes on what it is given, and a text or a number would end the process there.
        if (typeof parsed !== 'object' || parsed === null) throw new TypeError('no JSON object')
        seen.isJson = true
        return parsed
      }),
  }
}

/** The SDK takes whatever is no error for the object that was asked for, under any status. */
function stripesOwn(status: number, body: string): object {
  const parsed = parseJsonText(body)
  if (typeof parsed !== 'object' || parsed === null) throw new NotStripes(status)
  const { error } = parsed as { readonly error?: unknown }
  const isError = typeof error === 'object' && error !== null
  if (status >= 200 && status <= 299 ? error !== undefined : !isError) throw new NotStripes(status)
  return parsed
}

/** An organization key selects its account, and a connected account below it, with `Stripe-Context`. */
function withContext(
  headers: Record<string, string>,
  { key, account }: StripeReach,
): Record<string, string> {
  if (!key.startsWith('sk_org')) return headers
  const { 'Stripe-Account': connected, ...rest } = headers
  return { 'Stripe-Context': [account, connected].filter(Boolean).join('/'), ...rest }
}

function textHeaders(headers: object): Record<string, string> {
  return Object.fromEntries(
    Object.entries(headers).flatMap(([name, value]) =>
      value === undefined || value === null || name.toLowerCase() === 'content-length'
        ? []
        : [[name, String(value)]],
    ),
  )
}

async function readText(answer: Response): Promise<string> {
  if (answer.body === null) return ''
  const chunks: Uint8Array[] = []
  let length = 0
  for await (const chunk of answer.body as unknown as AsyncIterable<Uint8Array>) {
    length += chunk.byteLength
    if (length > largestAnswerBytes) throw new TooLong('the response is too large')
    chunks.push(chunk)
  }
  return Buffer.concat(chunks).toString('utf8')
}
