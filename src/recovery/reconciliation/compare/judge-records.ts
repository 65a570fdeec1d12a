/** Compares a batch of one account's records with the ledger, in read-only queries. Only an ignored loss can cost a request. */
import type { Executor } from '../../../base/postgres/executor.ts'
import { mendedEvents } from '../../../engine/inbox/mended-event.ts'
import type { OrderLedger } from '../../../engine/workflow/order.ts'
import type {
  Fact,
  MadeEvent,
  ProviderRecord,
} from '../../../engine/workflow/provider-reads/records.ts'
import { grants, type Workflow } from '../../../engine/workflow/workflow.ts'
import { customPayments } from './ignored-losses.ts'
import {
  idsOf,
  isUnclaimed,
  judgeFacts,
  type JudgedRecord,
  type LedgerView,
  type RecordedPayment,
} from './judge-facts.ts'
import { mirrorDiffers } from './mirror-differs.ts'
import type { Preview, PreviewOutcome } from '../preview/preview.ts'
import type { AccountSource } from '../provider/sources.ts'
import type { RunDeps } from '../run-deps.ts'
import { inSnapshot } from '../../../base/postgres/transactions.ts'
import { isFinishedSql, isOwnedSql } from '../../../engine/inbox/event-failures.ts'
import type { Discrepancy } from '../findings/discrepancy.ts'

export interface CompareDeps extends RunDeps {
  readonly preview: Preview
}

export interface JudgedOne extends Omit<JudgedRecord, 'differing'> {
  readonly record: ProviderRecord
  readonly previews: readonly PreviewOutcome[]
  /** Ids of events that replace a dead event, because their object has changed since. */
  readonly mended: ReadonlySet<string>
  /** True if the record cannot be compared yet: it changed recently, or related events are undecided. */
  readonly isYoung: boolean
  /** True if the next run must read the record again, because of a backlog in the inbox. */
  readonly isHeldUp: boolean
}

interface Considered {
  readonly record: ProviderRecord
  readonly events: readonly MadeEvent[]
  readonly mended: ReadonlySet<string>
  readonly facts: readonly Fact[]
  readonly isYoung: boolean
}

/** A time further ahead than this is a scheduled one, such as a session's expiry, and not a change. */
const maxClockSkewMs = 600_000

/** Returns one result per record. If `settledBefore` is null, recent records are compared too. */
export async function judgeRecords(
  deps: CompareDeps,
  at: AccountSource,
  records: readonly ProviderRecord[],
  settledBefore: Date | null,
): Promise<readonly JudgedOne[]> {
  const considered = await mend(
    deps,
    at,
    records.map((record) => consider(at, record, settledBefore)),
  )
  const previews = await deps.preview.previewEach(
    at.source,
    at.account,
    considered.map(({ isYoung, events }) => (isYoung ? [] : events)),
    records,
  )
  const custom = await customPayments(deps, at, ignoredLosses(considered, previews))
  const view = await inSnapshot(deps.db, (tx) =>
    readView(deps, tx, { at, custom }, considered, previews),
  )
  const judged: JudgedOne[] = []
  for (const [index, { record, events, mended, facts, isYoung }] of considered.entries()) {
    const own = previews[index] ?? []
    if (isYoung || own.some(({ isPending }) => isPending)) {
      const empty = { record, mended, previews: [], discrepancies: [], confirmed: [] }
      judged.push({ ...empty, isYoung: true, isHeldUp: own.some((each) => each.isHeldUp) })
      continue
    }
    let result = judgeFacts(record, facts, own, view)
    if (result.differing.length > 0 && events.length > 0) {
      // What the workflow would record of these events if the order had nothing yet.
      const named = await deps.preview.paymentsNamed(at.source, at.account, events)
      const renamed = new Map(named.map((payment) => [payment.id, payment]))
      result = judgeFacts(record, facts, own, { ...view, renamed })
    }
    const differs = own.flatMap((each) => mirrorDiffers(at, record, each) ?? [])
    const said = {
      discrepancies: [...(await withoutFailing(deps, result.discrepancies)), ...differs],
      confirmed: result.confirmed,
    }
    judged.push({ record, mended, previews: own, isYoung: false, isHeldUp: false, ...said })
  }
  return judged
}

/** A payment whose sale fails has no order yet. That sale has its own problem, and the advice of this one is to refund. */
async function withoutFailing(
  { db }: CompareDeps,
  found: readonly Discrepancy[],
): Promise<Discrepancy[]> {
  const paymentOf = ({ draft }: Discrepancy): string | undefined =>
    draft.kind === 'payment_without_order' ? String(draft.figures['payment']) : undefined
  const payments = found.flatMap((each) => paymentOf(each) ?? [])
  if (payments.length === 0) return [...found]
  const failing = await db.query<{ id: string }>({
    text: `select id from unnest($1::text[]) id where exists (select from ${db.schema}event_failures f
      where (payment_id = id or id = any (sale_ids)) and ${isOwnedSql('f')} and not ${isFinishedSql(db.schema, 'f.event_key')})`,
    values: [payments],
  })
  return found.filter((each) => !failing.some(({ id }) => id === paymentOf(each)))
}

