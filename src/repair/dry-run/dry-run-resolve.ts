/**
 * Which order each event of history belongs to under the present code, and what deciding it there comes
 * to. Names that only the present code teaches are remembered from slice to slice.
 */
import { foldClaims, isBeyond, routeEvents } from '../../engine/decide/route-and-fold.ts'
import type { DecideContext } from '../../engine/decide/route-and-fold.ts'
import type { PaymentKey } from '../../ledger/ledger.ts'
import type { Database, Executor } from '../../postgres/executor.ts'
import { isFinal } from '../../workflow/outcome.ts'
import type { Claim, Resolved } from '../../workflow/resolve-event.ts'
import { AppliedAnswers, withCustomer } from './dry-run-answers.ts'
import type { OrderFacts } from './dry-run-facts.ts'
import type { Fold } from './dry-run-order.ts'
import { payersOf, type HistoricEvent } from './dry-run-reads.ts'
import type { BoundNames, Payers } from '../../workflow/plan-batch.ts'
import type { EventReading } from '../../engine/shared/stored-events.ts'
import { printableMessage } from '../../observe/printable.ts'

/** What a dry run needs of the other parts. Nothing of it writes. */
export interface DryRunContext extends DecideContext {
  readonly db: Database
  readonly reading: EventReading
}

/** A slice of events with what the present code makes of each. */
export interface ResolvedSlice {
  readonly resolved: ReadonlyMap<string, Resolved>
  readonly names: BoundNames
}

/** Resolves events of one dry run. */
export class HistoryResolver {
  readonly #ctx: DryRunContext
  readonly #tx: Executor
  readonly #taught = new Map<string, { readonly orderId: string; readonly workflow: string }>()

  constructor(ctx: DryRunContext, tx: Executor) {
    this.#ctx = ctx
    this.#tx = tx
  }

  /** How many names only the present code teaches. */
  get taught(): number {
    return this.#taught.size
  }

  async resolve(events: readonly HistoricEvent[]): Promise<ResolvedSlice> {
    const [{ resolved, bound, names }] = await routeEvents(
      this.#ctx,
      this.#tx,
      [events.map(({ event }) => event)],
      { assumed: this.#taught },
    )
    for (const [key, order] of names) if (!bound.has(key)) this.#taught.set(key, order)
    return {
      resolved: new Map(resolved.map((each) => [each.event.key.toString(), each])),
      names,
    }
  }

  /** Decides a claim of a slice about an order, changing the order in memory. */
  fold(facts: OrderFacts, names: () => BoundNames): Fold {
    let made = 0n
    const answers = new AppliedAnswers()
    return async (of, order) => {
      const { workflow } = of.candidate
      const claim = await withCustomer(this.#ctx.db, this.#tx, answers.at(of, order))
      if ('message' in claim) return { ok: false, message: printableMessage(claim.message) }
      if (!order.stored) Object.assign(order, { workflow: workflow.name, state: workflow.initial })
      if (isBeyond(workflow, order))
        return { ok: false, message: `its workflow does not know state ${order.state}` }
      made += 1n
      const id = made
      const ledgers = new Map([[order.id, order]])
      const [{ outcomes, failures, asks, after }] = await foldClaims(
        this.#ctx,
        this.#tx,
        [{ claims: [claim], ledgers, names: names(), decisionId: () => id }],
        (payments) => this.#payers(facts, claim, payments),
      )
      Object.assign(order, after.get(order.id))
      const [outcome] = outcomes
      if (asks.length > 0)
        return { ok: false, message: 'it was decided without a fetch, and would now need one' }
      if (outcome === undefined) return { ok: false, message: printableMessage(failures[0]?.error) }
      if (isFinal(outcome.kind)) answers.decided(claim)
      return { ok: true, outcome }
    }
  }

  /** Whose the payment is that a first try named, where it is recorded for another order. */
  async #payers(facts: OrderFacts, claim: Claim, payments: readonly PaymentKey[]): Promise<Payers> {
    const { key } = claim.event
    const named = payments.filter(
      ({ id, sourceId }) =>
        !facts.payments.some(({ row }) => row.id === id && row.sourceId === sourceId),
    )
    if (named.length === 0) return new Map()
    const found = await payersOf(this.#ctx.db, this.#tx, named)
    // what this very event recorded for another order would be this one's under the present code
    return new Map(
      [...found].flatMap(([at, { orderId, eventKey }]) =>
        eventKey === key.toString() ? [] : [[at, orderId] as const],
      ),
    )
  }
}
