/**
 * Outcomes of events that belong to no order, as far as is known now: ignored, unreadable, claimed
 * twice, or waiting for the names of all that wait for it.
 */
import { goneFailures, stoppedFailures } from '../../../base/core/failure-codes.ts'
import { phrases } from '../../../base/core/stored-phrases.ts'
import type { InboxEvent } from '../events/event.ts'
import { finding } from '../finding-kinds.ts'
import type { Name } from '../order.ts'
import { emptyOutcome, type Outcome } from '../outcome.ts'
import type { Claim, Resolved, Waiting } from './resolve-event.ts'

/** An event that resolving left without an order, and that has an outcome by itself. */
export type Orderless = Exclude<Resolved, Claim | { readonly kind: 'failed' }>

/** The outcome of an event without an order. */
export function orderlessOutcome(resolved: Orderless, decisionId: bigint): Outcome {
  const { event } = resolved
  const base = { ...emptyOutcome, decisionId, event }
  switch (resolved.kind) {
    case 'ignored':
      return { ...base, kind: 'ignored', reason: resolved.reason }
    case 'left':
      return { ...base, kind: 'ignored', reason: `${phrases.unhandled} ${event.eventType}` }
    case 'dead':
      return deadOutcome(event, decisionId, resolved)
    case 'plain':
      return { ...base, kind: 'handled', reason: 'taken by a plain handler' }
    case 'waiting':
      return waitingOutcome(resolved, decisionId)
    case 'contradicted': {
      const { reason, orderIds, unadmitted } = resolved
      if (unadmitted !== undefined) {
        const evidence = { ...unadmitted, event: event.eventId }
        const findings = [finding('foreign_account', `event:${event.key}`, evidence)]
        return { ...base, kind: 'contradicted', reason, evidence, findings }
      }
      const figures = { reason, orders: orderIds.join(', ') }
      const findings = [finding('two_claims', `event:${event.key}`, figures)]
      return { ...base, kind: 'contradicted', reason, evidence: { orders: orderIds }, findings }
    }
  }
}

/** The outcome of an event that can never be decided as it is. */
export function deadOutcome(
  event: InboxEvent,
  decisionId: bigint,
  death: Pick<Outcome, 'reason' | 'errorCode' | 'lastError'> & { readonly isRetried?: boolean },
): Outcome {
  const { reason, errorCode, lastError, isRetried } = death
  // These have their own advice.
  const code = [...goneFailures, ...stoppedFailures].find((each) => each === errorCode)
  const cause = code !== undefined && { cause_code: code }
  const figures = {
    event: event.eventId,
    type: event.eventType,
    reason,
    ...cause,
    ...(isRetried && { retried: true }),
  }
  const findings = [finding('dead_event', `event:${event.key}`, figures)]
  return {
    ...emptyOutcome,
    decisionId,
    event,
    kind: 'dead',
    reason,
    errorCode,
    lastError,
    findings,
  }
}

/** The outcome of an event that is ignored at the deadline of its wait. */
export function unclaimedOutcome(event: InboxEvent, decisionId: bigint, waitsFor: string): Outcome {
  const reason = `${phrases.unclaimed}: it waited for ${waitsFor}`
  return { ...emptyOutcome, decisionId, event, kind: 'ignored', reason }
}

/** As long as the most patient of those that wait; null: the default. */
function longestOf({ waits }: Waiting): number | null {
  const each = waits.map(({ candidate }) => candidate.handler.unclaimedAfterMs)
  return each.includes(undefined) ? null : Math.max(...each.map((ms) => ms ?? 0))
}

function waitingOutcome(waiting: Waiting, decisionId: bigint): Outcome {
  const distinct = new Map<string, Name>()
  for (const { names } of waiting.waits) {
    for (const name of names) distinct.set(`${name.kind}\n${name.value}`, name)
  }
  const names = [...distinct.values()]
  const description = names.map((name) => `${name.kind} ${name.value}`).join(' or ')
  // ignore holds only if all that wait say so
  const ignores = waiting.waits.every(({ candidate }) => candidate.handler.unclaimed === 'ignore')
  return {
    ...emptyOutcome,
    decisionId,
    event: waiting.event,
    kind: 'deferred',
    reason: `waits for ${description}`,
    wait: {
      names,
      orderId: null,
      description,
      forMs: ignores ? longestOf(waiting) : null,
      atDeadline: ignores ? 'ignore' : 'finding',
    },
  }
}
