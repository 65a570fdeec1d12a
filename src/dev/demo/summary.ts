/** What a whole history came to: the figures that a person compares with what was sent. */
import type { Database } from '../../postgres/executor.ts'
import type { Count } from '../../operator/shared/row-values.ts'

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

/** What an order came to. */
export interface OrderResult {
  readonly order_id: string
  readonly state: string
  readonly entitled: boolean
  /** How many effects of the type `license`. */
  readonly effects: Count
}

/** The results of these orders; those that do not exist are absent. */
export async function orderResults(db: Database, ids: readonly string[]): Promise<OrderResult[]> {
  const s = db.schema
  return db.query<OrderResult>({
    text: `select o.order_id, o.state,
        exists (select 1 from ${s}entitlements t where t.order_id = o.order_id and t.active) as entitled,
        (select count(*)::int from ${s}fulfillment_effects e where e.order_id = o.order_id and e.effect_type = 'license') as effects
      from ${s}orders o where o.order_id = any ($1::text[]) order by o.order_id`,
    values: [ids],
  })
}

/** Whether nothing is pending. */
export async function isWorkedOff(db: Database): Promise<boolean> {
  const s = db.schema
  const [row] = await db.query<{ pending: boolean }>({
    text: `select exists (select 1 from ${s}inbox_ready) or exists (select 1 from ${s}inbox_delayed)
        or exists (select 1 from ${s}inbox_suspects) or exists (select 1 from ${s}inbox_gathers where waiting) or exists (select 1 from ${s}inbox_redeliveries) as pending`,
  })
  return row?.pending === false
}
