/** Operations and their attempts. Requests and responses are read only through an audited reveal. */
import { z } from 'zod'
import { count, digits, flag, json, text, time, type View } from '../shared/columns.ts'

export const attemptView = z.strictObject({
  number: count,
  /** `call`, or `lookup` if the destination was asked whether the call took effect. */
  kind: text,
  key_generation: count,
  dispatcher: text,
  started_at: time,
  /** Null while the attempt runs, and permanently if its dispatcher died. */
  outcome: text.nullable(),
  status: count.nullable(),
  error: text.nullable(),
  /** The response arrived after the lease expired. */
  late: flag,
  answered_at: time.nullable(),
})
export type AttemptView = View<typeof attemptView>

/** The first unfinished operation of an order, which the later ones wait for. */
export const blockingOperation = z.strictObject({
  operation_id: text,
  name: text,
  destination: text,
  effect_reference: text.nullable(),
  state: text,
  /** It needs an operator. */
  asks: flag,
})
export type BlockingOperation = View<typeof blockingOperation>

/** One external call, however often it is attempted. */
export const operationView = z.strictObject({
  operation_id: text,
  sequence: digits,
  destination: text,
  name: text,
  order_id: text.nullable(),
  effect_type: text.nullable(),
  effect_reference: text.nullable(),
  decision_id: digits.nullable(),
  state: text,
  /** `once`, or `at_least_once` if the destination has no idempotency keys. */
  promise: text,
  /** The current idempotency key. */
  key: text,
  key_generation: count,
  attempts: count,
  created_at: time,
  next_attempt_at: time.nullable(),
  first_attempt_at: time.nullable(),
  /** When that key expires at the destination. */
  key_until: time.nullable(),
  uncertain_since: time.nullable(),
  leased_until: time.nullable(),
  leased_by: text.nullable(),
  last_error: text.nullable(),
  receipt: json,
  while_states: z.array(text).nullable(),
  request_sha256: text,
  request_bytes: count,
  /** Whether the request is still stored. Without it, the operation cannot be sent again. */
  has_request: flag,
  finished_at: time.nullable(),
  blocked_by: blockingOperation.nullable(),
  /** The kind of `last_error`, such as `outage`. Null if a release before 0.13.0 stored that error. */
  error_code: text.nullable(),
})
export type OperationView = View<typeof operationView>

export const queuedOperation = operationView.extend({
  /** The event that queued it. Null if none is known, as before release 0.11.0 or after the event has expired. */
  queued_by: z.strictObject({ source: text, event_id: text, event_type: text }).nullable(),
})

export const operationRecord = queuedOperation.extend({ tries: z.array(attemptView) })
export type OperationRecord = View<typeof operationRecord>

export const nextStepView = z.strictObject({
  /** Null if nothing happens automatically. */
  at: time.nullable(),
  text: text,
  /** The operation needs an operator. */
  asks: flag,
})
export type NextStep = View<typeof nextStepView>

export const operationDetail = operationRecord.extend({
  next: nextStepView,
  promise_text: text,
})
