/** The options of reconciliation, checked and resolved once. */
import {
  defaultReconcileSettings,
  settingsProblem,
  type ReconcileSettings,
  type Escalation,
  type ReconcileConfig,
} from '../reconciliation/settings.ts'
import { nearest } from '../core/nearest.ts'
import type { FindingKind } from '../workflow/finding-kinds.ts'
import { invalid, requireKnown } from '../core/config-problem.ts'

/** Who is sent an operation when a finding has been overdue for so many hours; `[0, 24]` without them. */
export interface EscalateOption {
  /** A destination. */
  readonly to: string
  readonly afterHours?: readonly number[] | undefined
}

/** What of the options is about reconciliation. */
export interface ReconcileOptions {
  readonly reconcile?: Partial<ReconcileSettings> | false | undefined
  readonly autoRepair?: readonly string[] | undefined
  readonly escalate?: EscalateOption | undefined
}

/**
 * Checks and resolves them.
 *
 * @throws HookledgerError HKL_CONFIG_INVALID or HKL_CONFIG_UNKNOWN_NAME
 */
export function resolveReconcileOptions(
  { reconcile, autoRepair, escalate }: ReconcileOptions,
  destinations: Iterable<string>,
  isBillingOnly = false,
): Pick<ReconcileConfig, 'reconcile' | 'reconcileByHand' | 'autoRepair' | 'escalation'> {
  const given = reconcile === false ? {} : (reconcile ?? {})
  for (const key of Object.keys(given))
    requireKnown('option of reconcile', key, Object.keys(defaultReconcileSettings))
  const isFrequent = (given.everyMs ?? Infinity) < defaultReconcileSettings.everyMs
  const objects = given.objects ?? (isFrequent ? 'always' : 'deep')
  // A renewal causes about ten events. Billing reads three, and storing the others would double its size.
  const events = given.events ?? (isBillingOnly ? 'handled' : defaultReconcileSettings.events)
  const settings = Object.freeze({ ...defaultReconcileSettings, ...given, objects, events })
  const problem = settingsProblem(settings)
  if (problem !== null) throw invalid(problem)
  for (const kind of autoRepair ?? []) {
    if (repairableByRule.includes(kind)) continue
    const near = nearest(kind, repairableByRule)
    throw invalid(
      `autoRepair: a finding of kind "${kind}" needs an operator; these can be repaired automatically: ${repairableByRule.join(', ')}${near === null ? '' : `; did you mean "${near}"?`}`,
    )
  }
  return {
    reconcile: reconcile === false ? null : settings,
    reconcileByHand: settings,
    autoRepair: [...new Set(autoRepair ?? [])] as FindingKind[],
    escalation: resolveEscalation(escalate, destinations),
  }
}

function resolveEscalation(
  escalate: EscalateOption | undefined,
  destinations: Iterable<string>,
): Escalation | null {
  if (escalate === undefined) return null
  requireKnown('destination of findings.escalate', escalate.to, destinations)
  const hours = [...(escalate.afterHours ?? [0, 24])]
  const ascending = hours.every((each, at) => at === 0 || each > (hours[at - 1] ?? 0))
  if (hours.length === 0 || !ascending || hours.some((each) => !Number.isFinite(each) || each < 0))
    throw invalid('findings.escalate.afterHours must be numbers of hours, in increasing order')
  return { to: escalate.to, afterHours: hours }
}

/** Kinds that a pass may repair by itself: what is missing here is recorded as the workflow decides it. */
export const repairableByRule: readonly string[] = [
  'event_missing',
  'paid_there',
  'refunded_there',
  'dispute_unseen',
  'order_stuck',
]
