/**
 * The credits of an imported sale are part of the opening balance, so its refunds and lost disputes take them from
 * there. Until the move is finished, the old app does that. Before the migration `imported_refunds`, the owner did.
 */
import type { BuiltInSql } from '../../../engine/workflow/define/built-in.ts'
import { viewEffects } from '../../../engine/workflow/fold/fold-context.ts'
import type { OrderLedger } from '../../../engine/workflow/order.ts'
import { presentName, type Catalogue } from '../catalogue.ts'
import { isTrialLine, readRecord, returnedShareOf, standingOfSale } from '../sale/record.ts'
import type { ItemData, SaleRecord } from '../sale/record.ts'
import { callLocking } from './call.ts'
import { lotsOfLine, type SaleLot } from './line-lots.ts'

interface LaterReturns {
  readonly finishedMs: number
  /** The refunds and disputes that count, each as its effect's type and reference. */
  readonly effects: readonly string[]
}

const isReturn = ({ type }: { readonly type: string }): boolean =>
  type === 'refund' || type === 'dispute'

/** States what each sale has lost in total, so a failed refund returns its credits. */
export async function followImportedReturns(
  catalogue: Catalogue,
  sql: BuiltInSql,
  orders: readonly OrderLedger[],
): Promise<void> {
  for (const order of orders.filter((each) => each.effects.some(isReturn))) {
    const effects = viewEffects(order.effects, [])
    const record = readRecord(effects)
    if (record?.sale.imported !== true || order.subject === null) continue
    const [later] = await sql.query<LaterReturns>({
      text: laterSql(sql.schema),
      values: [order.id],
    })
    if (later === undefined) continue
    const earlier = effects.filter(
      ({ type, reference }) => !later.effects.includes(`${type} ${reference}`),
    )
    const before = losses(catalogue, readRecord(earlier) ?? record, later.finishedMs)
    for (const [credit, lost] of losses(catalogue, record, later.finishedMs))
      await callLocking(sql, {
        text: `select ${sql.schema}take_opening_credits($1, $2, $3, $4::bigint)`,
        values: [
          order.subject,
          credit,
          order.id,
          String(Math.max(0, lost - (before.get(credit) ?? 0))),
        ],
      })
  }
}

/**
 * A provider dates a refund in whole seconds. A fact without a date counts from when it was recorded, unless it came
 * with its sale. A source that was renamed has its former name as its account.
 */
function laterSql(s: string): string {
  return `select extract(epoch from finished.at)::float8 * 1000 as "finishedMs", array_agg(f.effect_type || ' ' || f.effect_reference) as effects
    from ${s}orders o
    cross join lateral (select min(acted_at) as at from ${s}operator_acts where target = any (array(
      select 'billing:move:' || name from ${s}source_accounts where (provider, account) = (split_part(o.order_id, ':', 1), o.provider_account)
      union select 'billing:move:' || o.provider_account))) finished
    cross join lateral (select greatest(finished.at, applied_at) as at from ${s}migrations where name like '%_imported_refunds') since
    cross join lateral (select * from ${s}fulfillment_effects where order_id = o.order_id and effect_type in ('refund', 'dispute') offset 0) f
    where o.order_id = $1 and finished.at is not null and f.recorded_at > since.at
      and coalesce(to_timestamp((f.data ->> 'createdMs')::float8 / 1000) >= date_trunc('second', since.at),
        f.decision_id not in (select decision_id from ${s}fulfillment_effects where order_id = o.order_id and effect_type = 'sale'))
    group by finished.at`
}

/** By credit, what the money that went back takes of the credits that the old app gave. */
function losses(catalogue: Catalogue, record: SaleRecord, finishedMs: number): Map<string, number> {
  const { returned } = standingOfSale(catalogue, record)
  const lost = new Map<string, number>()
  for (const item of record.items) {
    const share = returnedShareOf(record, returned, item.line)
    const granted = new Set(item.lots.map(({ key }) => key))
    for (const [credit, lots] of Map.groupBy(
      soldLots(catalogue, record, item),
      (lot) => lot.credit,
    )) {
      // The months after the cutover are lots of the sale, and go first. What had expired is not in the opening balance.
      const months = size(item.lots.filter((lot) => lot.credit === credit))
      const opening = lots.filter(
        ({ key, amount, expiresAt = '' }) =>
          (amount < 0 || !granted.has(key)) && !(Date.parse(expiresAt) <= finishedMs),
      )
      const loss = Math.min(
        size(opening),
        Math.max(0, Math.floor(size(lots) * share + 1e-6) - months),
      )
      lost.set(credit, (lost.get(credit) ?? 0) + loss * Math.sign(item.quantity))
    }
  }
  return lost
}

/** The lots that the line would have granted, at the amounts that the catalogue had when it was imported. */
function soldLots(catalogue: Catalogue, { sale }: SaleRecord, item: ItemData): SaleLot[] {
  const line = sale.lines.find(({ id }) => id === item.line)
  if (line === undefined || isTrialLine(sale, line)) return []
  const { product, rates = {} } = item
  const present = catalogue.products.get(presentName(catalogue, product, line.ids))?.credits
  const credits = Object.fromEntries(
    Object.entries(rates).map(([credit, rate]) => {
      const rule = present?.[credit]
      return [credit, { ...rate, expires: typeof rule === 'object' ? rule.expires : undefined }]
    }),
  )
  const { graceDays } = catalogue
  return lotsOfLine({ ...line, product, credits, trial: false, paidAt: sale.paidAt, graceDays })
}

function size(lots: readonly SaleLot[]): number {
  return Math.abs(lots.reduce((sum, { amount }) => sum + amount, 0))
}
