/** The rows of the ledger, as the API and `--json` show them. */
import { z } from 'zod'
import { amount, count, flag, json, text, time, type View } from '../shared/columns.ts'

export const orderView = z.strictObject({
  order_id: text,
  workflow: text,
  state: text,
  entitles: flag,
  subject: text.nullable(),
  expected_amount: amount.nullable(),
  currency: text.nullable(),
  provider_account: text.nullable(),
  version: count,
  opened_at: time,
  updated_at: time,
  names: z.array(z.strictObject({ kind: text, name: text })),
})
export type OrderView = View<typeof orderView>

export const eventView = z.strictObject({
  event_key: text,
  source: text,
  event_id: text,
  event_type: text,
  via: text,
  state: text,
  attempts: count,
  last_error: text.nullable(),
  received_at: time,
  occurred_at: time.nullable(),
  deliveries: count,
  last_delivered_at: time.nullable(),
  /** How many different bodies arrived with this id. The first one is used. */
  bodies: count,
  waits_for: text.nullable(),
  deadline_at: time.nullable(),
  next_attempt_at: time.nullable(),
})
export type EventView = View<typeof eventView>

export const decisionView = z.strictObject({
  decision_id: text,
  event_key: text.nullable(),
  order_id: text.nullable(),
  kind: text,
  final: flag,
  from_state: text.nullable(),
  to_state: text.nullable(),
  reason: text,
  evidence: json,
  workflow_version: text.nullable(),
  actor: text,
  attempts: count,
  decided_at: time,
})
export type DecisionView = View<typeof decisionView>

export const paymentView = z.strictObject({
  payment_id: text,
  amount: amount.nullable(),
  currency: text,
  /** False if the payment was contradicted and granted nothing. */
  applied: flag,
  decision_id: text,
  recorded_at: time,
  /** The provider's date, or `recorded_at` without one. */
  paid_at: time,
})

/** A reversal is an effect of its own. */
export const effectView = z.strictObject({
  effect_type: text,
  effect_reference: text,
  amount: amount.nullable(),
  currency: text.nullable(),
  payment_id: text.nullable(),
  data: json,
  decision_id: text,
  recorded_at: time,
})
export type EffectView = View<typeof effectView>

/** `stated` without `active` means that the order's state does not grant access. */
export const entitlementView = z.strictObject({
  subject: text,
  entitlement: text,
  quantity: amount.nullable(),
  valid_until: time.nullable(),
  active: flag,
  stated: flag,
  granted_by: text.nullable(),
  changed_by: text,
})

/** An entry of the audit log. */
export const actView = z.strictObject({
  act: text,
  /** `order:42`, `operation:<id>` or `finding:<id>`, for example. */
  target: text,
  reason: text,
  actor: text,
  acted_at: time,
})
export type ActView = View<typeof actView>

/** SQL for the name of this row of `operator_acts`. Three different answers about a sale are stored under one name. */
export function actNameSql(row: string): string {
  return `case when ${row}.act <> 'takings delivered' then ${row}.act
    when ${row}.details -> 'undo' = 'true' then 'takings delivered --undo'
    when ${row}.details -> 'refunded' = 'true' then 'findings dismiss --refunded' else ${row}.act end`
}
