/**
 * Receiving for frameworks that speak Fetch: a Request in, a Response out. The body is read here, once,
 * as bytes and within the limits; the answer says 200 only when the delivery is stored.
 */
import { Buffer } from 'node:buffer'
import { reach } from '../../base/core/failpoints.ts'
import type { Limits } from '../../base/core/limits.ts'
import { warnUnknown } from '../../base/core/unknown-options.ts'
import { bodyLimit, BodyReading } from './large-bodies.ts'
import type { IngestOutcome, Receiver } from './receiver.ts'
import { tooLarge, unavailable, type IngestRefusal } from './verify.ts'

/** How a request is received. */
export interface ReceiveOptions {
  /** The name under which the source is configured. */
  readonly source: string
  /** For a `perAccount` source, the merchant's id from the route. Other sources ignore it. */
  readonly account?: string | undefined
  /**
   * The platform's promise to keep the process alive after the response. With it, the delivered events
   * are processed in this invocation, for hosts that run no worker.
   */
  readonly waitUntil?: (work: Promise<unknown>) => void
}

/** What receiving Fetch requests needs. */
export interface RequestReceiverOptions {
  readonly receiver: Pick<Receiver, 'ingest' | 'refuse' | 'providerOf'>
  readonly limits: Pick<Limits, 'bodyBytes' | 'requestTimeoutMs'>
  /** Works off these events; what fails is tried again by the next worker. */
  readonly workOff: (eventKeys: readonly bigint[]) => Promise<unknown>
  /** Waits for other database work that requests started. Never rejects. */
  readonly background?: () => Promise<unknown>
}

/** Receives one request. Never rejects. */
export type RequestReceiver = (request: Request, options: ReceiveOptions) => Promise<Response>

/** Makes `receive(request, { source, waitUntil })`. */
export function createRequestReceiver(options: RequestReceiverOptions): RequestReceiver {
  return async (request, given) => {
    warnUnknown('receive()', given, ['source', 'account', 'waitUntil'])
    const { source, account, waitUntil } = given
    try {
      const outcome = await receive(options, request, source, account)
      if (waitUntil !== undefined) {
        const keys = outcome.status === 200 ? unfinished(outcome) : []
        const { workOff, background } = options
        const work = keys.length > 0 ? workOff(keys).finally(background) : background?.()
        if (work !== undefined) keepAlive(waitUntil, work)
      }
      return toResponse(outcome)
    } catch {
      return toResponse(unavailable('unavailable'))
    }
  }
}

/** A platform that refuses to wait (its request context is gone) takes nothing back of what is stored. */
function keepAlive(waitUntil: (work: Promise<unknown>) => void, work: Promise<unknown>): void {
  try {
    waitUntil(work.catch(() => {}))
  } catch {
    // the work goes on as long as the process does; whatever it leaves is for the next worker
  }
}

interface RequestRefusal extends Omit<IngestRefusal, 'status'> {
  readonly status: IngestRefusal['status'] | 405 | 408 | 415
}

type Outcome = IngestOutcome | RequestRefusal

async function receive(
  { receiver, limits }: RequestReceiverOptions,
  request: Request,
  source: string,
  account: string | undefined,
): Promise<Outcome> {
  await reach('R1')
  const provider = receiver.providerOf(source)
  const objection = judge(request, bodyLimit(limits.bodyBytes, provider))
  if (objection !== undefined) return receiver.refuse(source, ...objection)
  // an unknown source is told so before its body is read
  if (provider === undefined) {
    return receiver.ingest({ source, headers: request.headers, rawBody: new Uint8Array() })
  }
  const body = await readBody(request, limits, provider)
  if (!(body instanceof Uint8Array)) return receiver.refuse(source, ...body)
  await reach('R2')
  return receiver.ingest({ source, account, headers: request.headers, rawBody: body })
}

function judge(request: Request, bodyBytes: number): [string, RequestRefusal] | undefined {
  if (request.method !== 'POST') return ['method', wrongMethod]
  const encoding = request.headers.get('content-encoding')
  if (encoding !== null && encoding.trim().toLowerCase() !== 'identity') {
    return ['content_encoding', encoded]
  }
  if (Number(request.headers.get('content-length') ?? 0) > bodyBytes) return ['too_large', tooLarge]
  return request.bodyUsed ? ['body_consumed', bodyConsumed] : undefined
}

/** The exact bytes, or why there are none. */
export async function readBody(
  request: Request,
  limits: RequestReceiverOptions['limits'],
  provider?: string,
): Promise<Uint8Array | [string, RequestRefusal]> {
  if (request.body === null) return new Uint8Array()
  let reader: ReadableStreamDefaultReader<Uint8Array>
  try {
    reader = request.body.getReader() as ReadableStreamDefaultReader<Uint8Array>
  } catch {
    return ['body_consumed', bodyConsumed] // somebody else holds the stream
  }
  let late = false
  const timer = setTimeout(() => {
    late = true
    reader.cancel().catch(() => {})
  }, limits.requestTimeoutMs)
  const reading = new BodyReading(limits, provider)
  try {
    const chunks: Uint8Array[] = []
    let failure: ReturnType<BodyReading['add']>
    while (failure === undefined) {
      const { done, value } = await reader.read()
      if (late) return ['too_slow', tooSlow]
      if (done) return Buffer.concat(chunks, reading.size)
      failure = reading.add(value.byteLength)
      chunks.push(value)
    }
    reader.cancel().catch(() => {})
    return [failure, failure === 'too_large' ? tooLarge : unavailable(failure)]
  } catch {
    return ['aborted', cutOff]
  } finally {
    clearTimeout(timer)
    reading.end()
  }
}

/** The events of a delivery that have no final decision yet: a duplicate may be somebody's unfinished work. */
function unfinished({ events }: Extract<IngestOutcome, { status: 200 }>): bigint[] {
  return events.flatMap(({ eventKey, decision }) =>
    eventKey === null || decision !== null ? [] : [eventKey],
  )
}

function toResponse(outcome: Outcome): Response {
  const headers: Record<string, string> = { 'content-type': 'application/json' }
  if (outcome.status === 200) {
    if (outcome.reply) return new Response(outcome.reply)
    return new Response('{"received":true}', { status: 200, headers })
  }
  const { status, code, message, retryAfterSeconds } = outcome
  if (retryAfterSeconds !== undefined) headers['retry-after'] = String(retryAfterSeconds)
  if (status === 405) headers['allow'] = 'POST'
  return new Response(JSON.stringify({ error: { code, message } }), { status, headers })
}

function refusal(status: RequestRefusal['status'], message: string): RequestRefusal {
  return { status, code: 'HKL_HTTP_REQUEST_REFUSED', message }
}

const wrongMethod = refusal(405, 'method not allowed: use POST')
const encoded = refusal(415, 'send the body without content-encoding')
const tooSlow = refusal(408, 'the body did not arrive in time')
const cutOff = refusal(400, 'the body is incomplete')

/** 503, because the provider must not give the event up for a mistake in the app. */
const bodyConsumed: RequestRefusal = {
  status: 503,
  code: 'HKL_INBOX_BODY_CONSUMED',
  message:
    'the body was read before receive() was called, so its signature cannot be checked: do not call request.json() or request.text() first, or pass the bytes to ingest()',
  retryAfterSeconds: 60,
}