function consider(
  { source: { source } }: AccountSource,
  record: ProviderRecord,
  settledBefore: Date | null,
): Considered {
  const events = source.records?.eventsOf(record) ?? []
  const facts = source.records?.factsOf(record) ?? []
  const latestMs = Date.now() + maxClockSkewMs
  const times = events.flatMap(({ occurredAt: at }) =>
    at === null || at.getTime() > latestMs ? [] : [at],
  )
  const changedMs = Math.max(...[record.createdAt, ...times].map((time) => time.getTime()))
  const isYoung = settledBefore !== null && changedMs >= settledBefore.getTime()
  return { record, events, mended: none, facts, isYoung }
}

const none: ReadonlySet<string> = new Set()

/** Gives a new id to each event whose stored version is dead and differs from the present one. */
async function mend(
  { db }: CompareDeps,
  { sourceId }: AccountSource,
  considered: readonly Considered[],
): Promise<readonly Considered[]> {
  const all = considered.flatMap(({ events }) => events)
  const now = await mendedEvents(db, db.schema, sourceId, all)
  if (now === all) return considered
  let at = 0
  return considered.map((each) => {
    const events = now.slice(at, (at += each.events.length))
    const changed = events.filter((event, index) => event !== each.events[index])
    return { ...each, events, mended: new Set(changed.map(({ eventId }) => eventId)) }
  })
}

async function readView(
  deps: CompareDeps,
  tx: Executor,
  { at, custom }: Pick<LedgerView, 'at' | 'custom'>,
  considered: readonly Considered[],
  previews: readonly (readonly PreviewOutcome[])[],
): Promise<LedgerView> {
  const facts = considered.flatMap((each) => (each.isYoung ? [] : each.facts))
  const payments = await readPayments(deps.db.schema, tx, at.sourceId, facts.flatMap(paymentIds))
  const orders = await deps.ledger.readOrders(tx, [
    ...considered.flatMap((each, index) => ordersToRead(each, previews[index] ?? [], payments)),
    ...[...custom.values()].map(({ orderId }) => orderId),
  ])
  const { workflows } = deps.registry
  const canEntitle = ({ workflow: name }: Pick<OrderLedger, 'workflow'>): boolean => {
    const workflow = workflows.get(name)
    return (
      workflow !== undefined && [...workflow.states.keys()].some((each) => grants(workflow, each))
    )
  }
  return {
    at,
    custom,
    payments,
    orders,
    entitles: entitlingIn(workflows),
    canEntitle,
    renamed: null,
  }
}

/** The refunds and disputes that no workflow acts on, by the id of their payment. */
function ignoredLosses(
  considered: readonly Considered[],
  previews: readonly (readonly PreviewOutcome[])[],
): Map<string, ProviderRecord> {
  const losses = new Map<string, ProviderRecord>()
  for (const [index, { record, facts, isYoung }] of considered.entries()) {
    if (isYoung || !isUnclaimed(previews[index] ?? [])) continue
    for (const fact of facts)
      if (fact.fact !== 'payment' && fact.payment !== null) losses.set(fact.payment, record)
  }
  return losses
}

/** An order's state matters only if the workflow ignores the record's events. */
function ordersToRead(
  { facts }: Considered,
  previews: readonly PreviewOutcome[],
  payments: ReadonlyMap<string, RecordedPayment>,
): string[] {
  // a dispute that turned looks like a duplicate to a workflow that keys it by id
  const disputed = facts.some(({ fact }) => fact === 'dispute')
    ? previews.flatMap(({ orderId }) => orderId ?? [])
    : []
  if (!isUnclaimed(previews) || facts.length === 0) return disputed
  const skipped = previews.flatMap(({ outcome, orderId }) =>
    outcome?.kind === 'skipped' && orderId !== null ? [orderId] : [],
  )
  const paid = facts.flatMap((fact) =>
    fact.fact === 'payment' ? [] : (payments.get(fact.payment ?? '')?.orderId ?? []),
  )
  return [...skipped, ...paid]
}

/** Whether the state that an order is in entitles, under this configuration's workflows. */
export function entitlingIn(
  workflows: ReadonlyMap<string, Workflow>,
): (order: Pick<OrderLedger, 'workflow' | 'state'>) => boolean {
  return ({ workflow: name, state }) => {
    const workflow = workflows.get(name)
    if (workflow === undefined) return false
    if (workflow.states.has(state)) return grants(workflow, state)
    // a state that the workflow has renamed since
    return [...workflow.states].some(
      ([name, each]) => each.renamedFrom === state && grants(workflow, name),
    )
  }
}

function paymentIds(fact: Fact): readonly string[] {
  if (fact.fact === 'payment') return idsOf(fact)
  return fact.payment === null ? [] : [fact.payment]
}

/** Recorded payments of a source, by id. */
export async function readPayments(
  s: string,
  tx: Pick<Executor, 'query'>,
  sourceId: number,
  ids: readonly string[],
): Promise<ReadonlyMap<string, RecordedPayment>> {
  if (ids.length === 0) return new Map()
  const rows = await tx.query<Omit<RecordedPayment, 'amount'> & { amount: string }>({
    text: `select p.payment_id as id, p.order_id as "orderId", p.amount, p.currency, p.applied from unnest($2::text[]) as k(id)
      cross join lateral (select * from ${s}ledger_payments p
        where p.source_id = $1 and p.payment_id = k.id collate "C" offset 0) p`,
    repeated: true,
    values: [sourceId, [...new Set(ids)]],
  })
  return new Map(rows.map((row) => [row.id, { ...row, amount: BigInt(row.amount) }]))
}
