/**
 * A database that went back is whole again when every source was gone through from there: checkpoints went back with the
 * rest, so that a pass that began afterwards looks at everything that is missing. Where some source has no records to
 * go through, only a person can say that it is over.
 */
import type { CompareContext } from '../id-set.ts'
import type { Rechecked } from '../findings/write.ts'
import { openFindings } from '../findings/read.ts'

/** Open findings of a database that went back whose gap was gone through. */
export async function gapsGoneThrough(
  ctx: Pick<CompareContext, 'db' | 'sources' | 'settings'>,
): Promise<Rechecked['agreed']> {
  const sources = ctx.sources.flatMap(({ name, source: { records } }) =>
    records === undefined ? [] : [{ source: name, kinds: records.kinds.map(({ kind }) => kind) }],
  )
  const over: { id: string; because: string }[] = []
  for await (const page of openFindings(ctx.db, ['database_went_back'])) {
    for (const { id, evidence } of page) {
      const { noticed_at: noticed, sources_without_records: unasked } = evidence
      if (typeof noticed !== 'string' || unasked !== null) continue
      if (sources.length > 0 && (await isGoneThrough(ctx, sources, noticed)))
        over.push({ id, because: 'reconciliation has covered the lost period for every source' })
    }
  }
  return over
}

/**
 * Whether a whole pass over each source began when all that was missing was older than the lag. One that a person limited
 * to some kinds of record is none.
 */
async function isGoneThrough(
  { db, settings }: Pick<CompareContext, 'db' | 'settings'>,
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
