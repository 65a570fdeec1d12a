/** A JSON API with a bearer token, paced below the provider's rate limit. */
import { codeOfStatus } from '../../../base/core/failure-codes.ts'
import { setTimeout as sleep } from 'node:timers/promises'
import { phrases } from '../../../base/core/stored-phrases.ts'
import { requestedWaitMs } from '../../../engine/outbox/destinations/retry-after.ts'
import { priority, type Priority } from '../../../base/core/priority.ts'
import type {
  ProviderApi,
  VersionInUse,
} from '../../../engine/workflow/provider-reads/provider-api.ts'
import { fieldOf, parseJson } from '../source/define-source.ts'
import { cleanReason } from '../payments/provider-reason.ts'

/** A list of values repeats its parameter. */
export type Query = Readonly<Record<string, string | readonly string[] | undefined>>

/** The client that adapters get. Responses are not validated here. */
export interface RestApi {
  get<T = unknown>(path: string, query?: Query): Promise<T>
  /** For an object that never changes. The process remembers the response. */
  getOnce<T = unknown>(path: string): Promise<T>
  post<T = unknown>(path: string, body: object): Promise<T>
  patch<T = unknown>(path: string, body: object): Promise<T>
  delete<T = unknown>(path: string): Promise<T>
  /** With `versionHeader`, the API version of the latest response. */
  version?(): VersionInUse | undefined
}

/** A version that is sent in a header. Responses repeat it, except the 404 for a version that does not exist. */
interface VersionHeader {
  readonly header: string
  readonly requested: string
}

/** Where and how fast to call. */
export interface RestSettings {
  readonly base: string
  readonly headers?: Readonly<Record<string, string>>
  readonly callsPerMinute: number
  /** For a provider that removes old API versions. Requests then continue in its current one. */
  readonly versionHeader?: VersionHeader
  /** What to do about an error, by the provider's code or the rejected field. */
  readonly fixes?: Readonly<Record<string, string>>
  /** Sees every response, for a provider that reports its rate limit in headers. */
  readonly onResponse?: (response: Response) => void
}

/** A failed request. Status 0 means no response. */
export class RestError extends Error {
  readonly status: number
  readonly retryAfterMs: number | null
  /** The provider's error code or the rejected field, or empty. */
  readonly reason: string
  /** The provider's own words. They stay out of `message`, which is logged. */
  readonly detail: string | undefined

  constructor(request: string, response?: Response, text = '', fixes: RestSettings['fixes'] = {}) {
    const status = response?.status ?? 0
    const body = parseJson(Buffer.from(text))
    const reason = reasonOf(body)
    const usual = [401, 403, 404].includes(status)
      ? ": check the API key's account, environment and permissions, and whether it has expired"
      : ''
    const fix = Object.hasOwn(fixes, reason) ? `: ${fixes[reason]}` : usual
    super(
      `${request} ${response ? `${phrases.returnedStatus} ${status}${reason && ` (${reason})`}` : 'got no response'}${fix}`,
    )
    this.reason = reason
    this.detail = detailOf(body)
    this.status = status
    this.retryAfterMs = requestedWaitMs((name) => response?.headers.get(name)) || null
  }
}

/** The provider's error code or the rejected field. Its prose is left out, because it can quote the buyer's data. */
function reasonOf(body: unknown): string {
  const reason = [
    'errors.0.source.pointer',
    'detail.0.loc',
    'error.code',
    'error',
    'details.0.issue',
  ]
    // Polar's path to a field can also name its validators, as in `function-after[check(), Checkout]`.
    .map((path) =>
      [fieldOf(body, path)]
        .flat()
        .filter((part) => !String(part).includes('['))
        .join('.'),
    )
    .find((each) => /^[\w./-]{1,100}$/.test(each))
  return reason ?? ''
}

function detailOf(body: unknown): string | undefined {
  return [
    'error.errors.0.message',
    'error.detail',
    'errors.0.detail',
    'detail.0.msg',
    'detail',
    'details.0.description',
  ]
    .map((path) => cleanReason(fieldOf(body, path)))
    .find(Boolean)
}

/** Null if the provider has no such object, or rejects the id's format. */
export function orMissing<T>(request: Promise<T>): Promise<T | null> {
  return request.catch((error: unknown) => {
    if (error instanceof RestError && [400, 404, 422].includes(error.status)) return null
    throw error
  })
}

/** A template tag that keeps each value within its path segment. */
export function path(texts: TemplateStringsArray, ...values: readonly string[]): string {
  return String.raw(
    texts,
    ...values.map((value) => (/^\.*$/.test(value) ? '-' : encodeURIComponent(value))),
  )
}

