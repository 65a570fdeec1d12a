/**
 * The reading side of the API: which objects can be retrieved and listed, and by which filters.
 */
import type Stripe from 'stripe'
import { invalidRequest, missing } from './api-error.ts'
import { hasEnded } from '../subscriptions/billing-verbs.ts'
import { isLate, sessionFilter } from './late-objects.ts'
import { page, pageParameters, type ListLag, type ListSource, type Page } from './list-pages.ts'
import type { ObjectKind, ObjectKinds } from '../state/object-kinds.ts'
import { eventRetentionMs, type ObjectState, type StoredRecord } from '../state/object-state.ts'
import type { Form } from './parameter-readers.ts'
import type { ProviderLog } from '../state/provider-log.ts'

/** A kind of object that the API serves. */
interface Collection<K extends ObjectKind> {
  kind: K
  /** Each is a filter by the id or text in that field. */
  fields: readonly string[]
  /** The names of the other filters, beside those that every list knows. */
  filters?: readonly string[]
  /** From the parameters to the test that an object of the list passes. */
  filter?(parameters: Form, view: ReadView): (object: ObjectKinds[K]) => boolean
}

/** What reading needs to know. */
export interface ReadView {
  state: ObjectState
  account: string
  log: ProviderLog
  lag: () => ListLag
  /** The API version that fetched events report, if it differs from that of deliveries. */
  eventVersion: string | undefined
}

const collections = new Map<string, Collection<ObjectKind>>()

/** Serves a kind. */
function serve<K extends ObjectKind>(
  path: string,
  kind: K,
  fields: readonly (keyof ObjectKinds[K] & string)[] = [],
  more?: Pick<Collection<K>, 'filters' | 'filter'>,
): void {
  collections.set(path, { kind, fields, ...more } as unknown as Collection<ObjectKind>)
}

serve('/v1/payment_intents', 'payment_intent', ['customer'])
serve('/v1/charges', 'charge', ['customer', 'payment_intent'])
serve('/v1/refunds', 'refund', ['charge', 'payment_intent'])
serve('/v1/disputes', 'dispute', ['charge', 'payment_intent'])
serve('/v1/credit_notes', 'credit_note', ['customer', 'invoice'])
serve('/v1/customers', 'customer', ['email', 'test_clock'])
serve('/v1/coupons', 'coupon')
serve('/v1/payment_methods', 'payment_method', ['customer', 'type'])
serve('/v1/subscription_schedules', 'subscription_schedule', ['customer'])
serve('/v1/billing/meters', 'billing.meter', ['status'])
serve('/v1/test_helpers/test_clocks', 'test_helpers.test_clock')
serve('/v1/payment_links', 'payment_link', ['active'])
serve('/v1/setup_intents', 'setup_intent', ['customer', 'payment_method'])
serve('/v1/products', 'product', ['active'])

serve('/v1/promotion_codes', 'promotion_code', [], {
  filters: ['active', 'code'],
  filter: (parameters) => {
    const wanted = parameters.text('code')?.toLowerCase()
    const isActive = parameters.flag('active') ?? true
    return ({ code }) => isActive && (wanted === undefined || code.toLowerCase() === wanted)
  },
})

serve('/v1/product_catalog/trial_offers', 'product_catalog.trial_offer', [], {
  filters: ['prices'],
  filter: (parameters) => {
    const prices = parameters.textList('prices')
    return ({ price }) => prices?.some((id) => id === price) ?? true
  },
})

const ofSession = ['customer', 'payment_link', 'status', 'subscription'] as const
serve('/v1/checkout/sessions', 'checkout.session', ofSession, {
  filters: ['customer_details', 'payment_intent'],
  filter: (parameters, view) => {
    const email = parameters.nested('customer_details').text('email')
    const has = sessionFilter(view, parameters)
    return (session) =>
      has(session) && (email === undefined || session.customer_details?.email === email)
  },
})

serve('/v1/prices', 'price', ['active', 'currency', 'product', 'type'], {
  filters: ['lookup_keys'],
  filter: (parameters) => {
    const keys = parameters.textList('lookup_keys')
    if (keys && keys.length > 10)
      throw invalidRequest('You may give up to 10 lookup keys.', { param: 'lookup_keys' })
    return ({ active, lookup_key: key }) =>
      (active || parameters.has('active')) && (keys === undefined || keys.includes(key ?? ''))
  },
})

serve('/v1/subscriptions', 'subscription', ['customer'], {
  filters: ['price', 'status'],
  filter: (parameters) => {
    const price = parameters.text('price')
    const status = parameters.text('status')
    return (subscription) =>
      (price === undefined || subscription.items.data.some((item) => item.price.id === price)) &&
      hasStatus(subscription, status)
  },
})

