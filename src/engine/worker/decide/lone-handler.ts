/**
 * The direct path, for a batch of one event that only a *plain* handler wants: a function of the app, without a
 * workflow. Such an event has no order, so deciding it needs no query.
 */
import { reportedSaleOf } from '../../ledger/answered-sales.ts'
import { resolveEvent } from '../../workflow/route/resolve-event.ts'
import { mayRepeat, type ClaimedBatch, type DecidedBatch } from '../shared/batch-data.ts'
import type { DecideContext } from './route-and-fold.ts'

const [emptySet, emptyMap] = [new Set<never>(), new Map<never, never>()]

/** Returns a batch whose only work is to run the handler, or undefined if the batch needs the full path. */
export function decideLoneHandler(
  { registry, environment }: DecideContext,
  claimed: ClaimedBatch,
): DecidedBatch | undefined {
  const [only] = claimed.open
  if (claimed.rows.length > 1 || only === undefined) return undefined

  // The owner may have delivered this sale by hand, which only a query can show.
  if (reportedSaleOf(only.event) !== undefined) return undefined

  // So can the refund that stops a retry.
  if (mayRepeat(only.row, only.event)) return undefined

  // No workflow may read this type of event.
  const { source, eventType } = only.event
  if (registry.candidates(source.name ?? '', eventType)?.workflows.length !== 0) return undefined

  // `gather` needs a fetch first, and `oneAtATime` needs the lock of its key.
  const plain = resolveEvent(only.event, { registry, environment, mayIgnore: false })
  if (plain.kind !== 'plain' || plain.handler.gather || plain.handler.oneAtATime) return undefined

  return {
    claimed,
    settled: [],
    retried: [],
    fetching: [],
    plain: [{ claimed: only, plain }],
    unopened: [],
    moved: emptySet,
    before: emptyMap,
    after: emptyMap,
    bound: emptyMap,
    fetches: emptyMap,
    isOptimistic: true,
  }
}
