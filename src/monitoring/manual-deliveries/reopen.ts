/** A handler that was settled together with its sale's refund is due again if that refund fails, and the buyer gets the sale after all. */
import { isSettledSql, reopenDueSql } from '../../base/core/finding-states.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { withKeyedPlans } from '../../base/postgres/transactions.ts'
import { isSettledSaleSql } from '../../engine/ledger/hand-deliveries.ts'

export async function reopenOwed(db: Database): Promise<void> {
  const s = db.schema
  const answer = `(select details ->> 'answer' from ${s}operator_acts
    where target = 'finding:' || f.finding_id and act = 'findings dismiss' order by act_id desc limit 1)`
  const text = `${reopenDueSql(s)}
    where ${isSettledSql('f')} and kind = 'dead_event' and (select o.state = 'paid' and not ${isSettledSaleSql(s, 'o.order_id')}
      from ${s}orders o where o.order_id = substring(${answer} from '^refund:(.*)'))`
  await withKeyedPlans(db, (tx) => tx.query({ text }))
}
