/**
 * A handler for node:http: reads the body's exact bytes within limits, hands them to `ingest` and
 * answers what it says. It never rejects, and it never answers 2xx by itself.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { areStepsPlanned, reach } from '../../base/core/failpoints.ts'
import type { Limits } from '../../base/core/limits.ts'
import { providerKey } from '../../engine/inbox/large-bodies.ts'
import { countRefusal } from '../../engine/inbox/rejection-reasons.ts'
import { warnUnknownInMount } from './mount-options.ts'
import type { IngestAnswer, Refusal } from './answer.ts'
import { answerOf, send } from './answer.ts'
import { sendUnread } from './linger.ts'
import { readRawBody } from './raw-body.ts'
import {
  bodyRefusals,
  failedInside,
  judgeHead,
  judgeMethod,
  sourceUnknown,
} from './request-rules.ts'

/** Stores one delivery; the receiver's `ingest` fits. */
export type Ingest = (request: {
  readonly source: string
  readonly account?: string | undefined
  readonly headers: (name: string) => string | undefined
  readonly rawBody: Uint8Array
}) => Promise<IngestAnswer>

type ProviderOf = (source: string) => string | undefined

/** What every mount needs. */
export interface MountOptions {
  /** Verifies and stores one request, as `hookledger.ingest` does. */
  readonly ingest: Ingest
  /** The limits of a request's size and time, as in `hookledger.limits`. */
  readonly limits: Pick<Limits, 'bodyBytes' | 'requestTimeoutMs'>
  /** Lets an unknown source be refused before its body is read. */
  readonly hasSource?: (name: string) => boolean
  /** Called for a request that was refused before it reached `ingest`, with a reason that you can count. */
  readonly onRefused?: (source: string, reason: string, status: number) => void
}

/** Options of `createNodeHandler`. */
export interface NodeHandlerOptions extends MountOptions {
  /** The configured name of the source, or how to find it; undefined is answered 404. */
  readonly source: string | ((request: IncomingMessage) => string | undefined)
  /** For a `perAccount` source, the merchant's id, or how to find it in the URL. */
  readonly account?: string | undefined | ((request: IncomingMessage) => string | undefined)
}

/** Handles one request. */
export type NodeHandler = (request: IncomingMessage, response: ServerResponse) => Promise<void>

/**
 * A handler for `http.createServer`, and what the other mounts are made of.
 *
 * @example createServer(createNodeHandler({ ingest, limits, source: 'stripe' }))
 */
export function createNodeHandler(options: NodeHandlerOptions): NodeHandler {
  warnUnknownInMount(options)
  return async (request, response) => {
    // a sender that leaves in the middle must not become an unhandled error
    request.on('error', ignore)
    response.on('error', ignore)
    const { source: given } = options
    const source = (typeof given === 'string' ? given : given(request)) ?? ''
    const refuse = ({ reason, answer }: Refusal): void => {
      count(options, source, reason, answer.status)
      sendUnread(request, response, answer)
    }
    try {
      await receive(options, source, request, response, refuse)
    } catch {
      refuse(failedInside)
    }
  }
}

async function receive(
  options: NodeHandlerOptions,
  source: string,
  request: IncomingMessage,
  response: ServerResponse,
  refuse: (refusal: Refusal) => void,
): Promise<void> {
  const begun = reach('R1')
  if (begun !== undefined) await begun
  const unknown = source === '' || options.hasSource?.(source) === false
  const objection =
    judgeMethod(request) ?? judgeHead(request) ?? (unknown ? sourceUnknown : undefined)
  if (objection !== undefined) return refuse(objection)

  const providerOf = Reflect.get(options.ingest, providerKey) as ProviderOf | undefined
  const body = await readRawBody(request, options.limits, providerOf?.(source))
  if ('failure' in body) {
    if (body.failure !== 'aborted') return refuse(bodyRefusals[body.failure])
    count(options, source, 'aborted', 499)
    response.destroy()
    return
  }
  const read = reach('R2')
  if (read !== undefined) await read

  const { headers } = request
  const account = typeof options.account === 'function' ? options.account(request) : options.account
  const outcome = await options.ingest({
    source,
    ...(account !== undefined && { account }),
    headers: (name) => singleText(headers[name]),
    rawBody: body.bytes,
  })
  if (request.complete) send(response, answerOf(outcome))
  else sendUnread(request, response, answerOf(outcome))
  if (areStepsPlanned()) await afterAnswer(response)
}

/** The steps after an answer; what fails here must not be answered again. */
async function afterAnswer(response: ServerResponse): Promise<void> {
  try {
    await reach('R9')
    if (!response.writableFinished) response.once('finish', () => void flushed(response))
    else await flushed(response)
  } catch {
    response.destroy()
  }
}

async function flushed(response: ServerResponse): Promise<void> {
  try {
    await reach('R10')
  } catch {
    response.destroy()
  }
}

function count(options: MountOptions, source: string, reason: string, status: number): void {
  options.onRefused?.(source, reason, status)
  try {
    const counter = Reflect.get(options.ingest, countRefusal) as MountOptions['onRefused']
    counter?.(source, reason, status)
  } catch {
    // An invalid configuration cannot count, and the request must still be answered.
  }
}

function singleText(value: string | readonly string[] | undefined): string | undefined {
  return typeof value === 'object' ? value.join(', ') : value
}

function ignore(): void {}
