/** Serves the Django shop beside it: marks an order as paid, and then has the shop fulfill it. */
import { createHookledger, http, stripe, type TransactionClient } from 'hookledger'

const { STRIPE_WEBHOOK_SECRET, STRIPE_API_KEY: apiKey, STRIPE_API_BASE: apiBase } = process.env
const shop = new URL(process.env['SHOP_URL'] ?? 'http://127.0.0.1:8000')

export const hookledger = createHookledger({
  sources: { stripe: stripe({ signingSecrets: [STRIPE_WEBHOOK_SECRET], apiKey, apiBase }) },
  destinations: {
    shop: http({
      url: `${shop.origin}/hookledger/fulfill`,
      allow: [shop.host],
      signingSecret: [process.env['SHOP_SIGNING_SECRET']],
      // The shop keeps its keys, and a hundred attempts outlast an outage of days.
      contract: { idempotency: 'key', retentionMs: 365 * 86_400_000, maxAttempts: 100 },
    }),
  },
  orders: {
    app: 'shop',
    rows: `select id, total, 'EUR' as currency,
             case status when 'pending' then 'open' when 'paid' then 'paid' else 'closed' end as state
           from public.shop_order`,
    async fulfill({ db, order, outbox }) {
      await db.query(`update public.shop_order set status = 'paid' where id = $1`, [order.id])
      await outbox.add({ to: 'shop', key: order.id, body: { order: order.id } })
    },
    async changed({ db, order, restoring }) {
      const set = 'update public.shop_order set status = $2 where id = $1'
      if (order.fulfilled && (order.state === 'refunded' || order.state === 'lost'))
        await db.query(set, [order.id, 'refunded'])
      else if (restoring)
        await db.query(set, [order.id, order.state === 'paid' ? 'paid' : 'pending'])
    },
  },
})

export const drill = {
  async order(db: TransactionClient) {
    const { rows } = await db.query<{ id: string }>(
      `insert into public.shop_order values (gen_random_uuid(), 4900, 'pending') returning id`,
    )
    return rows[0]?.id
  },
}
