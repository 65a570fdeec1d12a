/** What happens in a Polar organization, with the fields that the adapter reads. */
import type { SimulatedSale } from '../../billing/simulator.ts'
import { fieldOf } from '../define-source.ts'
import type { Json } from '../seller/newest-first.ts'
import {
  daysOf,
  SimulatedAccount,
  type Row,
  type ScheduledWork,
} from '../seller/simulated-account.ts'

/** The days from a failed attempt to the next. The last failure revokes the subscription. */
const retryDays = [2, 5, 7, 7]
const noPause = { pause_at_period_end: false, resumes_at: null }

/** Amounts exclude tax, which is a fifth of the total here. */
export function returned(order_id: string, total: number): Json {
  const tax_amount = Math.floor(total / 5)
  return { order_id, amount: total - tax_amount, tax_amount, currency: 'usd' }
}

/** An empty organization. Each product has a seat price, and a price of one minor unit for the event `usage`. */
export class SimulatedOrganization extends SimulatedAccount {
  /** How long an event takes to become billable. Polar takes up to 15 minutes. */
  usageDelayMs = 0

  addPrice(id: string, interval: string): void {
    const is_recurring = interval !== 'once'
    // The first plan has the short price ids, which tests pass to `bill`.
    const suffix =
      is_recurring && this.filter('products', { is_recurring }).length === 0 ? '' : `_${id}`
    const seat_tiers = { tiers: [{ min_seats: 1, price_per_seat: 800 }] }
    const prices = [
      { id: `seat${suffix}`, product_id: id, amount_type: 'seat_based', seat_tiers },
      { id: `usage${suffix}`, product_id: id, amount_type: 'metered_unit', meter_id: 'meter' },
    ].map((price) => ({ ...price, price_currency: 'usd' }))
    const filter = { clauses: [{ property: 'name', operator: 'eq', value: 'usage' }] }
    const aggregation = { func: 'sum', property: 'units' }
    if (!this.find('meters', 'meter'))
      this.add('meters', { id: 'meter', name: 'Usage', filter, aggregation })
    const recurring_interval = is_recurring ? interval : null
    this.add('products', { id, is_recurring, recurring_interval, is_archived: false, prices })
  }

