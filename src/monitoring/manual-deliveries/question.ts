/** What the console and a terminal ask an owner who has served a sale by hand, and what they show with that question. */
import { readAnsweredSale } from '../../billing/calls/answered-sale.ts'
import { orderScope, type HandDelivery } from '../../engine/ledger/hand-deliveries.ts'
import type { Database } from '../../base/postgres/executor.ts'
import type { AnswerParts } from './answer-parts.ts'
import { ordersOf } from './ledger.ts'
import { eventsOfSales, needsAnswer, type SaleEvent } from './sale-events.ts'
import { eventsNaming, fetchIds } from './trace.ts'
import { findDelivery } from './find-delivery.ts'
import { readContext } from './handler-answers.ts'
import { unsentCalls, type UnsentCall } from './unsent-calls.ts'

export interface DeliveryQuestion {
  /** What would deliver the sale. */
  readonly feature: 'orders' | 'billing' | 'handlers'
  /** Why the sale cannot be marked as delivered. */
  readonly refusal: string | null
  /** Of a refused sale, the calls that may still serve its buyer. */
  readonly unsent_calls: readonly UnsentCall[]
  /** Whether nothing knows the id, so that an answer needs `unknown`. */
  readonly unknown: boolean
  /** Whether billing has granted every line already. */
  readonly granted: boolean
  /** The types of its events whose handler has not run, and is not stopped. */
  readonly handlers: readonly string[]
  /** What billing would still give for it, with its later months. Null if that is not known. */
  readonly gives: readonly string[] | null
  /** The credits whose number "Give the rest" needs. */
  readonly credits: readonly string[]
  /** The buyer's manual grants since the payment. Null if the buyer is not known. */
  readonly manual_grants: readonly string[] | null
  /** Whether the provider shows a full refund. */
  readonly refunded: boolean
}

/** @throws HookledgerError HKL_NOT_FOUND or HKL_TAKINGS_INVALID */
export async function askAbout(parts: AnswerParts, id: string): Promise<DeliveryQuestion> {
  const {
    deliveries,
    refusal = null,
    isUnknown = false,
  } = await findDelivery(parts.config, parts.database(), id)
  const events = await eventsOfSales(parts.config, readContext(parts), deliveries)
  const feature = await featureOf(parts, deliveries, events)
  const due = events.filter((each) => each.hasHandler && needsAnswer(each, 'handler'))
  const billed = feature === 'billing' ? await readAnsweredSale(parts, deliveries, true) : undefined
  return {
    feature,
    refusal,
    unsent_calls:
      refusal === null ? [] : await unsentCalls(parts.config, parts.database(), deliveries),
    unknown: isUnknown,
    granted: billed?.isGranted ?? false,
    handlers: [...new Set(due.map(({ type }) => type))],
    gives: billed?.gives ? [...billed.gives] : null,
    credits: [...(billed?.credits ?? [])],
    manual_grants: billed?.manualGrants ? [...billed.manualGrants] : null,
    refunded: billed?.isRefunded ?? (await refundedPayments(parts, deliveries)).length > 0,
  }
}

/** A sale that neither has taken yet counts as billing's, because only that answer has consequences to explain. */
export async function featureOf(
  parts: AnswerParts,
  deliveries: readonly HandDelivery[],
  events: readonly SaleEvent[],
): Promise<DeliveryQuestion['feature']> {
  const { sources, orders, billing } = parts.config
  const db = parts.database()
  const names = [...sources.values()].flatMap(({ name, source }) =>
    deliveries.some(({ scope }) => scope === source.provider) ? name : [],
  )
  const isOfOrders =
    deliveries.every(({ scope }) => scope === orderScope) ||
    events.some(({ order }) => order !== null && !order.includes(':sale:')) ||
    (await ordersOf(db.schema, db, deliveries)).length > 0
  if (!isOfOrders && names.some((name) => billing?.catalogue.byId.has(name))) return 'billing'
  return isOfOrders || names.some((name) => orders?.sources.has(name)) ? 'orders' : 'handlers'
}

/** The payments of a sale of `orders`, if its provider shows that all of them were refunded in full. Otherwise none. */
export async function refundedPayments(
  parts: AnswerParts,
  deliveries: readonly HandDelivery[],
): Promise<string[]> {
  const { config } = parts
  const named = new Map<string, HandDelivery>()
  for (const each of deliveries) {
    if (each.scope !== orderScope) named.set(each.sale, each)
    else {
      for (const paid of await recordedPayments(parts.database(), each.sale))
        named.set(paid.sale, { ...paid, objects: [] })
      // A payment whose event fails is known only from that event.
      for (const {
        provider,
        ids: [sale],
        isUnfinished,
      } of await eventsNaming(config, parts.database(), each))
        if (isUnfinished && sale !== undefined)
          named.set(sale, { scope: provider, sale, objects: [] })
    }
  }
  const fetched = await Promise.all([...named.values()].map((each) => fetchIds(config, each)))
  return fetched.every((each) => each?.isRefunded)
    ? [...new Set(fetched.flatMap((each) => each?.ids[0] ?? []))]
    : []
}

function recordedPayments(
  db: Database,
  order: string,
): Promise<Pick<HandDelivery, 'scope' | 'sale'>[]> {
  return db.query({
    text: `select n.provider as scope, p.payment_id as sale
      from ${db.schema}ledger_payments p join ${db.schema}sources n using (source_id) where p.order_id = $1`,
    values: [order],
  })
}
