/** The owner may have served the buyer of a settled rejection or dead event by hand, so a corrected workflow must not apply it. */
import { settledUntil } from '../../../base/core/finding-states.ts'
import type { Registry } from '../../../engine/workflow/define/registry.ts'
import { isBuiltIn } from '../../../engine/workflow/workflow.ts'
import type { Previewed, PreviewScope } from './inputs.ts'

/**
 * The events that repeat such a rejection: they occurred before it arrived, and have its type or bring a payment. A
 * mirror is left out, because it follows the present state, and so are the dead events of billing and `orders`, which
 * record a sale as delivered by hand.
 */
export async function settledRejections(
  { db, tx, sourceId, registry }: PreviewScope & { readonly registry: Registry },
  events: readonly Previewed[],
): Promise<ReadonlySet<Previewed>> {
  const granting = events.filter(
    ({ look, needsFacts, outcome }) =>
      look === null && (needsFacts || outcome?.kind === 'fulfilled'),
  )
  const custom = [...registry.workflows.values()].filter((each) => !isBuiltIn(each))
  if (granting.length === 0 || custom.length === 0) return new Set()
  const settled = await tx.query<{ order: string; type: string; ms: number }>({
    text: `select coalesce(f.order_id, x.order_id) as "order", e.event_type as type, extract(epoch from e.received_at)::float8 * 1000 as ms
      from ${db.schema}findings f left join ${db.schema}inbox_dead x using (event_key)
      cross join lateral (select * from ${db.schema}inbox_events where event_key = f.event_key offset 0) e
      where f.state = 'dismissed' and f.dismissed_until = $2::timestamptz and coalesce(f.order_id, x.order_id) = any ($1::text[]) and e.source_id = $3
        and (f.kind in ('contradicted', 'not_accepted', 'underpaid', 'currency_differs', 'transition_refused')
          or f.kind = 'dead_event' and x.workflow = any ($4::text[]))`,
    values: [
      granting.flatMap(({ orderId }) => orderId ?? []),
      settledUntil().toISOString(),
      sourceId,
      custom.map(({ name }) => name),
    ],
  })
  return new Set(
    granting.filter(({ orderId, made, record, outcome }) =>
      settled.some(
        ({ order, type, ms }) =>
          order === orderId &&
          Number(made.occurredAt ?? record?.createdAt) <= ms &&
          (type === made.eventType || Boolean(outcome?.payment ?? outcome?.appliesPayment)),
      ),
    ),
  )
}
