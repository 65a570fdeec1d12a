/** Examines the sales that earlier releases opened without their refunds and disputes. A migration lists them. */
import { findOpening, identityOf } from '../rules/openings.ts'
import type { Command } from '../rules/routing.ts'
import type { RecoveredEvents } from '../../recovery/reconciliation/recover/recovered-events.ts'
import { skipMalformed } from '../../recovery/reconciliation/recover/queue-fetches.ts'
import type { SourceRun } from '../../recovery/reconciliation/schedule/source-run.ts'
import type { BillingCheckSetup } from '../with-billing.ts'

const maxPerRun = 100
const command: Command = { action: 'history', run: '' }

/** Inserts each sale's opening event again, as a command that fetches its history and opens a finding if something is missing. */
export async function examineLateSales(
  { db, billing }: BillingCheckSetup,
  { source, client }: SourceRun,
  sourceId: number,
  recovered: RecoveredEvents,
): Promise<void> {
  const seller = billing?.providers.find(({ sources }) => sources.includes(source.name))
  if (seller === undefined) return
  const s = db.schema
  const { account } = source
  const sales = await db.query<{ order: string; kind: string; id: string; erased: boolean | null }>(
    {
      text: `select l.order_id as "order", f.data ->> 'record' as kind, f.effect_reference as id, o.subject like 'erased:%' as erased
      from ${s}late_sales l cross join lateral (select * from ${s}orders where order_id = l.order_id offset 0) o
      cross join lateral (select * from ${s}fulfillment_effects where order_id = l.order_id and effect_type = 'sale' and data ? 'record' offset 0) f
      where o.source_id = $1 order by l.order_id limit ${maxPerRun}`,
      values: [sourceId],
    },
  )
  for (const { order, kind, id, erased } of sales) {
    const record = erased ? null : await client.fetch({ kind, id, account }).catch(skipMalformed)
    const made = record === null ? [] : source.source.records.eventsOf(record)
    const opening = findOpening(seller.adapter.sales, identityOf(source), made)?.made
    const body = { ...opening?.body, hookledger_command: command }
    const events = opening
      ? [{ sourceId, event: { ...opening, eventId: `object:history:${order}`, body } }]
      : []
    recovered.announce(
      await db.transaction(async (tx) => {
        await tx.query({ text: `delete from ${s}late_sales where order_id = $1`, values: [order] })
        return recovered.insert(tx, events)
      }),
    )
  }
}
