/**
 * Locks the orders of a batch, and reads everything else that its decisions need. It works on *claims*, each of
 * which is an event together with its order's id and its workflow's handler. The steps are:
 *
 * 1. Admit: drop the events that must wait for an earlier event of their order, in another batch.
 * 2. Lock the orders, and drop the events whose order another transaction has locked.
 * 3. Read the responses that were fetched from providers for these events. A fetch is either one event's *own*,
 *    or *shared* by all events about an object, such as a subscription.
 * 4. Read the linked customers, and run the *lookups*, which are built-in workflows' own queries.
 *
 * A dropped event stays queued. `#loadWithoutGuess` runs these four steps.
 *
 * A batch of one event saves a round trip by a *guess*. A payment's metadata may say order 7, while only a query can
 * show whether that payment already belongs to another order. `startGuess` loads order 7 during that query, and
 * `load` checks afterwards that it was right.
 */
import { reach } from '../../../base/core/failpoints.ts'
import type { Limits } from '../../../base/core/limits.ts'
import type { Database, Executor } from '../../../base/postgres/executor.ts'
import { classify } from '../../../base/postgres/sqlstate.ts'
import type { OrderLedger } from '../../workflow/order.ts'
import { routeByNames } from '../../workflow/route/plan-batch.ts'
import { usesFetch, type Claim, type Resolved } from '../../workflow/route/resolve-event.ts'
import { BatchOutdated } from '../batch-failure.ts'
import type { ClaimTurn } from '../shared/turn.ts'
import type { UnopenedEvent } from '../shared/batch-data.ts'
import type { BodyBudget } from '../shared/body-budget.ts'
import type { FetchState } from '../shared/fetch-targets.ts'
import type { EventReading } from '../shared/stored-events.ts'
import { withCustomersAndLookups } from './customer-links.ts'
import { readEvidence, type ClaimsWithEvidence } from './evidence.ts'
import { otherReadyEvents } from './ready-events.ts'
import { hasUnknownState, lockClaimed, type DecideContext } from './route-and-fold.ts'

export interface LoadContext extends DecideContext {
  readonly db: Database
  readonly limits: Limits
  readonly reading: EventReading
  /** Holds back events that are behind an earlier event of their order in another batch. */
  readonly turn?: Pick<ClaimTurn, 'follow' | 'admit'>
}

/** The result of step 2. */
interface LockedClaims {
  /** The locked orders by id, before any decision. */
  readonly before: ReadonlyMap<string, OrderLedger>
  /** The claims that can be decided in this batch. */
  readonly ready: readonly Claim[]
  /** The events whose order does not exist, in a batch that may not insert orders. */
  readonly unopened: readonly UnopenedEvent[]
}

/** The locked orders, and the claims with their inputs. */
type Loaded = Omit<LockedClaims, 'ready'> & ClaimsWithEvidence

/** Loads the orders of one batch. Call `startGuess` if the batch has one event, and then `load`. */
export class OrderLoader {
  readonly #ctx: LoadContext
  readonly #tx: Executor
  readonly #mayInsertOrders: boolean
  readonly #budget: BodyBudget
  /** Set by `startGuess`. */
  #guessed: { readonly guess: Claim; readonly loading: Promise<Loaded> } | undefined

  constructor(ctx: LoadContext, tx: Executor, mayInsertOrders: boolean, budget: BodyBudget) {
    this.#budget = budget
    this.#ctx = ctx
    this.#tx = tx
    this.#mayInsertOrders = mayInsertOrders
  }

