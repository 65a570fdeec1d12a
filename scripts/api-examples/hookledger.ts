/** Examples for the API reference. Each method has the name of a call, and its body is printed. */
import { money, type AppTransaction, type Hookledger, type Orders } from 'hookledger'

declare const hookledger: Hookledger
declare const orders: Orders
declare const tx: AppTransaction
declare const request: Request
declare const cache: Map<string, unknown>

export const examples = {
  'hookledger.receive'() {
    return hookledger.receive(request, { source: 'stripe' })
  },
  async 'hookledger.ingest'() {
    const { headers } = request
    const rawBody = new Uint8Array(await request.arrayBuffer())
    const { status } = await hookledger.ingest({ source: 'stripe', headers, rawBody })
    return new Response(null, { status })
  },
  async 'hookledger.openOrder'() {
    await hookledger.openOrder(tx, {
      workflow: 'sale',
      id: '1001',
      subject: 'user:42',
      expected: money(4900, 'usd'),
    })
  },
  async 'hookledger.grant'() {
    await hookledger.grant(tx, {
      id: 'ticket:71',
      subject: 'user:42',
      entitlements: ['pro'],
      reason: 'Beta tester',
      actor: 'support',
    })
  },
  async 'hookledger.endGrant'() {
    await hookledger.endGrant(tx, { id: 'ticket:71', reason: 'Beta ended', actor: 'support' })
  },
  async 'hookledger.linkCustomer'() {
    await hookledger.linkCustomer(tx, {
      source: 'stripe',
      customer: 'cus_1',
      subject: 'org:7',
      reason: 'Signed up',
      actor: 'app',
    })
  },
  async 'hookledger.mergeSubjects'() {
    await hookledger.mergeSubjects(tx, {
      from: 'user:42',
      into: 'org:7',
      reason: 'Joined the team',
      actor: 'app',
    })
  },
  async 'hookledger.erase'() {
    await hookledger.erase({ subject: 'user:42', reason: 'Account deleted', actor: 'app' })
  },
  async 'hookledger.confirm'() {
    const reference = { kind: 'checkout.session', id: 'cs_1' }
    await hookledger.confirm({ source: 'stripe', reference, order: '1001', subject: 'user:42' })
  },
  async 'hookledger.entitlements'() {
    await hookledger.entitlements('user:42')
    // [{ entitlement: 'pro', quantity: 1, validUntil: null }]
  },
  'hookledger.onEntitlementsChanged'() {
    hookledger.onEntitlementsChanged(({ subject }) => void cache.delete(subject))
  },
  async 'hookledger.runOnce'() {
    const { failures } = await hookledger.runOnce({ budgetMs: 50_000 })
    if (failures) throw new Error(failures.join('; '))
  },
  async 'hookledger.reconcile'() {
    const { complete } = await hookledger.reconcile({ deep: true })
    if (!complete) console.warn('Some records could not be read')
  },
  async 'hookledger.takings'() {
    const { complete, counts } = await hookledger.takings()
    console.log(complete, counts.payment.served)
  },
  async 'hookledger.start'() {
    await hookledger.start()
  },
  'hookledger.stop'() {
    process.once('SIGTERM', () => void hookledger.stop())
  },
  async 'hookledger.outbox.add'() {
    await hookledger.outbox.add(tx, { to: 'email', key: 'welcome/42', body: { user: 42 } })
  },
  'orders.tag'() {
    return { mode: 'payment', payment_intent_data: { metadata: orders.tag(1001) } }
  },
  async 'orders.confirm'() {
    await orders.confirm({ id: 1001, source: 'stripe', payment: 'pi_1' })
  },
  async 'orders.get'() {
    const order = await orders.get(1001)
    console.log(order?.state, order?.payments)
  },
  async 'orders.refund'() {
    // Refunds 5.00 USD of an order in dollars.
    await orders.refund(tx, { id: 1001, key: 'return-17', amount: 500 })
  },
  async 'orders.capture'() {
    await orders.capture(tx, { id: 1001, key: 'shipped' })
  },
  async 'orders.cancel'() {
    await orders.cancel(tx, { id: 1001, key: 'sold-out' })
  },
}
