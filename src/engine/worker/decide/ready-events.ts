/**
 * Finds an order's other queued (*ready*) events, for the few decisions that must look ahead. For example, a
 * payment should not be fulfilled if its refund is right behind it in the queue.
 *
 * An event is stored without its order, so no query can find them. This file parses the oldest ready events
 * instead, and notes their *mentions*: the order id and the provider's ids in each body. Only the events that
 * share a mention with the batch are routed to their orders. A *claim* is an event together with its order.
 */
import type { Database, Executor } from '../../../base/postgres/executor.ts'
import type { InboxEvent } from '../../workflow/events/event.ts'
import { namesOf, routeByNames } from '../../workflow/route/plan-batch.ts'
import { usesFetch, resolveEvent, type Claim } from '../../workflow/route/resolve-event.ts'
import { eventOf, identifyRow } from '../shared/stored-events.ts'
import type { EventReading, SourceColumns, StoredEvent } from '../shared/stored-events.ts'
import { routeEvents, type DecideContext } from './route-and-fold.ts'

interface ReadyContext extends DecideContext {
  readonly db: Database
  readonly reading: EventReading
}

/** How many ready events are considered, and how many of their bodies are in memory at once. */
const lookAhead = 500
const bodiesAtOnce = 25

/**
 * The mentions of the ready events, by event key. Without this cache, each event of a backlog would parse all the
 * others. Every Hookledger instance has its own `EventReading`, and so its own cache.
 */
const cachedMentions = new WeakMap<EventReading, ReadonlyMap<string, readonly string[]>>()

/** The ready events that belong to the orders of `claims` and need no fetch, without `claims` themselves. */
export async function otherReadyEvents(
  ctx: ReadyContext,
  tx: Executor,
  claims: readonly Claim[],
): Promise<Claim[]> {
  const toRoute = claims.map(({ event }) => event)
  const orderIds = new Set(claims.map(({ orderId }) => orderId))
  const ownMentions = new Set([...orderIds, ...toRoute.flatMap((event) => mentionsIn(ctx, event))])

  // 1. List the oldest ready events. $1: the keys of the claims' own events.
  const oldest = await tx.query<{ key: string }>({
    text: `select event_key::text as key
      from ${ctx.db.schema}inbox_ready
      where event_key <> all ($1::bigint[])
      order by event_key
      limit ${lookAhead}`,
    values: [toRoute.map(({ key }) => String(key))],
  })

  // 2. Parse each one, unless the cache shows that it is unrelated. The new cache drops those that are no longer ready.
  const cached = cachedMentions.get(ctx.reading)
  const mentionsByKey = new Map(oldest.map(({ key }) => [key, cached?.get(key) ?? []]))
  const isRelated = (key: string): boolean =>
    mentionsByKey.get(key)?.some((mention) => ownMentions.has(mention)) === true
  const isCached = (key: string): boolean => cached?.has(key) === true
  const keysToRead = [...mentionsByKey.keys()].filter((key) => !isCached(key) || isRelated(key))
  for await (const event of readEvents(ctx, tx, keysToRead)) {
    mentionsByKey.set(String(event.key), mentionsIn(ctx, event))
    if (isRelated(String(event.key))) toRoute.push(event)
  }
  cachedMentions.set(ctx.reading, mentionsByKey)
  const hasRelatedEvents = toRoute.length > claims.length
  if (!hasRelatedEvents) return []

  // 3. Route the related ones. The claims' own events come first, because a refund may find its order only
  //    through the payment among them.
  const [{ resolved }] = await routeEvents(ctx, tx, [toRoute])
  return resolved
    .slice(claims.length)
    .filter((each) => each.kind === 'claim')
    .filter((claim) => orderIds.has(claim.orderId) && !usesFetch(claim))
}

/** The order id and the provider's ids (*names*) that an event gives by itself, without a query. */
function mentionsIn({ registry, environment }: ReadyContext, event: InboxEvent): string[] {
  const resolved = [resolveEvent(event, { registry, environment, mayIgnore: true })]
  const [withoutNames] = routeByNames(resolved, new Map()).resolved
  const names = namesOf(resolved).map(({ value }) => value)
  return withoutNames?.kind === 'claim' ? [withoutNames.orderId, ...names] : names
}

type EventRow = StoredEvent & SourceColumns & { readonly key: string; readonly body: Uint8Array }

/** Reads and parses these events, a few at a time. One that has been finished meanwhile is left out. */
async function* readEvents(
  { db: { schema }, reading }: ReadyContext,
  tx: Executor,
  keys: readonly string[],
): AsyncGenerator<InboxEvent> {
  for (let from = 0; from < keys.length; from += bodiesAtOnce) {
    // $1: the keys of the events. `offset 0` makes the planner look each one up by its key.
    const rows = await tx.query<EventRow>({
      text: `select payload.event_key::text as key, payload.body, details.*
        from ${schema}claimed_payloads($1::bigint[]) payload
        cross join lateral (
          select source_id, event_id, event_type, via, provider, provider_account, environment,
            floor(extract(epoch from received_at) * 1000)::text as received_ms,
            floor(extract(epoch from occurred_at) * 1000)::text as occurred_ms
          from ${schema}inbox_events stored
          join ${schema}sources using (source_id)
          where stored.event_key = payload.event_key
          offset 0
        ) details
        where payload.body is not null
        order by payload.event_key`,
      values: [keys.slice(from, from + bodiesAtOnce)],
    })
    for (const row of rows) {
      const source = identifyRow(reading.sources, row)
      yield eventOf(BigInt(row.key), row, source, reading.parse(row.body, row.via, row.provider))
    }
  }
}
