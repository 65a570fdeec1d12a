import { invalid } from '../../base/core/config-problem.ts'
import { defaultLimits, type Limits } from '../../base/core/limits.ts'

/** Checks the values, and fills in the defaults. */
export function resolveLimits(given: Partial<Limits>): Limits {
  // An app that counts its attempts may rely on there being no more.
  const counted = given.maxAttempts !== undefined && { slowRetryMs: 0 }
  const limits = { ...defaultLimits, ...counted, ...given }
  for (const [name, value] of Object.entries(limits)) {
    if (!Number.isSafeInteger(value) || value < (name === 'slowRetryMs' ? 0 : 1))
      throw invalid(`limits.${name} must be a positive integer`)
  }
  if (limits.identityRetentionDays < limits.payloadRetentionDays) {
    throw invalid(
      'limits.identityRetentionDays must be at least limits.payloadRetentionDays, so that no payload outlives its event',
    )
  }
  if (limits.creditRetentionDays !== undefined && limits.creditRetentionDays < 35)
    throw invalid(
      'limits.creditRetentionDays must be at least 35, so that a key outlasts its billing month',
    )
  return Object.freeze(limits)
}
