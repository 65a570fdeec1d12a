/** An operation with what a person wants to know of it: what happens next, and what its promise means. */
import { nextStep, promiseOf } from './story.ts'
import type { OperationRecord } from '../ledger/views.ts'
import type { ToldOperation } from './outbox-shapes.ts'

/** Adds the words. */
export function toldOperation(operation: OperationRecord): ToldOperation {
  return { ...operation, next: nextStep(operation), promise_text: promiseOf(operation) }
}
