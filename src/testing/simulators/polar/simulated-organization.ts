/** What happens in a Polar organization, with the fields that the adapter reads. */
import type { ImportedSubscription, SimulatedSale } from '../../../billing/rules/simulator.ts'
import { fieldOf } from '../../../providers/shared/source/define-source.ts'
import type { Json } from '../../../providers/shared/seller/newest-first.ts'
import type { Row, ScheduledWork } from '../simulated-account.ts'
import { SimulatedOrders, type Item } from './simulated-orders.ts'

/** The days from a failed attempt to the next. The last failure revokes the subscription. */
const retryDays = [2, 5, 7, 7]
const noPause = { pause_at_period_end: false, resumes_at: null }

/** Amounts exclude tax, which is a fifth of the total here. */
export function returned(order_id: string, total: number): Json {
  const tax_amount = Math.floor(total / 5)
  return { order_id, amount: total - tax_amount, tax_amount, currency: 'usd' }
}

/** An empty organization. Each product has a seat price, and a price of one minor unit for the event `usage`. */
export class SimulatedOrganization extends SimulatedOrders {
  /** False makes trials lapse, as those do whose product collects no card. */
  trialsHaveCard = true
  readonly #closingUsage = new Map<string, Item[]>()

  addPrice(id: string, interval: string): void {
    const is_recurring = interval !== 'once'
    // The first plan has the short price ids, which tests pass to `bill`.
    const suffix =
      is_recurring && this.filter('products', { is_recurring }).length === 0 ? '' : `_${id}`
    const tiers = { type: 'volume', tiers: [{ bound: null, unit_amount: '800' }] }
    const prices = [
      { id: `seat${suffix}`, product_id: id, amount_type: 'seat_based', tiers, minimum_units: 1 },
      {
        id: `usage${suffix}`,
        product_id: id,
        amount_type: 'metered_unit',
        meter_id: 'meter',
        unit_amount: '1',
      },
    ].map((price) => ({ ...price, price_currency: 'usd' }))
    const filter = { clauses: [{ property: 'name', operator: 'eq', value: 'usage' }] }
    const aggregation = { func: 'sum', property: 'units' }
    if (!this.find('meters', 'meter'))
      this.add('meters', { id: 'meter', name: 'Usage', filter, aggregation })
    const recurring_interval = is_recurring ? interval : null
    this.add('products', {
      id,
      is_recurring,
      recurring_interval,
      is_archived: false,
      is_current: true,
      prices,
    })
  }

  /** The rest of the period is credited at the old price and billed at the new one. */
  changeProduct(id: string, product_id: string): void {
    const subscription = this.get('subscriptions', id)
    const { trial_interval_count: trialDays } = this.get('products', product_id)
    this.collectUsage(subscription)
    this.#change(subscription, this.switchTo(subscription, product_id))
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

  /** The fields that a change of the product sets. Another interval starts a new period. */
  protected switchTo(subscription: Row, product_id: string): Json {
    const { prices, recurring_interval } = this.get('products', product_id)
    const seats = subscription['seats'] ?? fieldOf(prices, '0.minimum_units')
    const isNewInterval = recurring_interval !== subscription['recurring_interval']
    const period =
      isNewInterval && subscription['status'] !== 'trialing' && this.#period(product_id)
    return { product_id, prices, seats, recurring_interval, pending_update: null, ...period }
  }

  /** A new period is always billed at once. */
  #change(subscription: Row, changes: Json): void {
    const added = this.prorations(subscription, { ...subscription, ...changes })
    this.addUnbilled(subscription.id, added)
    this.emit('subscription.updated', subscription, changes)
    if (added.length === 0 || (this.proratesLater && !changes['current_period_end'])) return
    const items = this.takeUnbilled(subscription.id)
    this.bill(subscription, { subscription, billing_reason: 'subscription_update', items })
  }

  protected customerWith(email: unknown): Row | undefined {
    return this.all('customers').find(
      (each) => email && each['email'] === email && !each['deleted_at'],
    )
  }

  removeCustomer(id: string): void {
    this.get('customers', id)['deleted_at'] = this.now()
  }

