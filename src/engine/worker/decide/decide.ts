/**
 * The step "decide" of a worker's transaction. It takes a *batch* of events that the worker has locked, finds
 * each event's order, locks those orders, and applies the workflows in memory. Start at `decideBatch`.
 *
 * For example, a refund's event mentions only `pi_1`. Such a provider's id is a *name*, and the payment's event has
 * *bound* it to order 7. So the refund is *routed* to order 7, which is then locked, and gets the refund.
 *
 * Routing gives each event a `kind`. Two of them matter here:
 *
 * - A `claim` has found its order and its workflow.
 * - A `plain` event needs no order, because it only has a *plain handler*, which is a function of the app.
 *
 * The orders stay locked until the commit, and the app's checkout may be waiting for one. Until then:
 *
 * - Call no provider. An event that needs a fetch leaves the batch, and other calls go through the outbox.
 * - Use no second connection. It could wait for this one's locks, and PostgreSQL would see no deadlock.
 * - Follow "Lock order" in docs/internals/subsystems.md, and never take a lock without the lock timeout.
 * - Emit no signal about a decision, because it may still roll back.
 */
import { reach } from '../../../base/core/failpoints.ts'
import { withoutAnswered } from '../../ledger/answered-sales.ts'
import type { Executor } from '../../../base/postgres/executor.ts'
import type { InboxEvent } from '../../workflow/events/event.ts'
import { nameKey } from '../../workflow/order.ts'
import { namesOf, type BoundNames } from '../../workflow/route/plan-batch.ts'
import type { Registry } from '../../workflow/define/registry.ts'
import type { Resolved } from '../../workflow/route/resolve-event.ts'
import type { ClaimedBatch, UnopenedEvent } from '../shared/batch-data.ts'
import type { ClaimedEvent, DecidedBatch } from '../shared/batch-data.ts'
import { dueCompanions, withCompanion } from './companions.ts'
import { moveEarlyRenewals } from './early-events.ts'
import { routeToGatheringHandlers, hasGather, withGatheringHandler } from './gathering-handlers.ts'
import { OrderLoader, type LoadContext } from './lock-orders.ts'
import { decideLoneHandler } from './lone-handler.ts'
import { sortResults, withWaits, type ClaimedOf, withOrderIfDead } from './outcomes.ts'
import { deadIfStopped, stoppedHandlers, withRetryInputs, withStop } from './retry-guards.ts'
import { foldClaims, routeEvents, type LoadedBatch } from './route-and-fold.ts'

/** What deciding needs. */
export interface DecideBatchContext extends LoadContext {
  /**
   * Whether this process has the newest configuration, and so may ignore an event that it does not know.
   * The result holds until the transaction ends.
   */
  readonly mayIgnore: (tx: Executor) => Promise<boolean>
}

/** What a batch does differently when it runs again after a rollback. At first, only `openNew` is true. */
export interface BatchMode {
  /**
   * False after a lock timeout. Inserting an order or a name can wait for another transaction, so the events
   * that would do that are left for later.
   */
  readonly openNew: boolean
  /** True after a conflict, as when a payment already belonged to another order. The batch then checks that first. */
  readonly checkPayers: boolean
  /** By event key, the error of a query for its decision's inputs (a *lookup*). Those events are retried later. */
  readonly broken?: ReadonlyMap<bigint, Error>
}

/**
 * Decides a batch, and writes none of its decisions. An event that is missing from the result stays queued. Each
 * `reach` marks a point at which a test can inject a fault.
 */
