/**
 * What events made of a provider's records would come to if they were decided now: the same resolving and the
 * same fold as the worker's, on copies of the orders, in a transaction that cannot write.
 */
import { isBeyond } from '../../engine/batch-judgements.ts'
import {
  foldClaims,
  routeEvents,
  type DecideContext,
  type LoadedBatch,
} from '../../engine/decide.ts'
import type { Database, Executor } from '../../postgres/executor.ts'
import { keyedPlans } from '../../postgres/keyed-plans.ts'
import { freezeJson } from '../../workflow/any-event.ts'
import type { InboxEvent } from '../../workflow/event.ts'
import type { FoldResult } from '../../workflow/fold.ts'
import type { OrderLedger } from '../../workflow/order.ts'
import type { PaymentOutcome } from '../../workflow/outcome.ts'
import type { MadeEvent, ProviderRecord } from '../../workflow/records.ts'
import { orderlessOutcome, type Orderless } from '../../workflow/orderless-outcome.ts'
import { knownOutcomes, nothingKnown } from './recorded-outcomes.ts'
import type { ConfiguredSourceLike, Preview, PreviewOutcome } from '../ports.ts'
import { giveLooks, type Previewed, type PreviewedGroup } from './inputs.ts'

/** What previewing needs. */
export interface PreviewParts extends DecideContext {
  readonly db: Database
}

/** Reads see one moment, and nothing can be written. */
export const readOnlySetup: string = `set transaction isolation level repeatable read read only; ${keyedPlans}`

/** Creates the preview of a configuration. */
export function createPreview(parts: PreviewParts): Preview {
  const previewEach: Preview['previewEach'] = async (source, account, records, madeOf) => {
    if (records.every((events) => events.length === 0)) return records.map(() => [])
    return parts.db.transaction(
      (tx) => new PreviewRun(parts, tx, source, account).each(records, madeOf),
      { setup: readOnlySetup },
    )
  }
  return {
    previewEach,
    paymentsNamed: (source, account, events) =>
      parts.db.transaction((tx) => new PreviewRun(parts, tx, source, account).named(events), {
        setup: readOnlySetup,
      }),
    async preview(source, account, events) {
      const [outcomes] = await previewEach(source, account, [events])
      return outcomes ?? []
    },
  }
}

class PreviewRun {
  readonly #parts: PreviewParts
  readonly #tx: Executor
  readonly #source: ConfiguredSourceLike
  readonly #account: string
  #next = 0n

  constructor(parts: PreviewParts, tx: Executor, source: ConfiguredSourceLike, account: string) {
    this.#parts = parts
    this.#tx = tx
    this.#source = source
    this.#account = account
  }

