/** Examples for the API reference. Each method has the name of a call, and its body is printed. */
import { createInline, handle, stripe, type Inline } from 'hookledger/inline'

declare const webhooks: Inline
declare const request: Request
declare const headers: Headers
declare const rawBody: Uint8Array
declare const secret: string

export const examples = {
  createInline() {
    const recordInvoice = handle('stripe', 'invoice.paid', async ({ event, db }) => {
      await db.query('insert into paid_invoices (id) values ($1)', [event.data.object.id])
    })
    const sources = { stripe: stripe({ signingSecrets: [secret] }) }
    return createInline({ environment: 'live', sources, handlers: [recordInvoice] })
  },
  'webhooks.receive'() {
    return webhooks.receive(request, { source: 'stripe' })
  },
  async 'webhooks.ingest'() {
    const { status } = await webhooks.ingest({ source: 'stripe', headers, rawBody })
    return new Response(null, { status })
  },
  async 'webhooks.apply'() {
    await webhooks.apply({ source: 'stripe', headers, rawBody }) // ['processed']
  },
  async 'webhooks.prune'() {
    await webhooks.prune({ days: 90 })
  },
  async 'webhooks.stop'() {
    await webhooks.stop()
  },
}
