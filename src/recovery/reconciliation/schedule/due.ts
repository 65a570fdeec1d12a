/** The little of reconciliation that an invocation loads when no run is due. */
import { anyCodeSql } from '../../../base/core/codes-in-text.ts'
import { literal } from '../../../base/postgres/literal.ts'
import type { ConfiguredSource } from '../../../providers/shared/source/configured-source.ts'
import { noRecords } from '../../../engine/workflow/provider-reads/records.ts'
import type { ApiSource } from '../provider/sources.ts'
import type { ReconcileConfig } from '../settings.ts'

/** The error of a run that ended only because its time was up. */
export const outOfTime = 'the time budget ran out: the next run continues from here'

/** SQL for a run that has read and compared its period. Repeating it for its checks would restart them, so they might never end. */
export const hasEndedSql: string = `(state = 'complete' or starts_with(${anyCodeSql('error')}, 'left_'))`

export const heartbeatMs = 5000
/** A run without a heartbeat for this long counts as dead. A mistake only costs duplicate requests. */
export const silentMs: number = 4 * heartbeatMs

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

/** SQL that is true when `openDueRun` has a run to start or an abandoned run to end. */
function runDueCondition(schema: string, source: string, everyMs: number): string {
  const runs = `select from ${schema}reconciliation_runs where source = ${literal(source)}`
  return `not exists (${runs} and how <> 'range' and started_at > now() - ${everyMs} * interval '1 millisecond')
    or exists (${runs} and state = 'running' and seen_at < now() - ${silentMs} * interval '1 millisecond')`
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
