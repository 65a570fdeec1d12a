/** What a whole history came to: the figures that a person compares with what was sent. */
import type { Database } from '../src/base/postgres/executor.ts'
import type { Count } from '../src/operator/shared/row-values.ts'
import type { ExpectedOutcome } from './simulation/expected-outcome.ts'

/** How often each effect happened, reversals apart. */
export interface EffectCount {
  readonly effect_type: string
  readonly effects: Count
}

/** Counts effects by type. */
export async function countEffects(db: Database): Promise<EffectCount[]> {
  return db.query<EffectCount>({
    text: `select effect_type, count(*)::int as effects from ${db.schema}fulfillment_effects group by effect_type order by effect_type`,
  })
}

type OrderRow = { order_id: string; state: string; entitled: boolean; effects: Count }

/** Where the database disagrees with the provider's own objects, apart from the orders that were tampered with. */
export async function orderDifferences(
  db: Database,
  outcomes: ReadonlyMap<string, ExpectedOutcome>,
  tampered: ReadonlySet<string>,
): Promise<string[]> {
  const s = db.schema
  const rows = await db.query<OrderRow>({
    text: `select o.order_id, o.state,
        exists (select 1 from ${s}entitlements t where t.order_id = o.order_id and t.active) as entitled,
        (select count(*)::int from ${s}fulfillment_effects e where e.order_id = o.order_id and e.effect_type = 'license') as effects
      from ${s}orders o where o.order_id = any ($1::text[]) order by o.order_id`,
    values: [[...outcomes.keys()]],
  })
  const found = new Map(rows.map((row) => [row.order_id, row]))
  return [...outcomes].flatMap(([id, expected]) => {
    if (tampered.has(id)) return []
    const { state = 'pending', entitled = false, effects = 0 } = found.get(id) ?? {}
    if (state !== expected.state)
      return `order ${id} is ${state}, the provider says ${expected.state}`
    if (entitled !== expected.entitled)
      return `order ${id} ${entitled ? 'entitles' : 'does not entitle'}, the provider says otherwise`
    if (effects === expected.licenses) return []
    return `order ${id} has ${effects} licenses, the provider says ${expected.licenses}`
  })
}
