/** Records that a person has delivered named sales, and takes that back. */
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { startReviews } from '../../billing/calls/answered-sale.ts'
import { HookledgerError } from '../../base/core/errors.ts'
import type { ActReason } from '../../base/core/recorded-text.ts'
import { injectEvents, type NewEvent } from '../../engine/inbox/inject.ts'
import {
  isRefundAnswerSql,
  storeDeliveries,
  type HandDelivery,
} from '../../engine/ledger/hand-deliveries.ts'
import { insertActions } from '../../engine/ledger/operator-actions.ts'
import { commandEvent } from '../../orders/rules/route/read-report.ts'
import type { AnswerParts } from './answer-parts.ts'
import type { Database, Executor } from '../../base/postgres/executor.ts'
import { databaseNow } from '../../recovery/reconciliation/provider/sources.ts'
import { linkDelivery } from './check.ts'
import {
  answersAbout,
  coveredUntilMs,
  ordersOf,
  recordedDeliveries,
  wasAlsoDelivered,
  type NamedOrder,
} from './ledger.ts'
import { eventsNaming, linkedIds } from './trace.ts'
import { closeAnswered, reopenUnanswered } from './unhandled.ts'
import { callAdvice, unsentCalls } from './unsent-calls.ts'
import { followAnswer, followUndo, type Answer } from './answer-steps.ts'
import { recount } from '../payments/recount.ts'
import { findDelivery, wasServedByHandler } from './find-delivery.ts'
import { decisionMs, processNow } from './process-now.ts'

/**
 * Returns the sales that changed. One wrong id changes none.
 *
 * @param acceptsUnknown whether an id may be one that nothing knows yet
 * @throws HookledgerError HKL_NOT_FOUND or HKL_TAKINGS_INVALID
 */
export async function markDelivered(
  parts: AnswerParts,
  ids: readonly string[],
  by: ActReason,
  acceptsUnknown: boolean = false,
  answer: Answer = {},
): Promise<string[]> {
  const db = parts.database()
  const deliveries: HandDelivery[] = []
  const undelivered: HandDelivery[] = []
  for (const id of ids) {
    const { refusal, isUnknown, ...found } = await findDelivery(parts.config, db, id)
    // An answer about a credit that a granted sale lacks leaves no rest to give.
    const why = refusal ?? (answer.given && found.wasGranted ? 'billing has granted it' : undefined)
    if (why) {
      const calls = await unsentCalls(parts.config, db, found.deliveries)
      throw new HookledgerError(
        'HKL_TAKINGS_INVALID',
        `${id} cannot be marked as delivered, because ${why}: nothing was changed${calls.map(callAdvice).join('')}`,
      )
    }
    if (isUnknown && !acceptsUnknown)
      throw new HookledgerError(
        'HKL_NOT_FOUND',
        `${noSuchSale(id)}: check the id, and if its webhook has not arrived, repeat this with --unknown`,
      )
    deliveries.push(...found.deliveries)
    if (!found.wasGranted) undelivered.push(...found.deliveries)
  }
  const sales = await setDelivered(parts, deliveries, true, by, answer)
  // No other sale must wait for a checkout that the provider does not have.
  for (const each of [...deliveries, ...(await answersAbout(db.schema, db, deliveries))])
    if (each.isUntraced) await linkDelivery(parts.config, db, each, deliveries.includes(each))
  for (const each of undelivered.filter(({ sale }) => sales.includes(sale)))
    if (
      (await wasAlsoDelivered(db.schema, db, [each])) ||
      (await wasServedByHandler(parts.config, db, each))
    )
      throw new HookledgerError(
        'HKL_TAKINGS_INVALID',
        `your answer is stored, but Hookledger delivered ${each.sale} while you gave it: its buyer has been served twice`,
      )
  // A payment that is made after this returns must be later than the answer's limit. A timer can fire a millisecond early.
  const limitMs = Math.max(0, ...deliveries.map(({ untilMs }) => untilMs ?? 0))
  if (limitMs > 0)
    await sleep(Math.min(1000, Math.max(0, limitMs - Number(await databaseNow(db)))) + 5)
  return sales
}

function noSuchSale(id: string): string {
  return `there is no sale or order ${JSON.stringify(id.slice(0, 100))}, so nothing was changed`
}

/** Takes back the answer that each id names, and runs what that has skipped. @throws HookledgerError HKL_NOT_FOUND or HKL_TAKINGS_INVALID */
export async function undoDelivered(
  parts: AnswerParts,
  ids: readonly string[],
  by: ActReason,
): Promise<string[]> {
  const deliveries: HandDelivery[] = []
  for (const id of ids) deliveries.push(...(await namedAnswer(parts, id)))
  return setDelivered(parts, deliveries, false, by, {}, true)
}

