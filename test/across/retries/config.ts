/** Five ways to serve a buyer, all with default limits. Each inserts a row of `shop.served`, which an outage refuses. */
export const signingSecret = 'whsec_of_the_retries_0123456789'
export const kinds = ['handler', 'fulfill', 'inTransaction', 'afterCommit', 'outbox']

/** `release` has the exports of this source, or of an earlier release. */
export function shopOptions({ custom, handle, NotDone, stripe }, { kind, pool, apiBase }) {
  const note = (db, what) => db.query('insert into shop.served values ($1)', [what])
  const products = { ebook: { ids: { stripe: 'price_ebook' }, credits: { tokens: 500 } } }
  const hooks = (dbOf) =>
    Object.fromEntries(
      ['paid', 'refunded', 'refundFailed', 'disputed'].map((hook) => [
        hook,
        async (event) => void (await note(dbOf(event), hook)),
      ]),
    )
  const onCheckout = (run) => [handle('stripe', 'checkout.session.completed', run)]
  const features = {
    handler: () => ({ handlers: onCheckout(({ db }) => note(db, 'paid')) }),
    fulfill: () => ({
      orders: {
        app: 'shop',
        createsFrom: new Date('2020-01-01T00:00:00Z'),
        creates: () => true,
        fulfill: ({ db }) => note(db, 'paid'),
        changed: ({ db, order }) => order.state !== 'paid' && note(db, order.state),
      },
    }),
    inTransaction: () => ({ billing: { products, inTransaction: hooks(({ db }) => db) } }),
    afterCommit: () => ({ billing: { products, afterCommit: hooks(() => pool) } }),
    outbox: () => ({
      handlers: onCheckout(({ event, outbox }) =>
        outbox.add({ to: 'mail', key: event.id, body: {} }),
      ),
      destinations: {
        mail: custom({
          contract: { idempotency: 'none' },
          async call() {
            await note(pool, 'paid').catch(() => Promise.reject(new NotDone('it is down')))
          },
        }),
      },
    }),
    /** A handler serves the buyer, beside billing's credits. */
    companion: () => ({ ...features.handler(), billing: { products } }),
  }
  return {
    database: pool,
    environment: 'test',
    log: { debug() {}, info() {}, warn() {}, error() {} },
    sources: {
      stripe: stripe({ signingSecrets: [signingSecret], apiKey: 'sk_test_retries', apiBase }),
    },
    // Its daily run would bring a sale again, and so hide a retry that is missing.
    reconcile: false,
    gather: { callsPerSecond: 1000, callsPerSecondPerAccount: 1000 },
    limits: { partitionsAheadDays: 5, pollMs: 20 },
    ...features[kind](),
  }
}
