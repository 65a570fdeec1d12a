/**
 * The official SDK, an optional package that is loaded when it is first needed, over our own transport:
 * by itself it repeats a call whose connection closed, whatever it is told, and then nobody could say
 * what the first one did.
 */
import { coded } from '../../../base/core/failure-codes.ts'
import type StripeClient from 'stripe'
import type { ExchangeResult } from '../../../engine/outbox/destinations/exchange.ts'
import type { Transport } from '../../../engine/outbox/destinations/transport.ts'
import { sdkClient, type MakeRequest, type SdkResponse } from '../sdk.ts'

/** A failure of the connection, as the SDK hands it on in `detail`. */
export class ConnectionFailure extends Error {
  /** Not one of those that the SDK repeats by itself. */
  readonly code = 'HKL_CONNECTION'
  readonly isWritten: boolean

  constructor(message: string, isWritten: boolean) {
    super(message)
    this.name = 'ConnectionFailure'
    this.isWritten = isWritten
  }
}

/** How a client reaches Stripe. */
export interface ClientOptions {
  readonly apiKey: string
  readonly base: URL
  readonly transport: Transport
  readonly callMs: number
}

const largestAnswerBytes = 8 * 1024 * 1024

/** A client for one call: everything that it sends ends by the signal. */
export function createClient(options: ClientOptions, signal: AbortSignal): StripeClient {
  const { base, apiKey, transport, callMs } = options
  const request: MakeRequest = async (...[host, , path, method, headers, requestData]) => {
    if (host !== base.hostname) throw new ConnectionFailure('the call has another host', false)
    const answer = await transport.exchange(
      {
        method,
        url: new URL(path, base),
        headers: { ...plainHeaders(headers), 'accept-encoding': 'identity' },
        body: new TextEncoder().encode(method === 'POST' ? requestData : ''),
        maxAnswerBytes: largestAnswerBytes,
        deadlineMs: callMs,
        isAlone: false,
      },
      signal,
    )
    return toResponse(answer)
  }
  return sdkClient(apiKey, base, request, { timeout: callMs })
}

function plainHeaders(headers: object): Record<string, string> {
  const ours = new Set(['connection', 'content-length', 'host'])
  return Object.fromEntries(
    Object.entries(headers).flatMap(([name, value]) =>
      ours.has(name.toLowerCase()) ? [] : [[name.toLowerCase(), String(value)]],
    ),
  )
}

function toResponse(answer: ExchangeResult): SdkResponse {
  if (answer.kind === 'unanswered')
    throw coded(answer.errorCode, new ConnectionFailure(answer.error, answer.isWritten))
  if (answer.end !== 'complete') {
    throw new ConnectionFailure(`HTTP ${answer.status}, but the response body is incomplete`, true)
  }
  return {
    getStatusCode: () => answer.status,
    getHeaders: () => ({ ...answer.headers }),
    getRawResponse: () => ({ statusCode: answer.status, headers: answer.headers }),
    toStream: () => {
      throw new ConnectionFailure('an operation has no stream', true)
    },
    toJSON: async () => JSON.parse(new TextDecoder().decode(answer.body)) as unknown,
  }
}