/** Two answers can turn out to be about one sale. Each is then named only by the id under which it was given. */
async function namedAnswer(parts: AnswerParts, id: string): Promise<readonly HandDelivery[]> {
  const db = parts.database()
  const own = await recordedDeliveries(db.schema, db, 'sale = $1', [id])
  // The events of an answer that came before them may have ids that no reconciliation has added to it yet.
  const withLinked = async (each: HandDelivery): Promise<HandDelivery> => ({
    ...each,
    objects: linkedIds(each, await eventsNaming(parts.config, db, each)),
  })
  if (own.length > 0) return Promise.all(own.map(withLinked))
  const { deliveries, isUnknown } = await findDelivery(parts.config, db, id, 'undo')
  if (isUnknown)
    throw new HookledgerError(
      'HKL_NOT_FOUND',
      `${noSuchSale(id)}: "hookledger payments delivered" lists the answers`,
    )
  const sales = [...new Set(deliveries.map(({ sale }) => sale))]
  const isStored = (await answersAbout(db.schema, db, deliveries)).length > 0
  if (sales.length === 1 || !isStored) return deliveries
  throw new HookledgerError(
    'HKL_TAKINGS_INVALID',
    `${id} has the answers ${sales.join(' and ')}, so nothing was changed: name those to take back`,
  )
}

/**
 * The answer commits together with the events that bring it to the sales' orders.
 *
 * @param reportsFailures whether the caller reports those events if they fail. Otherwise that is an error.
 */
export async function setDelivered(
  parts: AnswerParts,
  deliveries: readonly HandDelivery[],
  isDelivered: boolean,
  by: ActReason,
  answer: Answer = {},
  reportsFailures: boolean = false,
): Promise<string[]> {
  const db = parts.database()
  const s = db.schema
  const told = new Set<string>()
  const events: NewEvent[] = []
  /** Returns the orders that do not show the answer yet, and gives each an event once. */
  const tell = async (on: Pick<Executor, 'query'>): Promise<NamedOrder[]> => {
    const orders = await outdatedOrders(s, on, deliveries, isDelivered, told)
    const action = isDelivered ? 'review' : 'undelivered'
    const commands = orders
      .filter(({ id }) => !told.has(id))
      .map(({ id: order, sourceId }) => ({
        sourceId,
        event: commandEvent({ order, action }, randomUUID()),
      }))
    events.push(...(await injectEvents(on, s, commands, 'confirm')))
    for (const { id } of orders) told.add(id)
    return orders
  }
  const keys: string[] = []
  const prepare = (): ReturnType<typeof followAnswer> =>
    isDelivered ? followAnswer(parts, deliveries, answer, by) : followUndo(parts, deliveries, by)
  const steps = await prepare()
  const sales = await db.transaction(async (tx) => {
    // A run of takings must not derive its questions from the earlier answer.
    await tx.query({ text: `select from ${s}takings_sources order by source for update` })
    const sales = await (isDelivered ? store(s, tx, deliveries, answer) : remove(s, tx, deliveries))
    if (isDelivered) await closeAnswered(s, tx, false)
    else keys.push(...(await reopenUnanswered(s, tx)))
    const details = {
      undo: !isDelivered,
      given: answer.given ?? undefined,
      refunded: answer.refundedOrder === undefined ? undefined : true,
    }
    await tx.query({
      text: `${insertActions(s)} select 'takings delivered', 'order:' || sale, $2, $3, $4::text::jsonb from unnest($1::text[]) sale`,
      values: [sales, by.reason, by.actor, JSON.stringify(details)],
    })
    keys.push(...(await steps.run(tx, sales)))
    await tell(tx)
    return sales
  })
  if (deliveries.length > 0) {
    // A worker that did not see the answer may have failed or recorded the sale meanwhile.
    await awaitEarlierDecisions(db)
    const again = await prepare()
    keys.push(...(await db.transaction((tx) => again.run(tx, sales, keys))))
    await tell(db)
  }
  await processNow(parts, keys)
  await processNow(parts, await startReviews(parts, deliveries))
  for (const until = performance.now() + decisionMs; events.length > 0; await sleep(100)) {
    await parts.workOff(events.map(({ eventKey }) => eventKey))
    const failed = reportsFailures ? await failedOrders(db, events) : []
    const order = (await tell(db)).find(({ id }) => !failed.includes(id))
    if (order === undefined) break
    if (performance.now() > until)
      throw new HookledgerError(
        'HKL_TAKINGS_INVALID',
        `your answer is ${isDelivered ? 'stored' : 'taken back'}, but order ${order.id} does not show it yet: run "hookledger explain ${order.id}", correct the cause, and answer again`,
      )
  }
  await recount(db, parts.config)
  steps.requireStopped()
  return sales
}