const mostRemembered = 1000

/** Allows half of the limit as a burst and spreads the other half evenly, so no minute can exceed it. */
function pacer(callsPerMinute: number): (rank: Priority, signal: AbortSignal) => Promise<void> {
  const gapMs = 120_000 / callsPerMinute
  let next = -Infinity
  return async (rank, signal) => {
    // Each class leaves part of the burst to those above it. The two lowest share theirs, so both advance.
    const reserveMs = Math.min(rank, priority.renewal) * 5000
    while (next + reserveMs > performance.now())
      await sleep(next + reserveMs - performance.now(), undefined, { signal })
    next = Math.max(next, performance.now() - 60_000) + gapMs
  }
}

/** Fetches, reconciliation and checkouts of one source share one budget in each process. */
export function restCalls(
  apiKey: string,
  { base, headers, callsPerMinute, versionHeader, fixes, onResponse }: RestSettings,
): ProviderApi {
  const takeTurn = pacer(callsPerMinute)
  const remembered = new Map<string, unknown>()
  const urlOf = (to: string): URL => new URL(base.replace(/\/$/, '') + to)
  /** Undefined until a response has named its version. */
  let inUse: VersionInUse | undefined
  const send = async <T>(
    url: URL,
    init: RequestInit & { signal: AbortSignal },
    rank: Priority,
  ): Promise<T> => {
    const request = `${init.method} ${url.host}${url.pathname}`
    const once = async (more = {}): Promise<[Response, string]> => {
      await takeTurn(rank, init.signal).catch(() => {
        throw new RestError(`${request} was held back by callsPerMinute and`)
      })
      const all = {
        'content-type': 'application/json',
        ...headers,
        ...more,
        authorization: `Bearer ${apiKey}`,
      }
      try {
        const response = await fetch(url, { ...init, headers: all, redirect: 'manual' })
        return [response, await response.text()]
      } catch {
        throw new RestError(request)
      }
    }
    const versioned = async ({ header, requested }: VersionHeader): Promise<[Response, string]> => {
      let result = await once({ [header]: inUse?.served ?? requested })
      // Repeating a write is safe here, because the provider rejects the version before it does anything.
      if (result[0].status === 404 && !result[0].headers.has(header)) result = await once()
      const served = result[0].headers.get(header)
      if (served !== null) inUse = { requested, served }
      return result
    }
    const [response, text] = await (versionHeader ? versioned(versionHeader) : once())
    onResponse?.(response)
    if (!response.ok) throw new RestError(request, response, text, fixes)
    const isBare = [202, 204].includes(response.status) && init.method !== 'GET' && text === ''
    return (isBare ? {} : JSON.parse(text)) as T
  }
  return {
    client: (_account, signal, rank = priority.interactive): RestApi => ({
      get(to, query = {}) {
        const url = urlOf(to)
        for (const [name, value] of Object.entries(query))
          for (const each of [value ?? []].flat()) url.searchParams.append(name, each)
        return send(url, { method: 'GET', signal }, rank)
      },
      async getOnce<T>(to: string) {
        const found = remembered.get(to) ?? (await send(urlOf(to), { method: 'GET', signal }, rank))
        if (remembered.size >= mostRemembered) remembered.clear()
        remembered.set(to, found)
        return found as T
      },
      post: (to, body) =>
        send(urlOf(to), { method: 'POST', body: JSON.stringify(body), signal }, rank),
      patch: (to, body) =>
        send(urlOf(to), { method: 'PATCH', body: JSON.stringify(body), signal }, rank),
      delete: (to) => send(urlOf(to), { method: 'DELETE', signal }, rank),
      version: () => inUse,
    }),
    version: () => inUse,
    failureOf,
  }
}

function failureOf(error: unknown): ReturnType<ProviderApi['failureOf']> {
  if (!(error instanceof RestError))
    return {
      kind: 'unknown',
      text: "the provider's response is incomplete or has an unexpected shape",
    }
  const { status, retryAfterMs, message: text } = error
  const errorCode = status === 0 ? 'no_response' : codeOfStatus(status)
  if (status === 0 || status === 429 || status >= 500)
    return { kind: 'later', retryAfterMs, isRateLimit: status === 429, text, errorCode }
  // Sales and subscriptions are never deleted, so a 404 means a wrong key and must not end access.
  const reason = status === 401 ? undefined : error.detail
  return { kind: 'refused', isObjectMissing: status === 404, text, errorCode, reason }
}
