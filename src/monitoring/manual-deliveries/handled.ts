/** Whether a handler has served a sale. An answer for it would hide that its buyer was served twice. */
import type { Database } from '../../base/postgres/executor.ts'
import type { HandDelivery } from '../../engine/ledger/hand-deliveries.ts'
import type { TakingsConfig } from '../payments/coverage.ts'
import { bareIdOf } from './id-forms.ts'
import { eventsNaming, reportsPayment } from './trace.ts'
import { deliveredByHand } from '../../engine/ledger/answered-sales.ts'

/**
 * Call it for a sale that only handlers can serve. One of them may only log the payment, so the sale does not count
 * while another of its events is unfinished or lost.
 */
export async function wasHandled(
  config: TakingsConfig,
  db: Database,
  delivery: HandDelivery,
): Promise<boolean> {
  const s = db.schema
  const { scope, sale, objects } = delivery
  const events = (await eventsNaming(config, db, delivery)).filter(
    ({ isOwn, type }) => isOwn && reportsPayment(type),
  )
  if (events.length === 0 || events.some(({ isUnfinished }) => isUnfinished)) return false
  const handled = await db.query({
    text: `select where exists (select from ${s}ledger_decisions where event_key = any ($1::bigint[]) and final and kind = 'handled')
      and not exists (select from ${s}findings where kind = 'sale_unhandled' and (state <> 'closed' or closed_because = $3)
        and evidence ->> 'sale' = any ($2::text[]))`,
    values: [
      events.map(({ key }) => key),
      [bareIdOf(scope, sale) ?? sale, ...objects],
      deliveredByHand,
    ],
  })
  return handled.length > 0
}
