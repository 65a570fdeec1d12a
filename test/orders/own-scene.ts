/** Deployments of the shop over one database per test file. */
import { afterAll, beforeAll, expect, onTestFinished } from 'vitest'
import { createHookledger, type HookledgerOptions, type OrdersOptions } from 'hookledger'
import { partsOf } from '../../src/hookledger.ts'
import type { ProviderPayment } from '../../src/orders/rules/options/payments.ts'
import { createBench, type Bench } from '../support/hookledger-database.ts'
import { emptyTables } from '../support/probe.ts'
import {
  deliver,
  eur,
  Provider,
  shopConfig,
  shopOrders,
  shopTables,
  type Delivery,
} from './own-shop.ts'

export const paid = (amount = 4900, id = 'p1', order: string | number = 1): ProviderPayment => ({
  id,
  metadata: { hookledger_order: `shop:${order}` },
  status: 'paid',
  amount: eur(amount),
})
export const attempt = (
  status: 'open' | 'processing' | 'failed',
  attempt = 'a',
): ProviderPayment => ({ ...paid(), status, attempt, amount: undefined })
export const refund = (
  amount = 4900,
  status: 'pending' | 'succeeded' | 'failed' = 'succeeded',
  id = 'p1',
): ProviderPayment => ({
  id,
  refunds: [{ id: `r${amount}`, amount: eur(amount), status }],
})
export const dispute = (status: 'open' | 'won' | 'lost', amount?: number): ProviderPayment => ({
  id: 'p1',
  disputes: [{ id: 'd1', status, amount: amount === undefined ? undefined : eur(amount) }],
})
export const authorized = (amount = 4900): ProviderPayment => ({
  ...attempt('processing'),
  authorized: eur(amount),
})

/** A payment's change with its webhook, or an assignment to the rows. */
export type Step = ProviderPayment | string

interface Setup extends Partial<Omit<HookledgerOptions, 'orders'>> {
  readonly orders?: Partial<OrdersOptions>
  readonly provider?: Provider
  /** Runs before the first start. Default: inserts order 1. */
  readonly before?: string
}

export function useOwnShop() {
  let bench: Bench
  beforeAll(async () => {
    bench = await createBench({ sources: {} })
    await bench.pool.query(
      `${shopTables}; update installation set created_at = now() - interval '1 hour'`,
    )
  })
  afterAll(() => bench.close())
  return async ({ before = 'insert into shop.carts (id) values (1)', ...setup }: Setup = {}) => {
    await emptyTables(bench.pool)
    await bench.pool.query(`delete from workflow_versions; ${before}`)
    return open(bench, setup)
  }
}

async function open(
  { pool, rows, database }: Bench,
  { orders, provider = new Provider(), ...more }: Setup,
) {
  const parcels: string[] = []
  const hookledger = createHookledger({
    ...shopConfig(provider, parcels),
    database: pool,
    orders: { ...shopOrders, ...orders },
    ...more,
  })
  onTestFinished(() => hookledger.stop())
  const parts = partsOf(hookledger)
  const { warnings } = await parts.register()
  const column = async (text: string) =>
    (await rows(text)).map((row) => String(Object.values(row)[0]))
  /** Decides what is ready, and sends nothing. */
  const decide = async () => {
    for (let last = ''; ;) {
      const keys = await column('select event_key from inbox_ready order by 1')
      if (keys.length === 0 || keys.join() === last) return
      last = keys.join()
      await parts.workOff(keys.map(BigInt))
    }
  }
  return {
    ...{ hookledger, parts, provider, parcels, pool, rows, database, warnings, column, decide },
    deliver: (payment: ProviderPayment, as?: Delivery) =>
      deliver(hookledger, provider.change(payment), as),
    async play(...steps: readonly Step[]) {
      for (const step of steps) {
        if (typeof step === 'string') await rows(`update shop.carts set ${step}`)
        else await deliver(hookledger, provider.change(step)).then(decide)
      }
    },
    send: () => hookledger.runOnce({ budgetMs: 60_000, checks: false }),
    async reconcile() {
      const { runs } = await hookledger.reconcile()
      expect(runs.map(({ error }) => error).filter(Boolean)).toEqual([])
    },
    /** The orders' states, then a word for each fulfillment, then the open findings. */
    summary: async () =>
      [
        ...(await column('select state from orders order by order_id')),
        ...(await column(`select 'fulfilled' from shop.calls where hook = 'fulfill'`)),
        ...(await column(
          `select kind from findings where state in ('open', 'repairing') order by 1`,
        )),
      ].join(' '),
    async repair(kind: string, asked: { choice?: string; to?: string }) {
      const [id] = await column(
        `select finding_id from findings where kind = '${kind}' order by first_seen_at desc`,
      )
      return (await parts.repairs()).apply(
        id!,
        { reason: 'the buyer wrote in', actor: 'ada' },
        asked,
      )
    },
  }
}
