/** How a Polar organization bills: its orders, their items and its customers' balances. */
import { fieldOf } from '../../../providers/shared/source/define-source.ts'
import type { Json } from '../../../providers/shared/seller/newest-first.ts'
import { SimulatedAccount, type Row } from '../simulated-account.ts'
import { price as priceShape } from '../../../providers/polar/prices.ts'

/** An item of an order. Without a label, it gets one with the count at the time of its order. */
export type Item = Json & { readonly amount: number }

/** Tax is a fifth of every total. */
const totalOf = (items: readonly Item[]): number =>
  Math.round(items.reduce((sum, { amount }) => sum + amount, 0) * 1.25)

/** The part of the organization that makes orders. */
export abstract class SimulatedOrders extends SimulatedAccount {
  /** How long an event takes to become billable. Polar takes up to 15 minutes. */
  usageDelayMs = 0
  /** The units that a benefit credits for each order. */
  includedUnits = 0
  /** By subscription, the metered price that it had up to each time. */
  readonly #prices = new Map<string, { until: string; price: unknown }[]>()
  readonly #balances = new Map<unknown, number>()

  /** What the customer's next orders are paid with before the card. */
  balanceOf(customer: unknown): number {
    return this.#balances.get(customer) ?? 0
  }

  protected addBalance(customer: unknown, amount: number): void {
    this.#balances.set(customer, Math.max(0, this.balanceOf(customer) + amount))
  }

  protected needsCard({ customer_id }: Row, items: readonly Item[]): boolean {
    return totalOf(items) > this.balanceOf(customer_id)
  }

  /** Adds an order for what was bought. Only the order of a checkout has `seats`, and it uses no balance. */
  bill(bought: Json, fields: Json): string {
    const { metadata, customer, customer_id, product_id, seats, discount_id } = bought
    const subscription = fields['subscription'] as Json | null
    const whole = this.item({ ...subscription, product_id, seats })
    const items = ((fields['items'] ?? [whole]) as Json[]).map(({ isCredit, counts, ...item }) => {
      const name = `Plan (${String(counts ?? seats ?? 1)} seats)`
      return { label: isCredit ? `Remaining time on ${name}` : name, ...item }
    })
    const total = totalOf(items.map((each) => ({ amount: whole.amount, ...each })))
    const used = fields['checkout_id'] ? 0 : Math.min(total, this.balanceOf(customer_id))
    this.addBalance(customer_id, -used)
    const order = this.add('orders', {
      ...{ metadata, customer, customer_id, product_id, discount_id },
      subscription_id: subscription?.['id'],
      status: 'paid',
      paid: true,
      currency: 'usd',
      total_amount: total,
      applied_balance_amount: used > 0 ? -used : 0,
      ...fields,
      items,
    })
    return this.emit(order.paid ? 'order.paid' : 'order.created', order)
  }

  /** The item for a subscription's whole period. */
  protected item({ product_id, seats, current_period_start, current_period_end }: Json): Item {
    const [price] = this.get<{ prices: Row[] }>('products', String(product_id)).prices
    const count = Number(seats ?? 1)
    return {
      amount: priceShape.safeParse(price).data?.costOf(count) ?? 800 * count,
      proration: false,
      product_price_id: price?.id,
      start_timestamp: current_period_start,
      end_timestamp: current_period_end,
    }
  }

  /** A switch credits the old product and bills the new one. A change of seats has one item, unless it is free. */
  protected prorations(before: Json, after: Json): Item[] {
    if (before['status'] === 'trialing') return []
    const [old, next] = [this.item(before), this.item(after)]
    const isNewPeriod = old['end_timestamp'] !== next['end_timestamp']
    const start_timestamp = isNewPeriod ? next['start_timestamp'] : this.now()
    const left = this.shareLeft(old['start_timestamp'], old['end_timestamp'])
    const prorated = (item: Item, amount: number, isCredit = amount < 0): Item => ({
      ...{ ...item, start_timestamp, proration: true, isCredit },
      amount: before['discount_id'] ? 0 : Math.trunc(amount) || 0,
    })
    if (before['product_id'] !== after['product_id'])
      return [
        prorated(old, -old.amount * left, true),
        prorated(next, next.amount * (isNewPeriod ? 1 : left)),
      ]
    const item = prorated(next, (next.amount - old.amount) * left)
    const counts = `${Number(before['seats'] ?? 1)} → ${Number(after['seats'])}`
    return item.amount === 0 ? [] : [{ ...item, counts }]
  }

  /** Assigns the customer's new events to the subscription's metered price. An event that arrives late gets the price of its time. */
  protected collectUsage({ id, customer_id, prices, trial_end, created_at, status }: Row): void {
    const price = status === 'trial_ended' ? undefined : fieldOf(prices, '1.id')
    const history = [...(this.#prices.get(id) ?? []), { until: this.now(), price }]
    this.#prices.set(id, history)
    for (const event of this.filter('events', { customer_id, name: 'usage', entry: undefined })) {
      const dueMs = Date.parse(event.created_at) + this.usageDelayMs
      const usedAt = String(event['timestamp'])
      // Polar reads each event once, so one that found no subscription is never billed.
      const isDue = Date.parse(created_at) <= dueMs && dueMs <= Date.parse(this.now())
      if (isDue && event.created_at >= String(trial_end ?? ''))
        Object.assign(event, {
          entry: id,
          price: (history.find(({ until }) => usedAt < until) ?? { price }).price,
        })
    }
  }

  /** An item without dates for the unbilled events of each price. The included units come off the oldest first. */
  protected takeUsage(subscription: Row): Item[] {
    this.collectUsage(subscription)
    const due = this.filter('events', { entry: subscription.id, isBilled: undefined })
    for (const event of due) event['isBilled'] = true
    const byPrice = Map.groupBy(due.toReversed(), ({ price }) => price)
    byPrice.delete(undefined)
    let included = this.includedUnits
    return [...byPrice].map(([product_price_id, events]) => {
      const units = events.reduce((sum, each) => sum + Number(fieldOf(each, 'metadata.units')), 0)
      const credited = included > 0 ? ` - ${included.toLocaleString('en-US')} credited units` : ''
      const label = `Usage — (${units.toLocaleString('en-US')} consumed units${credited}) × $0.01`
      const amount = Math.max(0, units - included)
      included = Math.max(0, included - units)
      return { label, product_price_id, amount, proration: false }
    })
  }

  protected emit(type: string, object: Row, changes: Json = {}): string {
    const data = Object.assign(object, changes, { modified_at: this.now() })
    this.send({ type, timestamp: this.now(), data })
    return object.id
  }
}
