/**
 * Ends the dead letters of a payment whose hook failed, as for a sold-out order, once its money is going back.
 * Until then the payment is not recorded, so reconciliation reports it as `paid_there`, which offers a refund.
 */
import { isSettledEventSql } from '../../base/core/finding-states.ts'
import { ordersWorkflowName } from '../rules/options/options.ts'
import { capturedName } from '../rules/route/find-order.ts'
import { replayKeys } from '../../recovery/repair/replay/replay.ts'
import type { RepairContext } from '../../recovery/repair/findings/ports.ts'

/**
 * Replays them if the payment has been recorded since, or if a newer refund or dispute waits for it. In the second
 * case only one is replayed, because a copy that overtook the refund could fulfill the order.
 */
export async function replayDeadPayments({ db }: RepairContext): Promise<void> {
  const s = db.schema
  const rows = await db.query<{ key: string }>({
    text: `with dead as materialized (
        select x.event_key, x.died_at, e.source_id, (d.evidence ->> 'payment') collate "C" as payment
        from ${s}inbox_dead x join ${s}inbox_events e on e.event_key = x.event_key
        cross join lateral (select evidence from ${s}ledger_decisions
          where event_key = x.event_key and not final order by decision_id desc limit 1) d
        where x.rearmed_by = 'redelivery' and d.evidence ->> 'workflow' = $1
          and not ${isSettledEventSql(s, 'x.event_key')})
      select x.event_key::text as key from dead x
        join ${s}ledger_payments p on p.source_id = x.source_id and p.payment_id = x.payment
        join ${s}orders o on o.order_id = p.order_id
        where p.recorded_at > x.died_at and o.state <> 'processing'
      union select min(x.event_key)::text from dead x
        join ${s}inbox_waits w on w.kind = $2 and w.source_id = x.source_id and w.name = x.payment
        join ${s}inbox_events e on e.event_key = w.event_key
        group by x.source_id, x.payment having max(e.received_at) > max(x.died_at)`,
    values: [ordersWorkflowName, capturedName],
  })
  const keys = rows.map(({ key }) => key)
  const reason = 'its payment was recorded, refunded or disputed after it failed'
  if (keys.length > 0) await replayKeys(db, 'dead', keys, { reason, actor: 'reconciliation' })
}
