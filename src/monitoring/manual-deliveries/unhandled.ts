/** Where a lost webhook cannot be recovered, only `sale_unhandled` knows its sale. An answer ends that problem. */
import { requeueIgnoredSql } from '../../engine/inbox/requeue-ignored.ts'
import { deliveredByHand as because } from '../../engine/ledger/answered-sales.ts'
import type { Executor } from '../../base/postgres/executor.ts'
import { saleIdOf } from './id-forms.ts'
import { closeSql, reopenSql } from '../../base/core/finding-states.ts'

type Sql = Pick<Executor, 'query'>

const reports = `reports as (select * from jsonb_to_recordset($1::text::jsonb) r(id uuid, scope text, sale text, at timestamptz))`
const covers = `(h.scope, h.object_id) = (r.scope, r.sale) and r.at < coalesce(h.covers_before, 'infinity')`

/** The problems that meet this SQL condition, as the parameter of {@link reports}. */
async function reportsWhere(s: string, tx: Sql, where: string): Promise<string> {
  const rows = await tx.query<Record<'id' | 'scope' | 'type' | 'sale' | 'at', string>>({
    text: `select finding_id::text as id, provider as scope, evidence ->> 'type' as type, evidence ->> 'sale' as sale, evidence ->> 'at' as at
      from ${s}findings f join ${s}sources using (source_id) where kind = 'sale_unhandled' and ${where}`,
  })
  return JSON.stringify(
    rows.map((each) => ({ ...each, sale: saleIdOf(each.scope, each.type, each.sale) })),
  )
}

/**
 * Closes the problems that an answer covers, and records that a payment has matched it. That locks the answer, so one
 * that is taken back meanwhile closes nothing.
 *
 * @param withClosed whether to match those that have ended too, which no index finds
 */
export async function closeAnswered(s: string, tx: Sql, withClosed: boolean): Promise<void> {
  const found = await reportsWhere(s, tx, withClosed ? 'true' : `f.state = 'open'`)
  if (found === '[]') return
  await tx.query({
    text: `with ${reports}, answered as (select r.id, h.sale from reports r join ${s}hand_deliveries h on ${covers} for update of h),
      matched as (update ${s}hand_deliveries set is_unmatched = false where is_unmatched and sale in (select sale from answered))
      ${closeSql(s, '$2')}
      where state = 'open' and finding_id in (select id from answered)`,
    values: [found, because],
  })
}

/**
 * A sale is reported only once, so its problem must return when the answer is taken back. A webhook that came meanwhile
 * now runs its handler, and those of other answers are ignored again. Returns the keys of the events that became ready.
 */
export async function reopenUnanswered(s: string, tx: Sql): Promise<string[]> {
  const reopened = await tx.query<Record<'source' | 'type' | 'sale', string>>({
    text: `with ${reports} ${reopenSql(s)}
      where finding_id in (select id from reports r where not exists (select from ${s}hand_deliveries h where ${covers}))
      returning source_id as source, evidence ->> 'type' as type, evidence ->> 'sale' as sale`,
    values: [await reportsWhere(s, tx, `f.state = 'closed' and closed_because = '${because}'`)],
  })
  if (reopened.length === 0) return []
  const requeued = await tx.query<{ key: string }>({
    text: `with ${requeueIgnoredSql(s, `i.reason = '${because}'`)} select event_key::text as key from requeued`,
  })
  // A webhook that a workflow has finished without the handler cannot run again, so a copy brings it to the handler.
  const copies = await tx.query<{ key: string | null }>({
    text: `select ${s}copy_event(last.key, ':with-handler')::text as key
      from jsonb_to_recordset($1::text::jsonb) r(source integer, type text, sale text) cross join lateral (
        select max(e.event_key) as key from ${s}events_of_sale(array[r.sale], '{}') e join ${s}inbox_events i using (event_key)
        where (e.source_id, e.event_type, e.ids[1]) = (r.source, r.type, r.sale) and i.event_id not like 'object:%'
        having not bool_or(e.is_unfinished or exists (select from ${s}ledger_decisions d
          where d.event_key = e.event_key and (d.kind = 'handled' or d.evidence -> 'handler' is not null)))) last`,
    values: [JSON.stringify(reopened)],
  })
  return [...requeued, ...copies].flatMap(({ key }) => key ?? [])
}
