/** The options of reconciliation, checked and resolved once. */
import {
  defaultReconcileSettings,
  settingsProblem,
  type Escalation,
  type ReconcileConfig,
} from '../../recovery/reconciliation/settings.ts'
import { nearest } from '../../base/core/nearest.ts'
import type { FindingKind } from '../../engine/workflow/finding-kinds.ts'
import { invalid, requireKnown, requireKnownKeys } from '../../base/core/config-problem.ts'
import type { StripeSource } from '../../providers/stripe/stripe.ts'
import { environmentVariable } from './environment.ts'
import type { EscalateOption, HookledgerOptions } from './options.ts'

/**
 * Checks and resolves them.
 *
 * @throws HookledgerError HKL_CONFIG_INVALID or HKL_CONFIG_UNKNOWN_NAME
 */
export function resolveReconcileOptions(
  { reconcile, autoRepair, findings }: HookledgerOptions,
  destinations: Iterable<string>,
  isBillingOnly = false,
): Pick<ReconcileConfig, 'reconcile' | 'reconcileByHand' | 'autoRepair' | 'escalation'> {
  const given = reconcile === false ? {} : (reconcile ?? {})
  requireKnownKeys('option of reconcile', given, Object.keys(defaultReconcileSettings))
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
      `autoRepair: a problem of kind "${kind}" needs an operator; these can be repaired automatically: ${repairableByRule.join(', ')}${near === null ? '' : `; did you mean "${near}"?`}`,
    )
  }
  return {
    reconcile: reconcile === false ? null : settings,
    reconcileByHand: settings,
    autoRepair: [...new Set(autoRepair ?? [])] as FindingKind[],
    escalation: resolveEscalation(findings?.escalate, destinations),
  }
}

/** The simulator of `dev` lists its events at once. A real provider beside it keeps the usual lag. */
export function withSimulatedLag(options: HookledgerOptions): HookledgerOptions {
  const base = environmentVariable('HOOKLEDGER_SIMULATED_API')
  if (base === undefined || options.reconcile === false) return options
  const listed = Object.values(options.sources).filter(({ records }) => records !== undefined)
  const isSimulated = listed.every((each) => (each as Partial<StripeSource>).api?.base === base)
  return isSimulated ? { ...options, reconcile: { lagMs: 0, ...options.reconcile } } : options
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
