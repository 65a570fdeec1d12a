/**
 * Finds orders that have stayed in their initial state for long, without a payment or an effect. One whose event was
 * rejected or settled is not abandoned, and has a finding already.
 */
import { isSettledEventSql } from '../../../base/core/finding-states.ts'
import type { Executor } from '../../../base/postgres/executor.ts'
import { entitles, type Workflow } from '../../../engine/workflow/workflow.ts'
import { ofOrder, type Discrepancy } from '../findings/discrepancy.ts'
import type { CheckDeps } from './check.ts'

export async function stuckOrders(
  { db, registry, settings }: Pick<CheckDeps, 'db' | 'registry' | 'settings'>,
  tx: Pick<Executor, 'query'>,
  ids: readonly string[],
): Promise<Discrepancy[]> {
  const waiting = [...registry.workflows.values()].filter(leadsOn)
  if (waiting.length === 0 || ids.length === 0) return []
  const s = db.schema
  const rows = await tx.query<Record<'order' | 'workflow' | 'state', string> & { at: Date }>({
    text: `select o.order_id as "order", o.workflow, o.state, o.updated_at as at from unnest($1::text[]) as k(id)
      cross join lateral (select * from ${s}orders o where o.order_id = k.id collate "C" offset 0) o
      join unnest($2::text[], $3::text[]) as i(workflow, initial) on i.workflow = o.workflow and i.initial = o.state
      where o.updated_at < now() - $4::bigint * interval '1 millisecond'
        and not exists (select 1 from ${s}ledger_payments p where p.order_id = o.order_id offset 0)
        and not exists (select 1 from ${s}fulfillment_effects f where f.order_id = o.order_id offset 0)
        and not exists (select 1 from ${s}ledger_decisions d where d.order_id = o.order_id and d.kind = 'contradicted' offset 0)
        and o.order_id not in (select order_id from ${s}inbox_dead x where order_id is not null and ${isSettledEventSql(s, 'x.event_key')})
      order by o.order_id`,
    values: [
      ids,
      waiting.map(({ name }) => name),
      waiting.map(({ initial }) => initial),
      settings.stuckAfterMs,
    ],
  })
  return rows.map(({ at, ...row }) =>
    ofOrder('order_stuck', `order:${row.order}`, { ...row, since: new Date(at).toISOString() }),
  )
}

/** An order waits for nothing if its initial state is final or already entitles. */
function leadsOn(workflow: Workflow): boolean {
  const next = workflow.transitions.get(workflow.initial) ?? []
  return next.length > 0 && !entitles(workflow, workflow.initial) && !workflow.builtIn?.mayWait
}
