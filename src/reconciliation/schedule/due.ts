/** The little of reconciliation that an invocation loads when no run is due. */
import { literal } from '../../postgres/literal.ts'
import { runDueCondition } from './run-records.ts'
import type { ReconcileConfig } from '../settings.ts'

/** SQL for whether a scheduled run is due. With `resumes`, so is one that ran out of time. */
export function reconcileCondition(
  s: string,
  { reconcile, sources }: ReconcileConfig,
  resumes?: 'resumes',
): string {
  const conditions = [...sources.values()].flatMap(({ name, source }) => {
    if (reconcile === null || source.records === undefined) return []
    const isUnfinished = `exists (select from ${s}reconciliation_continuations where source = ${literal(name)})`
    return [runDueCondition(s, name, reconcile.everyMs), ...(resumes ? [isUnfinished] : [])]
  })
  return conditions.join(' or ') || 'false'
}
