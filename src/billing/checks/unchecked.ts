/**
 * A check of an ended subscription that the provider rejects as invalid. That is likely to last, so it becomes one
 * problem. Otherwise every run would be incomplete, and would hide the next real failure.
 */
import { finding } from './money/kinds.ts'
import type { CheckResult } from '../../recovery/reconciliation/checks/check.ts'
import { discrepancy } from '../../recovery/reconciliation/findings/discrepancy.ts'
import type { BillingCheckDeps } from '../with-billing.ts'

/** Opens the problem if the check was rejected, and closes it otherwise. */
export function uncheckedResult(
  { findings }: BillingCheckDeps,
  order: string,
  what: 'prorations' | 'usage',
  isRejected: boolean,
): CheckResult {
  const about = `order:${order}:unchecked ${what}`
  const id = findings.id('money_unchecked', 'app', about)
  if (!isRejected) return { resolved: [{ id, because: 'the provider has answered' }] }
  // The error has a request's id, which would reopen a dismissed problem in every run.
  const draft = finding('money_unchecked', about, { order, unchecked: what })
  return { found: [discrepancy(draft, { orderId: order })] }
}
