/** Takes back the credits of a sale's advance, and returns them when that effect is reversed. */
import type { BuiltInSql, Projection } from '../../../engine/workflow/define/built-in.ts'
import type { OrderLedger } from '../../../engine/workflow/order.ts'
import { advanceType, isAdvance, type AdvanceData } from '../sale/advances.ts'
import { recordOf } from '../sale/record.ts'
import { callLocking } from './call.ts'

/** It runs after the sale's lots are written, so that they can pay for an advance that the buyer has spent. */
export const followAdvances: Projection = async (sql, changes) => {
  for (const { outcome, order } of changes)
    for (const { type, reference } of outcome.effects) {
      if (!isAdvance({ type: advanceType, reference })) continue
      if (type === advanceType) await takeBack(sql, order, reference)
      if (type === `${advanceType}:reversed`) await giveBack(sql, order, reference)
    }
}

/** SQL for the entries `e` that took an advance back, with their account `a`. A subscription may have moved since. */
export function advanceEntriesSql(s: string, subject: string, credit: string, key: string): string {
  return `${s}credit_accounts own
    join ${s}credit_accounts a on a.account_id = any (own.account_id || own.merged_ids || own.moved_from)
    cross join lateral (select * from ${s}credit_entries x
      where x.account_id = a.account_id and x.credit = ${credit} and x.key = 'taken-back:' || ${key} and x.kind = 'spend' offset 0) e
    where own.subject = coalesce((select into_subject from ${s}subject_merges where from_subject = ${subject}), ${subject})`
}

export function advanceKey(orderId: string, reference: string): string {
  return `${orderId}:${reference}`
}

function advanceOf({ effects }: OrderLedger, reference: string): AdvanceData {
  return effects.find((each) => isAdvance(each) && each.reference === reference)
    ?.data as AdvanceData
}

async function takeBack(sql: BuiltInSql, order: OrderLedger, reference: string): Promise<void> {
  const { lines, credits } = advanceOf(order, reference)
  const record = recordOf(order)
  if (order.subject === null || record === undefined) return
  const items = record.items.filter(({ line }) => lines.includes(line))
  for (const [credit, amount] of Object.entries(credits))
    await callLocking(sql, {
      text: `select ${sql.schema}take_back_advance($1, $2, $3::bigint, $4, $5, $6, $7::text[], $8::timestamptz)`,
      values: [
        order.subject,
        credit,
        String(amount),
        advanceKey(order.id, reference),
        `given in advance for ${order.id}, which billing has now granted`,
        order.id,
        items.flatMap(({ lots }) => lots.map(({ key }) => key)),
        record.sale.paidAt,
      ],
    })
}

async function giveBack(sql: BuiltInSql, order: OrderLedger, reference: string): Promise<void> {
  const s = sql.schema
  await callLocking(sql, {
    text: `select (${s}unspend_credits(k.subject, k.credit, 'taken-back:' || $2::text)).outcome
      from (select distinct a.subject, e.credit from unnest($3::text[]) c(credit), ${advanceEntriesSql(s, '$1::text', 'c.credit', '$2::text')} order by 1, 2 offset 0) k`,
    values: [
      order.subject,
      advanceKey(order.id, reference),
      Object.keys(advanceOf(order, reference).credits),
    ],
  })
}
