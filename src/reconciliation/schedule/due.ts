/** The little of reconciliation that an invocation loads when no run is due. */
import { literal } from '../../postgres/literal.ts'
import type { ConfiguredSource } from '../../providers/known-source.ts'
import { noRecords } from '../../workflow/records.ts'
import type { ApiSource } from '../provider/sources.ts'
import { runDueCondition } from './run-records.ts'
import type { ReconcileConfig } from '../settings.ts'

export interface ChecksWithoutApi {
  /** Whether a feature's checks must run for this source even if no source has an API. */
  readonly checksWithoutApi?: (source: string) => boolean
}

/** SQL for whether a scheduled run is due. With `resumes`, so is one that ran out of time. */
export function reconcileCondition(
  s: string,
  { reconcile, sources }: ReconcileConfig,
  features: readonly ChecksWithoutApi[],
  resumes?: 'resumes',
): string {
  const conditions = reconciledSources([...sources.values()], features).flatMap(({ name }) => {
    if (reconcile === null) return []
    const isUnfinished = `exists (select from ${s}reconciliation_continuations where source = ${literal(name)})`
    return [runDueCondition(s, name, reconcile.everyMs), ...(resumes ? [isUnfinished] : [])]
  })
  return conditions.join(' or ') || 'false'
}

/** The app's rows are compared with the ledger even if no source has an API. */
export function reconciledSources(
  sources: readonly ConfiguredSource[],
  features: readonly ChecksWithoutApi[],
): ApiSource[] {
  const withApi = sources.filter(hasApiAccess)
  const paying = sources.find(
    ({ name, source }) =>
      source.problem === undefined && features.some((each) => each.checksWithoutApi?.(name)),
  )
  if (withApi.length > 0 || paying === undefined) return withApi
  return [{ ...paying, source: { ...paying.source, records: noRecords } }]
}

function hasApiAccess(source: ConfiguredSource): source is ConfiguredSource & ApiSource {
  return source.source.records !== undefined && source.source.problem === undefined
}
