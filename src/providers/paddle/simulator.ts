/** Paddle in memory, with the fields that the adapter and Paddle's SDK read. */
import type { SellerSimulator, SimulatedRequest, SimulatedSale } from '../../billing/simulator.ts'
import { fieldOf } from '../define-source.ts'
import type { Json } from '../seller/newest-first.ts'
import { now, pageSize, partsOfRequest, Rejection, shareLeft } from '../seller/simulated-account.ts'
import { SimulatedAccount, type Row } from '../seller/simulated-account.ts'

interface Order {
  items: { price_id: string; quantity: number; price?: Json; proration?: Json }[]
  custom_data?: Json
  customer_id?: string
}

type Billed = { details: { totals: { total: string }; line_items: Row<{ totals: Json }>[] } }

const monthly = { interval: 'month', frequency: 1 }
const period = (): Json => ({ starts_at: now(), ends_at: now(30) })

const rejection = (code: string): Rejection =>
  new Rejection(400, { error: { type: 'request_error', code } })

/** Prices include tax, which is a fifth of the total here. */
function totalsOf(total: number): Json {
  const tax = Math.trunc(total / 5)
  return { subtotal: String(total - tax), discount: '0', tax: String(tax), total: String(total) }
}

/** An empty Paddle account. */
export class PaddleSimulator extends SimulatedAccount implements SellerSimulator {
  addPrice(id: string, interval: string): void {
    this.add('prices', {
      id,
      product_id: `pro_${id}`,
      billing_cycle: interval === 'once' ? null : monthly,
      trial_period: null,
      status: 'active',
      tax_mode: 'internal',
      unit_price: { amount: '1000', currency_code: 'USD' },
      quantity: { minimum: 1, maximum: 100 },
    })
  }

