/**
 * A database that went back is whole again when every source was gone through from there: checkpoints went back with the
 * rest, so that a pass that began afterwards looks at everything that is missing. Where some source has no records to
 * go through, only a person can say that it is over.
 */
import { openFindings } from '../findings/read.ts'
import type { CheckDeps, CheckResult } from './check.ts'

/** Open findings of a database that went back whose gap was gone through. */
export async function checkRestore(
  deps: Pick<CheckDeps, 'db' | 'sources' | 'settings'>,
): Promise<CheckResult> {
  const sources = deps.sources.flatMap(({ name, source: { records } }) =>
    records === undefined ? [] : [{ source: name, kinds: records.kinds.map(({ kind }) => kind) }],
  )
  const resolved: { id: string; because: string }[] = []
  for await (const page of openFindings(deps.db, ['database_went_back'])) {
    for (const { id, evidence } of page) {
      const { noticed_at: noticed, sources_without_records: unasked } = evidence
      if (typeof noticed !== 'string' || unasked !== null) continue
      if (sources.length > 0 && (await isCovered(deps, sources, noticed)))
        resolved.push({
          id,
          because: 'reconciliation has covered the lost period for every source',
        })
    }
  }
  return { resolved }
}

/**
 * Whether a whole pass over each source began when all that was missing was older than the lag. One that a person limited
 * to some kinds of record is none.
 */
async function isCovered(
  { db, settings }: Pick<CheckDeps, 'db' | 'settings'>,
  sources: readonly { readonly source: string; readonly kinds: readonly string[] }[],
  noticed: string,
): Promise<boolean> {
  const [row] = await db.query<{ done: boolean }>({
    text: `select bool_and(exists (
        select from ${db.schema}reconciliation_runs r where r.source = n.source and r.state = 'complete' and r.how <> 'range'
          and r.coverage ?& n.kinds and r.started_at >= $2::timestamptz + $3::bigint * interval '1 millisecond')) as done
      from jsonb_to_recordset($1::text::jsonb) n(source text, kinds text[])`,
    values: [JSON.stringify(sources), noticed, settings.lagMs],
  })
  return row?.done === true
}
