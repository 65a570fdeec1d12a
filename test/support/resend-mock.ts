/**
 * A local `POST /emails` for the real Resend SDK: `new Resend('re_test', { baseUrl: mock.url })`.
 * See https://resend.com/docs/dashboard/emails/idempotency-keys. Keys do not expire here.
 */
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'

export async function startResendMock() {
  const emails: Record<string, unknown>[] = []
  /** Each request takes the first of these. A lost response still sends its email. */
  const faults: ('rate limit' | 'lost response')[] = []
  const keys = new Map<string, { id: string; body: string }>()
  const server = createServer((request, response) => {
    const respond = (status: number, json: object) =>
      response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(json))
    const refuse = (statusCode: number, name: string, message: string) =>
      respond(statusCode, { statusCode, name, message })
    void text(request).then((body) => {
      if (request.method !== 'POST' || request.url !== '/emails')
        return refuse(404, 'not_found', 'No such endpoint')
      const fault = faults.shift()
      if (fault === 'rate limit') {
        response.setHeader('retry-after', '1')
        return refuse(429, 'rate_limit_exceeded', 'Too many requests')
      }
      const key = String(request.headers['idempotency-key'] ?? randomUUID())
      if (key.length === 0 || key.length > 256)
        return refuse(400, 'invalid_idempotency_key', 'A key has 1 to 256 characters')
      const first = keys.get(key) ?? { id: randomUUID(), body }
      if (first.body !== body)
        return refuse(409, 'invalid_idempotent_request', 'This key had another payload')
      if (!keys.has(key)) emails.push({ ...(JSON.parse(body) as object), id: first.id })
      keys.set(key, first)
      return fault === 'lost response' ? response.destroy() : respond(200, { id: first.id })
    })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  return { url, emails, faults, close: () => server.close().closeAllConnections() }
}
