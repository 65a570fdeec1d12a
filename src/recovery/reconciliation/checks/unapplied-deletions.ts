/** Finds orders that kept their access because an earlier release never applied a fetched deletion. */
import type { Executor } from '../../../base/postgres/executor.ts'
import { ofOrder, type Discrepancy } from '../findings/discrepancy.ts'

/** A sale mirrors its disputes, whose deletion would not end its access. */
export async function unappliedDeletions(
  s: string,
  tx: Executor,
  ids: readonly string[],
): Promise<Discrepancy[]> {
  const rows = await tx.query<Record<'order' | 'subject' | 'state' | 'object', string>>({
    text: `select o.order_id as "order", o.subject, o.state, l.kind || ' ' || l.object_id as object
      from unnest($1::text[]) k(id) cross join lateral (
        select * from ${s}looked_at l where l.order_id = k.id collate "C" and l.answered > l.applied and l.kind <> 'event'
          and l.answered_at < now() - interval '10 minutes' and l.workflow not like 'billing-%-sale' offset 0) l
      cross join lateral (select * from ${s}orders o where o.order_id = l.order_id offset 0) o
      where exists (select from ${s}evidence e where e.evidence_id = l.evidence_id and not e.is_found offset 0)
        and exists (select from ${s}entitlements e where e.order_id = l.order_id and e.active offset 0)
        and not exists (select from ${s}inbox_gathers g where g.order_id = l.order_id offset 0)`,
    values: [ids],
  })
  return rows.map((row) =>
    ofOrder('deleted_there', `order:${row.order}`, { ...row, cause_code: 'unapplied' }),
  )
}