  async each(
    records: readonly (readonly MadeEvent[])[],
    madeOf: readonly ProviderRecord[] = [],
  ): Promise<PreviewOutcome[][]> {
    const { ledger, db } = this.#parts
    const sourceId = await this.#sourceId()
    const groups = await this.#route(sourceId, records, madeOf)
    const orders = await ledger.readOrders(this.#tx, groups.flatMap(claimedOrders))
    await giveLooks({ tx: this.#tx, db }, { source: this.#source, account: this.#account }, groups)
    await this.#fold(groups, orders)
    const all = groups.flatMap(({ events }) => events)
    const findingId = ledger.findingId.bind(ledger)
    const known = await knownOutcomes(
      { db, tx: this.#tx, sourceId, sourceText: this.#sourceText(), findingId },
      all,
      orders,
    )
    let at = 0
    return groups.map(({ events }) =>
      events.map((each) => {
        const { eventKey, isKnown, isPending, isHeldUp, hasNews } = known[at++] ?? nothingKnown
        const { made, outcome, failure, orderId, needsFacts } = each
        const orderExists = orderId !== null && orders.has(orderId)
        const look = each.look === null ? null : { ...each.look, hasNews }
        const told = { made, outcome, failure, orderId, orderExists, look, needsFacts, eventKey }
        return { ...told, known: isKnown, isPending, isHeldUp }
      }),
    )
  }

  /** What the events would record as payments if nothing of their orders were recorded yet. */
  async named(events: readonly MadeEvent[]): Promise<PaymentOutcome[]> {
    const groups = await this.#route(await this.#sourceId(), [events], [])
    const orders = await this.#parts.ledger.readOrders(this.#tx, groups.flatMap(claimedOrders))
    const blank = new Map<string, OrderLedger>()
    for (const each of groups.flatMap(({ resolved }) => resolved)) {
      const order = each.kind === 'claim' ? orders.get(each.orderId) : undefined
      if (each.kind !== 'claim' || order === undefined) continue
      const { initial: state } = each.candidate.workflow
      const empty = { payments: [], effects: [], entitlements: [], operations: [] }
      blank.set(order.id, { ...order, ...empty, state })
    }
    await this.#fold(groups, blank, null)
    return groups.flatMap((group) => group.events).flatMap(({ outcome }) => outcome?.payment ?? [])
  }

  #sourceText(): string {
    const { source, environment } = this.#source
    return `${source.provider}:${this.#account}:${environment}`
  }

  /** A source that nothing ever came from has no number, and so no names and no payments. */
  async #sourceId(): Promise<number> {
    const { source, environment } = this.#source
    const [row] = await this.#tx.query<{ source_id: number }>({
      text: `select source_id from ${this.#parts.db.schema}sources
        where provider = $1 and provider_account = $2 and environment = $3`,
      values: [source.provider, this.#account, environment],
    })
    return row?.source_id ?? -1
  }

  #previewed(made: MadeEvent, sourceId: number, record: ProviderRecord | null): Previewed {
    const { name, account, environment, source } = this.#source
    const identity = { name, provider: source.provider, account: this.#account, environment }
    const event: InboxEvent = {
      key: (this.#next -= 1n),
      sourceId,
      source: Object.freeze(identity),
      accountAllowed: this.#account === account || source.allowsAccount(this.#account),
      eventId: made.eventId,
      eventType: made.eventType,
      receivedAt: new Date(),
      occurredAt: made.occurredAt,
      synthetic: true,
      content: { readable: true, value: freezeJson(made.body) },
    }
    const undecided = { look: null, needsFacts: false, outcome: null, failure: null, orderId: null }
    return { made, event, record, ...undecided }
  }

  /** Events of one record may teach each other names, as those of one batch do. */
  async #route(
    sourceId: number,
    records: readonly (readonly MadeEvent[])[],
    madeOf: readonly ProviderRecord[],
  ): Promise<PreviewedGroup[]> {
    const previewed = records.map((events, index) =>
      events.map((made) => this.#previewed(made, sourceId, madeOf[index] ?? null)),
    )
    const batches = previewed.map((events) => events.map(({ event }) => event))
    const routed = await routeEvents(this.#parts, this.#tx, batches)
    return routed.map((each, index) => ({ ...each, events: previewed[index] ?? [] }))
  }

  /** Decides each record independently. `readPayers: null` ignores who owns its payments. */
  async #fold(
    groups: readonly PreviewedGroup[],
    orders: ReadonlyMap<string, OrderLedger>,
    readPayers?: null,
  ): Promise<void> {
    const batches = groups.map((group) => loaded(group, orders))
    const folded = await foldClaims(this.#parts, this.#tx, batches, readPayers)
    for (const [index, result] of folded.entries()) {
      const group = groups[index]
      if (group !== undefined) recordOutcomes(group, result)
    }
  }
}

/** Skips orders whose state only a newer version of the workflow knows. */
function loaded(
  { resolved, names }: PreviewedGroup,
  orders: ReadonlyMap<string, OrderLedger>,
): LoadedBatch {
  const claims = resolved
    .filter((each) => each.kind === 'claim')
    .filter(({ candidate, orderId }) => !isBeyond(candidate.workflow, orders.get(orderId)))
  const own = claims.flatMap(({ orderId }) => orders.get(orderId) ?? [])
  const ledgers = new Map(own.map((order) => [order.id, order]))
  let decisions = 0n
  return { claims, ledgers, names, decisionId: () => (decisions += 1n) }
}

function recordOutcomes(group: PreviewedGroup, { outcomes, failures, asks }: FoldResult): void {
  const outcomeOf = new Map(outcomes.map((outcome) => [outcome.event, outcome]))
  const failureOf = new Map(failures.map(({ claim, error }) => [claim.event, error]))
  const asking = new Set(asks.map((claim) => claim.event))
  group.events.forEach((each, index) => {
    const resolved = group.resolved[index]
    each.outcome = outcomeOf.get(each.event) ?? null
    each.failure = failureOf.get(each.event) ?? null
    each.needsFacts = asking.has(each.event) && each.look === null
    if (resolved?.kind === 'claim') each.orderId = resolved.orderId
    else if (resolved?.kind === 'failed') each.failure = resolved.error
    else if (resolved !== undefined) each.outcome = orderlessOutcome(resolved as Orderless, 0n)
  })
}

function claimedOrders({ resolved }: PreviewedGroup): string[] {
  return resolved.flatMap((each) => (each.kind === 'claim' ? [each.orderId] : []))
}
