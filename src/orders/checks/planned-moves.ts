/** Ends the holds of a database move or promotion, once an operator has dismissed its `perhaps lost` finding. */
import type { Database } from '../../postgres/executor.ts'
import { doubtedTimes } from '../rules/exclusions.ts'
import type { OrderFacts } from '../rules/facts.ts'

/** The times of the order's payments that are held for no loss. A hold that an operator has dismissed stays. */
export async function timesNotLost(db: Database, id: string, facts: OrderFacts): Promise<number[]> {
  const times = facts.fulfillment === undefined ? doubtedTimes(facts) : []
  if (times.length === 0) return []
  const s = db.schema
  const rows = await db.query<{ ms: string }>({
    text: `select distinct ms::text from unnest($1::bigint[]) ms
      where (select not bool_or(lost) from ${s}incarnations
          where to_timestamp(ms / 1000.0) between coalesce(known_until - interval '1 second', '-infinity') and noticed_at)
        and not exists (select from ${s}findings where kind = 'database_went_back' and state in ('open', 'repairing'))
        and not exists (select from ${s}findings where order_id = $2 and kind = 'payment_held' and state = 'dismissed')
      order by 1`,
    values: [times, id],
  })
  return rows.map(({ ms }) => Number(ms))
}
