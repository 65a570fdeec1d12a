/** Takes the place of Resend's `POST /emails` under `dev`, and shows each email instead of sending it. */
import { randomUUID } from 'node:crypto'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { json } from 'node:stream/consumers'
import { format } from 'node:util'
import { html } from 'hono/html'
import { servePage, type Markup } from '../../testing/simulators/stripe/pages/page-frame.ts'
import { printable } from '../../base/telemetry/printable.ts'

type Email = Partial<Record<'to' | 'subject' | 'text' | 'html', string>>

export class DevEmails {
  /** By idempotency key. They last until `dev` stops or reloads. */
  readonly #sent = new Map<string, { readonly id: string; readonly text: string }>()
  readonly #print: (line: string) => void

  constructor(print: (line: string) => void) {
    this.#print = print
  }

  async handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    if (request.method !== 'POST')
      return servePage(request, response, () => ({ title: 'Emails', body: this.list() }))
    const email = Object(await json(request).catch(() => null)) as Email
    response.setHeader('content-type', 'application/json')
    if (!email.to) {
      const error = {
        statusCode: 422,
        name: 'missing_required_field',
        message: 'Missing `to` field.',
      }
      return void response.writeHead(422).end(JSON.stringify(error))
    }
    const key = String(request.headers['idempotency-key'] ?? randomUUID())
    if (!this.#sent.has(key)) {
      const text = format(
        'email to %s: %s\n%s',
        email.to,
        email.subject,
        email.text ?? email.html ?? '',
      )
      this.#sent.set(key, { id: randomUUID(), text })
      for (const line of text.split('\n').slice(0, 20)) this.#print(printable(line))
    }
    response.end(JSON.stringify({ id: this.#sent.get(key)?.id }))
  }

  list(): Markup {
    const latest = [...this.#sent.values()].slice(-20).reverse()
    if (latest.length === 0) return html`<p>None yet. Reload after a purchase.</p>`
    return html`${latest.map(({ text }) => html`<pre style="white-space: pre-wrap">${text}</pre>`)}`
  }
}