  respond(request: SimulatedRequest): object | undefined {
    const { list, id, verb, query } = partsOfRequest(request)
    const body = request.body as (Order & Json) | undefined
    if (body && list === 'subscriptions') return { data: this.#update(id, verb, body) }
    if (body && list === 'adjustments') return { data: this.#refundAsAsked(body) }
    const general = { overview: `https://portal.example/${id}` }
    if (body && id) return { data: { urls: { general, subscriptions: [] } } }
    if (this.find('customers', body?.customer_id ?? '')?.['status'] === 'archived')
      throw rejection('entity_archived')
    if (body) return { data: this.add(list, list === 'transactions' ? this.#draft(body) : body) }
    if (id) return this.find(list, id) && { data: this.find(list, id) }
    const { after, order_by: _, per_page: __, ...filters } = query
    const items = this.filter(list, filters)
    const rest = items.slice(items.findIndex((each) => each.id === after) + 1)
    const data = rest.slice(0, pageSize)
    const next = `/${list}?${new URLSearchParams({ ...query, after: data.at(-1)?.id ?? '' })}`
    return { data, meta: { pagination: { has_more: rest.length > pageSize, next } } }
  }

  #update(id: string, verb: string, body: Partial<Order> & Json): Json {
    const [item] = body.items ?? []
    if (item && verb === 'preview') {
      const items = this.#prorations(id, item.price_id, item.quantity)
      const { details, currency_code } = this.#draft({ items })
      const immediate_transaction = { billing_period: period(), details, adjustments: [] }
      return { ...this.get('subscriptions', id), currency_code, immediate_transaction }
    }
    if (item && !this.cardsWork) throw rejection('subscription_payment_declined')
    if (item) this.changeQuantity(id, item.quantity, true, item.price_id)
    else if (verb !== 'cancel') this.#change('updated', id, body)
    else if (body['effective_from'] === 'immediately') this.end(id)
    else this.cancel(id)
    return this.get('subscriptions', id)
  }

  /** A sandbox approves every refund. */
  #refundAsAsked({ transaction_id, items, reason }: Json): Row {
    const sale = this.get<Billed>('transactions', String(transaction_id))
    const amount = (items as Json[] | undefined)?.[0]?.['amount'] ?? sale.details.totals.total
    const refund = this.get('adjustments', this.refund(sale.id, Number(amount)))
    return Object.assign(refund, { reason })
  }

  pay(id: string, free: boolean, trial_period: Json | null = null): SimulatedSale {
    const sale = this.get<Order>('transactions', id)
    Object.assign(sale, this.#draft(sale, free))
    const { items, custom_data, customer_id = this.#guest() } = sale
    for (const item of items) item.price = { ...item.price, trial_period }
    const billing_period = items[0]?.price?.['billing_cycle'] ? period() : null
    const subscription_id =
      billing_period &&
      this.#emit(
        'subscription.created',
        this.add('subscriptions', {
          status: trial_period ? 'trialing' : 'active',
          items: items.map((item) => ({ ...item, product: { id: item.price?.['product_id'] } })),
          custom_data,
          customer_id,
          billing_cycle: monthly,
          current_billing_period: billing_period,
        }),
      )
    const paid = { status: 'completed', billed_at: now(), customer_id, subscription_id }
    this.#emit('transaction.completed', sale, { ...paid, billing_period })
    return { sale: id, subscription: subscription_id ?? '' }
  }

  startTrial(id: string): SimulatedSale {
    return this.pay(id, true, monthly)
  }

  removeCustomer(id: string): void {
    this.get('customers', id)['status'] = 'archived'
  }

  requestRefund(sale: string, amount: number): Row {
    return this.#adjust(sale, 'refund', amount, 'pending_approval')
  }

  refund(sale: string, amount: number): string {
    const refund = this.requestRefund(sale, amount)
    return this.#emit('adjustment.updated', refund, { status: 'approved' })
  }

  dispute(transaction_id: string, outcome: string): void {
    for (const earlier of this.filter('adjustments', { transaction_id, action: 'chargeback' }))
      earlier['status'] = 'reversed'
    const { items } = this.get<Order>('transactions', transaction_id)
    const action = outcome === 'lost' ? 'chargeback' : 'chargeback_reverse'
    this.#adjust(transaction_id, action, 1000 * (items[0]?.quantity ?? 1), 'approved')
  }

  renew(id: string, paid: boolean): void {
    const status = paid ? 'active' : 'past_due'
    this.#change('updated', id, { status, current_billing_period: period() })
    this.bill(id, { origin: 'subscription_recurring', status: paid ? 'completed' : 'past_due' })
  }

  /** Pays what is overdue. */
  recover(subscription_id: string): void {
    for (const sale of this.filter('transactions', { subscription_id, status: 'past_due' }))
      this.#emit('transaction.completed', sale, { status: 'completed' })
    this.#change('activated', subscription_id, { status: 'active' })
  }

  changeQuantity(id: string, quantity: number, paid: boolean, to?: string): void {
    const [item] = this.get<Order>('subscriptions', id).items
    const price_id = to ?? String(item?.price_id)
    this.addUnbilled(id, this.#prorations(id, price_id, quantity))
    const price = to === undefined ? item?.price : this.get('prices', to)
    const status = paid ? 'active' : 'past_due'
    this.#change('updated', id, { status, items: [{ ...item, price_id, price, quantity }] })
    if (this.proratesLater) return
    this.bill(id, { origin: 'subscription_update', status: paid ? 'completed' : 'past_due' }, [])
  }

  /** The old items are returned on the same transaction, with negative quantities. */
  #prorations(id: string, price_id: string, quantity: number): Order['items'] {
    const { items, current_billing_period: current } = this.get<
      Order & { current_billing_period: Json }
    >('subscriptions', id)
    const rate = shareLeft(current['starts_at'], current['ends_at']).toFixed(5)
    const proration = { rate, billing_period: { ...current, starts_at: now() } }
    const returned = items.map((old) => ({ price_id: old.price_id, quantity: -old.quantity }))
    return [{ price_id, quantity }, ...returned].map((line) => ({ ...line, proration }))
  }

  pause(id: string): void {
    this.#change('paused', id, { status: 'paused', paused_at: now(), current_billing_period: null })
  }

  cancel(id: string): void {
    const effective_at = fieldOf(this.get('subscriptions', id), 'current_billing_period.ends_at')
    // A paused subscription has no period to finish.
    if (!effective_at) return this.end(id)
    this.#change('updated', id, { scheduled_change: { action: 'cancel', effective_at } })
  }

  end(id: string): void {
    const ended = {
      status: 'canceled',
      canceled_at: now(),
      current_billing_period: null,
      scheduled_change: null,
    }
    this.#change('canceled', id, ended)
  }

  /** Bills a subscription's unbilled changes, and its own items or the given ones. */
  bill(subscription_id: string, fields: Json, items?: Order['items']): void {
    const plan = this.get<Order>('subscriptions', subscription_id)
    const unbilled = this.takeUnbilled<Order['items'][number]>(subscription_id)
    const sale = this.add('transactions', {
      ...this.#draft({ ...plan, items: [...(items ?? plan.items), ...unbilled] }),
      subscription_id,
      billing_period: plan['current_billing_period'],
      billed_at: now(),
      status: 'completed',
      ...fields,
    })
    this.#emit(`transaction.${sale.status}`, sale)
  }

  #guest(): string {
    return this.add('customers', { email: 'buyer@example.com' }).id
  }

  #draft({ items, custom_data, customer_id }: Order, free = false): Json {
    const priced = items.map((item) => ({ ...item, price: this.get('prices', item.price_id) }))
    const unitAmount = (price: Json): number =>
      free ? 0 : Number(fieldOf(price, 'unit_price.amount') ?? 1000)
    const amounts = priced.map(({ price, quantity, proration }) =>
      Math.round(unitAmount(price) * quantity * Number(proration?.['rate'] ?? 1)),
    )
    const line_items = priced.map(({ price, ...item }, n) => ({
      ...item,
      id: `txnitm_${n}`,
      product: { id: price['product_id'] },
      totals: totalsOf(amounts[n] ?? 0),
      unit_totals: totalsOf(unitAmount(price)),
    }))
    const total = amounts.reduce((sum, each) => sum + each, 0)
    const totals = {
      ...totalsOf(total),
      credit: '0',
      credit_to_balance: String(Math.max(0, -total)),
      grand_total: String(Math.max(0, total)),
    }
    return {
      status: 'ready',
      origin: 'api',
      currency_code: 'USD',
      items: priced,
      details: { line_items, totals, tax_rates_used: [] },
      payments: [],
      custom_data,
      customer_id,
      checkout: { url: 'https://app.example/pay?_ptxn=1' },
    }
  }

  #adjust(transaction_id: string, action: string, total: number, status: string): Row {
    const { details } = this.get<Billed>('transactions', transaction_id)
    const totals = totalsOf(total)
    const type = String(total) === details.totals.total ? 'full' : 'partial'
    const items = [{ item_id: details.line_items[0]?.id, type, amount: String(total), totals }]
    const money = { currency_code: 'USD', type, totals, items }
    const adjustment = this.add('adjustments', { transaction_id, action, status, ...money })
    this.#emit('adjustment.created', adjustment)
    return adjustment
  }

  #change(event: string, subscription: string, changes: Json): void {
    this.#emit(`subscription.${event}`, this.get('subscriptions', subscription), changes)
  }

  #emit(event_type: string, object: Row, changes: Json = {}): string {
    const data = structuredClone(Object.assign(object, changes))
    const event = this.add('events', { event_type, occurred_at: now(), data })
    this.send(Object.assign(event, { event_id: event.id }))
    return object.id
  }
}
