/**
 * Every promise as queries: zero rows is what holds. Each check is one statement, so that it sees one
 * moment, and none holds a snapshot longer than it runs. Read-only; safe beside workers.
 */
import { z } from 'zod'
import type { ResolvedConfig } from '../../library/config/options.ts'
import {
  auditChecks,
  auditLimitsOf,
  configuredChecks,
  defaultAuditLimits,
} from '../../monitoring/audit/checks.ts'
import { findViolations, type Violations } from '../../monitoring/audit/violations.ts'
import { plural } from '../../monitoring/health/causes/cause.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { describeDatabaseError, sqlstateOf } from '../../base/postgres/sqlstate.ts'
import { count, flag, text, type View } from '../shared/columns.ts'
import type { AuditCheck, AuditLimits } from '../../library/calls/audit-check.ts'

export { auditChecks, defaultAuditLimits }

export const auditResult = z.strictObject({
  promise: z.enum(['P1', 'P2', 'P3', 'P4', 'P5', 'P6', 'P7', 'P8']),
  check: text,
  holds: flag,
  /** What the check asserts. */
  says: text,
  violations: count,
  /** Further violations that a finding covers: it is not overdue, or it is dismissed. */
  known: count,
  /** At most ten violations. */
  examples: z.array(z.strictObject({ key: text, detail: text })),
  /** Why the check could not run, such as a missing privilege. */
  skipped: text.nullable(),
  duration_ms: count,
})
export type AuditResult = View<typeof auditResult>

/** The answer of `hookledger audit`. */
export interface AuditReport {
  /** Whether no check found anything. */
  readonly holds: boolean
  readonly checks: readonly AuditResult[]
}

const timeoutMs = 600_000

/** Runs every check, one after the other; `onResult` is told of each as it ends. */
export async function audit(
  db: Database,
  limits: AuditLimits = defaultAuditLimits,
  onResult: (result: AuditResult) => void = () => {},
  configured: readonly AuditCheck[] = [],
): Promise<AuditReport> {
  const checks: AuditResult[] = []
  for (const check of [...auditChecks, ...configured]) {
    const result = await runCheck(db, check, limits)
    checks.push(result)
    onResult(result)
  }
  return { holds: checks.every((each) => each.holds), checks }
}

/** Runs the audit with this configuration's limits, and with the further checks that it allows. */
export function auditFor(
  db: Database,
  config: ResolvedConfig,
  bodies: number = defaultAuditLimits.bodies,
  onResult?: (result: AuditResult) => void,
): Promise<AuditReport> {
  return audit(db, { ...auditLimitsOf(config), bodies }, onResult, configuredChecks(config))
}

/** Runs one check. */
export async function runCheck(
  db: Database,
  check: AuditCheck,
  limits: AuditLimits,
): Promise<AuditResult> {
  const started = performance.now()
  let found: Violations = { count: 0, known: 0, recent: 0, examples: [] }
  let skipped: string | null = null
  try {
    found = await findViolations(db, check, limits, timeoutMs)
    if (found.recent > 0)
      skipped = `${plural(found.recent, 'differing row')} may have just changed; a problem opens if the difference lasts`
  } catch (error) {
    // insufficient_privilege: this role cannot see it, which is not the same as broken
    if (sqlstateOf(error) !== '42501') throw error
    skipped = `this role may not read what it needs (${describeDatabaseError(error)})`
  }
  return {
    promise: check.promise,
    check: check.name,
    says: check.holds,
    holds: found.count === 0,
    violations: found.count,
    known: found.known,
    examples: found.examples,
    skipped,
    duration_ms: Math.ceil(performance.now() - started),
  }
}