  /** A trial that the checkout asks for makes the first order free. */
  pay(
    checkout_id: string,
    hasDiscount: boolean,
    trial_end: string | null = this.#trialEndOf(checkout_id),
  ): SimulatedSale {
    const free = hasDiscount || trial_end !== null
    const checkout = this.get<{ products: [string] }>('checkouts', checkout_id)
    checkout['status'] = 'succeeded'
    // Polar has one customer per address, whoever opened the checkout.
    const known = this.customerWith(checkout['customer_email'])
    const { products, seats, metadata, customer_id = known?.id ?? `c${checkout_id}` } = checkout
    const discount_id = free && !trial_end ? 'first_period_free' : null
    const customer = { email: 'buyer@example.com' }
    const bought = { product_id: products[0], seats, metadata, customer_id, customer, discount_id }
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
          ...(trial_end && { current_period_end: trial_end }),
          seats: seats ?? (fieldOf(prices, '0.amount_type') === 'seat_based' ? 1 : null),
          status: trial_end ? 'trialing' : 'active',
          trial_start: trial_end && this.now(),
          trial_end,
          checkout_id,
          currency: 'usd',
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
    return this.pay(checkout, true, this.#trialEndOf(checkout) ?? this.now(30))
  }

  /** The interval is days here. */
  #trialEndOf(checkout: string): string | null {
    const { products, trial_interval_count: days } = this.get<{ products: [string] }>(
      'checkouts',
      checkout,
    )
    return days && this.get('products', products[0])['is_recurring'] ? this.now(Number(days)) : null
  }

  /** Polar creates it paused and without a webhook. This is its activation, which has no order. */
  importSubscription({ price, quantity = 1, metadata = {}, start, end }: ImportedSubscription): {
    subscription: string
    customer: string
  } {
    const { prices, recurring_interval } = this.get('products', price)
    const customer = this.add('customers', {}).id
    const subscription = this.add('subscriptions', {
      status: 'active',
      product_id: price,
      prices,
      seats: quantity,
      metadata,
      customer_id: customer,
      customer: { email: 'buyer@example.com' },
      checkout_id: null,
      currency: 'usd',
      recurring_interval,
      started_at: start,
      current_period_start: start,
      current_period_end: end,
    })
    return { subscription: this.emit('subscription.updated', subscription), customer }
  }

  requestRefund(sale: string, amount: number, status = 'pending'): string {
    return this.addRefund({ ...returned(sale, amount), status }).id
  }

  /** A refund also takes its amount from the customer's balance. */
  protected addRefund(fields: Json): Row {
    const { order_id, amount, tax_amount, status } = fields
    const customer = this.find('orders', String(order_id))?.['customer_id']
    if (status === 'succeeded') this.addBalance(customer, -Number(amount) - Number(tax_amount))
    const refund = this.add('refunds', fields)
    this.emit('refund.created', refund)
    return refund
  }

  refund(sale: string, amount: number): string {
    return this.requestRefund(sale, amount, 'succeeded')
  }

  failRefund(id: string): void {
    this.emit('refund.updated', this.get('refunds', id), { status: 'failed' })
  }

  /** It sends no webhook, and is dated long ago so that only the rescan finds it. */
  dispute(order_id: string, status: string): void {
    const { total_amount, subscription_id } = this.get('orders', order_id)
    const money = returned(order_id, Number(total_amount))
    const [known] = this.filter('disputes', { order_id })
    const dispute = known ?? this.add('disputes', { ...money, created_at: this.now(-40) })
    this.emit(known ? 'dispute.updated' : 'dispute.created', dispute, { status })
    const billed = this.find('subscriptions', String(subscription_id))
    if (!billed || billed['status'] === 'canceled') return
    if (status === 'lost') this.end(billed.id)
    // After a win, the subscription runs to the end of its period.
    const isRunning = ['active', 'trialing', 'past_due'].includes(String(billed['status']))
    if (status === 'won' && isRunning && !billed['cancel_at_period_end']) this.cancel(billed.id)
  }

  /** A scheduled change applies first. */
  renew(id: string, cardWorks: boolean): void {
    const subscription = this.get('subscriptions', id)
    this.collectUsage(subscription)
    const next: Record<string, unknown> = {
      ...(subscription['pending_update'] as Json),
      pending_update: null,
    }
    const { product_id } = next
    if (product_id) next['prices'] = this.get('products', String(product_id))['prices']
    const period = this.#period(product_id ?? subscription['product_id'])
    Object.assign(subscription, next, period, { discount_id: null })
    const items = [
      ...this.takeUnbilled<Item>(id),
      this.item(subscription),
      ...this.takeUsage(subscription),
    ]
    const paid = cardWorks || !this.needsCard(subscription, items)
    const status = paid ? { status: 'active' } : { status: 'past_due', past_due_at: this.now() }
    this.emit('subscription.updated', subscription, status)
    const pending = !paid && {
      status: 'pending',
      paid: false,
      next_payment_attempt_at: this.now(retryDays[0]),
    }
    const billing_reason = 'subscription_cycle'
    this.bill(subscription, { subscription, billing_reason, items, ...pending })
  }

