/** Reopens the settled problems whose dead event is all that could still serve a buyer. */
import { settledUntil } from '../../base/core/settled.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { withKeyedPlans } from '../../base/postgres/transactions.ts'
import { isPaidAgainSql } from './sale-events.ts'
import { unservedSales } from './unserved.ts'

/** What was settled before this migration stays so, because a settled event then stood for a delivery by hand. */
const answersMigration = 100

/**
 * Reconciliation brings an unserved sale again, but not what an undo had to run, because that sale's payment is recorded.
 * A handler that was settled together with an order's refund is due again once that refund has failed, and the
 * buyer gets the sale after all.
 */
export async function reopenOwed(db: Database): Promise<void> {
  const s = db.schema
  const answer = `(select details ->> 'answer' from ${s}operator_acts
    where target = 'finding:' || f.finding_id and act = 'findings dismiss' order by act_id desc limit 1)`
  const query = {
    text: `select * from (select f.event_key::text as key,
        f.event_key in (select event_key from ${s}sale_reviews) or starts_with(e.event_type, 'hookledger.') and (starts_with(e.event_id, 'undelivered:')
          or exists (select from ${s}fulfillment_effects where order_id = f.order_id and effect_type = 'fulfillment:reversed' offset 0)) as "isUndo",
        ${isPaidAgainSql(s, answer)} as "isPaidAgain"
      from ${s}findings f cross join lateral (select event_type, event_id from ${s}inbox_events where event_key = f.event_key offset 0) e
      where f.state = 'dismissed' and f.kind = 'dead_event' and f.dismissed_until = $1::timestamptz
        and f.first_seen_at > (select applied_at from ${s}migrations where migration_id = ${answersMigration}) offset 0) x
      where "isUndo" or "isPaidAgain"`,
    values: [settledUntil().toISOString()],
  }
  const settled = await withKeyedPlans(db, (tx) =>
    tx.query<{ key: string; isPaidAgain: boolean | null }>(query),
  )
  for (const { key, isPaidAgain } of settled)
    if (isPaidAgain || (await unservedSales(db, { eventKeys: [key] })).length > 0)
      await db.query({
        text: `update ${s}findings set state = 'open', escalations = 0, due_at = now()
          where event_key = $1::bigint and kind = 'dead_event' and state = 'dismissed'`,
        values: [key],
      })
}
