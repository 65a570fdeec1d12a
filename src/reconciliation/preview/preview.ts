/**
 * Shows what events would do if they were decided now. It uses the worker's routing and fold on copies of
 * the orders, in a read-only transaction.
 */
import { isBeyond } from '../../engine/batch-judgements.ts'
import {
  foldClaims,
  routeEvents,
  type DecideContext,
  type LoadedBatch,
} from '../../engine/decide.ts'
import type { Database, Executor } from '../../postgres/executor.ts'
import { readOnlySetup } from '../../postgres/keyed-plans.ts'
import { freezeJson } from '../../workflow/any-event.ts'
import type { InboxEvent } from '../../workflow/event.ts'
import type { FoldResult } from '../../workflow/fold.ts'
import type { Name, OrderLedger } from '../../workflow/order.ts'
import type { Outcome, PaymentOutcome } from '../../workflow/outcome.ts'
import type { MadeEvent, ProviderRecord } from '../../workflow/records.ts'
import { orderlessOutcome, type Orderless } from '../../workflow/orderless-outcome.ts'
import { recordedOutcomes, nothingRecorded } from './recorded-outcomes.ts'
import { supplyInputs, type Previewed, type PreviewedGroup } from './inputs.ts'
import { readSourceId, sourceKey, type ConfiguredSourceLike } from '../provider/sources.ts'

export interface PreviewParts extends DecideContext {
  readonly db: Database
}

export interface PreviewOutcome {
  readonly made: MadeEvent
  /** Null if `decide` or `order` threw. */
  readonly outcome: Outcome | null
  readonly failure: unknown
  /** The order that the event routes to, which may not exist yet. */
  readonly orderId: string | null
  readonly orderExists: boolean
  /**
   * For a mirrored type, the object that the event would fetch. The outcome then assumes that the fetch
   * returns the listed record, and `made` has the id of the next fetch.
   */
  readonly look: PreviewedFetch | null
  /** True if the outcome depends on facts that the handler gathers. */
  readonly needsFacts: boolean
  /** Set if the inbox already has an event with this id. */
  readonly eventKey: bigint | null
  /** True if the same contradiction, wait, failure or fetch is already recorded under another event. */
  readonly known: boolean
  /** True if this event or a related one is still undecided, so the outcome may be out of date. */
  readonly isPending: boolean
  /** True if only related events are undecided. They may not cover this one, so it must be read again. */
  readonly isHeldUp: boolean
}

interface PreviewedFetch {
  readonly object: Name
  /** True if the event was made from this very object, so that its content is known. */
  readonly isSeen: boolean
  /** True if the object was ever fetched. */
  readonly isKnown: boolean
  /** True if the fetch would open or close a finding, even if the order stays the same. */
  readonly hasNews: boolean
}

export interface Preview {
  /**
   * Previews many records independently, in a few queries. The events of one record are folded together.
   * Mirrors use `madeOf` as their response.
   */
  previewEach(
    source: ConfiguredSourceLike,
    account: string,
    records: readonly (readonly MadeEvent[])[],
    madeOf?: readonly ProviderRecord[],
  ): Promise<readonly (readonly PreviewOutcome[])[]>
  /** The payments that these events would record if their orders were empty. */
  paymentsNamed(
    source: ConfiguredSourceLike,
    account: string,
    events: readonly MadeEvent[],
  ): Promise<readonly PaymentOutcome[]>
}

export function createPreview(parts: PreviewParts): Preview {
  return {
    async previewEach(source, account, records, madeOf) {
      if (records.every((events) => events.length === 0)) return records.map(() => [])
      return parts.db.transaction(
        (tx) => new PreviewRun(parts, tx, source, account).each(records, madeOf),
        { setup: readOnlySetup },
      )
    },
    paymentsNamed: (source, account, events) =>
      parts.db.transaction((tx) => new PreviewRun(parts, tx, source, account).named(events), {
        setup: readOnlySetup,
      }),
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
    await supplyInputs(
      { tx: this.#tx, db },
      { source: this.#source, account: this.#account },
      groups,
    )
    await this.#fold(groups, orders)
    const all = groups.flatMap(({ events }) => events)
    const findingId = ledger.findingId.bind(ledger)
    const known = await recordedOutcomes(
      { db, tx: this.#tx, sourceId, sourceText: sourceKey(this.#source, this.#account), findingId },
      all,
      orders,
    )
    let at = 0
    return groups.map(({ events }) =>
      events.map((each) => {
        const { eventKey, isKnown, isPending, isHeldUp, hasNews } = known[at++] ?? nothingRecorded
        const { made, outcome, failure, orderId, needsFacts } = each
        const orderExists = orderId !== null && orders.has(orderId)
        const look = each.look === null ? null : { ...each.look, hasNews }
        const result = { made, outcome, failure, orderId, orderExists, look, needsFacts, eventKey }
        return { ...result, known: isKnown, isPending, isHeldUp }
      }),
    )
  }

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

  #sourceId(): Promise<number> {
    return readSourceId(this.#tx, this.#parts.db.schema, this.#source, this.#account)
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

  /** The events of one record are routed as a batch, so one can find its order by a name that another adds. */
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
