/**
 * The step "decide" of a worker's transaction. It takes a *batch* of events that the worker has locked, finds
 * each event's order, locks those orders, and applies the workflows in memory. Start at `decideBatch`.
 *
 * - A *name* is a provider's id that leads to an order. A refund mentions only `pi_1`, and finds its order
 *   because the payment's event has *bound* that name to it.
 * - An event of the kind `claim` has found its order and its workflow.
 * - A *plain* handler is a function of the app for one type of event. It has no order.
 * - To *open* an order is to insert its row. An `unopened` event stays queued, because it would have to do that.
 *
 * A batch takes one of three paths. The first two save round trips, and a batch that runs again takes the third.
 *
 * - *Direct*: one event with only a plain handler is decided without any query (step 1).
 * - *Optimistic*: any other single event locks its probable order while its names are read (step 3).
 * - Otherwise the names are read first, and the orders are locked afterwards (step 6).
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
  { openNew: mayInsert, checkPayers, broken: failedLookups }: BatchMode,
): Promise<DecidedBatch> {
  await reach('W1')

  // 1. One event with only a plain handler needs no query, so it takes a direct path.
  const isFirstTry = mayInsert && !checkPayers && failedLookups === undefined
  const direct = isFirstTry ? decideLoneHandler(ctx, batch) : undefined
  if (direct !== undefined) {
    await reach('W2')
    return direct
  }

  // 2. The engine's queries need planner settings that force index lookups, which the app's SQL must not inherit.
  //    A transaction that expected the direct path began without them, so `enginePlanner` sets them now. `later`
  //    saves a round trip: the statement goes out with the next one, and its error is passed on as it is.
  if (batch.enginePlanner) await tx.execute({ ...batch.enginePlanner, later: (error) => error })

  const { db, registry, limits } = ctx
  // `batch.open` has the events that still need a decision (it is unrelated to opening an order). `claimedOf`
  // gives an event's row in the queue, and the id for its decision.
  const claimedByEvent = new Map(batch.open.map((each) => [each.event, each]))
  const claimedOf: ClaimedOf = (event) => claimedByEvent.get(event) as ClaimedEvent
  const events = [...claimedByEvent.keys()]

  // 3. Find each event's order, which takes a query for its names. On the optimistic path, `startGuess` runs
  //    meanwhile. Steps 4 and 5 narrow the result, `resolved`, down to `toDecide`, which the rest uses.
  const isLone = batch.rows.length === 1 && !events.some((event) => hasGather(event, registry))
  const isOptimistic = isLone && isFirstTry

  // A worker runs several batches at once. So that an order's events keep their sequence, each batch waits for its
  // `turn` before it locks orders. Others do that in step 6, but a guess locks sooner, and so must wait here.
  if (isOptimistic) await ctx.turn?.follow()

  const loader = new OrderLoader(ctx, tx, mayInsert, batch.budget)
  const [{ resolved, names, bound }] = await routeEvents(ctx, tx, [events], {
    // Whether events may be ignored is asked only if one is unknown, because that takes a query.
    mayIgnore: events.some((event) => !hasReader(event, registry)) && (await ctx.mayIgnore(tx)),
    whileReadingNames: isOptimistic ? (unrouted) => loader.startGuess(unrouted) : undefined,
  })

  // 4. Apply three exceptions.
  // A renewal's payment finds its order only through its invoice. If it has overtaken that in a backlog, it
  // moves to the back of the queue, which is cheaper than recording that it waits.
  const movedKeys = await moveEarlyRenewals(db.schema, tx, batch.selection, resolved)
  // A sale that the owner has delivered by hand does not run its handler.
  const withoutHandDelivered = await withoutAnswered(ctx.ledger, db.schema, tx, resolved)
  // A plain handler with `gather` needs a fetch from the provider first.
  const routed = await routeToGatheringHandlers(
    registry,
    db.schema,
    tx,
    withoutHandDelivered.filter(({ event }) => !movedKeys.has(event.key)),
  )

  // 5. After a rollback, set aside the events that may have caused it. At the first try, this changes nothing.
  const insertingNames = mayInsert ? [] : routed.flatMap((each) => ifInsertsName(each, bound))
  const insertingKeys = new Set(insertingNames.map(({ key }) => key))
  const toDecide = routed
    .filter(({ event }) => !insertingKeys.has(event.key))
    .map((each) => withLookupError(each, failedLookups?.get(each.event.key)))

  // 6. Lock the orders, and *fold* them: apply each order's events one after another.
  const loaded = await loader.load(toDecide.filter((each) => each.kind === 'claim'))
  // A companion is a plain handler that runs in addition to the event's workflow.
  const companions = await dueCompanions(db.schema, tx, toDecide)
  const foldInput: LoadedBatch = {
    claims: loaded.claims,
    ledgers: loaded.before,
    names,
    decisionId: (event) => claimedOf(event).decisionId,
  }
  // Only a batch that runs again reads whether a payment belongs to another order. `null` skips that query.
  const readPayers = checkPayers ? undefined : null
  const [folded] = await foldClaims(ctx, tx, [foldInput], readPayers)

  // 7. Sort the events into those with an outcome to record, those to retry, and those that wait for a fetch.
  const { outcomes, retried, fetching } = sortResults(toDecide, loaded, folded, claimedOf, limits)
  const settled = await withWaits(ctx, tx, outcomes, bound, claimedOf)
  await reach('W2')

  // An `unread` event goes to a later batch, because its body or its fetched data did not fit into memory.
  const remaining = batch.open.filter(({ row }) => !loaded.unread.includes(row.key))
  const unread = [...loaded.unread, ...batch.unread]
  return {
    claimed: { ...batch, open: remaining, unread, enginePlanner: undefined },
    // Each decision gets the plain handler that must run with it, if any.
    settled: settled.map((each) =>
      withCompanion(
        withGatheringHandler(withOrderIfDead(each, toDecide), loaded.claims),
        companions.get(each.outcome.event),
      ),
    ),
    retried,
    fetching,
    plain: toDecide
      .filter((each) => each.kind === 'plain')
      .map((plain) => ({ claimed: claimedOf(plain.event), plain })),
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
