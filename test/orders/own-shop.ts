/** A shop with its own orders table, and a made-up provider whose webhooks carry payments in the neutral form. */
import {
  custom,
  standardWebhooks,
  type Hookledger,
  type HookledgerOptions,
  type OrdersOptions,
} from 'hookledger'
import { partsOf } from '../../src/hookledger.ts'
import { paymentJson } from '../../src/orders/rules/route/read-report.ts'
import type {
  Payments,
  ProviderPayment,
  RefundRequest,
} from '../../src/orders/rules/options/payments.ts'

export const shopTables = `
  create table shop.carts (id integer primary key, total numeric default 4900, currency text default 'eur',
    status text default 'pending', installments boolean, buyer text);
  create table shop.calls (number serial, id integer, hook text, state text, kept bigint, status text, total numeric)`

export const rowsQuery = `select id, total, currency, installments, buyer as subject,
    case status when 'pending' then 'open' when 'canceled' then 'closed' when 'returned' then 'closed' else status end as state
  from shop.carts`

const note =
  (hook: string): OrdersOptions['fulfill'] =>
  ({ db, order }) =>
    db.query(
      `insert into shop.calls (id, hook, state, kept, status, total) select id, $2, $3, $4, status, total from shop.carts where id = $1`,
      [order.id, hook, order.state, String(order.kept.amount)],
    )

/** Each hook records what it was told, and the row as it found it. */
export const shopOrders: OrdersOptions = {
  app: 'shop',
  rows: rowsQuery,
  async fulfill(input) {
    const { db, order, outbox } = input
    await note('fulfill')(input)
    await db.query(`update shop.carts set status = 'paid' where id = $1`, [order.id])
    await outbox.add({ to: 'warehouse', key: order.id, body: order.id })
  },
  async changed(input) {
    await note('changed')(input)
    if (['refunded', 'lost'].includes(input.order.state))
      await input.db.query(`update shop.carts set status = 'returned' where id = $1`, [
        input.order.id,
      ])
  },
}

export const eur = (amount: number) => ({ amount: BigInt(amount), currency: 'EUR' })

export class Provider {
  readonly held = new Map<string, ProviderPayment>()
  readonly refunds: Pick<RefundRequest, 'id' | 'amount'>[] = []
  fetches = 0

  /** Applies a change, as a webhook would report it. */
  change(change: ProviderPayment): ProviderPayment {
    const known = this.held.get(change.id)
    const merged = <T extends { id: string }>(old: readonly T[] = [], now: readonly T[] = []) => [
      ...new Map([...old, ...now].map((each) => [each.id, each])).values(),
    ]
    this.held.set(change.id, {
      ...known,
      ...change,
      refunds: merged(known?.refunds, change.refunds),
      disputes: merged(known?.disputes, change.disputes),
    })
    return change
  }

  source(without: readonly (keyof Payments)[] = []) {
    const payments: Payments<{ data: ProviderPayment }> = {
      types: ['payment'],
      read: ({ data }) => data,
      fetch: async (id) => (this.fetches++, this.held.get(id) ?? null),
      list: async () => ({ payments: [...this.held.values()], next: null }),
      refund: {
        contract: { idempotency: 'key' },
        call: async ({ id, amount }) => void this.refunds.push({ id, amount }),
      },
    }
    for (const member of without) delete payments[member]
    return { ...standardWebhooks({ signingSecrets: [`whsec_${'c2hvcA'.repeat(8)}`] }), payments }
  }
}

export function shopConfig(provider: Provider, parcels: string[] = []): HookledgerOptions {
  return {
    sources: { pay: provider.source() },
    destinations: {
      warehouse: custom<string>({
        contract: { idempotency: 'key' },
        call: async ({ body }) => void parcels.push(body),
      }),
    },
    orders: shopOrders,
    reconcile: { callsPerSecond: 10_000, lagMs: 0 },
    limits: { partitionsAheadDays: 3 },
  }
}

export interface Delivery {
  readonly id?: string
  readonly source?: string
  readonly at?: Date
}

export async function deliver(
  hookledger: Hookledger,
  payment: ProviderPayment,
  { id = crypto.randomUUID(), source = 'pay', at = new Date() }: Delivery = {},
) {
  const body = JSON.stringify({ type: 'payment', timestamp: at, data: paymentJson(payment) })
  const { headers } = partsOf(hookledger).config.sources.get(source)!.source.sign!(
    { id, type: 'payment', body },
    Date.now(),
  )
  const { status } = await hookledger.ingest({ source, headers, rawBody: Buffer.from(body) })
  if (status !== 200) throw new Error(`the delivery got ${status}`)
}
