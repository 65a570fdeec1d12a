/** Everything that `orders` adds to the generic code, beside its workflow. */
import type { Feature } from '../app/feature.ts'
import type { ResolvedConfig } from '../config/options.ts'
import { requireSales, type ResolvedOrders } from '../config/orders.ts'
import type { Database } from '../postgres/executor.ts'
import { load } from '../runtime/load.ts'
import { unexpectedEvents } from './checks/unexpected-events.ts'
import { requestDestinations, requireCapture } from './requests/destinations.ts'
import { createsFromMs } from './rules/options/setup.ts'
import { requestsJob } from './requests/follow.ts'
import { recordEarlierRows, startOrders } from './start/first-start.ts'

/** Checks and repairs load when they run, because a sale needs neither. */
export function ordersFeature(
  orders: ResolvedOrders,
  parts: { readonly config: ResolvedConfig; database(): Database },
): Feature {
  return {
    start: {
      check: async (db, isLazy) => (
        requireCapture(orders),
        requireSales(orders),
        startOrders(db, orders, isLazy)
      ),
    },
    jobs: () => [requestsJob({ db: parts.database(), orders, sources: parts.config.sources })],
    destinations: () => requestDestinations(parts.database(), orders),
    checksWithoutApi: (source) => orders.sources.has(source),
    checks: {
      async first(setup, run) {
        try {
          await recordEarlierRows(setup.db, orders.rows)
        } finally {
          // The scan stops without the catch-up, and a broken `rows` must delay only the orders.
          if (orders.options.creates)
            await (
              await load(import('./checks/missed-sales.ts'))
            ).catchUpSales({ ...setup, orders }, run)
        }
      },
      async last(setup, run) {
        if (orders.options.creates || orders.options.fetchSale)
          await (
            await load(import('./checks/reported-invoices.ts'))
          ).fetchReportedInvoices({ ...setup, orders }, run)
        if (orders.options.accounts)
          await (
            await load(import('./checks/foreign-payments.ts'))
          ).checkForeignPayments({ ...setup, orders }, run)
        await (await load(import('./checks/check-rows.ts'))).checkAppRows({ ...setup, orders }, run)
      },
    },
    recover: (setup, run, recovered) => ({
      async storable(list, missing) {
        if (!orders.options.creates) return missing
        const { doubtListedSales } = await load(import('./checks/missed-sales.ts'))
        return doubtListedSales({ ...setup, orders }, run, list, missing, recovered)
      },
      async afterLists() {
        if (!orders.options.creates) return
        const { findEarlySales } = await load(import('./checks/early-sales.ts'))
        await run.steps.attempt('sales before the first migration', () =>
          findEarlySales({ ...setup, orders }, run, recovered, createsFromMs(orders)),
        )
      },
      notLost: (missing) =>
        unexpectedEvents(
          setup,
          run.source.name,
          missing,
          run.source.source.payments?.optionalTypes,
        ),
    }),
    repair: async () => (await load(import('./repairs/repairs.ts'))).orderRepairs(orders),
  }
}