  /** Starts to load the event's probable order, if it has one. */
  startGuess(resolved: readonly Resolved[]): void {
    const guess = guessOf(resolved)
    if (guess === undefined) return

    const loading = this.#admit([guess]).then(async (claims) => {
      // An event with a fetch of its own gets steps 2 and 3 now, and step 4 once the guess is confirmed.
      if (hasOwnFetch(guess)) return this.#lockAndReadResponses(claims)

      // An event without a fetch needs no step 3, and gets steps 2 and 4 now. One connection sends both in this
      // order, so the order is still locked before a lookup locks the app's row.
      const [locked, inputs] = await Promise.all([
        this.#lockOrders(claims),
        this.#readInputs(claims),
      ])
      // If the order could not be locked, the inputs that were read beside it are discarded.
      const wasDropped = locked.ready.length === 0
      return { ...locked, ...inputs, ...(wasDropped && { claims: [] }) }
    })
    // `load` handles a failure. Until then it must not count as an unhandled rejection.
    loading.catch(() => {})
    this.#guessed = { guess, loading }
  }

  /**
   * Returns the claims that can be decided now, with their orders and inputs.
   *
   * @throws BatchOutdated if a guess cannot be used. The batch then runs again, without guessing.
   */
  async load(claims: readonly Claim[]): Promise<Loaded> {
    if (this.#guessed === undefined) return this.#loadWithoutGuess(claims)

    const { guess, loading } = this.#guessed
    const forGuess = await loading.catch((error: unknown) => {
      // A lookup may try whether an id fits the type of the app's column. If it does not, that error also fails the
      // other queries of its round trip. So the batch runs again, and sends them separately.
      const isBadValue = classify(error) === 'poison'
      throw isBadValue ? new BatchOutdated() : error
    })
    const hasRunLookups = !hasOwnFetch(guess)

    // The guess was right if it has the same order and handler (`candidate`). The real claim takes over its inputs.
    const [claim] = claims
    const isRight = claim?.orderId === guess.orderId && claim.candidate === guess.candidate
    if (isRight) {
      const confirmed = {
        ...forGuess,
        claims: forGuess.claims.map(({ inputs }) => ({ ...claim, inputs })),
      }
      return hasRunLookups ? confirmed : this.#addLookups(confirmed)
    }

    // The lookups of a wrong guess may have locked the wrong row in the app's table.
    if (hasRunLookups) throw new BatchOutdated()

    // Otherwise the real order is simply loaded too, which is common for the second event of a sale. The guessed
    // order stays in `before`, so that the write can delete it if it was just inserted.
    this.#budget.releaseResponses()
    const forRealOrder = await this.#loadWithoutGuess(claims)
    return { ...forRealOrder, before: new Map([...forRealOrder.before, ...forGuess.before]) }
  }

  /** Steps 1 to 4. */
  async #loadWithoutGuess(claims: readonly Claim[]): Promise<Loaded> {
    const admitted = await this.#admit(claims)
    const canShareRoundTrip = admitted.length > 0 && admitted.every(hasOwnFetch)
    if (canShareRoundTrip) return this.#addLookups(await this.#lockAndReadResponses(admitted))

    const locked = await this.#lockOrders(admitted)
    return { ...locked, ...(await this.#readInputs(locked.ready)) }
  }

  /** Steps 2 and 3 in one round trip. */
  async #lockAndReadResponses(claims: readonly Claim[]): Promise<Loaded> {
    const { db, reading, limits } = this.#ctx
    const [locked, responses] = await Promise.all([
      this.#lockOrders(claims),
      readEvidence(db, this.#tx, claims, reading, limits.evidenceMs, this.#budget),
    ])
    // A point at which a test can inject a fault.
    await reach('G6')

    // Responses were read for all claims, including those whose order could not be locked.
    const readyKeys = new Set(locked.ready.map(({ event }) => event.key))
    return {
      ...locked,
      unread: responses.unread.filter((key) => readyKeys.has(key)),
      failures: responses.failures.filter(({ claim }) => readyKeys.has(claim.event.key)),
      fetches: new Map([...responses.fetches].filter(([key]) => readyKeys.has(key))),
      claims: responses.claims.filter(({ event }) => readyKeys.has(event.key)),
    }
  }

  /** Step 4: adds the customers and the lookups' results. A lookup may ask for its order's other queued events. */
  async #addLookups<Read extends ClaimsWithEvidence>(read: Read): Promise<Read> {
    const [ctx, tx] = [this.#ctx, this.#tx]
    const claims = await withCustomersAndLookups(ctx.db, tx, read.claims, 'batch', (lookedUp) =>
      otherReadyEvents(ctx, tx, lookedUp),
    )
    return { ...read, claims }
  }

  /** Step 1: drops the events that must wait. The worker's queue runs them later, when their turn comes. */
  async #admit(claims: readonly Claim[]): Promise<readonly Claim[]> {
    const { turn } = this.#ctx
    if (turn === undefined || claims.length === 0) return claims
    const events = claims.map((claim) => ({ key: claim.event.key, orderId: claim.orderId, claim }))
    return (await turn.admit(events)).map(({ claim }) => claim)
  }

  /** Step 2: locks the orders, and keeps the claims whose order is now locked. */
  async #lockOrders(claims: readonly Claim[]): Promise<LockedClaims> {
    // A missing order is inserted, so that it has a row to lock. If only the app may create it, that row is deleted
    // again before the commit. Meanwhile it makes the app's own insert wait, so that the app then sees these events.
    const { ledgers: orders, held: lockedByOthers } = await lockClaimed(
      this.#ctx.ledger,
      this.#tx,
      claims,
      () => this.#mayInsertOrders,
    )

    const unopened: UnopenedEvent[] = []
    const ready = claims.filter(({ orderId, candidate, event }) => {
      if (lockedByOthers.has(orderId)) return false
      // An order in an unknown state was written by a newer deploy, whose workers decide its events.
      if (hasUnknownState(candidate.workflow, orders.get(orderId))) return false
      if (this.#mayInsertOrders || orders.has(orderId)) return true
      // After a lock timeout, a batch may not insert orders, so this event is left for later.
      unopened.push({ key: event.key, group: orderId })
      return false
    })
    return { before: orders, ready, unopened }
  }

  /** Steps 3 and 4. Step 3 (`readEvidence`) is skipped if no event has a fetch. */
  async #readInputs(claims: readonly Claim[]): Promise<ClaimsWithEvidence> {
    const { db, reading, limits } = this.#ctx
    const responses = claims.some(usesFetch)
      ? await readEvidence(db, this.#tx, claims, reading, limits.evidenceMs, this.#budget)
      : { claims, failures: [], fetches: new Map<bigint, FetchState>(), unread: [] }
    if (responses.fetches.size > 0) await reach('G6')
    return this.#addLookups(responses)
  }
}

