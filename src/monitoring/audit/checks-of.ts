import type { AuditCheck } from '../../library/calls/audit-check.ts'

export type Check = Omit<AuditCheck, 'promise' | 'name'>

/** The checks of one promise, from a table of them by name. They run in the table's order. */
export function checksOf(
  promise: AuditCheck['promise'],
  checks: Readonly<Record<string, Check>>,
): readonly AuditCheck[] {
  return Object.entries(checks).map(([name, check]) => ({ promise, name, ...check }))
}
