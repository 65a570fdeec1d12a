/**
 * Shows what events would do if they were decided now. It uses the worker's routing and fold on copies of
 * the orders, in a read-only transaction.
 *
 * Recovery inserts only the events that change their order. A subscription that is still in its
 * workflow's initial state changes nothing, so a mirrored object without an order always opens one.
 * An event that gathers is inserted if its order has no payment or effect with the record's id.
 */
import {
  foldClaims,
  hasUnknownState,
  routeEvents,
} from '../../../engine/worker/decide/route-and-fold.ts'
import type { DecideContext, LoadedBatch } from '../../../engine/worker/decide/route-and-fold.ts'
import type { Database } from '../../../base/postgres/executor.ts'
import { freezeJson } from '../../../engine/workflow/events/any-event.ts'
import type { InboxEvent } from '../../../engine/workflow/events/event.ts'
import type { FoldResult } from '../../../engine/workflow/fold/fold.ts'
import type { Name, OrderLedger } from '../../../engine/workflow/order.ts'
import type { Outcome, PaymentOutcome } from '../../../engine/workflow/outcome.ts'
import type { MadeEvent, ProviderRecord } from '../../../engine/workflow/provider-reads/records.ts'
import {
  orderlessOutcome,
  type Orderless,
} from '../../../engine/workflow/route/orderless-outcome.ts'
import type { Workflow } from '../../../engine/workflow/workflow.ts'
import { recordedOutcomes, type RecordedOutcome } from './recorded-outcomes.ts'
import { settledRejections } from './settled-rejections.ts'
import { supplyInputs, type Previewed, type PreviewedGroup, type PreviewScope } from './inputs.ts'
import { readSourceId, sourceKey, type ConfiguredSourceLike } from '../provider/sources.ts'
import { inSnapshot } from '../../../base/postgres/transactions.ts'

export interface PreviewParts extends DecideContext {
  readonly db: Database
}

export interface PreviewOutcome extends RecordedOutcome {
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
}

interface PreviewedFetch {
  readonly object: Name
  /** True if the event was made from this very object, so that its content is known. */
  readonly isSeen: boolean
}

type PreviewRun = PreviewParts & PreviewScope

export class Preview {
  readonly #parts: PreviewParts

  constructor(parts: PreviewParts) {
    this.#parts = parts
  }

  /**
   * Previews many records independently, in a few queries. The events of one record are folded together.
   * Mirrors use `madeOf` as their response.
   */
  async previewEach(
    source: ConfiguredSourceLike,
    account: string,
    records: readonly (readonly MadeEvent[])[],
    madeOf: readonly ProviderRecord[] = [],
  ): Promise<readonly (readonly PreviewOutcome[])[]> {
    if (records.every((events) => events.length === 0)) return records.map(() => [])
    return this.#read(source, account, async (run) => {
      const groups = await route(run, records, madeOf)
      const orders = await run.ledger.readOrders(run.tx, groups.flatMap(claimedOrders))
      await supplyInputs(run, groups)
      await fold(run, groups, orders)
      const all = groups.flatMap(({ events }) => events)
      const settled = await settledRejections(run, all)
      for (const each of settled) each.outcome &&= { ...each.outcome, kind: 'contradicted' }
      const recordedOf = await recordedOutcomes(run, all, orders)
      return groups.map(({ events }) =>
        events.map((each) => {
          const recorded = { ...recordedOf(each) }
          recorded.known ||= settled.has(each)
          const { made, outcome, failure, orderId, look, needsFacts } = each
          const orderExists = orderId !== null && orders.has(orderId)
          return { made, outcome, failure, orderId, orderExists, look, needsFacts, ...recorded }
        }),
      )
    })
  }

  /** The payments that these events would record if their orders were empty. */
  paymentsNamed(
    source: ConfiguredSourceLike,
    account: string,
    events: readonly MadeEvent[],
  ): Promise<readonly PaymentOutcome[]> {
    return this.#read(source, account, async (run) => {
      const groups = await route(run, [events], [])
      const orders = await run.ledger.readOrders(run.tx, groups.flatMap(claimedOrders))
      const blank = new Map<string, OrderLedger>()
      for (const each of groups.flatMap(({ resolved }) => resolved)) {
        if (each.kind !== 'claim') continue
        const order = orders.get(each.orderId)
        if (order !== undefined) blank.set(order.id, emptied(order, each.candidate.workflow))
      }
      await fold(run, groups, blank, null)
      return groups
        .flatMap((group) => group.events)
        .flatMap(({ outcome }) => outcome?.payment ?? [])
    })
  }

  #read<T>(
    source: ConfiguredSourceLike,
    account: string,
    work: (run: PreviewRun) => Promise<T>,
  ): Promise<T> {
    const parts = this.#parts
    return inSnapshot(parts.db, async (tx) => {
      const sourceId = await readSourceId(tx, parts.db.schema, source, account)
      return work({ ...parts, tx, source, account, sourceId, text: sourceKey(source, account) })
    })
  }
}

/** The order as it was opened, before anything of the provider's was known. */
export function emptied(order: OrderLedger, workflow: Workflow | undefined): OrderLedger {
  const state = workflow?.initial ?? order.state
  return { ...order, state, payments: [], effects: [], entitlements: [], operations: [] }
}

function toPreviewed(
  { source: configured, account, sourceId }: PreviewRun,
  key: bigint,
  made: MadeEvent,
  record: ProviderRecord | null,
): Previewed {
  const { name, environment, source } = configured
  const event: InboxEvent = {
    key,
    sourceId,
    source: Object.freeze({ name, provider: source.provider, account, environment }),
    accountAllowed: account === configured.account || source.allowsAccount(account),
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
async function route(
  run: PreviewRun,
  records: readonly (readonly MadeEvent[])[],
  madeOf: readonly ProviderRecord[],
): Promise<PreviewedGroup[]> {
  let key = 0n
  const previewed = records.map((events, index) =>
    events.map((made) => toPreviewed(run, (key -= 1n), made, madeOf[index] ?? null)),
  )
  const batches = previewed.map((events) => events.map(({ event }) => event))
  const routed = await routeEvents(run, run.tx, batches)
  return routed.map((each, index) => ({ ...each, events: previewed[index] ?? [] }))
}

/** Decides each record independently. `readPayers: null` ignores who owns its payments. */
async function fold(
  run: PreviewRun,
  groups: readonly PreviewedGroup[],
  orders: ReadonlyMap<string, OrderLedger>,
  readPayers?: null,
): Promise<void> {
  const batches = groups.map((group) => loaded(group, orders))
  const folded = await foldClaims(run, run.tx, batches, readPayers)
  for (const [index, result] of folded.entries()) {
    const group = groups[index]
    if (group !== undefined) recordOutcomes(group, result)
  }
}

/** Skips orders whose state only a newer version of the workflow knows. */
function loaded(
  { resolved, names }: PreviewedGroup,
  orders: ReadonlyMap<string, OrderLedger>,
): LoadedBatch {
  const claims = resolved
    .filter((each) => each.kind === 'claim')
    .filter(({ candidate, orderId }) => !hasUnknownState(candidate.workflow, orders.get(orderId)))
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
