/** Finds the lines of one sale by any of its ids. */
import type { Database } from '../../base/postgres/executor.ts'
import { withKeyedPlans } from '../../base/postgres/transactions.ts'
import { outcomeSql, type TakingsOutcome } from './outcomes.ts'

/** The ids of the lines that belong with this id: its own, its sale's, and those of their payments. */
export async function linesOfSale(db: Database, id: string): Promise<string[]> {
  const s = db.schema
  const sql = `select distinct l.id from ${s}takings_accounts a
      left join lateral (select * from ${s}takings_lines x where x.source_id = a.source_id and x.id = $1 offset 0) own on true
      left join lateral (select * from ${s}takings_objects x where x.source_id = a.source_id and x.object_id = any (array[$1] || own.payments) offset 0) o on true
      left join lateral (select * from ${s}takings_lines x where x.source_id = a.source_id and x.id = o.invoice offset 0) bill on true
      cross join lateral (
        select x.id from ${s}takings_lines x where x.source_id = a.source_id and x.id in ($1, o.session, o.invoice)
        union all select x.id from ${s}takings_lines x
        where x.source_id = a.source_id and x.payments[1] = any (array[$1] || own.payments || bill.payments) offset 0) l`
  return (await db.query<{ id: string }>({ text: sql, values: [id] })).map((line) => line.id)
}

interface PaidLine extends Record<'payment' | 'sale', string | null> {
  readonly id: string
  readonly provider: string
  readonly outcome: TakingsOutcome
}

/** Those of them that are a payment or a sale, newest first. */
export async function paidLinesOf(db: Database, id: string): Promise<PaidLine[]> {
  const s = db.schema
  const query = {
    text: `select v.id, v.payment, v.sale, ${outcomeSql} as outcome, (select provider from ${s}sources n where n.source_id = a.source_id)
      from ${s}takings_accounts a, unnest($1::text[]) k(id)
      cross join lateral (select * from ${s}takings_verdicts v where v.source_id = a.source_id and v.id = k.id offset 0) v
      where v.kind in ('payment', 'sale') order by v.occurred_at desc, a.source_id, v.id`,
    values: [await linesOfSale(db, id)],
  }
  return withKeyedPlans(db, (tx) => tx.query<PaidLine>(query))
}
