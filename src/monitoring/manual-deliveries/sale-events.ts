/** The unfinished payment events of a sale, and the steps that an answer takes with them. Each step joins the answer's transaction. */
import type { ActReason } from '../../base/core/recorded-text.ts'
import {
  dismissSql,
  isSettledEventSql,
  reopenSql,
  settledUntil,
} from '../../base/core/finding-states.ts'
import type { Database, Executor } from '../../base/postgres/executor.ts'
import { isBuiltInSql } from '../../engine/inbox/event-failures.ts'
import { orderScope, type HandDelivery } from '../../engine/ledger/hand-deliveries.ts'
import { insertActions } from '../../engine/ledger/operator-actions.ts'
import type { CrashContext } from '../../engine/worker/upkeep/crashed-batches.ts'
import { readHeads } from '../../engine/worker/upkeep/event-heads.ts'
import { deadBatch } from '../../engine/worker/write/ledger-parts.ts'
import { withoutHandler } from '../../engine/workflow/events/event.ts'
import { deadOutcome } from '../../engine/workflow/route/orderless-outcome.ts'
import type { Registry } from '../../engine/workflow/define/registry.ts'
import { isBuiltIn } from '../../engine/workflow/workflow.ts'
import { ordersWorkflowName } from '../../orders/rules/options/options.ts'
import { moveToReady } from '../../recovery/repair/replay/replay.ts'
import type { TakingsConfig } from '../payments/coverage.ts'
import { ordersOf } from './ledger.ts'
import { eventsNaming, reportsPayment, type NamingEvent } from './trace.ts'

export type EventContext = CrashContext & { readonly registry: Registry }

/** What reading the events of a sale needs. */
export type ReadContext = Pick<EventContext, 'db' | 'sources' | 'registry'>

/** Which answer has settled an event: the one about its sale, the one about its handler, or "Settled" for an order's refund. */
export type SettledBy = 'sale' | 'handler' | `refund:${string}`

export interface SaleEvent {
  readonly key: string
  readonly type: string
  readonly provider: string
  readonly account: string
  /** The name of its source. */
  readonly source: string | null
  /** The order for which it fails or waits, if `orders` or billing has taken it as a sale. */
  readonly order: string | null
  /** False if it only waits, for a worker, a fetch or its subject. */
  readonly hasFailed: boolean
  /** It has no order, and only an operator may run it again, as after a crash. */
  readonly needsReplay: boolean
  /** It fails for an order of the app's own workflow. */
  readonly failsInOwnWorkflow: boolean
  readonly isSettled: boolean
  readonly settledBy: SettledBy | null
  /** A handler of the app has still to run for it. */
  readonly hasHandler: boolean
  /** `orders` or billing reads events of its type too. */
  readonly isShared: boolean
}

type Stored = Omit<SaleEvent, 'source' | 'hasHandler' | 'isShared'> & {
  readonly id: string
  readonly environment: string
  readonly isMade: boolean
  readonly hasHandlerRun: boolean
}

function unfinishedSql(s: string): string {
  const ofSale = `case when workflow = '${ordersWorkflowName}' or workflow like 'billing-%-sale' then order_id end`
  const settledBy = `(select a.details ->> 'answer' from ${s}findings f join ${s}operator_acts a on a.target = 'finding:' || f.finding_id
    where t.is_settled and f.event_key = x.event_key and f.kind = 'dead_event' and a.act = 'findings dismiss' order by a.act_id desc limit 1)`
  return `select x.event_key::text as key, x.order_id as "order", x.has_failed as "hasFailed", x.needs_replay as "needsReplay", e.event_id as id, e.event_type as type,
      e.via not in ('webhook', 'app') as "isMade", n.provider, n.provider_account as account, n.environment, t.is_settled as "isSettled",
      ${settledBy} as "settledBy",
      exists (select from ${s}event_failures f where f.event_key = x.event_key and f.order_id is not null and not ${isBuiltInSql('f')}) as "failsInOwnWorkflow",
      exists (select from ${s}ledger_decisions d where d.event_key = x.event_key and not d.final and d.evidence -> 'handler' is not null) as "hasHandlerRun"
    from (select event_key, ${ofSale} as order_id, true as has_failed, rearmed_by <> 'redelivery' and hook is null as needs_replay
        from ${s}inbox_dead where rearmed_by = 'redelivery' or hook is not null or order_id is null
      union all select event_key, ${ofSale}, true, false from ${s}inbox_delayed
      -- An event that is being retried has left the queue that names its order.
      union all select event_key, (select ${ofSale} from ${s}event_failures f where f.event_key = r.event_key), attempts > 0 or overdue, false
        from ${s}inbox_ready r where event_key = any ($1::bigint[])
      union all select event_key, null, exists (select from ${s}event_failures f where f.event_key = g.event_key), false
        from ${s}inbox_gathers g where waiting and event_key = any ($1::bigint[])
      union all select event_key, name, false, false from ${s}inbox_waits w where kind = 'order' and source_id = 0 and name = any ($2::text[])
        and name like '%:sale:%' and exists (select from ${s}inbox_deferred d where d.event_key = w.event_key)) x
    join ${s}inbox_events e using (event_key) join ${s}sources n using (source_id)
    cross join lateral (select ${isSettledEventSql(s, 'x.event_key')} as is_settled) t
    where x.event_key = any ($1::bigint[]) or x.order_id = any ($2::text[]) order by x.event_key`
}

