/** The list of the audit's checks, and their limits. */
import type { AuditCheck, AuditLimits } from '../../library/calls/audit-check.ts'
import type { ResolvedConfig } from '../../library/config/options.ts'
import { featureSchemas } from '../registry/schemas.ts'
import { acceptedChecks } from './acceptance.ts'
import { checkpointChecks } from './checkpoints.ts'
import { commitChecks, onceChecks } from './commits.ts'
import { entitledChecks } from './entitlements.ts'
import { explainedChecks } from './explanations.ts'
import { operationChecks } from './operations.ts'
import { progressChecks } from './progress.ts'

/** Every check, in the order of the promises. */
export const auditChecks: readonly AuditCheck[] = [
  ...acceptedChecks,
  ...onceChecks,
  ...commitChecks,
  ...featureSchemas.flatMap((each) => each.audit ?? []),
  ...entitledChecks,
  ...progressChecks,
  ...operationChecks,
  ...checkpointChecks,
  ...explainedChecks,
]

/** The further checks that a configuration allows. */
export function configuredChecks(config: ResolvedConfig): AuditCheck[] {
  return featureSchemas.flatMap((each) => each.configuredAudit?.(config) ?? [])
}

/** The limits that hold without a configuration. */
export const defaultAuditLimits: AuditLimits = Object.freeze({
  pendingMs: 86_400_000,
  graceMs: 300_000,
  bodies: 1000,
})

export function auditLimitsOf(config: ResolvedConfig): AuditLimits {
  return { ...defaultAuditLimits, pendingMs: config.limits.deferralMs }
}
