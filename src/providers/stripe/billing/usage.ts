/** Usage on Stripe: meters, their events and summaries, and the quantities on invoices. */
import type Stripe from 'stripe'
import type { BillingUsage, InvoicedUsage } from '../../../billing/usage/adapter.ts'
import { idOf } from '../../../workflow/resolution.ts'
import { idIn, recordIn, timeOf, type Json } from '../records/json-fields.ts'
import { allOf, unlessMissing } from '../subscription/pages.ts'
import { termsOf, type LookedSubscription } from '../subscription/period.ts'
import { invoiceLines } from '../subscription/prices.ts'
import { stripeActions } from './actions.ts'
import { priceToSell } from './checkout.ts'
import { required, timeIn } from './fields.ts'
import { integerIn } from './line-amounts.ts'

const secondsOf = (time: string): number => Math.floor(Date.parse(time) / 1000)

/** The usage support of every Stripe source. */
export const stripeUsage: BillingUsage<Stripe, Stripe.Billing.Meter> = {
  permissions: ['Billing Meters (read)', 'Billing Meter Events (write)'],
  keyRetentionMs: 24 * 3_600_000,
  // Half of the limit for meter events in live mode.
  ratePerSecond: 500,
  items(current) {
    const subscription = current as LookedSubscription
    const terms = termsOf(subscription)
    const metered = terms.items.filter(({ isUsage }) => isUsage === true)
    return {
      customer: idOf(subscription.customer) ?? undefined,
      items: metered.map(({ ids, price, interval, item }) => ({
        ids,
        interval,
        price: required(price, 'price'),
        // Before 2025-03-31, only the subscription has a period.
        periodStart: required(timeOf(item.current_period_start) ?? terms.periodStart, 'period'),
        periodEnd: required(timeOf(item.current_period_end) ?? terms.periodEnd, 'period'),
      })),
    }
  },
  async meter(api, id) {
    const price = (await unlessMissing(api.prices.retrieve(id))) ?? (await priceToSell(api, id))
    if (!price.recurring?.meter) return null
    const raw = await api.billing.meters.retrieve(price.recurring.meter)
    const transformsQuantity = Boolean(price.transform_quantity)
    return { id: raw.id, raw, problem: problemOf(raw), transformsQuantity }
  },
  async send(api, { raw }, { id, customer, amount, at }) {
    await api.billing.meterEvents
      .create({
        event_name: raw.event_name,
        identifier: id,
        timestamp: secondsOf(at),
        payload: {
          [raw.customer_mapping.event_payload_key]: customer,
          [raw.value_settings.event_payload_key]: String(amount),
        },
      })
      .catch((error: Partial<Stripe.errors.StripeError>) => {
        const isRepeat =
          error.code === 'duplicate_meter_event' ||
          (error.statusCode === 400 && /already exists with identifier/.test(error.message ?? ''))
        if (!isRepeat) throw error
      })
  },
  failureOf: (error) => stripeActions.failureOf(error),
  async summary(api, meter, { customer, start, end }) {
    const { data } = await api.billing.meters.listEventSummaries(meter.id, {
      customer,
      start_time: secondsOf(start),
      end_time: secondsOf(end),
    })
    return data.reduce((sum, { aggregated_value: value }) => sum + value, 0)
  },
  async invoiced(api, { subscription, since }) {
    const invoices = await allOf({
      path: 'GET /v1/invoices',
      ask: (page) =>
        api.invoices.list({ ...page, subscription, created: { gte: secondsOf(since) } }),
    })
    const found: InvoicedUsage[] = []
    for (const invoice of invoices) {
      if (invoice['status'] === 'draft' || invoice['status'] === 'void') continue
      for (const line of await invoiceLines(api, invoice)) found.push(...usageOf(invoice, line))
    }
    return found
  },
}

function problemOf(meter: Stripe.Billing.Meter): string | undefined {
  const { formula } = meter.default_aggregation
  const name = `the meter "${meter.event_name}"`
  const fix = 'use a price whose meter sums raw events'
  if (meter.status !== 'active') return `${name} is not active: reactivate it`
  if (formula !== 'sum')
    return `${name} aggregates by ${formula}, so a batch would not add its units: ${fix}`
  if (meter.event_time_window)
    return `${name} is pre-aggregated by ${meter.event_time_window}, so a batch would replace earlier ones: ${fix}`
  return undefined
}

function usageOf(invoice: Json, line: Json): InvoicedUsage[] {
  const details = recordIn(recordIn(line, 'pricing') ?? {}, 'price_details') ?? line
  const price = idIn(details, 'price')
  const period = recordIn(line, 'period')
  if (price === null || period === null) return []
  const quantity = integerIn(line, 'quantity') ?? null
  // The invoice that starts a period lists its metered price in advance, without units.
  if (!quantity && Number(period['end']) > Number(invoice['created']) + 3600) return []
  const [start, end] = [timeIn(period, 'start'), timeIn(period, 'end')]
  return [{ invoice: String(invoice['id']), price, period: { start, end }, quantity }]
}
