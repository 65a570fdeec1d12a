/** Gives an open problem the title and the advice that the overview has for its cause now. */
import type { ResolvedConfig } from '../../config/options.ts'
import { presentWords, type Problem } from '../../health/causes/problem-words.ts'
import { findCauses } from '../../health/diagnose.ts'
import type { Database } from '../../postgres/executor.ts'
import { failureSql, type FindingView } from './findings.ts'

export async function withPresentWords(
  db: Database,
  config: ResolvedConfig,
  finding: FindingView,
): Promise<FindingView> {
  if (finding.state !== 'open') return finding
  const { found, facts } = await findCauses(db, config)
  if (facts === undefined) return finding
  const [row] = await db.query<{ failure: string | null }>({
    text: `select (${failureSql(db.schema)})::text as failure from ${db.schema}findings t where finding_id = $1::uuid`,
    values: [finding.finding_id],
  })
  const failure = JSON.parse(row?.failure ?? 'null') as Problem['failure']
  const { title, action } = presentWords({ ...finding, failure }, found, facts.findings)
  return { ...finding, title, advice: action }
}
