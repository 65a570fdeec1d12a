/**
 * Operations in words: how one is called, what each attempt came to, what happens next and when. Pure.
 */
import type { FailureCode } from '../../base/core/failure-codes.ts'
import { canRetryHelp, operationWords } from '../../monitoring/health/causes/destinations.ts'
import { isActionDestination } from '../../billing/calls/action-destinations.ts'
import { entriesAbout, type TimelineEntry } from '../explain/timeline-entry.ts'
import type { View } from '../shared/columns.ts'
import { textIn } from '../shared/row-values.ts'
import type {
  AttemptView,
  BlockingOperation,
  NextStep,
  operationDetail,
  OperationRecord,
  OperationView,
} from './views.ts'

/** `receipt to email`, or `refund re_1 to email`: how a person calls an operation. */
export function operationName(
  operation: Pick<OperationView, 'name' | 'destination' | 'effect_reference'>,
): string {
  const { name, destination, effect_reference: reference } = operation
  return `${name}${reference === null || reference === '' ? '' : ` ${reference}`} to ${destination}`
}

/** The entries of an operation: that it was recorded, where no decision says so, and every attempt. */
export function operationEntries(operation: OperationRecord): TimelineEntry[] {
  const { created_at: at, operation_id: id } = operation
  const name = operationName(operation)
  const entry = entriesAbout({ kind: 'operation', id }, { decision_id: operation.decision_id })
  const called = operation.tries.map((attempt) => {
    const text = `${name}: ${attempt.kind} ${attempt.number}, ${outcomeOf(operation, attempt)}`
    const hasFailed = attempt.error !== null || unmetAction(operation) !== null
    return {
      ...entry('called', attempt.started_at, text, attemptDetails(operation, attempt)),
      ...(hasFailed && { tone: 'warn' as const }),
    }
  })
  if (operation.decision_id !== null) return called
  const by = operation.queued_by
  const cause = by === null ? [] : [`by ${by.event_type} ${by.event_id}`]
  return [entry('recorded', at, `operation ${name} was recorded`, [id, ...cause]), ...called]
}

/** The operation of a billing action is also `sent` if the action was not carried out. Then this says why. */
export function unmetAction({ destination, receipt }: OperationView): string | null {
  const status = isActionDestination(destination) ? textIn(receipt, 'status') : null
  if (status === 'needs_payment') return `the first charge of ${textIn(receipt, 'invoice')} failed`
  if (status !== 'refused') return null
  return `refused (${textIn(receipt, 'detail') ?? textIn(receipt, 'code')})`
}

/** What an attempt came to, in a few words. */
export function outcomeOf(operation: OperationView, attempt: AttemptView): string {
  const isEnd = (attempt.outcome === 'sent' || attempt.outcome === 'present') && !attempt.late
  if (isEnd) return unmetAction(operation) ?? attempt.outcome
  if (attempt.outcome !== null)
    return `${attempt.outcome.replace('_', ' ')}${attempt.late ? ', too late' : ''}`
  return isAbandoned(operation, attempt) ? 'outcome unknown' : 'in progress'
}

function isAbandoned(
  { state, attempts }: OperationView,
  { outcome, number }: AttemptView,
): boolean {
  return outcome === null && !(state === 'sending' && number === attempts)
}

function attemptDetails(operation: OperationView, attempt: AttemptView): string[] {
  const facts = [
    attempt.status !== null && `status ${attempt.status}`,
    attempt.answered_at !== null &&
      `after ${Date.parse(attempt.answered_at) - Date.parse(attempt.started_at)} ms`,
    attempt.key_generation > 1 && `with key ${operation.operation_id}:${attempt.key_generation}`,
    `by ${attempt.dispatcher}`,
  ]
  return [
    attempt.error !== null && `because ${attempt.error}`,
    attempt.late && 'the response arrived after the lease expired and is kept as evidence',
    isAbandoned(operation, attempt) &&
      'the dispatcher stopped or lost the database before it recorded a response',
    facts.filter((fact) => fact !== false).join(', '),
  ].filter((line) => line !== false)
}

/** What an operation's promise means, as a sentence. */
export function promiseOf({ promise, destination }: OperationView): string {
  if (isActionDestination(destination) && !destination.endsWith(':usage'))
    return 'once: the provider is checked before every call, and a call that could act twice is not repeated'
  return promise === 'once'
    ? `once: ${destination} honors the idempotency key, so retries are safe until the key expires`
    : `at least once: ${destination} may not honor idempotency keys, so a retry can arrive twice`
}

/** What happens next to an operation. */
export function nextStep(operation: OperationView): NextStep {
  const { operation_id: id, next_attempt_at: at, state, blocked_by: blocking } = operation
  const automatic = (at: string | null, text: string): NextStep => ({ at, asks: false, text })
  const manual = (text: string): NextStep => ({ at: null, asks: true, text })
  if (blocking !== null) return automatic(null, blockedText(blocking))
  if (state === 'pending' && operation.attempts === 0) return automatic(at, 'it will be sent')
  if (state === 'pending') return automatic(at, 'it will be retried with the same key')
  if (state === 'sending')
    return automatic(
      operation.leased_until,
      `${operation.leased_by ?? 'a dispatcher'} is sending it; without a response it becomes uncertain`,
    )
  if (state === 'uncertain' && at !== null) return automatic(at, uncertainStep(operation, at))
  if (state === 'uncertain')
    return manual(
      `check at ${operation.destination} whether it was done, then: hookledger outbox resolve ${id} --as sent (or --as not-done) --reason …`,
    )
  if (state === 'dead') {
    const error = {
      error: operation.last_error ?? '',
      errorCode: operation.error_code as FailureCode | null,
    }
    const { title, action } = operationWords(operation.destination, error, true)
    return manual(
      `${title}. ${action} For this one alone: hookledger outbox ${canRetryHelp(error) ? 'retry' : 'discard'} ${id} --reason …`,
    )
  }
  return automatic(null, 'nothing: it is finished')
}

function blockedText(blocking: BlockingOperation): string {
  const { operation_id: id, state, destination, asks } = blocking
  return (
    `blocked: ${destination} sends an order's operations in sequence, and this one waits for ` +
    `${operationName(blocking)}, which is ${state}${asks ? ' and needs an operator' : ''}: hookledger outbox show ${id}`
  )
}

function uncertainStep(operation: OperationView, at: string): string {
  if (operation.promise === 'at_least_once') {
    if (isActionDestination(operation.destination))
      return 'it will be looked up, and repeated after ten minutes only if that is safe'
    return 'it will be looked up if possible, else retried: it may arrive twice'
  }
  const until = operation.key_until
  return until === null || Date.parse(at) < Date.parse(until)
    ? 'the same request will be retried with the same key'
    : 'its key may have expired: it will be looked up first'
}

export function describeOperation(operation: OperationRecord): View<typeof operationDetail> {
  return { ...operation, next: nextStep(operation), promise_text: promiseOf(operation) }
}