/**
 * Those with these keys, and those that fail or wait for these orders. An event that may crash its workers is left out
 * unless `withCrashed` is set, because nothing may run it unasked.
 */
export async function readEvents(
  { db, sources, registry }: ReadContext,
  keys: readonly string[],
  orderIds: readonly string[] = [],
  withCrashed: boolean = false,
): Promise<SaleEvent[]> {
  const all = await db.query<Stored>({ text: unfinishedSql(db.schema), values: [keys, orderIds] })
  const rows = all.filter(({ needsReplay }) => withCrashed || !needsReplay)
  return rows.map(({ id, isMade, hasHandlerRun, environment, ...event }) => {
    const source = sources.identify({ ...event, environment }).identity.name
    const { plain, workflows = [] } = registry.candidates(source ?? '', event.type) ?? {}
    const isShared = workflows.some(({ workflow }) => isBuiltIn(workflow))
    const isCopy = isMade && (id.endsWith(withoutHandler) || (isShared && id.startsWith('object:')))
    return { ...event, source, isShared, hasHandler: Boolean(plain) && !isCopy && !hasHandlerRun }
  })
}

export async function eventsOfSales(
  config: TakingsConfig,
  ctx: ReadContext,
  deliveries: readonly HandDelivery[],
  withCrashed: boolean = false,
): Promise<SaleEvent[]> {
  const { db } = ctx
  if (deliveries.length === 0) return []
  const keys: string[] = []
  const orderIds: string[] = []
  for (const delivery of deliveries) {
    const { scope, sale } = delivery
    const orders = await ordersOf(db.schema, db, [delivery])
    const objects = [...delivery.objects, ...orders.flatMap(({ names }) => names)]
    const events = await eventsNaming(config, db, { ...delivery, objects })
    if (scope === orderScope) events.push(...(await ofFailingPayments(config, db, events)))
    keys.push(
      ...events.flatMap(({ key, isOwn, isUnfinished }) => (isOwn && isUnfinished ? key : [])),
    )
    // A sale of `creates` has its own id as its order's.
    const ids =
      scope === orderScope
        ? [sale]
        : [sale, ...objects].flatMap((id) => [id, `${scope}:sale:${id}`])
    orderIds.push(...ids, ...orders.map(({ id }) => id))
  }
  return (await readEvents(ctx, keys, orderIds, withCrashed)).filter(({ type }) =>
    reportsPayment(type),
  )
}

/** An order does not know a payment whose event fails, and that payment's checkout may lack the order's tag. */
async function ofFailingPayments(
  config: TakingsConfig,
  db: Database,
  events: readonly NamingEvent[],
): Promise<NamingEvent[]> {
  const found: NamingEvent[] = []
  for (const { provider: scope, ids, isUnfinished } of events)
    if (isUnfinished && ids[0] !== undefined)
      found.push(...(await eventsNaming(config, db, { scope, sale: ids[0], objects: [] })))
  return found
}

/**
 * Has `orders` and billing process these events now, and returns the keys that became ready. An event whose handler has
 * not run stays as it is, because the owner may have done that work too, and a copy without the handler goes instead.
 */
export async function resumeEvents(
  db: Database,
  tx: Executor,
  events: readonly SaleEvent[],
  by: ActReason,
): Promise<string[]> {
  const copies = await tx.query<{ key: string | null }>({
    text: `select ${db.schema}copy_event(key, $2)::text as key from unnest($1::bigint[]) key`,
    values: [
      events.flatMap(({ key, hasHandler, isShared }) => (hasHandler && isShared ? key : [])),
      withoutHandler,
    ],
  })
  const own = events.filter(({ hasHandler, order }) => !hasHandler && order !== null)
  return [...copies.flatMap(({ key }) => key ?? []), ...(await requeueEvents(db, tx, own, by))]
}

/** Their dismissed problems reopen, so that the decision closes them, or else another failure is seen. */
export async function requeueEvents(
  db: Database,
  tx: Executor,
  events: readonly SaleEvent[],
  by: ActReason,
): Promise<string[]> {
  const keys = events.map(({ key }) => key)
  if (keys.length === 0) return []
  for (const from of ['dead', 'delayed', 'deferred'] as const)
    await moveToReady(db, tx, from, keys, by)
  await tx.query({
    text: `${reopenSql(db.schema)} where event_key = any ($1::bigint[]) and kind = 'dead_event' and state = 'dismissed'`,
    values: [keys],
  })
  return keys
}

