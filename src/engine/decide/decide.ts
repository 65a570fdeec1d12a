/** Decides the events of a batch. */
import { backoffMs } from '../../core/backoff.ts'
import type { Limits } from '../../core/limits.ts'
import type { InboxEvent } from '../../workflow/event.ts'
import { nameKey, type SourceName } from '../../workflow/order.ts'
import type { Outcome } from '../../workflow/outcome.ts'
import { namesOf, type BoundNames } from '../../workflow/plan-batch.ts'
import type { Registry } from '../../workflow/registry.ts'
import type { Claim, Resolved } from '../../workflow/resolve-event.ts'
import type { Asking, ClaimedRow, Retried, UnopenedEvent } from '../shared/batch-data.ts'
import { mostTries, type Look } from '../shared/fetch-targets.ts'

/** Whether an event would write a name that is not there yet: its own, or the one that it waits for. */
export function unboundOf(resolved: Resolved, bound: BoundNames): readonly UnopenedEvent[] {
  const { event } = resolved
  const names = namesOf([resolved])
    .map(nameKey)
    .filter((each) => !bound.has(each))
  const [first] = names
  if (first === undefined) return []
  return [{ key: event.key, group: resolved.kind === 'claim' ? resolved.orderId : first }]
}

/** Whether this process has something to say about an event of its environment. */
export function isKnown(
  { source, accountAllowed, eventType }: InboxEvent,
  registry: Registry,
): boolean {
  return (
    accountAllowed && source.name !== null && registry.candidates(source.name, eventType) !== null
  )
}

/** Whether one of the names that an event waits for is such a one. */
export function waitsFor({ event, wait }: Outcome, isSuch: (name: SourceName) => boolean): boolean {
  return (wait?.names ?? []).some((name) =>
    isSuch({ sourceId: event.sourceId, kind: name.kind, value: name.value }),
  )
}

/** The event as failed with `error`, if there is one. */
export function failedIf(resolved: Resolved, error: Error | undefined): Resolved {
  return error === undefined ? resolved : { kind: 'failed', event: resolved.event, error }
}

/** Everything that wakes a deferred event: its names that are not bound yet, and every change of its order. */
export function waitedNames(
  outcome: Outcome,
  isBound: (name: SourceName) => boolean,
): SourceName[] {
  const { wait, event } = outcome
  if (wait === null) return []
  const names: SourceName[] = wait.names
    .map((name) => ({ sourceId: event.sourceId, kind: name.kind, value: name.value }))
    .filter((name) => !isBound(name))
  if (wait.orderId !== null) names.push({ sourceId: 0, kind: 'order', value: wait.orderId })
  return names
}

/** Asks of a fold, parted: most ask again, and a gathering whose order moves again and again backs off. */
export function partAsks(
  asks: readonly Claim[],
  rowOf: (claim: Claim) => ClaimedRow | undefined,
  looked: ReadonlyMap<bigint, Look>,
  limits: Pick<Limits, 'firstRetryMs' | 'maxRetryMs'>,
): { readonly asking: readonly Asking[]; readonly retried: readonly Retried[] } {
  const asking: Asking[] = []
  const retried: Retried[] = []
  for (const claim of asks) {
    const row = rowOf(claim)
    const look = looked.get(claim.event.key)
    if (row === undefined || look === undefined) continue
    const isMirror = claim.candidate.handler.mirror !== undefined
    if (isMirror || (look.asked?.tries ?? 0) < mostTries) asking.push({ row, claim, look })
    else {
      const error = `the fetched data became stale ${mostTries + 1} times: order ${claim.orderId} changes faster than the provider responds`
      const options = { firstMs: limits.firstRetryMs, maxMs: limits.maxRetryMs }
      retried.push({ row, delayMs: backoffMs(row.attempts + 1, Math.random(), options), error })
    }
  }
  return { asking, retried }
}
