/** A row that a policy hides looks locked or missing, so the problems that follow cannot name their cause. */
import type { Database } from '../../../base/postgres/executor.ts'
import type { ResolvedConfig } from '../../../library/config/options.ts'
import { checkPolicies } from '../../../orders/start/check-query.ts'
import type { FoundCause } from './cause.ts'

const mayBeHidden = ({ code, name }: FoundCause): boolean =>
  code === 'finding_open' && ['event_stuck', 'payment_held', 'wait_overdue'].includes(name)

/** Puts the warning of `doctor` before the advice for those problems. */
export async function withHiddenRows(
  db: Database,
  { orders }: ResolvedConfig,
  causes: readonly FoundCause[],
): Promise<readonly FoundCause[]> {
  if (orders === null || !causes.some(mayBeHidden)) return causes
  const warning = await checkPolicies(db, orders.rows)
  if (warning === null) return causes
  return causes.map((each) =>
    mayBeHidden(each)
      ? { ...each, action: `orders.rows ${warning}. If this remains: ${each.action}` }
      : each,
  )
}
