/** What both transports implement. */
import type { ExchangeResult } from './pending-exchange.ts'

/** What is sent. */
export interface ExchangeRequest {
  readonly method: string
  /** Of the transport's own origin. */
  readonly url: URL
  readonly headers: Readonly<Record<string, string>>
  readonly body: Uint8Array
  /** More than this is not read: the connection is cut instead. */
  readonly maxAnswerBytes: number
  /** Everything, from resolving the name to the last byte of the answer. */
  readonly deadlineMs: number
  /** A connection of its own, closed afterward: a kept one can be closed by the other side at the moment of writing. */
  readonly isAlone: boolean
}

/** Sends requests to one origin. */
export interface Transport {
  /** Never rejects; over at the deadline, or at the signal before it. */
  exchange(request: ExchangeRequest, signal: AbortSignal): Promise<ExchangeResult>
  /** Ends the connections that it keeps. */
  close(): Promise<void>
}
