/** What is recorded for an event whose function has failed. */
import { HookledgerError } from '../../../base/core/errors.ts'
import type { Limits } from '../../../base/core/limits.ts'
import type { Signals } from '../../../base/core/signals.ts'
import { blockedNote, DecideAgain } from '../../workflow/define/built-in.ts'
import { linkedOutcome } from '../../workflow/events/caused-by.ts'
import { deadOutcome } from '../../workflow/route/orderless-outcome.ts'
import type { Outcome } from '../../workflow/outcome.ts'
import type { Registry } from '../../workflow/define/registry.ts'
import { judgeEventFailure, judgeLockWait, type EventFailure } from '../batch-failure.ts'
import { evidenceOfDead, type ClaimedEvent, type DecidedBatch } from '../shared/batch-data.ts'
import { addNote } from '../shared/event-notes.ts'

interface FailureContext {
  readonly registry: Registry
  readonly limits: Limits
  readonly signals: Signals
}

/** Returns a dead letter or a retry, or null if the function has asked for a new decision. */
export function failedEvent(
  { registry, limits, signals }: FailureContext,
  { row, event, decisionId }: ClaimedEvent,
  undone: Outcome | undefined,
  { cause: error, hook, effect }: EventFailure,
  subject: string | null | undefined,
): Pick<DecidedBatch, 'settled'> | Pick<DecidedBatch, 'retried'> | null {
  const workflow = registry.workflows.get(undone?.workflow ?? '')
  if (workflow !== undefined) {
    if (error instanceof DecideAgain && addNote(workflow, event.key, error.note)) return null
    if (error instanceof HookledgerError && error.code === 'HKL_FUNCTION_BLOCKED')
      addNote(workflow, event.key, blockedNote)
  }
  const about = { undone, hook, effect, subject }
  const verdict = judgeEventFailure(error, row.attempts, limits, hook !== undefined)
  if (hook !== undefined && (verdict.dead || !verdict.isWait))
    signals.emit('function.failed', { hook, error })
  const wait = judgeLockWait(error, Date.now() - event.receivedAt.getTime(), limits)
  if (wait !== undefined) return { retried: [{ row, ...wait, isLocked: true, ...about }] }
  if (!verdict.dead) {
    const { dead: _, ...retry } = verdict
    return { retried: [{ row, ...retry, ...about }] }
  }
  const evidence = evidenceOfDead(undone)
  const outcome = linkedOutcome({ ...deadOutcome(event, decisionId, verdict), evidence })
  return { settled: [{ row, outcome, waits: [], poison: verdict.poison === true, ...about }] }
}
