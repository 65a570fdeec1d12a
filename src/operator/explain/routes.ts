/** Search, and the page of one order, event, operation or finding. */
import { z } from 'zod'
import { HookledgerError } from '../../base/core/errors.ts'
import { unservedSale } from '../../monitoring/manual-deliveries/unserved.ts'
import { requireEvent, unknownEvent } from '../events/event-named.ts'
import { findingView, requireFinding } from '../findings/findings.ts'
import { describeOrders, maySeeItems } from '../orders/bought.ts'
import { handDeliveryView, readHandDelivery } from '../orders/hand-delivery.ts'
import { purchaseView, readPurchases } from '../orders/purchases.ts'
import { causedBy, causedEvent } from '../outbox/operations.ts'
import { describeOperation } from '../outbox/story.ts'
import { operationDetail } from '../outbox/views.ts'
import { flag, text } from '../shared/columns.ts'
import { configuredWorkflow, sequencedOf } from '../shared/config.ts'
import { eventParams, findingParams, operationParams, orderParams } from '../shared/inputs.ts'
import { readRoute, type ApiRoute } from '../shared/route.ts'
import { appOrderView, readAppOrder } from './app-order.ts'
import { eventDetail, eventRecord } from './event-record.ts'
import { findOrder } from './find-order.ts'
import { presentWordsOf, withPresentTitles, withPresentWords } from '../findings/present-words.ts'
import { findingDetail, findingStory } from './finding-story.ts'
import { orderGraph, orderGraphView } from './order-path.ts'
import { readRecord, recordView } from './order-record.ts'
import {
  openThing,
  openThings,
  refusedChange,
  refusedChanges,
  stateReason,
  stateReasonView,
} from './order-why.ts'
import { invoicedOrders, orderHits, ordersByLabel, search, searchHit } from './search.ts'
import { timelineEntry } from './timeline-entry.ts'
import { timelineOf } from './timeline.ts'
import { invalidInput, notFound } from '../shared/errors.ts'
import { readSummary, summaryView } from '../orders/summary.ts'
import { whyNotResendable } from '../outbox/controls.ts'
import { describeUnserved, unservedSaleView } from '../unserved/sales.ts'
import { numberedOrders } from '../../orders/calls/numbered-orders.ts'

const orderAnswer = recordView.extend({
  order_id: text,
  summary: summaryView,
  /** Present for an order in the app's own table. */
  app_order: appOrderView.optional(),
  /** Present if it is a paid sale that is not served. */
  unserved: unservedSaleView.optional(),
  delivered_by_hand: handDeliveryView.optional(),
  why: stateReasonView.nullable(),
  refused: z.array(refusedChange),
  open: z.array(openThing),
  timeline: z.array(timelineEntry),
  operations: z.array(operationDetail),
})

const operationAnswer = z.strictObject({
  operation: operationDetail,
  can_resend: flag,
  /** Events that it caused at the provider. */
  caused: z.array(causedEvent),
  findings: z.array(findingView),
  timeline: z.array(timelineEntry),
})

