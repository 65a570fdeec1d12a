/**
 * Sends one request over a pinned connection, follows no redirect and never sends it again. It writes to
 * the socket itself, because Bun's `node:http` opens connections of its own: the address could not be
 * pinned there, and a failure would not show whether the request was written.
 */
import { setImmediate } from 'node:timers/promises'
import { areStepsPlanned, reach } from '../../core/failpoints.ts'
import { isWorkerd } from '../../runtime/workerd.ts'
import { Connection } from './connection.ts'
import type { ExchangeRequest, ExchangeResult, Transport, TransportOptions } from './exchange.ts'
import { ExchangeFailure, failureText } from './failure-text.ts'
import { createFetchTransport } from './fetch-transport.ts'
import { readBody, readHead, requestMessage, type Head } from './http-message.ts'
import { KeptConnections } from './kept-connections.ts'
import { pinnedConnector } from './pinned-connect.ts'

export type { Transport } from './exchange.ts'

/** A transport; it opens its first connection with the first request. */
export function createTransport(options: TransportOptions): Transport {
  if (isWorkerd()) return createFetchTransport(options)
  const kept = new KeptConnections(options.connections)
  const connect = pinnedConnector(new URL(options.origin), options)
  const open = async (): Promise<Connection> => new Connection(await connect())
  const running = new Set<Exchange>()
  return Object.freeze({
    async exchange(request: ExchangeRequest, signal: AbortSignal): Promise<ExchangeResult> {
      const exchange = new Exchange()
      const timeOut = (): void => exchange.timeOut()
      const timer = setTimeout(timeOut, request.deadlineMs)
      if (signal.aborted) timeOut()
      signal.addEventListener('abort', timeOut, { once: true })
      running.add(exchange)
      try {
        await reach('D1')
        exchange.send(request, kept, open).catch((error: unknown) => exchange.fail(error))
        if ((await exchange.result).kind === 'answered') await reach('D4')
      } catch (error) {
        exchange.fail(error)
      }
      running.delete(exchange)
      clearTimeout(timer)
      signal.removeEventListener('abort', timeOut)
      return exchange.result
    },
    close(): Promise<void> {
      for (const exchange of running)
        exchange.fail(new ExchangeFailure('the destination was closed'))
      kept.close()
      return Promise.resolve()
    },
  })
}

/** One request. Its result is what was known when it ended, and nothing is written afterwards. */
class Exchange {
  #resolve: (result: ExchangeResult) => void = () => undefined
  readonly result = new Promise<ExchangeResult>((resolve) => (this.#resolve = resolve))
  readonly #chunks: Buffer[] = []
  #connection: Connection | undefined
  #head: Head | undefined
  #isWritten = false
  #isOver = false

  async send(
    request: ExchangeRequest,
    kept: KeptConnections,
    open: () => Promise<Connection>,
  ): Promise<void> {
    if (this.#isOver) return
    // A server may ignore the body of a DELETE, and read it as the next request.
    const isLast = request.isAlone || (request.method === 'DELETE' && request.body.byteLength > 0)
    const message = requestMessage(request, isLast)
    const reused = request.isAlone ? undefined : await kept.take()
    const connection = reused ?? (await open())
    if (this.#isOver) return connection.destroy()
    this.#connection = connection
    this.#isWritten = true
    connection.write(message)
    if (areStepsPlanned()) await setImmediate().then(() => reach('D2'))
    const head = (this.#head = await readHead(connection))
    await reach('D3')
    const end = await this.#collect(readBody(connection, head.length), request.maxAnswerBytes)
    this.#connection = undefined
    kept.release(connection, end === 'complete' && !isLast ? head.keepMs : 0)
    this.#finish(end, '')
  }

  timeOut(): void {
    this.#finish('broken', this.#isWritten ? 'timed out' : 'not sent in time')
  }

  fail(error: unknown): void {
    this.#finish('broken', failureText(error))
  }

  async #collect(body: AsyncIterable<Buffer>, room: number): Promise<'complete' | 'cut'> {
    for await (const bytes of body) {
      this.#chunks.push(bytes.subarray(0, room))
      room -= bytes.length
      if (room < 0) return 'cut'
    }
    return 'complete'
  }

  #finish(end: 'complete' | 'cut' | 'broken', error: string): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#connection?.destroy()
    if (this.#head === undefined)
      return this.#resolve({ kind: 'unanswered', isWritten: this.#isWritten, error })
    const { status, headers } = this.#head
    this.#resolve({ kind: 'answered', status, headers, body: Buffer.concat(this.#chunks), end })
  }
}
