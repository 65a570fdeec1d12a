/** What both transports implement. */

/** An answer, or its beginning. */
export interface Answered {
  readonly kind: 'answered'
  readonly status: number
  /** By name in lower case; the first where it came several times. */
  readonly headers: Readonly<Record<string, string>>
  readonly body: Uint8Array
  /** `cut`: it was longer than asked for. `broken`: the rest did not come. */
  readonly end: 'complete' | 'cut' | 'broken'
}

/** No answer. `isWritten` false proves that the other side saw nothing of the request. */
export interface Unanswered {
  readonly kind: 'unanswered'
  readonly isWritten: boolean
  readonly error: string
  readonly errorCode: 'no_response' | 'unknown'
}

/** What an exchange came to. */
export type ExchangeResult = Answered | Unanswered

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