  /** The rest of the period is credited at the old price and billed at the new one. */
  changeProduct(id: string, product_id: string): void {
    const subscription = this.get('subscriptions', id)
    const product = this.get('products', product_id)
    const { prices, recurring_interval, trial_interval_count: trialDays } = product
    const before = Number(subscription['seats'] ?? 1)
    const seats = subscription['seats'] ?? fieldOf(prices, '0.seat_tiers.tiers.0.min_seats')
    this.#prorate(subscription, subscription['product_id'], -before, String(before))
    const isNewInterval = recurring_interval !== subscription['recurring_interval']
    if (isNewInterval && subscription['status'] !== 'trialing')
      Object.assign(subscription, this.#period(product_id))
    this.#prorate(subscription, product_id, Number(seats ?? 1), String(seats ?? 1))
    this.#change(subscription, {
      product_id,
      prices,
      seats,
      recurring_interval,
      pending_update: null,
    })
    if (subscription['status'] !== 'trialing') return
    // The new product's own trial replaces the present one. Its interval is days here.
    const startMs = Date.parse(String(subscription['trial_start']))
    const trial_end = new Date(startMs + Number(trialDays ?? 0) * 86_400_000).toISOString()
    if (trial_end <= this.now()) this.endTrial(id)
    else
      this.emit('subscription.updated', subscription, { trial_end, current_period_end: trial_end })
  }

  endTrial(id: string): void {
    this.get('subscriptions', id)['trial_end'] = this.now()
    this.renew(id, this.cardsWork)
  }

  #prorate(subscription: Row, product: unknown, seats: number, label: string): void {
    if (subscription['status'] === 'trialing') return
    const item = this.#item(product, subscription, seats, label)
    const left = this.shareLeft(item['start_timestamp'], item['end_timestamp'])
    const amount = Math.trunc(item.amount * left)
    this.addUnbilled(subscription.id, [
      { ...item, proration: true, start_timestamp: this.now(), amount },
    ])
  }

  #change(subscription: Row, changes: Json): void {
    this.emit('subscription.updated', subscription, changes)
    if (this.proratesLater || subscription['status'] === 'trialing') return
    const items = this.takeUnbilled(subscription.id)
    this.bill(subscription, { subscription, billing_reason: 'subscription_update', items })
  }

  removeCustomer(id: string): void {
    this.get('customers', id)['deleted_at'] = this.now()
  }

  pay(checkout_id: string, free: boolean, trial_end: string | null = null): SimulatedSale {
    const checkout = this.get<{ products: [string] }>('checkouts', checkout_id)
    const { products, seats, metadata, customer_id = `c${checkout_id}` } = checkout
    const customer = { email: 'buyer@example.com' }
    const bought = { product_id: products[0], seats, metadata, customer_id, customer }
    const buyer = seats ? this.find('customers', String(customer_id)) : undefined
    if (buyer && buyer['type'] !== 'team') {
      buyer['type'] = 'team'
      this.add('members', { customer_id, role: 'owner' })
    }
    const { is_recurring, prices } = this.get('products', products[0])
    const subscription = is_recurring
      ? this.add('subscriptions', {
          ...bought,
          ...this.#period(products[0]),
          seats: seats ?? (fieldOf(prices, '0.seat_tiers') ? 1 : null),
          status: trial_end ? 'trialing' : 'active',
          trial_start: trial_end && this.now(),
          trial_end,
          checkout_id,
          started_at: this.now(),
          prices,
        })
      : null
    const billing_reason = subscription ? 'subscription_create' : 'purchase'
    const trial = trial_end && { items: [{ proration: false, product_price_id: null, amount: 0 }] }
    const order = {
      checkout_id,
      seats,
      subscription,
      billing_reason,
      ...(free && { total_amount: 0 }),
      ...trial,
    }
    return {
      subscription: subscription ? this.emit('subscription.active', subscription) : '',
      sale: this.bill(bought, order),
    }
  }

  startTrial(checkout: string): SimulatedSale {
    return this.pay(checkout, true, this.now(30))
  }

  requestRefund(sale: string, amount: number, status = 'pending'): string {
    return this.emit('refund.created', this.add('refunds', { ...returned(sale, amount), status }))
  }

  refund(sale: string, amount: number): string {
    return this.requestRefund(sale, amount, 'succeeded')
  }

  failRefund(id: string): void {
    this.emit('refund.updated', this.get('refunds', id), { status: 'failed' })
  }

  /** It sends no webhook, and is dated long ago so that only the rescan finds it. */
  dispute(order_id: string, status: string): void {
    const money = returned(order_id, Number(this.get('orders', order_id)['total_amount']))
    const [dispute = this.add('disputes', { ...money, created_at: this.now(-40) })] = this.filter(
      'disputes',
      { order_id },
    )
    Object.assign(dispute, { status, modified_at: this.now() })
  }

  renew(id: string, paid: boolean): void {
    const subscription = this.get('subscriptions', id)
    const status = paid ? { status: 'active' } : { status: 'past_due', past_due_at: this.now() }
    const usage = this.#takeUsage(subscription)
    const next = { ...(subscription['pending_update'] as Json), pending_update: null }
    const { product_id } = next as Json
    const period = this.#period(product_id ?? subscription['product_id'])
    if (product_id) subscription['prices'] = this.get('products', String(product_id))['prices']
    this.emit('subscription.updated', subscription, { ...period, ...status, ...next })
    const pending = !paid && {
      status: 'pending',
      paid: false,
      next_payment_attempt_at: this.now(retryDays[0]),
    }
    const whole = this.#item(subscription['product_id'], subscription, subscription['seats'])
    const items = [...this.takeUnbilled(id), whole, ...usage]
    const billing_reason = 'subscription_cycle'
    this.bill(subscription, { subscription, billing_reason, items, ...pending })
  }

  /** Pays what is overdue. */
  recover(subscription_id: string): void {
    const paid = { status: 'paid', paid: true, next_payment_attempt_at: null }
    for (const order of this.filter('orders', { subscription_id, status: 'pending' }))
      this.emit('order.paid', order, paid)
    const active = { status: 'active', past_due_at: null }
    this.emit('subscription.active', this.get('subscriptions', subscription_id), active)
  }

  /** One item bills the difference, and only its label has the counts. A failed payment changes nothing. */
  changeQuantity(id: string, seats: number, paid: boolean): void {
    if (!paid) return
    const subscription = this.get('subscriptions', id)
    const before = Number(subscription['seats'] ?? 1)
    this.#prorate(subscription, subscription['product_id'], seats - before, `${before} → ${seats}`)
    this.#change(subscription, { seats })
  }

  schedulePause(id: string): void {
    const subscription = this.get('subscriptions', id)
    const endMs = Date.parse(String(subscription['current_period_end']))
    const resumes_at = new Date(endMs + 30 * 86_400_000).toISOString()
    this.emit('subscription.updated', subscription, { pause_at_period_end: true, resumes_at })
  }

  pause(id: string): void {
    this.emit('subscription.paused', this.get('subscriptions', id), {
      status: 'paused',
      paused_at: this.now(),
      pause_at_period_end: false,
    })
  }

  cancel(id: string): void {
    const subscription = this.get('subscriptions', id)
    // A paused subscription can only be revoked.
    if (subscription['status'] === 'paused') return this.end(id)
    const scheduled = { cancel_at_period_end: true, ends_at: subscription['current_period_end'] }
    this.emit('subscription.canceled', subscription, { ...scheduled, ...noPause })
  }

  /** Unpaid orders become void, and the closing order bills only usage. */
  end(id: string): void {
    const subscription = this.get('subscriptions', id)
    const ended = { status: 'canceled', ended_at: this.now(), ...noPause }
    this.emit('subscription.revoked', subscription, ended)
    for (const order of this.filter('orders', { subscription_id: id, status: 'pending' }))
      Object.assign(order, { status: 'void', next_payment_attempt_at: null })
    const [, price] = subscription['prices'] as Row[]
    const none = { proration: false, product_price_id: price?.id, amount: 0 }
    const [usage = none] = this.#takeUsage(subscription)
    this.bill(subscription, { subscription, billing_reason: 'subscription_cycle', items: [usage] })
  }

  protected nextWork(subscription: Row): ScheduledWork | undefined {
    const { id, status, current_period_end: at, resumes_at } = subscription
    const [owed] = this.filter('orders', { subscription_id: id, status: 'pending' })
    if (status === 'canceled') return undefined
    if (owed) return { at: owed['next_payment_attempt_at'], run: () => this.#retry(id, owed) }
    const renew = (): void => {
      subscription['resumes_at'] = null
      this.renew(id, this.cardsWork)
    }
    if (status === 'paused') return { at: resumes_at, run: renew }
    if (subscription['cancel_at_period_end']) return { at, run: () => this.end(id) }
    return { at, run: subscription['pause_at_period_end'] ? () => this.pause(id) : renew }
  }

  #retry(id: string, order: Row): void {
    if (this.cardsWork) return this.recover(id)
    const retries = Number(order['retries'] ?? 0) + 1
    if (retries === retryDays.length) return this.end(id)
    Object.assign(order, { retries, next_payment_attempt_at: this.now(retryDays[retries]) })
  }

  /** The item for the customer's unbilled events. Its period runs from the first to the last of them. */
  #takeUsage({ customer_id, prices, trial_end }: Row): Json[] {
    const due = this.filter('events', { customer_id, name: 'usage', isBilled: undefined }).filter(
      ({ created_at }) =>
        created_at >= String(trial_end ?? '') &&
        Date.parse(created_at) + this.usageDelayMs <= Date.parse(this.now()),
    )
    if (due.length === 0) return []
    for (const event of due) event['isBilled'] = true
    const amount = due.reduce((sum, each) => sum + Number(fieldOf(each, 'metadata.units')), 0)
    const times = due.map(({ timestamp }) => String(timestamp)).sort()
    const item = {
      label: `Usage — (${amount.toLocaleString('en-US')} consumed units) × $0.01`,
      product_price_id: fieldOf(prices, '1.id'),
      start_timestamp: times[0],
      end_timestamp: times.at(-1),
    }
    return [{ ...item, amount, proration: false }]
  }

  #period(product: unknown): Json {
    const { recurring_interval = 'month' } = this.get('products', String(product))
    const current_period_end = this.now(daysOf(recurring_interval))
    return { recurring_interval, current_period_start: this.now(), current_period_end }
  }

  /** Adds an order for what was bought. Only the order of a checkout has `seats`. */
  bill({ metadata, customer, customer_id, product_id, seats }: Json, fields: Json): string {
    const whole = this.#item(product_id, fields['subscription'] as Json | null, seats)
    const items = (fields['items'] ?? [whole]) as { amount?: number }[]
    const net = items.reduce((sum, { amount = whole.amount }) => sum + amount, 0)
    const order = this.add('orders', {
      metadata,
      customer,
      customer_id,
      product_id,
      subscription_id: (fields['subscription'] as Json | null)?.['id'],
      status: 'paid',
      paid: true,
      currency: 'usd',
      total_amount: Math.round(net * 1.25),
      items,
      ...fields,
    })
    return this.emit(order.paid ? 'order.paid' : 'order.created', order)
  }

  #item(
    product: unknown,
    subscription: Json | null | undefined,
    seats: unknown,
    label = String(seats ?? 1),
  ): Json & { readonly amount: number } {
    const [price] = this.get<{ prices: Row[] }>('products', String(product)).prices
    const perSeat =
      fieldOf(price, 'seat_tiers.tiers.0.price_per_seat') ?? price?.['price_amount'] ?? 800
    return {
      label: `Plan (${label} seats)`,
      amount: Number(perSeat) * Number(seats ?? 1),
      proration: false,
      product_price_id: price?.id,
      start_timestamp: subscription?.['current_period_start'],
      end_timestamp: subscription?.['current_period_end'],
    }
  }

  protected emit(type: string, object: Row, changes: Json = {}): string {
    const data = Object.assign(object, changes, { modified_at: this.now() })
    this.send({ type, timestamp: this.now(), data })
    return object.id
  }
}