serve('/v1/invoices', 'invoice', ['collection_method', 'customer', 'status'], {
  filters: ['subscription'],
  filter: (parameters) => {
    const id = parameters.text('subscription')
    return ({ parent }) => id === undefined || parent?.subscription_details?.subscription === id
  },
})

serve('/v1/invoice_payments', 'invoice_payment', ['invoice', 'status'], {
  filters: ['payment'],
  filter: (parameters) => {
    const intent = parameters.nested('payment').text('payment_intent')
    return ({ payment }) => intent === undefined || payment.payment_intent === intent
  },
})

serve('/v1/events', 'event', [], {
  filters: ['delivery_success', 'type', 'types'],
  filter: (parameters, view) => {
    const types = parameters.textList('types')
    const pattern = parameters.text('type')
    if (types && pattern !== undefined)
      throw invalidRequest('You may not use both type and types.', { param: 'types' })
    if (types && types.length > 20)
      throw invalidRequest('You may give up to 20 types.', { param: 'types' })
    const delivered = parameters.flag('delivery_success')
    return (event) =>
      (types === undefined || types.includes(event.type)) &&
      (pattern === undefined || matchesType(event.type, pattern)) &&
      (delivered === undefined || view.log.isAcknowledged(event.id) === delivered)
  },
})

/** The object of a path such as `/v1/refunds/re_1`, or undefined when the path is none of these. */
export function retrieve(view: ReadView, path: string, parameters: Form): object | undefined {
  const slash = path.lastIndexOf('/')
  const collection = collections.get(path.slice(0, slash))
  if (!collection) return undefined
  parameters.allowOnly([])
  const id = decodeURIComponent(path.slice(slash + 1))
  const record = view.state.record(view.account, id)
  if (record?.object.object !== collection.kind || isForgotten(view, record))
    throw missing(collection.kind, id, 'id')
  return present(view, record.object)
}

/** A page of a path such as `/v1/refunds`, or undefined when the path is none of these. */
export function listPage(view: ReadView, path: string, parameters: Form): Page<object> | undefined {
  const collection = collections.get(path)
  if (!collection) return undefined
  const { kind, fields, filters = [] } = collection
  parameters.allowOnly([...pageParameters, ...fields, ...filters])
  const nowMs = view.state.clock()
  const lag = view.lag()
  // A list has a test clock's objects only if it names their owner.
  const isNarrow = ['customer', 'subscription', 'test_clock'].some((name) => parameters.has(name))
  const wanted = fields.filter((field) => parameters.text(field) !== undefined)
  const matches = collection.filter?.(parameters, view) ?? (() => true)
  const source: ListSource<StoredRecord> = {
    url: path,
    kind,
    records: view.state.records(view.account, kind),
    positionOf: (id) => view.state.position(view.account, kind, id),
    shows: (record) =>
      record.createdMs + (typeof lag === 'number' ? lag : lag(record.object)) <= nowMs &&
      !isForgotten(view, record) &&
      !isLate(view, record, 'list'),
    matches: (object) =>
      (isNarrow || !('test_clock' in object && object.test_clock)) &&
      wanted.every((field) => String(Reflect.get(object, field)) === parameters.text(field)) &&
      matches(object),
  }
  const found = page(source, parameters)
  return { ...found, data: found.data.map((object) => present(view, object)) }
}

/** The first object ever made of a list's kind, whatever the list was asked for. */
export function oldestOf(view: ReadView, path: string): object | undefined {
  const kind = collections.get(path)?.kind
  return kind === undefined ? undefined : view.state.records(view.account, kind)[0]?.object
}

/** Events are kept for 30 days only. */
function isForgotten(view: ReadView, record: StoredRecord): boolean {
  const isEvent = record.object.object === 'event'
  return isEvent && view.state.clock() - record.createdMs >= eventRetentionMs
}

/** What is true only at the moment of the answer: whether an event still waits to be delivered. */
function present(view: ReadView, object: object): object {
  const event = object as Stripe.Event
  if (event.object !== 'event') return object
  return {
    ...event,
    api_version: view.eventVersion ?? event.api_version,
    pending_webhooks: view.log.isAcknowledged(event.id) ? 0 : 1,
  }
}

function hasStatus(subscription: Stripe.Subscription, status: string | undefined): boolean {
  if (status === 'all') return true
  if (status === 'ended') return hasEnded(subscription)
  return status === undefined ? subscription.status !== 'canceled' : subscription.status === status
}

/** `charge.*` means every type of the group. */
function matchesType(type: string, pattern: string): boolean {
  return pattern.endsWith('*') ? type.startsWith(pattern.slice(0, -1)) : type === pattern
}
