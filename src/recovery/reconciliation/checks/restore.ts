/**
 * Follows the recovery from a restore or failover. Providers can replay only their own events, so the
 * finding never closes by itself: an operator has to repeat the app's lost writes, and dismiss it.
 *
 * A fetched payment does not always show when it succeeded. So `orders` also holds a debit or an
 * authorization that is under way in the backup, unless its success is first reported by a webhook from after
 * the lost period, or its capture was requested after it.
 */
import { anyCodeSql } from '../../../base/core/codes-in-text.ts'
import { hasEndedSql } from '../schedule/due.ts'
import type { CheckDeps } from './check.ts'
import { closeIfSql } from '../../../base/core/finding-states.ts'

/**
 * Notes in the evidence that the providers' events are recovered, and closes the finding if it is also
 * dismissed. That takes a complete run over every kind of each source, begun after the lag had passed.
 * Under a time budget, the parts of a run count together. Returns the number of findings that were closed.
 */
export async function trackRestores({
  db,
  sources,
  settings,
}: Pick<CheckDeps, 'db' | 'sources' | 'settings'>): Promise<number> {
  const s = db.schema
  const listed = sources.flatMap(({ name, source: { records } }) =>
    records === undefined ? [] : [{ source: name, kinds: records.kinds.map(({ kind }) => kind) }],
  )
  const restores = (states: string): string =>
    `select finding_id, evidence from ${s}findings where kind = 'database_went_back' and ${states}`
  const settled = `(f.evidence ->> 'noticed_at')::timestamptz + $2::bigint * interval '1 millisecond'`
  const rows = await db.query<{ id: string }>({
    text: `select f.finding_id::text as id
      from (${restores(`state in ('open', 'repairing') and not evidence ? 'provider_events'`)} union all ${restores(`state = 'dismissed'`)}) f
      where (select bool_and(exists (
          select from ${s}reconciliation_runs r where r.source = n.source and ${hasEndedSql} and r.how <> 'range'
            and r.started_at >= ${settled}
            and (r.coverage ?& n.kinds or r.actor like 'reconciler:%' and n.kinds <@ array(
              select jsonb_object_keys(p.coverage) from ${s}reconciliation_runs p
              where p.source = r.source and p.started_at between ${settled} and r.started_at and (p.run_id = r.run_id or ${anyCodeSql('p.error', 'p.error_code')} = 'out_of_time')))))
        from jsonb_to_recordset($1::text::jsonb) n(source text, kinds text[]))`,
    values: [JSON.stringify(listed), settings.lagMs],
  })
  if (rows.length === 0) return 0
  const updated = await db.query<{ state: string }>({
    text: `${closeIfSql(s, `state = 'dismissed'`, `'it was dismissed, and reconciliation has covered the lost period for every source'`, 'state')},
        evidence = evidence || '{"provider_events": "recovered"}'
      where finding_id = any ($1::uuid[]) and state <> 'closed' returning state`,
    values: [rows.map(({ id }) => id)],
  })
  return updated.filter(({ state }) => state === 'closed').length
}
