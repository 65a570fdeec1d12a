/**
 * The discrepancies that deciding can find, each with its class and weight. Kinds of a workflow's own
 * (`flag`, `contradict`) take the defaults at the end.
 */
import type { Figures } from './decision.ts'
import type { FindingDraft } from './outcome.ts'

const kinds = {
  paid_twice: { class: 'contradiction', severity: 'high' },
  underpaid: { class: 'contradiction', severity: 'high' },
  overpaid: { class: 'contradiction', severity: 'low' },
  currency_differs: { class: 'contradiction', severity: 'high' },
  not_accepted: { class: 'contradiction', severity: 'high' },
  foreign_account: { class: 'contradiction', severity: 'high' },
  transition_refused: { class: 'contradiction', severity: 'medium' },
  over_refunded: { class: 'contradiction', severity: 'high' },
  credit_debt: { class: 'contradiction', severity: 'medium' },
  fulfilled_twice: { class: 'contradiction', severity: 'high' },
  amount_differs: { class: 'contradiction', severity: 'medium' },
  name_of_other_order: { class: 'contradiction', severity: 'high' },
  workflow_differs: { class: 'contradiction', severity: 'high' },
  two_claims: { class: 'contradiction', severity: 'high' },
  order_differs: { class: 'contradiction', severity: 'medium' },
  contradicted: { class: 'contradiction', severity: 'medium' },
  wait_overdue: { class: 'lag', severity: 'medium' },
  dead_event: { class: 'lag', severity: 'high' },
  operation_dead: { class: 'contradiction', severity: 'high' },
  operation_uncertain: { class: 'lag', severity: 'high' },
  event_missing: { class: 'lag', severity: 'medium' },
  paid_there: { class: 'contradiction', severity: 'high' },
  paid_here: { class: 'contradiction', severity: 'high' },
  refunded_there: { class: 'contradiction', severity: 'high' },
  payment_without_order: { class: 'contradiction', severity: 'high' },
  payment_held: { class: 'contradiction', severity: 'high' },
  request_failed: { class: 'contradiction', severity: 'high' },
  request_overdue: { class: 'lag', severity: 'medium' },
  refund_excess: { class: 'contradiction', severity: 'high' },
  row_differs: { class: 'contradiction', severity: 'high' },
  approval_uncaptured: { class: 'lag', severity: 'medium' },
  reversal_unreturned: { class: 'contradiction', severity: 'medium' },
  order_stuck: { class: 'lag', severity: 'low' },
  entitlement_without_state: { class: 'contradiction', severity: 'high' },
  dispute_unseen: { class: 'contradiction', severity: 'high' },
  tampered: { class: 'contradiction', severity: 'high' },
  beyond_reach: { class: 'contradiction', severity: 'high' },
  effect_without_event: { class: 'contradiction', severity: 'medium' },
  source_silent: { class: 'lag', severity: 'medium' },
  endpoint_unfit: { class: 'contradiction', severity: 'high' },
  catalogues_compete: { class: 'contradiction', severity: 'high' },
  environment_differs: { class: 'contradiction', severity: 'high' },
  key_refused: { class: 'contradiction', severity: 'high' },
  account_unreadable: { class: 'contradiction', severity: 'medium' },
  thin_events: { class: 'contradiction', severity: 'high' },
  malformed_record: { class: 'contradiction', severity: 'medium' },
  fetch_overdue: { class: 'lag', severity: 'high' },
  mirror_differs: { class: 'lag', severity: 'medium' },
  api_version_differs: { class: 'contradiction', severity: 'low' },
  unknown_status: { class: 'contradiction', severity: 'medium' },
  unknown_proration: { class: 'contradiction', severity: 'medium' },
  refunded_but_running: { class: 'contradiction', severity: 'medium' },
  late_cancellation: { class: 'contradiction', severity: 'medium' },
  action_differs: { class: 'contradiction', severity: 'medium' },
  money_forfeited: { class: 'contradiction', severity: 'medium' },
  paid_time_cut: { class: 'contradiction', severity: 'high' },
  top_up_failed: { class: 'contradiction', severity: 'medium' },
  usage_mismatch: { class: 'contradiction', severity: 'high' },
  usage_late: { class: 'contradiction', severity: 'high' },
  usage_withheld: { class: 'contradiction', severity: 'high' },
  unknown_price: { class: 'contradiction', severity: 'medium' },
  access_unpaid: { class: 'contradiction', severity: 'high' },
  access_missing: { class: 'contradiction', severity: 'high' },
  quantity_differs: { class: 'contradiction', severity: 'medium' },
  credits_differ: { class: 'contradiction', severity: 'medium' },
  record_differs: { class: 'contradiction', severity: 'medium' },
  balance_unbacked: { class: 'contradiction', severity: 'high' },
  cancellation_failed: { class: 'contradiction', severity: 'high' },
  order_unreadable: { class: 'contradiction', severity: 'high' },
  deleted_there: { class: 'contradiction', severity: 'high' },
  database_went_back: { class: 'lag', severity: 'high' },
} as const

/** A kind of finding that the engine makes by itself. */
export type FindingKind = keyof typeof kinds

/** The kinds that the engine makes by itself, for documentation. */
export const findingKinds: readonly FindingKind[] = Object.keys(kinds) as FindingKind[]

/** A finding of one of the engine's own kinds. */
export function finding(kind: FindingKind, about: string, figures: Figures): FindingDraft {
  return { kind, ...kinds[kind], about, figures }
}

/** A finding of a kind that a workflow names itself. */
export function flaggedFinding(kind: string, about: string, figures: Figures): FindingDraft {
  const known = Object.hasOwn(kinds, kind)
    ? kinds[kind as FindingKind]
    : ({ class: 'contradiction', severity: 'medium' } as const)
  return { kind, ...known, about, figures }
}
