/**
 * Routes and decides historic events under the current code. Names that only the current code learns are
 * remembered between slices.
 */
import { customersFor } from '../../../engine/worker/decide/customer-links.ts'
import {
  foldClaims,
  hasUnknownState,
  routeEvents,
} from '../../../engine/worker/decide/route-and-fold.ts'
import type { DecideContext } from '../../../engine/worker/decide/route-and-fold.ts'
import type { PaymentKey } from '../../../engine/ledger/ledger.ts'
import type { Database } from '../../../base/postgres/executor.ts'
import { isFinal } from '../../../engine/workflow/outcome.ts'
import type { Resolved } from '../../../engine/workflow/route/resolve-event.ts'
import { AppliedAnswers } from './dry-run-answers.ts'
import type { OrderFacts } from './dry-run-facts.ts'
import type { Fold } from './dry-run-order.ts'
import { payersOf, isExpired, type HistoricEvent, type HistoryReader } from './dry-run-reads.ts'
import type { BoundNames } from '../../../engine/workflow/route/plan-batch.ts'
import type { EventReading } from '../../../engine/worker/shared/stored-events.ts'
import { printableMessage } from '../../../base/telemetry/printable.ts'

/** The dependencies of a dry run. None of them writes. */
export interface DryRunContext extends DecideContext {
  readonly db: Database
  readonly reading: EventReading
}

/** The context within the dry run's transaction. */
export type DryRunScope = DryRunContext & HistoryReader

/** An event and its route under the current code. */
export interface ResolvedEvent extends HistoricEvent {
  readonly now: Resolved
}

/** Routes the events of one dry run. */
export class HistoryResolver {
  readonly #scope: DryRunScope
  readonly #taught = new Map<string, { readonly orderId: string; readonly workflow: string }>()
  /** The names of the latest slice. */
  #names: BoundNames = new Map()

  constructor(scope: DryRunScope) {
    this.#scope = scope
  }

  /** How many names only the current code has learned. */
  get taught(): number {
    return this.#taught.size
  }

  /** Leaves out the events whose body is gone. */
  async resolve(events: readonly HistoricEvent[]): Promise<ResolvedEvent[]> {
    const kept = events.filter((each) => !isExpired(each))
    const [{ resolved, bound, names }] = await routeEvents(
      this.#scope,
      this.#scope.tx,
      [kept.map(({ event }) => event)],
      { assumed: this.#taught },
    )
    for (const [key, order] of names) if (!bound.has(key)) this.#taught.set(key, order)
    this.#names = names
    const byKey = new Map(resolved.map((each) => [each.event.key, each]))
    return kept.flatMap((each) => {
      const now = byKey.get(each.event.key)
      return now === undefined ? [] : { ...each, now }
    })
  }

  /** Returns a function that decides a claim of the latest slice, and changes its order in memory. */
  fold(facts: OrderFacts): Fold {
    const { db, tx } = this.#scope
    const isForeign = ({ id, sourceId }: PaymentKey): boolean =>
      !facts.payments.some(({ row }) => row.id === id && row.sourceId === sourceId)
    let made = 0n
    const answers = new AppliedAnswers()
    return async (of, order) => {
      const { workflow } = of.candidate
      const given = await customersFor(db, tx, [answers.at(of, order)])
      const [claim] = given.claims
      if (claim === undefined) return printableMessage(given.failures[0]?.error)
      if (!order.stored) Object.assign(order, { workflow: workflow.name, state: workflow.initial })
      if (hasUnknownState(workflow, order)) return `its workflow does not know state ${order.state}`
      made += 1n
      const id = made
      const ledgers = new Map([[order.id, order]])
      const [{ outcomes, failures, asks, after }] = await foldClaims(
        this.#scope,
        tx,
        [{ claims: [claim], ledgers, names: this.#names, decisionId: () => id }],
        (payments) => payersOf(this.#scope, payments.filter(isForeign), claim.event),
      )
      Object.assign(order, after.get(order.id))
      const [outcome] = outcomes
      if (asks.length > 0) return 'it was decided without a fetch, and would now need one'
      if (outcome === undefined) return printableMessage(failures[0]?.error)
      if (isFinal(outcome.kind)) answers.decided(claim)
      return outcome
    }
  }
}
