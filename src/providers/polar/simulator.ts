/** Polar in memory, with the fields that the adapter reads. */
import type { SellerSimulator, SimulatedRequest, SimulatedSale } from '../../billing/simulator.ts'
import { fieldOf } from '../define-source.ts'
import type { Json } from '../seller/newest-first.ts'
import {
  now,
  partsOfRequest,
  Rejection,
  shareLeft,
  SimulatedAccount,
  type Row,
} from '../seller/simulated-account.ts'

const period = (): Json => ({ current_period_start: now(), current_period_end: now(30) })

/** Amounts exclude tax, which is a fifth of the total here. */
function returned(order_id: string, total: number): Json {
  const tax_amount = Math.floor(total / 5)
  return { order_id, amount: total - tax_amount, tax_amount, currency: 'usd' }
}

function rejection(field: string, msg: string): Rejection {
  return new Rejection(422, { detail: [{ loc: ['body', field], msg, type: 'value_error' }] })
}

/** An empty Polar organization. */
export class PolarSimulator extends SimulatedAccount implements SellerSimulator {
  /** The version of a request that names none. */
  currentVersion = '2026-10'
  readonly removedVersions: string[] = []

  headersFor({ 'polar-version': version = this.currentVersion }: Json): Record<string, string> {
    if (this.removedVersions.includes(String(version)))
      throw new Rejection(404, { detail: 'Not Found' })
    return { 'polar-version': String(version) }
  }

  addPrice(id: string, interval: string): void {
    const is_recurring = interval !== 'once'
    // The first plan has the short price ids, which tests pass to `bill`.
    const suffix =
      is_recurring && this.filter('products', { is_recurring }).length === 0 ? '' : `_${id}`
    const seat_tiers = { tiers: [{ min_seats: 1, price_per_seat: 800 }] }
    const prices = [
      { id: `seat${suffix}`, product_id: id, amount_type: 'seat_based', seat_tiers },
      { id: `usage${suffix}`, product_id: id, amount_type: 'metered_unit' },
    ].map((price) => ({ ...price, price_currency: 'usd' }))
    const recurring_interval = is_recurring ? interval : null
    this.add('products', { id, is_recurring, recurring_interval, is_archived: false, prices })
  }

  respond(request: SimulatedRequest): object | undefined {
    const { list, id, query } = partsOfRequest(request)
    if (request.body && list === 'subscriptions') return this.#update(id, request.body as Json)
    if (request.body && list === 'refunds') return this.#refundAsAsked(request.body as Json)
    if (request.body) return this.#create(list, request.body as Json)
    if (request.url.pathname.endsWith('/members'))
      return { items: this.filter('members', { customer_id: id, role: query['role'] }) }
    if (id && list === 'orders') return this.find(list, id) && this.#withRefundable(id)
    if (id) return this.find(list, id)
    const { page, limit: _, sorting: __, ...filters } = query
    const [items, max_page] = this.page(list, filters, page)
    return { items, pagination: { max_page } }
  }

