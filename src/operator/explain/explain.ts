/**
 * What happened to an order, an event, a name, an operation or a finding: the record and its story. Read-only, and
 * by index for everything that it reads.
 */
import type { Catalogue } from '../../billing/rules/catalogue.ts'
import { holdingsOf } from '../../billing/rules/credits/access.ts'
import { creditBalances, creditHistory } from '../../billing/rules/credits/reads.ts'
import { subscriptionsOf } from '../../billing/rules/overview.ts'
import type { Identity } from '../../library/config/console-options.ts'
import type { ResolvedOrders } from '../../library/config/orders.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { actsAboutSubjects } from '../customers/acts-about-subjects.ts'
import { customerOperationsSql } from '../customers/activity.ts'
import {
  findCustomer,
  mayBeCustomer,
  unindexedLimits,
  type CustomerMatch,
} from '../customers/find-customer.ts'
import { presentWordsOf, withPresentWords, type WordsOf } from '../findings/present-words.ts'
import { customerProblems } from '../customers/problems.ts'
import { readSavedCard } from '../customers/top-ups.ts'
import { readUsagePeriods } from '../customers/usage.ts'
import { findFindings, operationOf } from '../findings/findings.ts'
import { readHandDelivery, type HandDeliveryView } from '../orders/hand-delivery.ts'
import { noneInSequence, shownOperations, type Sequenced } from '../outbox/operations.ts'
import { takingsStory, type TakingsStory } from '../takings/lines.ts'
import { readAppOrder, readAppOrders, type AppOrderView } from './app-order.ts'
import { findSubject, type Subject } from './find-subject.ts'
import { readRecord, type OrderRecord } from './order-record.ts'
import { invoicedOrders } from './search.ts'
import type { TimelineEntry } from './timeline-entry.ts'
import { timelineOf } from './timeline.ts'
import { untaggedEvents } from './untagged.ts'
import { batchedReads } from '../shared/batched-reads.ts'
import { queryTexts } from '../shared/row-values.ts'
import { unservedSales } from '../../monitoring/manual-deliveries/unserved.ts'
import { describeUnserved } from '../unserved/sales.ts'
import { numberedOrders } from '../../orders/calls/numbered-orders.ts'

/** The answer of `hookledger explain`; the keys are what `--json` prints. */
export type Explanation = NonNullable<Awaited<ReturnType<typeof explain>>>

/** How many credit entries are shown per subject. */
export const creditEntryLimit = 20

/** A record with its story. */
export interface ExplainedRecord extends OrderRecord {
  /** Present for an order in the app's own table. */
  readonly app_order?: AppOrderView
  readonly delivered_by_hand?: HandDeliveryView
  readonly timeline: readonly TimelineEntry[]
}

/** Explains an id; null when nothing knows it. */
export async function explain(
  db: Database,
  id: string,
  sequenced: Sequenced = noneInSequence,
  catalogue?: Catalogue,
  own: ResolvedOrders | null = null,
  reader?: Identity,
  wordsOf: WordsOf = presentWordsOf(db, undefined),
) {
  const { asked: known, customer } = await findAnything(db, id)
  const takings = await takingsStory(db, id.trim())
  const asked = asPayment(id, takings, known ?? (await findRows(db, own, id)))
  if (asked === null) return null
  // an event is explained by its order's whole story: what came before is why
  const orders = asked.order_ids.length === 0 ? [null] : asked.order_ids
  const operations = await operationsOf(db, asked)
  const queued = customer === undefined ? [] : await queuedWithoutOrder(db, customer)
  const reads = batchedReads(db)
  const rows = await readAppOrders(reads, own, asked.order_ids, reader)
  const records = await Promise.all(
    orders.map(async (orderId, index): Promise<ExplainedRecord> => {
      const eventKeys = index === 0 ? asked.event_keys : []
      const ids = index === 0 ? [...operations, ...queued] : operations
      const stored = await readRecord(reads, orderId, eventKeys, ids, sequenced)
      const findings = stored.findings.map((each) => withPresentWords(reads, wordsOf, each))
      const record = { ...stored, findings: await Promise.all(findings) }
      const row = rows[index]
      const byHand = orderId === null ? undefined : await readHandDelivery(reads, orderId)
      return {
        ...record,
        ...(row && { app_order: row }),
        ...(byHand && { delivered_by_hand: byHand }),
        timeline: timelineOf(record),
      }
    }),
  )
  const owners = records.flatMap(({ order }) => order?.subject ?? [])
  const subjects = [...new Set([...(customer?.subjects ?? []), ...owners])]
  const accounts = await Promise.all(subjects.map((each) => readAccount(reads, each, catalogue)))
  const subscriptions = new Map(
    accounts
      .flatMap((each) => each.subscriptions)
      .filter(({ order }) => asked.order_ids.includes(order))
      .map((each) => [each.order, each]),
  )
  const { sales, problems } = await troubleOf(db, asked, customer, wordsOf)
  return {
    /** What was asked, and as what it was found. */
    asked,
    /** Of a subject or a customer: its links and merges, by whom and why. */
    subject_acts: await actsAboutSubjects(db, asked),
    /** One for each order that the id leads to; without any, one for its events. */
    records,
    unserved: await describeUnserved(db, own, sales, reader),
    /** Of a customer: what is wrong, and what fixes it. */
    problems,
    /** Of a customer: the keys of the events that `orders` ignored for lack of its tag. */
    untagged_events: customer === undefined ? [] : await untaggedEvents(db, customer.eventKeys),
    /** What Stripe took under this id, and whether `creates` declined it. */
    takings,
    /** The subscriptions among those orders, with their items and what is scheduled. */
    subscriptions: [...subscriptions.values()],
    /** The current balances of the customer, or of the subjects of those orders. */
    credits: accounts.flatMap((each) => each.credits),
    /** Those of the subjects that are on the free plan, which is configured and not stored. */
    free_plan: accounts.flatMap((each) => each.free),
    /** Their latest periods of usage, newest first. */
    usage: accounts.flatMap((each) => each.usage),
    /** The latest entries of each of those subjects, oldest first. */
    credit_history: accounts.flatMap((each) => each.history),
    top_ups: accounts.flatMap((each) => each.top_ups),
    card_purchases: accounts.flatMap((each) => each.card_purchases),
  }
}

