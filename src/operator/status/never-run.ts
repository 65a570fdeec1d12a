/** Finds checks that have never run, so that the absence of findings is not mistaken for health. */
import type { ResolvedConfig } from '../../config/options.ts'
import type { Database } from '../../postgres/executor.ts'

const fix = 'start a worker, or call runOnce() on a schedule'

/** One warning for each such check, with its consequence and the fix. */
export async function neverRun(
  db: Database,
  { sources, reconcile }: Pick<ResolvedConfig, 'sources' | 'reconcile'>,
): Promise<string[]> {
  const [row] = await db.query<{ checked: boolean; unreconciled: string[] }>({
    text: `select exists (select from ${db.schema}incarnations) as checked,
      array(select name from unnest($1::text[]) name where not exists (
        select from ${db.schema}reconciliation_runs r
        where r.source = name and r.state = 'complete' and r.how <> 'range')) as unreconciled`,
    values: [[...sources.keys()]],
  })
  const warnings = (row?.unreconciled ?? []).map((name) => {
    const scheduled = reconcile === null ? 'run hookledger reconcile' : fix
    const hasRecords = sources.get(name)?.source.records !== undefined
    return `${name} has never been reconciled, so a lost webhook goes unnoticed: ${hasRecords ? scheduled : 'give the source an API key or `records`'}`
  })
  if (row?.checked !== true)
    warnings.push(`the restore check has never run, so lost commits go unnoticed: ${fix}`)
  return warnings
}
