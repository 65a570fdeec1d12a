/**
 * Usage on Polar. A metered price belongs to its plan's product, so that product's id stands for
 * it.
 *
 * An order of a cycle bills all units that no order has yet, each at the price of its time, also
 * after a change of product or a pause. So does the order that follows a merchant's revocation of
 * an active subscription.
 */
import * as z from 'zod'
import type {
  BillingUsage,
  InvoicedUsage,
  ProviderMeter,
} from '../../billing/rules/usage/adapter.ts'
import { fieldOf } from '../shared/source/define-source.ts'
import { actionFailure } from '../shared/seller/action-failure.ts'
import { allPages, type Json } from '../shared/seller/newest-first.ts'
import { orMissing, path, type Query, type RestApi } from '../shared/seller/rest-api.ts'
import { id, intervalUnit, optional, read, time } from '../shared/seller/translate.ts'
import { ordersOf, pages } from './lists.ts'
import { intervalIn, price } from './prices.ts'

const prices = z.array(z.object({ id: optional(id), meter_id: optional(id) }))
const product = z.object({ id, prices })
const rated = z.object({ prices: z.array(price), benefits: optional(z.array(z.unknown())) })
const subscription = z.object({
  status: optional(z.string()),
  customer_id: id,
  product_id: id,
  prices: optional(prices),
  recurring_interval: intervalUnit,
  recurring_interval_count: optional(z.int()),
  current_period_start: time,
  current_period_end: optional(time),
  current_meter_period_start: optional(time),
  current_meter_period_end: optional(time),
})
const meter = z.object({
  id,
  name: z.string(),
  filter: z.unknown(),
  aggregation: z.object({ func: z.string(), property: optional(z.string()) }),
})
const events = z.array(z.object({ timestamp: time, metadata: z.unknown() }))
const item = z.object({
  label: optional(z.string()),
  proration: optional(z.boolean()),
  product_price_id: optional(id),
  start_timestamp: optional(time),
  end_timestamp: optional(time),
})
const order = z.object({
  id,
  status: z.string(),
  billing_reason: z.string(),
  created_at: time,
  customer_id: id,
  product_id: optional(id),
  subscription: optional(z.object({ ended_at: optional(time) })),
  items: z.array(item),
})
type Order = z.infer<typeof order>

/** The event that a meter counts, and the key in its metadata that the meter adds up. */
type Counted = {
  readonly event: string
  readonly property: string
  /** The labels of its items start with it. */
  readonly name: string
  readonly hasSiblings?: boolean
}

/** Hourly batches fill 8 pages a month. Far more events are another sender's, which a part of them already shows. */
const mostEvents = 5000

/** The event name of a filter that tests nothing else. Polar's dashboard nests its clauses. */
function eventOf(filter: unknown): string | undefined {
  const { clauses, property, operator, value } = (filter ?? {}) as Json
  if (Array.isArray(clauses)) return clauses.length === 1 ? eventOf(clauses[0]) : undefined
  return property === 'name' && operator === 'eq' && typeof value === 'string' ? value : undefined
}

function meterOf(found: z.infer<typeof meter>): ProviderMeter<Counted> {
  const { func, property = '' } = found.aggregation
  const event = eventOf(found.filter)
  const named = `Polar's meter "${found.name}"`
  // Polar reads `name` and `timestamp` from the event itself, and takes no nested metadata.
  const problem =
    func !== 'sum' || /^(name|timestamp)$|\./.test(property)
      ? `${named} does not add up a metadata property, so it would miscount a batch of units: use a meter with the aggregation sum`
      : event === undefined
        ? `${named} filters by more than an event's name, so it may not count what is sent: use a meter whose only filter is "name equals"`
        : undefined
  return { id: found.id, problem, raw: { event: event ?? '', property, name: found.name } }
}

