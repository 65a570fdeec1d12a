/** A shop without a table of orders. Each hook records what it was told. */
import { stripe } from 'hookledger'

export const tables = `
  create table shop.delivered (id text, sale text, email text, source text);
  create table shop.told (number serial, id text, state text, kept bigint);
  create table shop.carts (id text primary key, total integer default 4900, currency text default 'usd', state text default 'open');
  create table shop.numbered (id integer primary key, total integer default 4900, currency text default 'usd', state text default 'open')`

export const orders = {
  app: 'shop',
  createsFrom: new Date('2020-01-01T00:00:00Z'),
  creates: ({ metadata }) =>
    metadata.declined === undefined && { account: metadata.seller ?? null },
  async fulfill({ db, order, sale }) {
    const values = [order.id, sale?.id, sale?.buyer.email, order.payments[0]?.source]
    await db.query('insert into shop.delivered values ($1, $2, $3, $4)', values)
    await db.query(`update shop.carts set state = 'paid' where id = $1`, [order.id])
  },
  changed: ({ db, order }) =>
    db.query('insert into shop.told (id, state, kept) values ($1, $2, $3)', [
      order.id,
      order.state,
      String(order.kept.amount),
    ]),
}

/** Overrides `orders` for a deployment that has only rows. */
export const withoutCreates = {
  rows: 'select * from shop.carts',
  creates: undefined,
  createsFrom: undefined,
}

export function shopConfig(access, own = {}) {
  return {
    sources: { stripe: stripe({ ...access, connect: ['acct_ann', 'acct_bob'] }) },
    orders: { ...orders, ...own },
    reconcile: { callsPerSecond: 10_000, lagMs: 0 },
    gather: { callsPerSecond: 1000, callsPerSecondPerAccount: 1000 },
    limits: { partitionsAheadDays: 3, pollMs: 20 },
  }
}