/** An event that only waits for a locked row has used no attempt. */
async function failedOrders(db: Database, events: readonly NewEvent[]): Promise<string[]> {
  const rows = await db.query<{ id: string }>({
    text: `select order_id as id from ${db.schema}inbox_dead where event_key = any ($1::bigint[])
      union select order_id from ${db.schema}inbox_delayed where event_key = any ($1::bigint[]) and attempts > 0`,
    values: [events.map(({ eventKey }) => String(eventKey))],
  })
  return rows.map(({ id }) => id)
}

async function outdatedOrders(
  s: string,
  on: Pick<Executor, 'query'>,
  deliveries: readonly HandDelivery[],
  isDelivered: boolean,
  told: ReadonlySet<string>,
): Promise<NamedOrder[]> {
  // An order that loses its hold may get another, so it is told but not waited for.
  if (!isDelivered) {
    const kept = await ordersOf(s, on, await answersAbout(s, on, deliveries))
    return (await ordersOf(s, on, deliveries))
      .filter(({ id }) => !kept.some((each) => each.id === id))
      .filter(({ id, byHand, wasPaidLater }) => byHand === true || (wasPaidLater && !told.has(id)))
  }
  const outdated: NamedOrder[] = []
  for (const [untilMs, alike] of Map.groupBy(deliveries, (each) => String(coveredUntilMs([each]))))
    for (const order of await ordersOf(s, on, alike))
      if (
        order.isPaid &&
        order.byHand === null &&
        (order.madeMs ?? Number.MAX_VALUE) < Number(untilMs)
      )
        outdated.push(order)
  return outdated
}

/**
 * Waits for the transactions that may have looked for the answer before it was stored. Each holds a lock on its table
 * until it ends. One without an id has written nothing, such as a backup's.
 */
async function awaitEarlierDecisions(db: Database): Promise<void> {
  const running = async (): Promise<string[]> => {
    const rows = await db.query<{ id: string }>({
      text: `select virtualtransaction as id from pg_locks group by 1 having bool_or(locktype = 'transactionid')
        and bool_or(relation = $1::regclass and database = (select oid from pg_database where datname = current_database()))`,
      values: [`${db.schema}hand_deliveries`],
    })
    return rows.map(({ id }) => id)
  }
  const until = performance.now() + decisionMs
  for (let earlier = await running(); earlier.length > 0;) {
    if (performance.now() > until)
      throw new HookledgerError(
        'HKL_TAKINGS_INVALID',
        'your answer is stored, but a worker that began before it has not finished: answer again to learn whether it delivered the sale',
      )
    await sleep(50)
    earlier = (await running()).filter((id) => earlier.includes(id))
  }
}

async function store(
  s: string,
  tx: Executor,
  deliveries: readonly HandDelivery[],
  { given, refundedOrder }: Answer,
): Promise<string[]> {
  const stored = await storeDeliveries(s, tx, deliveries)
  const chosen = await tx.query<{ sale: string }>({
    text: `update ${s}hand_deliveries h set given = $3::text::jsonb
      where (scope, sale) in (select * from unnest($1::text[], $2::text[])) and object_id = sale
        and ($4::boolean and given is distinct from $3::text::jsonb or not $5::boolean and ${isRefundAnswerSql(s, 'h.sale')}) returning sale`,
    values: [
      deliveries.map(({ scope }) => scope),
      deliveries.map(({ sale }) => sale),
      given ? JSON.stringify(given) : null,
      given !== undefined,
      refundedOrder !== undefined,
    ],
  })
  const sales = [...new Set([...stored, ...chosen.map(({ sale }) => sale)])]
  // The owner has now called the group theirs, so it raises an alarm even if an upgrade had found it.
  await tx.query({
    text: `with answered as (delete from ${s}skipped_sales where sale = any ($1::text[]) returning group_id)
      insert into ${s}skipped_groups as g (group_id, state) select distinct group_id, 'open' from answered order by 1
      on conflict (group_id) do update set state = 'open' where g.state = 'earlier'`,
    values: [sales],
  })
  return sales
}

/** It restores each question, because takings would not find a sale again that is over 30 days old. */
async function remove(
  s: string,
  tx: Executor,
  deliveries: readonly HandDelivery[],
): Promise<string[]> {
  const removed = await tx.query<{ sale: string }>({
    text: `with removed as (
        delete from ${s}hand_deliveries where (scope, sale) in (select * from unnest($1::text[], $2::text[])) returning *),
      unjudged as (
        update ${s}takings_lines set outcome = null where source_id = any (array(select source_id from ${s}takings_accounts))
          and (id = any (array(select object_id from removed)) or payments[1] = any (array(select object_id from removed)))),
      asked as (
        insert into ${s}skipped_sales
        select k.* from removed, jsonb_populate_record(null::${s}skipped_sales, question || '{"state": "new"}') k
        where question is not null order by k.source, k.sale on conflict (source, sale) do update set state = 'new')
      select distinct sale from removed order by 1`,
    values: [deliveries.map(({ scope }) => scope), deliveries.map(({ sale }) => sale)],
  })
  return removed.map(({ sale }) => sale)
}