/** Only an item's label has its units, as in `Events — (1,200 consumed units - 500 credited units) × $0.01`. */
export function unitsOf(label: string = ''): number | undefined {
  const [, units] = /— \(([\d,.]+) consumed units\b/.exec(label) ?? []
  return units === undefined ? undefined : Number(units.replaceAll(',', ''))
}

/** The units that a benefit or an event credits to a meter. */
function creditTo(meter: string | undefined, fields: unknown): number {
  const isOwn = meter === undefined || fieldOf(fields, 'meter_id') === meter
  return isOwn ? Math.max(0, Number(fieldOf(fields, 'units')) || 0) : 0
}

async function listEvents(
  api: RestApi,
  filter: Query,
  isLast: (event: Json) => boolean,
): Promise<z.infer<typeof events>> {
  return read(events, await allPages(api, pages('event', filter), undefined, isLast))
}

/** The start of the period that the order renews, or the subscription's end. A meter cycle's order states neither. */
function cutoffOf({ items, subscription, created_at }: Order): string | undefined {
  const renewed = items.find((each) => !each.proration && (each.end_timestamp ?? '') > created_at)
  const endedAt = subscription?.ended_at
  return renewed?.start_timestamp ?? (endedAt && endedAt <= created_at ? endedAt : undefined)
}

const statesCredits = ({ items }: Order): boolean =>
  items.some(({ label }) => label?.includes(' credited units'))

/** Only the order of a cycle bills usage. */
async function invoiced(
  api: RestApi,
  { subscription: subscription_id, since, meter, price }: Parameters<typeof polarUsage.invoiced>[1],
): Promise<InvoicedUsage[]> {
  const isOlder = (each: Json): boolean =>
    Date.parse(String(each['created_at'])) < Date.parse(since)
  const listed = await ordersOf(api, subscription_id, isOlder)
  const recent = read(z.array(order), listed).filter(
    (o) => o.created_at >= since && o.status !== 'draft' && o.billing_reason.endsWith('cycle'),
  )
  const customer_id = recent[0]?.customer_id
  if (customer_id === undefined) return []
  // After a change, an order also bills the prices of the earlier product.
  const products = read(z.array(product), await allPages(api, pages('product', {})))
  // Polar's older labels do not state the credited units, and have them deducted.
  const filter = { customer_id, source: 'system', name: 'meter.credited' }
  const credits = recent.every(statesCredits)
    ? []
    : await listEvents(api, filter, (each) => String(each['timestamp']) < since)
  return recent.flatMap((order, at) => {
    const { id: invoice, created_at: issuedAt, status, product_id, items } = order
    const previous = recent[at + 1]
    // An item without dates bills the time since the previous order, which may be before `since`.
    const from = previous
      ? (cutoffOf(previous) ?? previous.created_at)
      : new Date(Date.parse(since) - 1).toISOString()
    return items.map(({ product_price_id: sold, label = '', ...times }): InvoicedUsage => {
      const cutoff = times.end_timestamp === undefined ? cutoffOf(order) : undefined
      const { start_timestamp: start = from, end_timestamp: end = cutoff ?? issuedAt } = times
      const owner = products.find(({ prices }) => prices.some(({ id }) => id === sold))
      const listed = owner?.prices.find(({ id }) => id === sold)
      const quantity = unitsOf(label) ?? null
      const isNamed = meter !== undefined && label.startsWith(`${meter.raw.name} — `)
      const isAlone = meter?.raw.hasSiblings !== true
      const isOwn = listed
        ? listed.meter_id !== undefined && (isAlone || listed.meter_id === meter?.id)
        : quantity !== null && (isAlone || isNamed)
      // No product lists an archived price, and the order's product may have replaced its own.
      const former = isNamed ? price : undefined
      const credited = (statesCredits(order) ? [] : credits)
        .filter(({ timestamp }) => timestamp >= start && timestamp <= end)
        .reduce((sum, { metadata }) => sum + creditTo(meter?.id, metadata), 0)
      return {
        ...{ invoice, issuedAt, quantity, credited, period: { start, end } },
        isExact: cutoff !== undefined,
        price: (isOwn && (owner?.id ?? former ?? product_id)) || '',
        unpaid: status === 'void' ? 'void' : status === 'pending' ? 'open' : undefined,
        ...(isOwn && quantity === null && { unreadable: label }),
      }
    })
  })
}

/** Usage on every Polar source. */
export const polarUsage: BillingUsage<RestApi, Counted> = {
  permissions: ['events:read', 'events:write', 'meters:read'],
  // `external_id` stays unique in the organization.
  keyRetentionMs: 3650 * 86_400_000,
  // Half of the 500 requests a minute are left to everything else.
  ratePerSecond: 4,
  billsOnArrival: true,
  items(object) {
    const current = read(subscription, object)
    const { product_id: price, customer_id: customer } = current
    const periodStart = current.current_meter_period_start ?? current.current_period_start
    const periodEnd = current.current_meter_period_end ?? current.current_period_end
    // Polar bills nothing that is used after a trial has lapsed.
    const isMetered =
      current.status !== 'trial_ended' && current.prices?.some((each) => each.meter_id)
    if (!periodEnd || !isMetered) return { customer, items: [] }
    // A product's meters can have a shorter cycle of their own, whose length the subscription does not state.
    const interval = current.current_meter_period_end ? undefined : intervalIn(current)
    return { customer, items: [{ ids: [price], price, interval, periodStart, periodEnd }] }
  },
  async meter(api, id, name) {
    const sold = read(optional(product), await orMissing(api.get(path`/v1/products/${id}`)))
    const meters = []
    for (const each of new Set(sold?.prices.flatMap(({ meter_id }) => meter_id ?? [])))
      meters.push(read(meter, await api.get(path`/v1/meters/${each}`)))
    const [first, another] = meters.map(meterOf)
    if (first === undefined || another === undefined) return first ?? null
    const problem = `the Polar product has several meters, and none counts only events named "${name}": name the product's meter after one of their events`
    const named = meters.find(({ filter }) => eventOf(filter) === name)
    if (named === undefined) return { ...first, problem }
    const own = meterOf(named)
    return { ...own, raw: { ...own.raw, hasSiblings: true } }
  },
  async send(api, { raw }, { id, customer, amount, at }) {
    const metadata = { [raw.property]: amount }
    const event = { name: raw.event, customer_id: customer, external_id: id, timestamp: at }
    await api.post('/v1/events/ingest', { events: [{ ...event, metadata }] })
  },
  failureOf(error) {
    // Polar rejects a timestamp that is ahead of its own clock.
    const isEarly = String(fieldOf(error, 'reason')).endsWith('.timestamp')
    return isEarly ? 'retry' : actionFailure(error)
  },
  // A meter's quantities are rounded to hours or days, so its events are added up instead.
  async summary(api, { id: meter_id, raw }, { customer: customer_id, start, end }) {
    const start_timestamp = new Date(Date.parse(start) - 1000).toISOString()
    const filter = { customer_id, meter_id, source: 'user', start_timestamp, end_timestamp: end }
    let count = 0
    return (await listEvents(api, filter, () => ++count > mostEvents))
      .filter(({ timestamp }) => timestamp >= start && timestamp < end)
      .reduce((sum, each) => sum + (Number(fieldOf(each.metadata, raw.property)) || 0), 0)
  },
  invoiced,
  async rate(api, id, meter) {
    const sold = read(optional(rated), await orMissing(api.get(path`/v1/products/${id}`)))
    const metered = sold?.prices.find((each) => each.meter === meter.id)
    if (metered?.currency === undefined) return undefined
    const included = (sold?.benefits ?? []).reduce<number>(
      (sum, each) => sum + creditTo(meter.id, fieldOf(each, 'properties')),
      0,
    )
    return {
      currency: metered.currency,
      costOf: (units) => metered.costOf(Math.max(0, units - included)),
    }
  },
}
