/** Credits that an operator changes for a failing sale or refund would be changed again when billing records it. */
import { HookledgerError } from '../../base/core/errors.ts'
import { isSettledEventSql } from '../../base/core/finding-states.ts'
import { phrases } from '../../base/core/stored-phrases.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { presentSubject } from '../../base/postgres/present-subject.ts'
import { isFinishedSql } from '../../engine/inbox/event-failures.ts'
import { isBilledDeliveredSql } from '../../engine/ledger/hand-deliveries.ts'
import { ordersIn, unservedSales } from './unserved.ts'

interface Change {
  readonly subject: string
  readonly credit: string
  /** The operator has said that the change is for no such sale or refund. */
  readonly unrelated?: boolean | undefined
}

/**
 * @param isRepeat whether the change's key was used before, so that it changes nothing
 * @throws HookledgerError HKL_SALE_UNANSWERED
 */
export async function requireUnrelated(
  db: Database,
  { subject, credit, unrelated }: Change,
  isRepeat: () => Promise<boolean>,
): Promise<void> {
  if (unrelated) return
  const sales = ordersIn(await unservedSales(db, { subjects: [subject] }))
  const sale = sales.find((id) => id.includes(':sale:'))
  const refund = sale === undefined ? await failingRefund(db, subject) : undefined
  if ((sale ?? refund) === undefined || (await isRepeat())) return
  const owed = sale
    ? `billing has still to grant this buyer's sale ${sale}, so nothing was changed. If these credits are for that sale, have billing give them with "hookledger payments delivered ${sale} --rest --given ${credit}=0".`
    : `billing has still to record a refund or dispute of this buyer's sale ${refund}, so nothing was changed. It then corrects the credits by itself. If you have done the work of the hook that fails, "hookledger problems dismiss PROBLEM --done" records it now.`
  throw new HookledgerError(
    'HKL_SALE_UNANSWERED',
    `${owed} If this change is for something else, repeat it with --unrelated`,
  )
}

/** An event whose handler is settled was recorded through its copy. One that failed under an earlier release is only in a queue. */
async function failingRefund(db: Database, subject: string): Promise<string | undefined> {
  const s = db.schema
  const [found] = await db.query<{ id: string }>({
    text: `select x.order_id as id from (select event_key, order_id, workflow, hook from ${s}event_failures
        union select event_key, order_id, workflow, hook from ${s}inbox_dead) x join ${s}orders o using (order_id)
      where x.workflow like 'billing-%-sale' and ${presentSubject(s, 'o.subject')} = ${presentSubject(s, '$1::text')}
        and (select event_type ~* 'refund|dispute|adjustment' from ${s}inbox_events e where e.event_key = x.event_key)
        and not ${isFinishedSql(s, 'x.event_key')} and not ${isBilledDeliveredSql(s, 'x.order_id')} and o.state not in ('refunded', 'lost')
        and not ((x.hook like '${phrases.handlerOf} %') is true and ${isSettledEventSql(s, 'x.event_key')}) limit 1`,
    values: [subject],
  })
  return found?.id
}