/**
 * Makes each event dead with a settled problem, which every release since 0.11.0 leaves alone. It waits for a worker
 * that has the event. Returns those that could not be stopped.
 */
export async function settleEvents(
  ctx: EventContext,
  tx: Executor,
  events: readonly SaleEvent[],
  answer: SettledBy,
  by: ActReason,
): Promise<SaleEvent[]> {
  const s = ctx.db.schema
  const escaped: SaleEvent[] = []
  // An answer is also noted on an event that a dismissal has settled, so that no reminder releases it.
  const due = events.filter((each) => needsAnswer(each, answer) || each.settledBy === null)
  for (const event of due) {
    if (!(await makeDead(ctx, tx, event.key, by))) {
      escaped.push(event)
      continue
    }
    // A dismissal or the owner's word outlasts a refund that fails, so a later answer does not replace it.
    const isKept = event.isSettled && !event.settledBy?.startsWith('refund:')
    const details = JSON.stringify({
      from: 'open',
      until: settledUntil(),
      answer: isKept ? event.settledBy : answer,
      // Otherwise a won dispute would reopen the problem of a dismissal, although its buyer has been served since.
      served: isKept && !answer.startsWith('refund:') ? answer : undefined,
    })
    await tx.query({
      text: `with settled as (${dismissSql(s)},
            order_id = coalesce(order_id, $5) where event_key = $1::bigint and kind = 'dead_event' returning finding_id)
        ${insertActions(s)} select 'findings dismiss', 'finding:' || finding_id, $2, $3, $4::text::jsonb from settled`,
      values: [event.key, by.reason, by.actor, details, event.order],
    })
  }
  return escaped
}

/** Makes the event dead with a problem. It waits for a worker that has the event, and is false if that has finished it. */
export async function makeDead(
  ctx: EventContext,
  tx: Executor,
  key: string,
  by: ActReason,
): Promise<boolean> {
  const dead = await stop(ctx.db.schema, tx, key)
  if (dead === undefined) return false
  if (!dead.hasProblem) {
    const letters = (await readHeads(ctx, tx, [key])).map((head) => ({
      outcome: deadOutcome(head.event, head.decisionId, dead),
      attempts: dead.attempts,
    }))
    await ctx.ledger.apply(tx, deadBatch(letters, by.actor, ctx.ledger), [])
  }
  return true
}

/** The owner's word about a handler's work replaces a settlement by a refund, because that ends if the refund fails. */
export function needsAnswer({ isSettled, settledBy }: SaleEvent, answer: SettledBy): boolean {
  const replaced = answer === 'sale' ? 'refund:event:' : 'refund:'
  return !isSettled || (!answer.startsWith('refund:') && settledBy?.startsWith(replaced) === true)
}

interface Stopped {
  readonly reason: string
  readonly attempts: number
  readonly hasProblem: boolean
}

/** A statement misses an event that moves between two of these tables meanwhile, so it is repeated while the event is in one. */
async function stop(s: string, tx: Executor, key: string): Promise<Stopped | undefined> {
  const failure = 'order_id, workflow, hook, amount, currency, error_code'
  const common = 'event_key, received_on, attempts'
  const unfailed = `${common}, 'its work was done by hand', 'redelivery', now(), null::text, null::text, null::text, null::bigint, null::text, null::text`
  for (;;) {
    const [stopped] = await tx.query<Stopped>({
      text: `with dead as (delete from ${s}inbox_dead where event_key = $1::bigint returning ${common}, reason, rearmed_by, died_at, ${failure}),
          retried as (delete from ${s}inbox_delayed where event_key = $1::bigint returning ${common}, last_error, 'redelivery', now(), ${failure}),
          ready as (delete from ${s}inbox_ready where event_key = $1::bigint returning ${unfailed}),
          fetching as (delete from ${s}inbox_gathers where event_key = $1::bigint and waiting returning ${unfailed})
        insert into ${s}inbox_dead (${common}, reason, rearmed_by, died_at, ${failure})
        select * from (table dead union all table retried union all table ready union all table fetching) x
        where not exists (select from ${s}ledger_decisions d where d.event_key = x.event_key and d.final)
        returning reason, attempts, exists (select from ${s}findings f
          where f.event_key = $1::bigint and f.kind = 'dead_event' and f.state <> 'closed') as "hasProblem"`,
      values: [key],
    })
    if (stopped !== undefined) return stopped
    const moved = await tx.query({
      text: `select from (select event_key from ${s}inbox_dead union all select event_key from ${s}inbox_delayed
        union all select event_key from ${s}inbox_ready union all select event_key from ${s}inbox_gathers where waiting) x where event_key = $1::bigint`,
      values: [key],
    })
    if (moved.length === 0) return undefined
  }
}
