/**
 * Stage 2 of a batch: routes the claimed events to their orders, locks those orders, and decides in memory.
 * Start reading at `decideBatch`. `route-and-fold.ts` defines the terms *claim*, *name* and *fold*.
 *
 * The orders stay locked until the commit, and the app's checkout may be waiting for one. Until then:
 *
 * - Call no provider. An event that needs a fetch leaves the batch, and other calls go through the outbox.
 * - Use no second connection. It could wait for this one's locks, and PostgreSQL would see no deadlock.
 * - Take locks only in the order of docs/internals/subsystems.md, sorted by key, and never without the lock timeout.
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

/** What a batch does differently when it runs again after a rollback. */
export interface BatchMode {
  /** False after a lock timeout. Events that would insert an order or a name then stay ready. */
  readonly openNew: boolean
  /** True after a conflicting write. The orders of the payments are then read first, and no order is guessed. */
  readonly checkPayers: boolean
  /** The errors of failed lookups, by event key. Those events are retried later. */
  readonly broken?: ReadonlyMap<bigint, Error>
}

/**
 * Decides a batch, and writes none of its decisions. An event that is missing from the result stays on the ready
 * list. Each `reach` marks a point at which a test can inject a fault.
 */
export async function decideBatch(
  ctx: DecideBatchContext,
  tx: Executor,
  claimed: ClaimedBatch,
  { openNew, checkPayers, broken: failedLookups }: BatchMode,
): Promise<DecidedBatch> {
  await reach('W1')

  // 1. Take the direct path if the batch is one event with a plain handler.
  const isFirstTry = openNew && !checkPayers && failedLookups === undefined
  const direct = isFirstTry ? decideLoneHandler(ctx, claimed) : undefined
  if (direct !== undefined) {
    await reach('W2')
    return direct
  }

  // 2. Prepare the full path. A transaction that expected the direct one still lacks the engine's planner settings.
  // With `later`, they are sent with the next statement, and an error of theirs is passed on unchanged.
  if (claimed.enginePlanner) await tx.execute({ ...claimed.enginePlanner, later: (error) => error })
  const { db, registry, limits } = ctx
  const claimedByEvent = new Map(claimed.open.map((each) => [each.event, each]))
  const claimedOf: ClaimedOf = (event) => claimedByEvent.get(event) as ClaimedEvent
  const events = [...claimedByEvent.keys()]

  // A lone event is optimistic: it guesses its order, because a wrong guess repeats only that one event.
  // It waits for earlier claims now, so that its order can be locked in the round trip that reads its names.
  const isLone = claimed.rows.length === 1 && !events.some((event) => hasGather(event, registry))
  const isOptimistic = isLone && isFirstTry
  if (isOptimistic) await ctx.turn?.follow()
  const loader = new OrderLoader(ctx, tx, openNew, claimed.budget)

  // 3. Find each event's order.
  const [{ resolved, names, bound }] = await routeEvents(ctx, tx, [events], {
    mayIgnore: events.some((event) => !hasReader(event, registry)) && (await ctx.mayIgnore(tx)),
    whileReadingNames: isOptimistic ? (unrouted) => loader.startGuess(unrouted) : undefined,
  })

  // 4. Apply the exceptions: renewals that came too early leave the batch, a sale that was delivered by hand loses
  // its handler, and a handler with `gather` goes before the event's workflow.
  const moved = await moveEarlyRenewals(db.schema, tx, claimed.selection, resolved)
  const withoutHandDelivered = await withoutAnswered(ctx.ledger, db.schema, tx, resolved)
  const routed = await routeToGatheringHandlers(
    registry,
    db.schema,
    tx,
    withoutHandDelivered.filter(({ event }) => !moved.has(event.key)),
  )

  // 5. After a rollback, set aside the events that may have caused it (see `BatchMode`).
  const insertingNames = openNew ? [] : routed.flatMap((each) => ifInsertsName(each, bound))
  const insertingKeys = new Set(insertingNames.map(({ key }) => key))
  const toDecide = routed
    .filter(({ event }) => !insertingKeys.has(event.key))
    .map((each) => withLookupError(each, failedLookups?.get(each.event.key)))

  // 6. Lock the orders, and apply their events.
  const loaded = await loader.load(toDecide.filter((each) => each.kind === 'claim'))
  const companions = await dueCompanions(db.schema, tx, toDecide)
  const foldInput: LoadedBatch = {
    claims: loaded.claims,
    ledgers: loaded.before,
    names,
    decisionId: (event) => claimedOf(event).decisionId,
  }
  // The last argument says whether to read the orders that these payments already have. `null` skips that query.
  const [folded] = await foldClaims(ctx, tx, [foldInput], checkPayers ? undefined : null)

  // 7. Sort the results for the stages that run the functions and write.
  const { outcomes, retried, fetching } = sortResults(toDecide, loaded, folded, claimedOf, limits)
  const settled = await withWaits(ctx, tx, outcomes, bound, claimedOf)
  await reach('W2')

  // An event whose response did not fit into memory goes to a later batch.
  const open = claimed.open.filter(({ row }) => !loaded.unread.includes(row.key))
  const unread = [...loaded.unread, ...claimed.unread]
  return {
    claimed: { ...claimed, open, unread, enginePlanner: undefined },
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
    moved,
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
 * Returns the event if it mentions a name that is not bound, and otherwise nothing. Deciding such an event inserts
 * that name, which can wait for another transaction. Events with the same `group` would wait for the same one.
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