export const explainRoutes: readonly ApiRoute[] = [
  readRoute({
    path: '/search',
    summary: 'Search by any id, name or invoice number.',
    shape: {
      query: z.strictObject({ q: z.string().trim().min(1).max(512) }),
      answer: z.strictObject({
        items: z.array(searchHit.extend({ payment: purchaseView.shape.line.optional() })),
        /** Present while the customer index is catching up. */
        indexing: z.boolean().optional(),
      }),
    },
    handle: async ({ db, parts, identity }, { query: { q } }) => {
      if (q.includes('\u0000')) throw invalidInput('q: no id contains NUL')
      const found = await search(db, q)
      const { orders } = parts.config
      const row = (id: string, where: string) => ({ kind: 'order' as const, id, title: id, where })
      const isRow = found.items.length === 0 && (await readAppOrder(db, orders, q)) !== undefined
      const items = isRow ? [row(q, orders?.options.creates ? 'order' : 'your table')] : found.items
      // One order's number can be another's id.
      const numbered = (await numberedOrders(db, orders, q))
        .filter((id) => !items.some((hit) => hit.kind === 'order' && hit.id === id))
        .map((id) => row(id, `your table · by number ${q}`))
      const hits = [...items, ...numbered]
      if (hits.length === 0 && maySeeItems(identity)) hits.push(...(await ordersByLabel(db, q)))
      // An invoice number that has only digits can also be an id.
      if (maySeeItems(identity) && (hits.length === 0 || /^\d+$/.test(q))) {
        const invoiced = await invoicedOrders(db, q)
        hits.push(
          ...(await orderHits(
            db,
            invoiced.filter((id) => !hits.some((hit) => hit.id === id)),
          )),
        )
      }
      const ids = hits.flatMap(({ kind, id }) => (kind === 'order' ? id : []))
      const purchaseOf = await readPurchases(db, orders, ids, identity)
      const bought = await describeOrders(db, orders, ids, identity, true)
      const described = hits.map((hit) => {
        if (hit.kind !== 'order') return hit
        const { product, email } = bought.get(hit.id) ?? {}
        const where = [hit.where, product, email].filter(Boolean).join(' · ')
        return { ...hit, where, payment: purchaseOf(hit.id).line }
      })
      return { ...found, items: described }
    },
  }),
  readRoute({
    path: '/orders/{order_id}',
    summary: 'Get an order with its timeline and ledger rows.',
    shape: { params: orderParams, answer: orderAnswer },
    handle: async ({ db, parts, identity }, { params: { order_id: id } }) => {
      const found = await findOrder(db, id)
      const own = await readAppOrder(db, parts.config.orders, id, identity)
      const sale = await unservedSale(db, id)
      const [unserved] = await describeUnserved(
        db,
        parts.config.orders,
        sale ? [sale] : [],
        identity,
      )
      if (found === null && own === undefined && !unserved) throw notFound(unknownOrder)
      const stored = await readRecord(db, id, found ?? [], [], sequencedOf(parts))
      const findings = await withPresentTitles(db, parts.config, stored.findings)
      const record = { ...stored, findings }
      const byHand = await readHandDelivery(db, id)
      return {
        order_id: id,
        summary: await readSummary({ db, parts, identity }, id, record, own),
        ...(own && { app_order: own }),
        ...(unserved && { unserved }),
        ...(byHand && { delivered_by_hand: byHand }),
        why: stateReason(record),
        refused: refusedChanges(record),
        open: openThings(record),
        timeline: timelineOf(record),
        ...record,
        operations: record.operations.map(describeOperation),
      }
    },
  }),
  readRoute({
    path: '/orders/{order_id}/graph',
    summary: "Get an order's path through its workflow's states.",
    shape: { params: orderParams, answer: orderGraphView },
    handle: async ({ db, parts }, { params: { order_id: id } }) => {
      const graph = await orderGraph(db, id, (name) => configuredWorkflow(parts, name))
      if (graph === null) throw notFound(unknownOrder)
      return graph
    },
  }),
  readRoute({
    path: '/events/{source}/{event_id}',
    summary: 'Get an event, without its body.',
    shape: { params: eventParams, answer: eventDetail },
    handle: async ({ db, parts }, { params }) => {
      const { event_key: key } = await requireEvent(db, params)
      const found = await eventRecord(db, key, sequencedOf(parts), presentWordsOf(db, parts.config))
      if (found === null) throw unknownEvent()
      return found
    },
  }),
  readRoute({
    path: '/operations/{operation_id}',
    summary: 'Get an operation, without its request and responses.',
    shape: { params: operationParams, answer: operationAnswer },
    handle: async ({ db, parts }, { params: { operation_id: id } }) => {
      const record = await readRecord(db, null, [], [id], sequencedOf(parts))
      const operation = record.operations.find((each) => each.operation_id === id.toLowerCase())
      if (operation === undefined)
        throw new HookledgerError(
          'HKL_OUTBOX_OPERATION_UNKNOWN',
          'there is no operation with this id: check the list',
        )
      const destinations = await parts.destinations()
      return {
        operation: describeOperation(operation),
        can_resend:
          operation.state === 'sent' &&
          operation.has_request &&
          destinations.has(operation.destination) &&
          whyNotResendable(destinations, operation.destination) === undefined,
        caused: await causedBy(db, operation),
        findings: record.findings,
        timeline: timelineOf(record),
      }
    },
  }),
  readRoute({
    path: '/findings/{finding_id}',
    summary: 'Get a finding and its available actions.',
    shape: { params: findingParams, answer: findingDetail },
    handle: async ({ db, parts }, { params }) => {
      const finding = await requireFinding(db, params.finding_id)
      return findingStory(db, await withPresentWords(db, presentWordsOf(db, parts.config), finding))
    },
  }),
]

const unknownOrder =
  'no order has this id, and no event named it: search for its payment or customer'