/** What billing has about one subject. */
async function readAccount(db: Database, subject: string, catalogue: Catalogue | undefined) {
  const s = db.schema
  const named = <Row extends object>(rows: readonly Row[]) =>
    rows.map((row) => ({ subject, ...row }))
  const entries = await creditHistory(s, db, subject, { limit: creditEntryLimit })
  return {
    credits: named(await creditBalances(s, db, subject)),
    history: named(entries.reverse()),
    ...(await readSavedCard(db, subject)),
    usage: named(await readUsagePeriods(db, subject)),
    subscriptions: catalogue ? await subscriptionsOf(s, db, subject, catalogue) : [],
    free: await freePlanOf(db, subject, catalogue),
  }
}

async function freePlanOf(db: Database, subject: string, catalogue: Catalogue | undefined) {
  if (catalogue?.free === undefined) return []
  const { isFree, due } = await holdingsOf(catalogue, db.schema, db, { subject, withCredits: true })
  const plan = {
    subject,
    entitlements: catalogue.free.entitlements,
    /** Allowances that the next spend grants. They are not part of `credits`. */
    due: Object.fromEntries(due),
  }
  return isFree ? [plan] : []
}

/** The paid sales among these that are not served, and a customer's problems. */
async function troubleOf(
  db: Database,
  asked: Subject,
  customer: CustomerMatch | undefined,
  wordsOf: WordsOf,
) {
  const sales = await unservedSales(db, {
    orderIds: asked.order_ids,
    eventKeys: [...asked.event_keys, ...(customer?.eventKeys ?? [])],
    subjects: customer?.subjects,
  })
  return { sales, problems: customer ? await customerProblems(db, customer, sales, wordsOf) : [] }
}

/** A sale without an order is otherwise unknown, or is found only as a text in its events. */
function asPayment(
  id: string,
  { lines, declined }: TakingsStory,
  asked: Subject | null,
): Subject | null {
  if ((lines.length === 0 && declined === null) || (asked?.kind ?? 'customer') !== 'customer')
    return asked
  return { id, order_ids: [], event_keys: [], operation_ids: [], ...asked, kind: 'payment' }
}

/** The app's rows with this id, or else the orders with this order number or invoice number. */
async function findRows(
  db: Database,
  own: ResolvedOrders | null,
  id: string,
): Promise<Subject | null> {
  const rows = (await readAppOrder(db, own, id)) ? [id] : await numberedOrders(db, own, id)
  const ids = rows.length > 0 ? rows : await invoicedOrders(db, id.trim())
  if (ids.length === 0) return null
  return { kind: 'order', id, order_ids: ids, event_keys: [], operation_ids: [] }
}

/** An operation that belongs to no order is explained by itself, and so is a finding about one. */
async function operationsOf(db: Database, asked: Subject): Promise<string[]> {
  if (asked.kind === 'operation') return [...asked.operation_ids]
  if (asked.kind !== 'finding') return []
  const findings = await findFindings(db, asked.id)
  return findings.map(operationOf).filter((id) => id !== null)
}

/** A handler can run beside a workflow, so an event that has an order can also queue an operation without one. */
function queuedWithoutOrder(db: Database, { eventKeys }: CustomerMatch): Promise<string[]> {
  const sql = `select operation_id::text from (${customerOperationsSql(db.schema)}) o where order_id is null limit ${shownOperations}`
  return queryTexts(db, sql, [[], eventKeys])
}

/** An exact id, widened to the customer's orders and events where it names a customer. */
async function findAnything(
  db: Database,
  id: string,
): Promise<{ asked: Subject | null; customer?: CustomerMatch }> {
  const found = await findSubject(db, id)
  if (found !== null && !mayBeCustomer(found)) return { asked: found }
  const customer = await findCustomer(db, found?.id ?? id.trim(), found, unindexedLimits.cli)
  const { subjects, orderIds, eventKeys } = customer
  if (subjects.length + orderIds.length + eventKeys.length === 0) return { asked: found }
  // Events with an order appear in that order's record.
  const sql = `select event_key::text as key from ${db.schema}webhook_inbox
      where event_key = any ($1::bigint[]) and order_id is null and (state <> 'ignored' or $2::boolean)`
  const loose = await queryTexts(db, sql, [eventKeys, orderIds.length === 0])
  const asked: Subject = {
    kind: found?.kind ?? 'customer',
    id,
    order_ids: [...new Set([...(found?.order_ids ?? []), ...orderIds])],
    event_keys: [...new Set([...(found?.event_keys ?? []), ...loose])],
    operation_ids: [],
  }
  return { asked, customer }
}
