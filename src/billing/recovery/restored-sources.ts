/** A source that is back undoes the repair of `source_removed`: each subscription's next fetch replaces its end. */
import { accountSource } from '../../recovery/reconciliation/provider/sources.ts'
import type { RecoveredEvents } from '../../recovery/reconciliation/recover/recovered-events.ts'
import { queueFetches, staleColumns } from '../../recovery/reconciliation/recover/queue-fetches.ts'
import type { RefreshDeps, Stale } from '../../recovery/reconciliation/recover/queue-fetches.ts'
import type { SourceRun } from '../../recovery/reconciliation/schedule/source-run.ts'
import { repairTarget } from '../repairs/end-subscriptions.ts'

const mostPerRun = 500

/** Queues a fetch of the subscriptions that were not read since the repair, without waiting for their daily one. */
export async function refetchRestored(
  deps: RefreshDeps,
  run: SourceRun,
  recovered: RecoveredEvents,
): Promise<void> {
  const { db } = deps
  const s = db.schema
  const { account, source } = run.source
  const { sourceId } = await accountSource(db, run.source, account)
  const rows = await db.query<Omit<Stale, 'account'>>({
    text: `select ${staleColumns}, l.answered::text,
        (select state in ('ended', 'expired', 'foreign') from ${s}orders where order_id = l.order_id) is not false as "isSkipped"
      from (select max(acted_at) as at from ${s}operator_acts where target = $2 and details ->> 'problem' = 'source_removed'
        having count(*) > 0) repair
      cross join lateral (select * from ${s}looked_at l where l.kind <> 'event' and greatest(l.answered_at, l.checked_at) < repair.at
        and l.source_id = $1 and l.workflow like 'billing-%-subscription' limit ${mostPerRun}) l`,
    values: [sourceId, repairTarget(source.provider, account)],
  })
  const stale = rows.map((row) => ({ ...row, account }))
  await queueFetches(deps, run, stale, recovered, 'checked_at')
}
