/**
 * Runs a person's lookup: it is over at the signal, and whatever is not clearly present or absent is no
 * answer. Absence is what lets an operation be done again, so nothing but the word itself means it.
 */
import type { LookupOutcome } from '../destination.ts'
import { early, ended, withDeadline } from './ended.ts'
import { keptReceipt } from './receipt.ts'
import type { Redactor } from './redact.ts'

/** What the lookup came to within `callMs`; never rejects. */
export async function checkedLookup(
  signal: AbortSignal,
  callMs: number,
  redactor: Redactor,
  look: (until: AbortSignal) => unknown,
): Promise<LookupOutcome> {
  try {
    const result = await withDeadline(signal, callMs, (until) =>
      ended(until, async () => look(until)),
    )
    if (result === early) return { kind: 'no_answer', error: 'timed out', errorCode: 'no_response' }
    return readOutcome(result, redactor)
  } catch {
    return { kind: 'no_answer', error: 'the lookup failed' }
  }
}

function readOutcome(result: unknown, redactor: Redactor): LookupOutcome {
  const said = (typeof result === 'object' && result !== null ? result : {}) as {
    readonly [Field in 'kind' | 'receipt' | 'error' | 'retryAfterMs']?: unknown
  }
  if (said.kind === 'present') return { kind: 'present', receipt: keptReceipt(said.receipt) }
  if (said.kind === 'absent') return { kind: 'absent' }
  return {
    kind: 'no_answer',
    error:
      said.kind === 'no_answer' && typeof said.error === 'string'
        ? redactor.text(said.error)
        : 'the lookup was inconclusive',
    ...delayOf(said.retryAfterMs),
  }
}

/** The delay that a person's function asks for, if it is a valid one. */
export function delayOf(value: unknown): { retryAfterMs?: number } {
  return typeof value === 'number' && value >= 0 && Number.isFinite(value)
    ? { retryAfterMs: value }
    : {}
}