export async function decideBatch(
  ctx: DecideBatchContext,
  tx: Executor,
  batch: ClaimedBatch,
  mode: BatchMode,
): Promise<DecidedBatch> {
  await reach('W1')

  // 1. One event with only a plain handler is decided directly, without any query.
  const direct = isFirstTry(mode) ? decideLoneHandler(ctx, batch) : undefined
  if (direct !== undefined) {
    await reach('W2')
    return direct
  }

  // A transaction that expected that case began without the planner settings for the engine's queries, so they are
  // sent now. With `later`, they share a round trip with the next statement, which then throws any error of theirs.
  if (batch.enginePlanner) await tx.execute({ ...batch.enginePlanner, later: (error) => error })

  const { db, registry, limits } = ctx
  const undecided = batch.open
  const claimedByEvent = new Map(undecided.map((each) => [each.event, each]))
  const claimedOf: ClaimedOf = (event) => claimedByEvent.get(event) as ClaimedEvent
  const events = [...claimedByEvent.keys()]

  // 2. Route the events, which takes a query for their names. To save a round trip, a batch of one event is
  //    *optimistic*: it guesses the order, and locks it during that query.
  const isLone = batch.rows.length === 1 && !events.some((event) => hasGather(event, registry))
  const isOptimistic = isLone && isFirstTry(mode)

  // A worker runs several batches at once, and each waits for its turn before it locks an order. That keeps an
  // order's events in sequence. A guess locks early, so it must wait already here.
  if (isOptimistic) await ctx.turn?.follow()

  const loader = new OrderLoader(ctx, tx, mode.openNew, batch.budget)
  const hasUnknownEvent = events.some((event) => !hasReader(event, registry))
  const [{ resolved, names, bound }] = await routeEvents(ctx, tx, [events], {
    mayIgnore: hasUnknownEvent && (await ctx.mayIgnore(tx)),
    whileReadingNames: isOptimistic ? (unrouted) => loader.startGuess(unrouted) : undefined,
  })

  // 3. Apply four exceptions. A renewal's payment that has overtaken its invoice moves to the back of the queue.
  const movedKeys = await moveEarlyRenewals(db.schema, tx, batch.selection, resolved)
  // A sale that the owner has delivered by hand does not run its handler.
  const withoutHandDelivered = await withoutAnswered(ctx.ledger, db.schema, tx, resolved)
  const staying = withoutHandDelivered.filter(({ event }) => !movedKeys.has(event.key))
  // A handler is not retried after its payment's refund, or after a later event about its object.
  const stops = await stoppedHandlers(db.schema, tx, staying, claimedOf)
  const guarded = staying.map((each) => deadIfStopped(each, stops))
  // A plain handler with `gather` needs a fetch from the provider first.
  const routed = await routeToGatheringHandlers(registry, db.schema, tx, guarded)

  // 4. After a rollback, set aside the events that may have caused it.
  const { toDecide, insertingNames } = withoutCausesOfRollback(routed, bound, mode)

  // 5. Lock the orders, and *fold* them: apply each order's events one after another.
  const loaded = await loader.load(toDecide.filter((each) => each.kind === 'claim'))
  // A companion is a plain handler that runs in addition to the event's workflow.
  const companions = await dueCompanions(db.schema, tx, toDecide)
  const foldInput: LoadedBatch = {
    claims: await withRetryInputs(db.schema, tx, loaded.claims, loaded.before, claimedOf),
    ledgers: loaded.before,
    names,
    decisionId: (event) => claimedOf(event).decisionId,
  }
  // By default, the fold reads whether a payment already belongs to another order. `null` skips that query.
  const readPayers = mode.checkPayers ? undefined : null
  const [folded] = await foldClaims(ctx, tx, [foldInput], readPayers)

  // 6. Sort the events into those with an outcome to record, those to retry, and those that wait for a fetch.
  const { outcomes, retried, fetching } = sortResults(toDecide, loaded, folded, claimedOf, limits)
  const settled = await withWaits(ctx, tx, outcomes, bound, claimedOf)
  await reach('W2')

  // 7. Give each decision the plain handler that must run with it, if any.
  const withHandlers = settled
    .map((each) => withStop(withOrderIfDead(each, toDecide), stops))
    .map((each) => withGatheringHandler(each, loaded.claims))
    .map((each) => withCompanion(each, companions.get(each.outcome.event)))

  // An `unread` event goes to a later batch, because its body or its fetched data did not fit into memory.
  const remaining = undecided.filter(({ row }) => !loaded.unread.includes(row.key))
  const unread = [...loaded.unread, ...batch.unread]
  return {
    claimed: { ...batch, open: remaining, unread, enginePlanner: undefined },
    settled: withHandlers,
    retried,
    fetching,
    plain: toDecide
      .filter((each) => each.kind === 'plain')
      .map((plain) => ({ claimed: claimedOf(plain.event), plain })),
    // These stay queued, because they would insert a name or an order, which this batch may not do.
    unopened: [...insertingNames, ...loaded.unopened],
    moved: movedKeys,
    // The orders before and after the decisions.
    before: loaded.before,
    after: folded.after,
    bound,
    fetches: loaded.fetches,
    isOptimistic,
  }
}

function isFirstTry({ openNew, checkPayers, broken }: BatchMode): boolean {
  return openNew && !checkPayers && broken === undefined
}

/**
 * Removes the events that would insert a name, if the batch may not, and turns those whose lookup has failed into
 * failures. At the first try, this changes nothing.
 */
function withoutCausesOfRollback(
  routed: readonly Resolved[],
  bound: BoundNames,
  { openNew: mayInsert, broken: failedLookups }: BatchMode,
): { readonly toDecide: readonly Resolved[]; readonly insertingNames: readonly UnopenedEvent[] } {
  const insertingNames = mayInsert ? [] : routed.flatMap((each) => ifInsertsName(each, bound))
  const insertingKeys = new Set(insertingNames.map(({ key }) => key))
  const toDecide = routed
    .filter(({ event }) => !insertingKeys.has(event.key))
    .map((each) => withLookupError(each, failedLookups?.get(each.event.key)))
  return { toDecide, insertingNames }
}

/** Whether the configuration has a handler or workflow for the event. */
function hasReader({ source, accountAllowed, eventType }: InboxEvent, registry: Registry): boolean {
  return (
    accountAllowed && source.name !== null && registry.candidates(source.name, eventType) !== null
  )
}

/**
 * Returns the event if it mentions a name that is not bound, which deciding it would insert. Otherwise it
 * returns nothing. Events with the same `group` would wait for the same transaction.
 */
function ifInsertsName(resolved: Resolved, bound: BoundNames): readonly UnopenedEvent[] {
  const { event } = resolved
  const names = namesOf([resolved]).map(nameKey)
  const unboundName = names.find((each) => !bound.has(each))
  if (unboundName === undefined) return []
  return [{ key: event.key, group: resolved.kind === 'claim' ? resolved.orderId : unboundName }]
}

/** Turns the event into a failure if its lookup has failed. */
function withLookupError(resolved: Resolved, error: Error | undefined): Resolved {
  return error === undefined ? resolved : { kind: 'failed', event: resolved.event, error }
}
