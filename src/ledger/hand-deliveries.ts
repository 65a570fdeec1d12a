/** The sales that a person has delivered. Orders and billing look here before they deliver anything. */
import { toJson } from '../core/json.ts'
import type { Executor } from '../postgres/executor.ts'

/** The scope of a delivery that is recorded under the id of one of the app's orders. */
export const orderScope = 'order'

export interface HandDelivery {
  /** The provider that gave the ids, or {@link orderScope}. */
  readonly scope: string
  readonly sale: string
  /** Its other ids. */
  readonly objects: readonly string[]
  /** Its row of `skipped_sales`, if it had one. */
  readonly question?: object | null | undefined
  /**
   * It covers only a payment that was made before this time. That is set if a later sale could get the id, as the next
   * order does after a mistyped row.
   */
  readonly untilMs?: number | null | undefined
  /** No payment was recorded for it yet, so reconciliation watches it. */
  readonly isUnmatched?: boolean | undefined
}

/** SQL that is true if a person has delivered a sale with one of these ids. Both arguments are SQL. */
export function isDeliveredSql(s: string, scope: string, ids: string): string {
  return `exists (select from ${s}hand_deliveries hand where hand.scope = ${scope} and hand.object_id = any (${ids}) offset 0)`
}

/** SQL for the scope of the sales of a stored source. */
export function scopeSql(s: string, sourceId: string): string {
  return `(select origin.provider from ${s}sources origin where origin.source_id = ${sourceId})`
}

/**
 * Returns the sales that were not recorded before, or that now cover a payment of any time. A subscription's id is
 * left out, so that its renewals are delivered.
 */
export async function storeDeliveries(
  s: string,
  tx: Pick<Executor, 'query'>,
  deliveries: readonly HandDelivery[],
): Promise<string[]> {
  const stored = await tx.query<{ sale: string; object_id: string }>({
    text: `insert into ${s}hand_deliveries as h (scope, object_id, sale, question, covers_before, is_unmatched)
      select distinct on (1, 2, 3) scope, id, sale, case when id = sale then question end, to_timestamp("untilMs" / 1000), "isUnmatched" is true
      from jsonb_to_recordset($1::text::jsonb) g(scope text, sale text, objects text[], question jsonb, "untilMs" float8, "isUnmatched" boolean),
        unnest(objects || sale) id
      where id = sale or id not like 'sub\\_%' order by 1, 2, 3
      on conflict (scope, object_id, sale) do update set covers_before = null
      where h.covers_before is not null and excluded.covers_before is null returning sale, object_id`,
    values: [toJson(deliveries)],
  })
  return [...new Set(stored.flatMap(({ sale, object_id: id }) => (id === sale ? sale : [])))]
}
