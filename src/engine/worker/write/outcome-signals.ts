/** Emits the signals of a batch, after its commit. */
import type { Signals } from '../../../base/core/signals.ts'
import { effectText } from '../../workflow/order.ts'
import type { RunReport } from '../batch-report.ts'
import { diesAgain, type Settled } from '../shared/batch-data.ts'

export function emitReport(signals: Signals, { settled, asked, retried }: RunReport): void {
  emitOutcomes(
    signals,
    settled.filter((each) => !diesAgain(each)),
  )
  emitEntitled(signals, settled)
  // This wakes the process's gatherer.
  if (asked.length > 0) signals.emit('gather.answers.wanted', { events: asked.length })
  for (const error of new Set(retried)) {
    const events = retried.filter((each) => each === error).length
    signals.emit('inbox.events.retried', { events, error })
  }
}

/** Emits one signal per event, and one for the recorded operations. */
export function emitOutcomes(signals: Signals, settled: readonly Settled[]): void {
  emitOperations(signals, settled)
  if (!signals.has('inbox.event.decided')) return
  const now = Date.now()
  for (const { row, outcome, trace } of settled) {
    const { event, wait } = outcome
    signals.emit('inbox.event.decided', {
      eventId: event.eventId,
      eventType: event.eventType,
      source: event.source.name ?? event.source.provider,
      outcome: outcome.kind,
      reason: outcome.reason,
      orderId: outcome.orderId,
      workflow: outcome.workflow,
      from: outcome.from,
      to: outcome.to,
      effects: outcome.effects.map(effectText),
      granted: outcome.granted,
      revoked: outcome.revoked,
      findings: outcome.findings.map((each) => each.kind),
      waitsFor: wait?.description ?? null,
      until: wait === null ? null : row.deadlineAt,
      attempts: row.attempts + 1,
      ageMs: now - event.receivedAt.getTime(),
      ...(trace == null ? {} : { traceId: trace.slice(3, 35) }),
    })
  }
}

/** Emits the entitlement changes by events. `upkeep/entitlement-changes.ts` emits all others. */
function emitEntitled(signals: Signals, settled: readonly Settled[]): void {
  if (!signals.has('entitlements.changed')) return
  for (const { outcome } of settled) {
    for (const subject of outcome.entitled ?? []) {
      const { orderId } = outcome
      signals.emit('entitlements.changed', { subject, orderId, because: 'event' })
    }
  }
}

function emitOperations(signals: Signals, settled: readonly Settled[]): void {
  const destinations = new Set<string>()
  for (const { outcome } of settled)
    for (const { destination } of outcome.operations) destinations.add(destination)
  if (destinations.size > 0)
    signals.emit('outbox.operations.recorded', { destinations: [...destinations] })
}
