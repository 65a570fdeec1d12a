/**
 * A mail service with an API of one call, `POST /emails`: it honors an `Idempotency-Key` for 24 hours with
 * the answer that it stored, and fails as planned. Whatever the connection does, an email is sent once
 * and entirely or not at all. `GET /emails` shows what it sent.
 */
import { createHash } from 'node:crypto'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { parseJsonText } from '../../../base/core/json-values.ts'
import { headerText } from '../stripe/api/api-request.ts'
import { isAfterTheWork, type MailFault, type MailFaultPlan } from './mail-faults.ts'
import { MailLog } from './mail-log.ts'

/** How a mail service is made. */
export interface MailDoubleOptions {
  /** Where its log is kept; in memory only when absent. */
  readonly dataDir?: string
  /** Milliseconds since 1970. */
  readonly clock?: () => number
}

/** How long a key is honored, from its email on. */
export const honoredMs: number = 24 * 3_600_000
/** The longest body in bytes. */
const bodyLimit = 64 * 1024
const longestKey = 255
/** So many emails are shown. */
const shownEmails = 1000
/** What `Retry-After` says, in seconds. */
const retryAfterSeconds = 1

interface Answer {
  readonly status: number
  readonly body: object
  readonly headers?: Readonly<Record<string, string>>
}

/** The service. */
export class MailDouble {
  readonly log: MailLog
  readonly #clock: () => number
  #plan: MailFaultPlan | null = null
  #calls: number

  constructor({ dataDir, clock = Date.now }: MailDoubleOptions = {}) {
    this.log = new MailLog(dataDir)
    this.#clock = clock
    this.#calls = this.log.counts().calls
  }

  /** From now on calls meet what the plan says; null: none goes wrong. */
  misbehave(plan: MailFaultPlan | null): void {
    this.#plan = plan
  }

  /** Answers one request; rejects only when the log cannot be written. */
  async handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const path = (request.url ?? '/').split('?')[0]
    if (path !== '/emails') return send(response, failure(404, 'POST an email to /emails'))
    if (request.method === 'GET') return send(response, this.#shown())
    if (request.method !== 'POST') return send(response, failure(405, 'POST an email'))
    const closed = new Promise<void>((resolve) => response.once('close', resolve))
    const body = await readBody(request)
    // a caller that went away before its request was whole has not called
    if (body === null) return
    if (body.length > bodyLimit) return send(response, failure(413, 'the email is too long'))
    const key = headerText(request, 'idempotency-key') ?? ''
    const sha256 = createHash('sha256').update(body).digest('hex')
    const call = ++this.#calls
    const logged = key === '' ? null : key.slice(0, longestKey)
    this.log.append({ kind: 'call', at: this.#clock(), call, key: logged, sha256 })
    const calls = this.log.find(key)?.calls ?? 1
    const fault = this.#plan?.({ sha256, calls }) ?? null
    if (fault === null) send(response, this.#serve(call, key, sha256, body))
    else {
      if (isAfterTheWork(fault)) this.#serve(call, key, sha256, body)
      endByFault(response, fault)
    }
    await closed
    const status = response.writableFinished ? response.statusCode : null
    this.log.append({ kind: 'answer', at: this.#clock(), call, status, fault })
  }

  close(): void {
    this.log.close()
  }

  /** No turn of the event loop between looking the key up and sending: two calls cannot both find it new. */
  #serve(call: number, key: string, sha256: string, body: Buffer): Answer {
    if (key === '' || key.length > longestKey)
      return failure(400, `Idempotency-Key must be 1 to ${longestKey} characters`)
    const known = this.log.find(key)?.emails.at(-1)
    if (known !== undefined && this.#clock() - known.at < honoredMs) {
      if (known.sha256 !== sha256)
        return failure(422, 'this Idempotency-Key was already used with another body')
      this.log.append({ kind: 'absorbed', at: this.#clock(), call, key })
      return { status: 202, body: known.answer, headers: { 'idempotent-replayed': 'true' } }
    }
    const email = emailOf(body)
    if (email === null) return failure(422, 'an email is a JSON object with an address in "to"')
    const answer = { id: `email_${call}` }
    const at = this.#clock()
    this.log.append({ kind: 'email', at, call, key, sha256, answer, email })
    return { status: 202, body: answer }
  }

  #shown(): Answer {
    const emails = this.log.emails.slice(-shownEmails).map(({ at, key, email }) => ({
      at: new Date(at).toISOString(),
      operation: key,
      calls: this.log.find(key)?.calls,
      ...email,
    }))
    return { status: 200, body: { ...this.log.counts(), sent: emails.reverse() } }
  }
}

/** Ends a call as the fault says. After `timed_out`, the caller ends it, or the server when it closes. */
function endByFault(response: ServerResponse, fault: MailFault): void {
  if (fault === 'rate_limited') {
    const headers = { 'retry-after': String(retryAfterSeconds) }
    send(response, { ...failure(429, 'too many emails at once'), headers })
  }
  if (fault === 'failed_before' || fault === 'failed_after')
    send(response, failure(500, 'the mail service failed'))
  if (fault === 'reset_before' || fault === 'answer_lost') response.req.socket.resetAndDestroy()
}

function failure(status: number, error: string): Answer {
  return { status, body: { error } }
}

function send(response: ServerResponse, { status, body, headers }: Answer): void {
  if (response.destroyed) return
  response.writeHead(status, { 'content-type': 'application/json', ...headers })
  response.end(`${JSON.stringify(body, null, 2)}\n`)
}

function emailOf(body: Buffer): Readonly<Record<string, unknown>> | null {
  const email = parseJsonText(body.toString('utf8')) as Record<string, unknown> | undefined
  return typeof email?.['to'] === 'string' && /^[^\s@]+@[^\s@]+$/.test(email['to']) ? email : null
}

/** The whole body, of one that is too long its beginning; null for one that was cut. */
async function readBody(request: IncomingMessage): Promise<Buffer | null> {
  const chunks: Buffer[] = []
  let size = 0
  try {
    for await (const chunk of request as AsyncIterable<Buffer>) {
      size += chunk.length
      chunks.push(chunk)
      if (size > bodyLimit) return Buffer.concat(chunks)
    }
  } catch {
    return null
  }
  return request.complete ? Buffer.concat(chunks) : null
}