  #update(id: string, { proration_behavior, ...body }: Json): Row {
    const subscription = this.get('subscriptions', id)
    const { seats, product_id } = body
    if (proration_behavior === 'invoice' && !this.cardsWork)
      throw new Rejection(402, { error: 'PaymentFailed', detail: 'The card was declined.' })
    if (proration_behavior === 'next_period')
      this.#emit('subscription.updated', subscription, { pending_update: body })
    else if (seats) this.changeQuantity(id, Number(seats), true)
    else if (product_id) this.changeProduct(id, String(product_id))
    else if (body['revoke']) this.end(id)
    else if (body['cancel_at_period_end']) this.cancel(id)
    else this.#emit('subscription.updated', subscription, { ...body, ends_at: null })
    return subscription
  }

  /** The rest of the period is credited at the old price and billed at the new one. */
  changeProduct(id: string, product_id: string): void {
    const subscription = this.get('subscriptions', id)
    const seats = Number(subscription['seats'] ?? 1)
    this.#prorate(subscription, subscription['product_id'], -seats, String(seats))
    this.#prorate(subscription, product_id, seats, String(seats))
    this.#change(subscription, { product_id, prices: this.get('products', product_id)['prices'] })
  }

  #prorate(subscription: Row, product: unknown, seats: number, label: string): void {
    const item = this.#item(product, subscription, seats, label)
    const left = shareLeft(item['start_timestamp'], item['end_timestamp'])
    const amount = Math.trunc(item.amount * left)
    this.addUnbilled(subscription.id, [
      { ...item, proration: true, start_timestamp: now(), amount },
    ])
  }

  #change(subscription: Row, changes: Json): void {
    this.#emit('subscription.updated', subscription, changes)
    if (this.proratesLater) return
    const items = this.takeUnbilled(subscription.id)
    this.bill(subscription, { subscription, billing_reason: 'subscription_update', items })
  }

  #withRefundable(order_id: string): Json {
    const order = this.get('orders', order_id)
    const whole = returned(order_id, Number(order['total_amount']))
    const left = (field: string): number =>
      this.filter('refunds', { order_id, status: 'succeeded' }).reduce(
        (rest, each) => rest - Number(each[field]),
        Number(whole[field]),
      )
    return {
      ...order,
      refundable_amount: left('amount'),
      refundable_tax_amount: left('tax_amount'),
    }
  }

  #refundAsAsked({ order_id, amount, metadata }: Json): Row {
    const id = this.refund(String(order_id), Math.round(Number(amount) * 1.25))
    return Object.assign(this.get('refunds', id), { metadata })
  }

  #create(list: string, body: Json): object {
    const { customer_id, member_id, success_url } = body
    const customer = this.find('customers', String(customer_id))
    if (customer?.['deleted_at']) throw rejection('customer_id', 'Customer does not exist.')
    if (list === 'customer-sessions') {
      if (customer?.['type'] === 'team' && !member_id)
        throw rejection('member_id', 'member_id is required for team customers.')
      return { customer_portal_url: `https://portal.example/${String(member_id ?? customer_id)}` }
    }
    const made = this.add(list, { ...body, url: 'https://polar.example/checkout' })
    if (typeof success_url !== 'string') return made
    return Object.assign(made, { success_url: success_url.replaceAll('{CHECKOUT_ID}', made.id) })
  }

  removeCustomer(id: string): void {
    this.get('customers', id)['deleted_at'] = now()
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
          ...period(),
          seats: seats ?? 1,
          status: trial_end ? 'trialing' : 'active',
          trial_end,
          checkout_id,
          started_at: now(),
          recurring_interval: 'month',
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
      subscription: subscription ? this.#emit('subscription.active', subscription) : '',
      sale: this.bill(bought, order),
    }
  }

  startTrial(checkout: string): SimulatedSale {
    return this.pay(checkout, true, now(30))
  }

  requestRefund(sale: string, amount: number, status = 'pending'): string {
    return this.#emit('refund.created', this.add('refunds', { ...returned(sale, amount), status }))
  }

  refund(sale: string, amount: number): string {
    return this.requestRefund(sale, amount, 'succeeded')
  }

  failRefund(id: string): void {
    this.#emit('refund.updated', this.get('refunds', id), { status: 'failed' })
  }

  /** It sends no webhook, and is dated long ago so that only the rescan finds it. */
  dispute(order_id: string, status: string): void {
    const money = returned(order_id, Number(this.get('orders', order_id)['total_amount']))
    const [dispute = this.add('disputes', { ...money, created_at: now(-40) })] = this.filter(
      'disputes',
      { order_id },
    )
    Object.assign(dispute, { status, modified_at: now() })
  }

  renew(id: string, paid: boolean): void {
    const subscription = this.get('subscriptions', id)
    const status = paid ? { status: 'active' } : { status: 'past_due', past_due_at: now() }
    const next = { ...(subscription['pending_update'] as Json), pending_update: null }
    this.#emit('subscription.updated', subscription, { ...period(), ...status, ...next })
    const pending = !paid && { status: 'pending', paid: false, next_payment_attempt_at: now(2) }
    const whole = this.#item(subscription['product_id'], subscription, subscription['seats'])
    const items = [...this.takeUnbilled(id), whole]
    const billing_reason = 'subscription_cycle'
    this.bill(subscription, { subscription, billing_reason, items, ...pending })
  }

  /** Pays what is overdue. */
  recover(subscription_id: string): void {
    const paid = { status: 'paid', paid: true, next_payment_attempt_at: null }
    for (const order of this.filter('orders', { subscription_id, status: 'pending' }))
      this.#emit('order.paid', order, paid)
    const active = { status: 'active', past_due_at: null }
    this.#emit('subscription.active', this.get('subscriptions', subscription_id), active)
  }

  /** One item bills the difference, and only its label has the counts. A failed payment changes nothing. */
  changeQuantity(id: string, seats: number, paid: boolean): void {
    if (!paid) return
    const subscription = this.get('subscriptions', id)
    const before = Number(subscription['seats'] ?? 1)
    this.#prorate(subscription, subscription['product_id'], seats - before, `${before} → ${seats}`)
    this.#change(subscription, { seats })
  }

  pause(id: string): void {
    this.#emit('subscription.paused', this.get('subscriptions', id), {
      status: 'paused',
      paused_at: now(),
    })
  }

  cancel(id: string): void {
    const subscription = this.get('subscriptions', id)
    // A paused subscription can only be revoked.
    if (subscription['status'] === 'paused') return this.end(id)
    const scheduled = { cancel_at_period_end: true, ends_at: subscription['current_period_end'] }
    this.#emit('subscription.canceled', subscription, scheduled)
  }

  /** The closing order bills only usage. */
  end(id: string): void {
    const subscription = this.get('subscriptions', id)
    this.#emit('subscription.revoked', subscription, { status: 'canceled', ended_at: now() })
    const [, usage] = subscription['prices'] as Row[]
    const items = [{ proration: false, product_price_id: usage?.id }]
    this.bill(subscription, { subscription, billing_reason: 'subscription_cycle', items })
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
    return this.#emit(order.paid ? 'order.paid' : 'order.created', order)
  }

  #item(
    product: unknown,
    subscription: Json | null | undefined,
    seats: unknown,
    label = String(seats ?? 1),
  ): Json & { readonly amount: number } {
    const [price] = this.get<{ prices: Row[] }>('products', String(product)).prices
    const perSeat = fieldOf(price, 'seat_tiers.tiers.0.price_per_seat') ?? 800
    return {
      label: `Plan (${label} seats)`,
      amount: Number(perSeat) * Number(seats ?? 1),
      proration: false,
      product_price_id: price?.id,
      start_timestamp: subscription?.['current_period_start'],
      end_timestamp: subscription?.['current_period_end'],
    }
  }

  #emit(type: string, object: Row, changes: Json = {}): string {
    const data = Object.assign(object, changes, { modified_at: now() })
    this.send({ type, timestamp: now(), data })
    return object.id
  }
}
