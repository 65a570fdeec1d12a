/** Reads what the rules of requests need beyond an order's facts. Orders without requests never get here. */
import type { BuiltInSql } from '../../../workflow/built-in.ts'
import { commandType, fetchedType } from '../route/read-report.ts'
import { ordersWorkflowName } from '../options/options.ts'
import type { OrdersSetup } from '../options/setup.ts'
import { requestDestination, requestOperationId } from './operations.ts'

export interface RequestHistory {
  /** The operation ids that a refund request has for a payment, one for each source. */
  idsOf(key: string, payment: string): readonly string[]
  /** The number of the decision that recorded a fact, by `TYPE REFERENCE`. */
  readonly decisions: Readonly<Record<string, number>>
  /** The evidence of the order's dismissed `request_failed` findings. `isKept` marks a lasting one, as by the repair `keep`. */
  readonly dismissed: readonly {
    readonly through?: number
    readonly key?: string
    readonly isKept: boolean
  }[]
  /** The keys of the unplanned requests that an unfinished event from a provider may concern. */
  readonly behindEvents: readonly string[]
}

export const noHistory: RequestHistory = {
  idsOf: () => [],
  decisions: {},
  dismissed: [],
  behindEvents: [],
}

/** SQL that is true for a finding whose dismissal is shorter than that of the repair `keep`. */
export const isTemporary = `dismissed_until < now() + interval '5 years'`

/** SQL for the `evidence` of an order's dismissals. A finding has only its last, so a `keep` before that is read from its repair. */
export function dismissalsSql(s: string, order: string): string {
  const findings = `${s}findings d where d.order_id = ${order} and d.kind = 'request_failed'`
  return `select dismissed_evidence || jsonb_build_object('isKept', not ${isTemporary}) as evidence from ${findings} and dismissed_until > now()
    union all select jsonb_build_object('isKept', true, 'through', (select count(*) from ${s}fulfillment_effects
        where order_id = ${order} and effect_type = 'requestEnd' and decision_id <= r.decision_id))
      from ${s}repairs r, ${findings} and ${isTemporary} and r.finding_id = d.finding_id and r.plan ->> 'choice' = 'keep'`
}

/**
 * A queued event does not name its order, so every payment event from before the request counts. The extra minute
 * covers those that arrived during the request's transaction. `deciding` are the keys of the caller's own events.
 */
export async function readHistories(
  sql: Pick<BuiltInSql, 'query'>,
  { schema: s, sources }: OrdersSetup,
  orders: readonly string[],
  deciding: readonly bigint[] = [],
): Promise<Map<string, RequestHistory>> {
  const types = [fetchedType, ...[...sources.values()].flatMap(({ payments }) => payments.types)]
  const isQueued = (table: string, condition: string): string =>
    `exists (select from ${s}${table} q cross join lateral (select event_type, received_at from ${s}inbox_events
      where event_key = q.event_key offset 0) e where e.event_type = any ($2::text[]) and ${condition})`
  const rows = await sql.query<{ id: string; installation: string; history: string }>({
    text: `select k.id, (select installation_id::text from ${s}installation) as installation, json_build_object(
        'decisions', (select coalesce(json_object_agg(effect_type || ' ' || effect_reference, decision_id), '{}')
          from ${s}fulfillment_effects where order_id = k.id and effect_type in ('request', 'requestEnd', 'refund', 'pendingRefund')),
        'dismissed', array(select evidence from (${dismissalsSql(s, 'k.id')}) d),
        'behindEvents', array(select r.key from ${s}order_requests r
          where r.order_id = k.id and r.due_at is not null and r.operations = '{}' and (
            ${isQueued('inbox_ready', 'q.event_key < (select min(n) from unnest($3::bigint[]) n) and e.received_at <= r.created_at')}
            or ${isQueued('inbox_delayed', `e.received_at <= r.created_at + interval '1 minute'`)}
            or exists (select from ${s}inbox_dead x join ${s}ledger_decisions d on d.event_key = x.event_key and not d.final
              where d.evidence ->> 'workflow' = '${ordersWorkflowName}' and d.evidence ->> 'order' = k.id
                and (d.evidence ->> 'payment' is not null
                  or (select event_type from ${s}inbox_events where event_key = x.event_key) <> '${commandType}')))))::text as history
      from unnest($1::text[]) k(id)`,
    values: [orders, types, deciding.map(String)],
  })
  const destinations = [...sources.keys()].map((name) => requestDestination(name, 'refund'))
  return new Map(
    rows.map(({ id: order, installation, history }) => {
      const idsOf = (key: string, payment: string): string[] =>
        destinations.map((to) => requestOperationId(installation, to, { order, key, payment }))
      return [order, { ...(JSON.parse(history) as RequestHistory), idsOf }]
    }),
  )
}