  /** Pays what is overdue, or the first period after a lapsed trial. */
  recover(subscription_id: string): void {
    const subscription = this.get('subscriptions', subscription_id)
    if (subscription['status'] === 'trial_ended') {
      subscription['ends_at'] = null
      return this.renew(subscription_id, true)
    }
    const paid = { status: 'paid', paid: true, next_payment_attempt_at: null }
    for (const order of this.filter('orders', { subscription_id, status: 'pending' }))
      this.emit('order.paid', order, paid)
    const active = { status: 'active', past_due_at: null }
    this.emit('subscription.active', subscription, active)
  }

  /** One item bills the difference, and only its label has the counts. A failed payment changes nothing. */
  changeQuantity(id: string, seats: number, paid: boolean): void {
    if (paid) this.#change(this.get('subscriptions', id), { seats })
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

  /** The merchant's revocation of an active subscription bills its usage, with an order that a job makes afterwards. */
  protected revoke(subscription: Row): void {
    const items = subscription['status'] === 'active' ? this.takeUsage(subscription) : []
    this.end(subscription.id)
    this.#closingUsage.set(subscription.id, items)
  }

  /** Polar's own revocation voids the unpaid orders, and bills neither usage nor deferred prorations. */
  end(id: string): void {
    const subscription = this.get('subscriptions', id)
    const ended = { status: 'canceled', ended_at: this.now(), ...noPause }
    this.emit('subscription.revoked', subscription, ended)
    this.collectUsage(subscription)
    this.takeUnbilled(id)
    this.#voidOrders(id)
  }

  #voidOrders(subscription_id: string): void {
    for (const order of this.filter('orders', { subscription_id, status: 'pending' })) {
      Object.assign(order, { status: 'void', next_payment_attempt_at: null })
      const used = -Number(order['applied_balance_amount'] ?? 0)
      this.addBalance(order['customer_id'], used - Number(order['total_amount']))
      this.addBalance(order['customer_id'], used)
    }
  }

  /** An end at the period's end bills all that is left. */
  #close(subscription: Row): void {
    const items = [...this.takeUnbilled<Item>(subscription.id), ...this.takeUsage(subscription)]
    this.end(subscription.id)
    this.#billAtEnd(subscription, 'subscription_cycle', items)
  }

  #billAtEnd(subscription: Row, billing_reason: string, items: readonly Item[]): void {
    if (items.length === 0) return
    const fails = !this.cardsWork && this.needsCard(subscription, items)
    const unpaid = fails && { status: 'pending', paid: false }
    this.bill(subscription, { subscription, billing_reason, items, ...unpaid })
    this.#voidOrders(subscription.id)
  }

  protected nextWork(subscription: Row): ScheduledWork | undefined {
    const { id, status, current_period_end: at, paused_at, resumes_at } = subscription
    const [owed] = this.filter('orders', { subscription_id: id, status: 'pending' })
    const items = this.#closingUsage.get(id) ?? []
    const billUsage = (): void => {
      this.#closingUsage.delete(id)
      this.#billAtEnd(subscription, 'subscription_meter_cycle', items)
    }
    if (items.length > 0) return { at: subscription['ended_at'], run: billUsage }
    if (status === 'canceled') return undefined
    if (status === 'trial_ended') return { at: subscription['ends_at'], run: () => this.end(id) }
    if (owed) return { at: owed['next_payment_attempt_at'], run: () => this.#retry(id, owed) }
    const renew = (): void => {
      subscription['resumes_at'] = null
      this.renew(id, this.cardsWork)
    }
    // A longer interval can move the pause past its own end. Polar then resumes at once.
    const isLate = Date.parse(String(resumes_at)) < Date.parse(String(paused_at))
    if (status === 'paused') return { at: isLate ? paused_at : resumes_at, run: renew }
    if (subscription['cancel_at_period_end']) return { at, run: () => this.#close(subscription) }
    const lapsed = { status: 'trial_ended', ...noPause }
    if (status === 'trialing' && !this.trialsHaveCard)
      return {
        at,
        run: () =>
          void this.emit('subscription.updated', subscription, {
            ...lapsed,
            ends_at: this.now(14),
          }),
      }
    return { at, run: subscription['pause_at_period_end'] ? () => this.pause(id) : renew }
  }

  #retry(id: string, order: Row): void {
    if (this.cardsWork) return this.recover(id)
    const retries = Number(order['retries'] ?? 0) + 1
    if (retries === retryDays.length) return this.end(id)
    Object.assign(order, { retries, next_payment_attempt_at: this.now(retryDays[retries]) })
  }

  #period(product: unknown): Json {
    const { recurring_interval = 'month' } = this.get('products', String(product))
    const { start, end } = this.period(recurring_interval)
    return { recurring_interval, current_period_start: start, current_period_end: end }
  }
}
