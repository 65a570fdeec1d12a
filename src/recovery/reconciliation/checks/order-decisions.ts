/** What the decisions of orders say, read for those that are looked at closely. */
import type { Executor } from '../../../base/postgres/executor.ts'
import type { DecidedMove } from './decided.ts'
import { isRecord, textsOf } from '../../../base/core/json-values.ts'

/** How much of an entitlement a decision stated, and until when. */
export interface StatedFigures {
  readonly quantity: number
  readonly valid_until: string | null
}

/** A decision of an order. */
export interface OrderDecision extends DecidedMove {
  readonly kind: string
  readonly stated: Readonly<Record<string, StatedFigures>>
  /** What the app opened the order with. */
  readonly opening: { readonly subject: string | null; readonly expected: string | null } | null
  /** What a repair chose. */
  readonly choice: string | null
}

interface DecisionRow extends Pick<OrderDecision, 'kind' | 'from' | 'to' | 'entitles'> {
  readonly order_id: string
  readonly decision_id: string
  readonly evidence: Readonly<Record<string, unknown>> | null
}

/** The decisions of these orders, by order. */
export async function decisionsOf(
  s: string,
  tx: Pick<Executor, 'query'>,
  orderIds: readonly string[],
): Promise<ReadonlyMap<string, readonly OrderDecision[]>> {
  if (orderIds.length === 0) return new Map()
  const rows = await tx.query<DecisionRow>({
    text: `select d.order_id, d.decision_id, d.kind, d.from_state as "from", d.to_state as "to", d.entitles is true as entitles, d.evidence
      from unnest($1::text[]) as k(id)
      cross join lateral (select * from ${s}ledger_decisions d where d.order_id = k.id collate "C" offset 0) d
      order by d.order_id, d.decision_id`,
    values: [orderIds],
  })
  const byOrder = Map.groupBy(rows, (row) => row.order_id)
  return new Map([...byOrder].map(([id, own]) => [id, own.map(decisionOf)]))
}

function decisionOf({
  order_id: _,
  decision_id: id,
  evidence,
  ...row
}: DecisionRow): OrderDecision {
  const { subject, expected, stated, granted, revoked, choice } = evidence ?? {}
  return {
    decisionId: BigInt(id),
    ...row,
    granted: textsOf(granted),
    revoked: textsOf(revoked),
    stated: isRecord(stated) ? (stated as OrderDecision['stated']) : {},
    opening:
      row.kind === 'opened' ? { subject: textOf(subject), expected: textOf(expected) } : null,
    choice: row.kind === 'repaired' ? textOf(choice) : null,
  }
}

function textOf(value: unknown): string | null {
  return typeof value === 'string' ? value : null
}
