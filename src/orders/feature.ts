/** Everything that `orders` adds to the generic code, beside its workflow. */
import type { Feature } from '../library/calls/feature.ts'
import type { ResolvedConfig } from '../library/config/options.ts'
import { requireSales, type ResolvedOrders } from '../library/config/orders.ts'
import type { Database } from '../base/postgres/executor.ts'
import { load } from '../base/runtime/load.ts'
import { findEarlySales } from './checks/early-sales.ts'
import { unexpectedEvents } from './checks/unexpected-events.ts'
import { requestDestinations, requireCapture } from './requests/destinations.ts'
import { createsFromMs } from './rules/options/setup.ts'
import { requestsJob } from './requests/follow.ts'
import { earlierReturnsJob } from './start/earlier-returns.ts'
import { startOrders } from './start/first-start.ts'
import { ordersChecks } from './checks/checks.ts'
import { doubtListedSales } from './checks/missed-sales.ts'
import { checkOrdersSetup } from './checks/setup.ts'

/** Repairs load when they run, because a sale does not need them. */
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
    setup: (db) => checkOrdersSetup(parts.config, db),
    jobs: () => [
      requestsJob({ db: parts.database(), orders, sources: parts.config.sources }),
      earlierReturnsJob(parts.database(), orders),
    ],
    destinations: () => requestDestinations(parts.database(), orders),
    checksWithoutApi: (source) => orders.sources.has(source),
    checks: ordersChecks.map((each) => ({
      ...each,
      run: (setup, check) => each.run({ ...setup, orders }, check),
    })),
    recover: (setup, run, recovered) => ({
      async storable(list, missing) {
        if (!orders.options.creates) return missing
        return doubtListedSales({ ...setup, orders }, run, list, missing, recovered)
      },
      async afterLists() {
        if (!orders.options.creates) return
        await run.steps.attempt('sales before the first migration', () =>
          findEarlySales({ ...setup, orders }, run, recovered, createsFromMs(orders)),
        )
      },
      notLost: (missing) => unexpectedEvents(setup, run.source, missing),
    }),
    repair: async () => (await load(import('./repairs/repairs.ts'))).orderRepairs(orders),
  }
}
