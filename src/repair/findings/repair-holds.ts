/**
 * Whether a finding would still be found: both sides are compared again by the very comparison that finds, the
 * provider asked anew.
 */
import { fetchRecord } from './ask.ts'
import type { RepairContext } from './ports.ts'
import type { FetchRecord } from '../../reconciliation/compare/judge.ts'
import {
  createSetup,
  type ReconcileParts,
  type ReconcileSetup,
} from '../../reconciliation/setup.ts'
import { isFindingResolved } from '../../reconciliation/verify-finding.ts'

/** Wires it; what it compares by is made when it is first asked. */
export function repairHolds(
  parts: ReconcileParts,
  { callMs }: Pick<RepairContext, 'callMs'>,
): (finding: { readonly id: string }) => Promise<boolean | null> {
  let setup: ReconcileSetup | undefined
  const fetch: FetchRecord = (reference, { name, account, source: { provider, records } }) =>
    fetchRecord({ callMs }, { name, account, provider, records: records ?? null }, reference)
  return async ({ id }) => {
    setup ??= createSetup(parts)
    const agrees = await isFindingResolved(setup, id, fetch)
    return agrees === null ? null : !agrees
  }
}
