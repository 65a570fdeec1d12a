/**
 * Prepares a batch's results for the write, once its events have been applied to their orders (*folded*).
 * `sortResults` puts each event into one of three groups:
 *
 * - *Settled*: it has an outcome to record. That includes being ignored, dead, or *deferred* until something happens.
 * - *Retried*: it has failed, and runs again after a delay.
 * - *Fetching*: it waits for a response from its provider.
 *
 * `withWaits` then works out what will wake each deferred event. A *claim* is an event together with its order.
 */
import { backoffMs } from '../../../base/core/backoff.ts'
import type { Limits } from '../../../base/core/limits.ts'
import type { Executor } from '../../../base/postgres/executor.ts'
import { linkedOutcome } from '../../workflow/events/caused-by.ts'
import type { InboxEvent } from '../../workflow/events/event.ts'
import { inSource, nameKey, type SourceName } from '../../workflow/order.ts'
import {
  deadOutcome,
  orderlessOutcome,
  type Orderless,
} from '../../workflow/route/orderless-outcome.ts'
import type { Outcome } from '../../workflow/outcome.ts'
import type { BoundNames, FoldedBatch } from '../../workflow/route/plan-batch.ts'
import type { Resolved } from '../../workflow/route/resolve-event.ts'
import { judgeEventFailure } from '../batch-failure.ts'
import type { ClaimedEvent, DecidedBatch } from '../shared/batch-data.ts'
import type { Fetching, Retried, Settled } from '../shared/batch-data.ts'
import { maxRefetches } from '../shared/fetch-targets.ts'
import type { ClaimsWithEvidence } from './evidence.ts'
import type { DecideContext } from './route-and-fold.ts'

/** Finds the claimed row and the decision's id for an event of the batch. */
export type ClaimedOf = (event: InboxEvent) => ClaimedEvent

/** The kinds of routed event that get no outcome in step 1 of `sortResults`. */
const kindsDecidedElsewhere: readonly Resolved['kind'][] = [
  'failed', // Step 3 retries it.
  'claim', // The fold has decided it.
  'plain', // The app's handler will run.
  'left', // A newer deploy will decide it.
]

/**
 * Puts each event into its group. An event that is in none stays queued, or has yet to run the app's handler.
 *
 * @param resolved each event, with where routing has sent it
 * @param loaded the state of the events' fetches
 * @param folded the results of the events that have an order
 */
export function sortResults(
  resolved: readonly Resolved[],
  loaded: ClaimsWithEvidence,
  folded: FoldedBatch,
  claimedOf: ClaimedOf,
  limits: Limits,
): Pick<DecidedBatch, 'retried' | 'fetching'> & { readonly outcomes: readonly Outcome[] } {
  const outcomes = [...folded.outcomes]
  const fetching: Fetching[] = []
  const retried: Retried[] = []

  // 1. Record the events that found no order, such as the ignored ones.
  for (const each of resolved) {
    if (kindsDecidedElsewhere.includes(each.kind)) continue
    outcomes.push(orderlessOutcome(each as Orderless, claimedOf(each.event).decisionId))
  }

  // 2. Sort the events that ask for a fetch.
  for (const claim of folded.asks) {
    const { row } = claimedOf(claim.event)
    const fetch = loaded.fetches.get(row.key)
    // A claim without a fetch's state cannot be recorded as fetching, so it stays ready.
    if (fetch === undefined) continue

    // Fetched data can become stale before it is used, and is then fetched again, a limited number of times. A
    // *mirror*, which follows an object such as a subscription, needs no limit, because it accepts stale data by then.
    const isMirror = claim.candidate.handler.mirror !== undefined
    const hasTriesLeft = (fetch.asked?.tries ?? 0) < maxRefetches
    if (isMirror || hasTriesLeft) fetching.push({ row, claim, fetch })
    else {
      const error = `the fetched data became stale ${maxRefetches + 1} times: order ${claim.orderId} changes faster than the provider responds`
      const delays = { firstMs: limits.firstRetryMs, maxMs: limits.maxRetryMs }
      const delayMs = backoffMs(row.attempts + 1, Math.random(), delays)
      retried.push({ row, delayMs, error, errorCode: 'unknown' })
    }
  }

  // 3. Retry the events that have failed in routing, in reading their response or in the fold, or give up on them.
  const retryOrGiveUp = (event: InboxEvent, error: unknown): void => {
    const { row, decisionId } = claimedOf(event)
    const verdict = judgeEventFailure(error, row.attempts, limits)
    if (verdict.dead) outcomes.push(deadOutcome(event, decisionId, verdict))
    else retried.push({ row, ...verdict })
  }
  for (const { claim, error } of [...loaded.failures, ...folded.failures])
    retryOrGiveUp(claim.event, error)
  for (const each of resolved) if (each.kind === 'failed') retryOrGiveUp(each.event, each.error)

  return { outcomes, retried, fetching }
}

