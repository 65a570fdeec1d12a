/** The configuration that the app and the CLI share. Its hooks call the shop's services. */
import type { INestApplicationContext } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { createHookledger, hold, stripe, type TransactionClient } from 'hookledger'
import { OrdersService, ShopModule } from './shop.js'

const { STRIPE_WEBHOOK_SECRET, STRIPE_API_KEY: apiKey, STRIPE_API_BASE: apiBase } = process.env

let app: INestApplicationContext
export const useApp = (running: INestApplicationContext) => (app = running)

export const hookledger = createHookledger({
  sources: { stripe: stripe({ signingSecrets: [STRIPE_WEBHOOK_SECRET], apiKey, apiBase }) },
  async prepare() {
    app ??= await NestFactory.createApplicationContext(ShopModule, {
      abortOnError: false,
      logger: false,
    })
  },
  orders: {
    app: 'shop',
    rows: `select id, total, 'EUR' as currency,
             case status when 'pending' then 'open' when 'paid' then 'paid' else 'closed' end as state
           from public.orders`,
    async fulfill({ order }) {
      if (!(await app.get(OrdersService).fulfill(order.id))) throw hold('sold out')
    },
    async changed({ order: { id, state, fulfilled }, restoring }) {
      const orders = app.get(OrdersService)
      if (fulfilled && (state === 'refunded' || state === 'lost'))
        await orders.setStatus(id, 'refunded')
      else if (restoring) await orders.setStatus(id, state === 'paid' ? 'paid' : 'pending')
    },
  },
})

/** The tables for `dev` and `drill`. In production, your migrations create them. */
export async function setup(db: { query(text: string): Promise<unknown> }) {
  await db.query(`
    create table if not exists public.products (sku text primary key, price integer not null, units integer not null);
    create table if not exists public.orders (id uuid primary key default gen_random_uuid(),
      sku text not null references public.products, total integer not null, status text not null);
    insert into public.products values ('mug', 1900, 1000), ('print', 4900, 1) on conflict do nothing`)
}

export const drill = {
  async order(db: TransactionClient) {
    const { rows } = await db.query<{ id: string }>(
      `insert into public.orders (sku, total, status) values ('mug', 1900, 'pending') returning id`,
    )
    return rows[0]?.id
  },
}
