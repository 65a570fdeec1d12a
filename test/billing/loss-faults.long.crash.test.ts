/** The steps that avoid or report a loss, with the response dropped or the process killed after each write. */
import { expect, it } from 'vitest'
import { current } from '../compatibility/released.ts'
import { remoteEnv, startRemoteApp } from '../compatibility/remote-app.ts'
import { sampled } from '../support/size.ts'
import { later } from './later.ts'
import { products, useLossShop } from './loss-shop.ts'

const open = useLossShop()
const timeout =
  'HTTP/1.1 504 Timeout\r\nretry-after: 30\r\ncontent-length: 12\r\nconnection: close\r\n\r\n{"error":{}}'

const states = {
  async 'a draft with usage and a failing card'(buyer) {
    await buyer.use(510)
    buyer.card('declines')
    await buyer.toDraft()
  },
  async 'a scheduled change and a card that demands 3-D Secure'(buyer) {
    await buyer.change({ product: 'team', when: 'period_end' })
    buyer.card('authenticates')
  },
  'a negotiated renewal': (buyer) => buyer.negotiate(50),
}
const [draft, scheduled, negotiated] = Object.keys(states)
const scenes = [
  [draft, 'cancel', {}, 'done', 'usage'],
  [draft, 'cancel', { when: 'now' }, 'done', 'usage'],
  [scheduled, 'change', { quantity: 2 }, 'needs_payment', 'schedule'],
  [negotiated, 'change', { quantity: 2, allowLoss: ['schedule'] }, 'done', 'schedule'],
]

it.each(sampled(1, scenes))(
  'ends as without a fault: %s',
  async (state, method, options, status, kind) => {
    const { store, stripe, buyer: subscribe } = await open()
    stripe.configure({ holdsFinalInvoices: true })
    const source = {
      signingSecrets: [stripe.signingSecret],
      apiKey: 'sk_test_store',
      apiBase: store.url,
    }
    const env = remoteEnv(store.bench.database.url, { source, billing: { products } })
    const handle = stripe.handleRequest

    async function play(fault, at) {
      const subject = `${fault}-${at}`
      const buyer = await subscribe(subject)
      await states[state](buyer)
      const request = { subject, key: subject, ...options }
      const app = fault === 'kill' && startRemoteApp(current, env)
      let writes = 0
      stripe.handleRequest = (incoming, response) => {
        if (incoming.method !== 'GET' && ++writes === at)
          response.end = () => (app ? app.kill() : response.socket.end(timeout))
        return handle(incoming, response)
      }
      if (app) await expect(app.call(method, request)).rejects.toThrow('exited')
      else await store.billing[method](request)
      stripe.handleRequest = handle
      await store.bench.rows(
        `update outbox_operations set leased_until = now() where state = 'sending'`,
      )
      for (const minutes of [0, 11, 0]) await later(store, minutes)
      expect(await store.billing[method](request), subject).toMatchObject({
        status,
        losses: [{ kind }],
      })
      const outcome = {
        subscription: [buyer.current().status, buyer.current().schedule, await buyer.seats()],
        invoices: buyer
          .invoices()
          .map((each) => [each.status, each.amount_due, each.attempt_count, each.auto_advance]),
        findings: await store.column(
          `select kind from findings where state = 'open' and order_id like '%${buyer.id}'`,
        ),
      }
      return { writes, outcome }
    }

    const plain = await play('none', 0)
    const writes = Array.from({ length: plain.writes }, (_, at) => at + 1)
    expect(writes.length).toBeGreaterThan(1)
    for (const [fault, points] of Object.entries({ drop: writes, kill: sampled(1, writes) }))
      for (const at of points)
        expect((await play(fault, at)).outcome, `${fault} ${at}`).toEqual(plain.outcome)
  },
)