/** Adds to a dead event the order that it was routed to (as `undone`), so that the order's page can show it. */
export function withOrderIfDead(settled: Settled, resolved: readonly Resolved[]): Settled {
  if (settled.outcome.kind !== 'dead') return settled
  const claim = resolved.find(({ event }) => event.key === settled.row.key)
  if (claim?.kind !== 'claim') return settled

  // Two kinds of event have only a placeholder for an order, under which they fetch: one for an app's handler
  // with `gather` (`fetchesFor`), and the internal one with which `orders` fetches a sale.
  const { workflow, handler } = claim.candidate
  const hasPlaceholderOrder = claim.fetchesFor || (handler.isInternal && handler.gather)
  if (hasPlaceholderOrder) return settled
  return { ...settled, undone: { orderId: claim.orderId, workflow: workflow.name, payment: null } }
}

/**
 * Adds to each outcome the `waits` that will wake its event, if it is deferred.
 *
 * For example, a refund arrives before its payment, and waits for the *name* `pi_1`. The payment's event *binds*
 * that name to an order, which wakes the refund. But the payment may be decided while this batch runs, in it or
 * beside it. Nothing would then wake the refund, so no event may wait for a name that is bound by now.
 *
 * @param boundBefore - The names that were bound when the batch was routed.
 */
export async function withWaits(
  { ledger, registry }: DecideContext,
  tx: Executor,
  outcomes: readonly Outcome[],
  boundBefore: BoundNames,
  claimedOf: ClaimedOf,
): Promise<Settled[]> {
  // A name is bound after this commit if it was bound before, if this batch binds it (`learned`), or if another
  // batch has bound it meanwhile. The last takes a new query, which covers only the outcomes that have an order.
  const withOrder = outcomes.filter(({ orderId }) => orderId !== null)
  const boundByBatch = withOrder.flatMap((each) => inSource(each.event, each.learned)).map(nameKey)
  const boundMeanwhile = await ledger.lookupNames(tx, withOrder.flatMap(awaitedNames))
  const boundAfter = new Set([...boundBefore.keys(), ...boundByBatch, ...boundMeanwhile.keys()])
  const isBound = (name: SourceName): boolean => boundAfter.has(nameKey(name))
  const isNewlyBound = (name: SourceName): boolean =>
    isBound(name) && !boundBefore.has(nameKey(name))

  return outcomes.flatMap((outcome) => {
    const { event, wait } = outcome
    const awaited = awaitedNames(outcome)

    // 1. The event has found or created no order, but the name that it waits for has just been bound. Its outcome
    //    is dropped, so it stays queued, and its next run finds the order.
    const hasNoOrder = outcome.orderId === null || outcome.unopened
    if (hasNoOrder && awaited.some(isNewlyBound)) return []

    // 2. It waits for the names that are still unbound, and for any change of its order, if it has asked for
    //    that. An order's id is stored like a name, with the source 0.
    const waits = awaited.filter((name) => !isBound(name))
    if (wait?.orderId != null) waits.push({ sourceId: 0, kind: 'order', value: wait.orderId })

    // 3. In billing, an invoice can have its order, but wait for its subscription's name to learn who the buyer is.
    //    If that is bound by now, the outcome is recorded as `isOutdated`, and the same commit wakes the event again.
    const workflow = registry.workflows.get(outcome.workflow ?? '')
    const isOfBilling = workflow?.builtIn?.projection !== undefined
    const isOutdated = isOfBilling && awaited.some(isBound)
    return { row: claimedOf(event).row, outcome: linkedOutcome(outcome), waits, isOutdated }
  })
}

/** The names that a deferred event waits for. */
function awaitedNames(outcome: Outcome): SourceName[] {
  return inSource(outcome.event, outcome.wait?.names ?? [])
}
