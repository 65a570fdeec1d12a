/** Writes what a batch has decided. */
import type { Executor } from '../../postgres/executor.ts'
import type { OrderLedger } from '../../workflow/order.ts'
import type { Outcome } from '../../workflow/outcome.ts'
import type { Registry } from '../../workflow/registry.ts'
import { sqlOf } from '../shared/batch-data.ts'

/** Runs after the ledger's write. Workflows in shadow mode project nothing. */
export async function runProjections(
  tx: Executor,
  settled: readonly { readonly outcome: Outcome }[],
  registry: Registry,
  orders: ReadonlyMap<string, OrderLedger>,
): Promise<void> {
  for (const { name, builtIn, shadowOf } of registry.workflows.values()) {
    const projection = builtIn?.projection
    if (projection === undefined || shadowOf !== undefined) continue
    const decided = settled.flatMap(({ outcome }) => {
      const order = orders.get(outcome.orderId ?? '')
      return order?.workflow === name ? { outcome, order } : []
    })
    const changes = decided.filter(({ outcome }) => outcome.effects.length > 0)
    if (changes.length > 0) await projection.project(sqlOf(projection.schema, tx), changes)
    if (decided.length > 0) await projection.projectEvery?.(sqlOf(projection.schema, tx), decided)
  }
}