/** The claim that a batch's only event gives by itself, without any query. Undefined if it is not worth a guess. */
function guessOf(resolved: readonly Resolved[]): Claim | undefined {
  // Route the event as if the query for its names had found nothing.
  const [guess] = routeByNames(resolved, new Map()).resolved
  if (guess?.kind !== 'claim' || !guess.event.accountAllowed) return undefined

  // A shared fetch may be locked only after the order, so the two cannot be sent together.
  const hasSharedFetch = usesFetch(guess) && !hasOwnFetch(guess)
  if (hasSharedFetch) return undefined

  // If only the app may create the order, locking it can take a second statement.
  const { opens, builtIn } = guess.candidate.workflow
  const mayEventCreateOrder = opens === 'event'
  if (!mayEventCreateOrder) return undefined

  // If routing has changed the event, it had only a fallback: "the order that has this payment, or else order 7".
  // That is too often wrong, except in the `orders` workflow, where order 7 comes from the app's own tag.
  const isOnlyFallback = resolved[0] !== guess
  if (isOnlyFallback && builtIn?.feature !== 'orders') return undefined
  return guess
}

/**
 * Whether the event has a fetch that belongs to it alone (`gather`), unlike an object such as a subscription,
 * which several events share (`mirror`). No other batch locks such a fetch, so it can be locked together with
 * the order without a deadlock. That also needs an order that the event may open, which one statement locks.
 */
function hasOwnFetch({ candidate: { handler, workflow } }: Claim): boolean {
  return handler.gather !== undefined && handler.mirror === undefined && workflow.opens === 'event'
}
