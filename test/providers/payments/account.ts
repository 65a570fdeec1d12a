/** What the mocks of the payment providers share. */
import { once } from 'node:events'
import { createServer, type IncomingHttpHeaders } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import type { Source } from 'hookledger'
import { onTestFinished } from 'vitest'
import type { SignedRequest } from '../../../src/providers/provider.ts'

/** A provider's account. Every payment is 49.00 EUR for order 1, and every change queues its webhooks. */
export interface Account {
  readonly source: Source
  readonly webhooks: SignedRequest[]
  pay(outcome?: 'paid' | 'processing' | 'failed'): string
  settle(payment: string): unknown
  refund(payment: string, cents: number): string
  failRefund(refund: string): unknown
  dispute(payment: string, verdict: 'won' | 'lost'): unknown
  refunded(): number[]
}

export interface ApiRequest {
  readonly method: string
  readonly url: URL
  readonly headers: IncomingHttpHeaders
  readonly body: string
}

/** A JSON body, or the status of an error. Undefined is 404. */
type Reply = object | string | number | undefined

export const tag = { hookledger_order: 'shop:1' }

/** Reconciliation's window ends at the last whole second, so the mocks date everything a minute back. */
export const ago = (ms = 60_000) => new Date(Date.now() - ms).toISOString()

export async function serveApi(route: (request: ApiRequest) => Reply) {
  const api = { url: '', failWith: 0, traffic: [] as (ApiRequest & { reply: Reply })[] }
  const server = createServer(async (incoming, response) => {
    const { method, headers } = incoming
    const request = {
      method,
      headers,
      url: new URL(incoming.url, api.url),
      body: await text(incoming),
    }
    const reply = api.failWith || (route(request) ?? 404)
    api.traffic.push({ ...request, reply: structuredClone(reply) })
    if (typeof reply === 'number') response.writeHead(reply).end('{}')
    else response.end(typeof reply === 'string' ? reply : JSON.stringify(reply))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  api.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  return api
}

/** Repeats the result of a known idempotency key. */
export function idempotent() {
  const results = new Map<unknown, Reply>()
  return (key: unknown, make: () => Reply): Reply => {
    if (key === undefined || !results.has(key)) results.set(key, make())
    return results.get(key)
  }
}

export const signed = (source: Source, body: object) =>
  source.sign({ id: '', type: '', body: JSON.stringify(body) }, Date.now())
