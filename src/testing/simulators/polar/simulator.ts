/** Polar's API in memory, with the rules of its server. */
import type { SellerSimulator, SimulatedRequest } from '../../../billing/rules/simulator.ts'
import { fieldOf } from '../../../providers/shared/source/define-source.ts'
import type { Json } from '../../../providers/shared/seller/newest-first.ts'
import { partsOfRequest, Rejection, type Row } from '../simulated-account.ts'
import type { Item } from './simulated-orders.ts'
import { returned, SimulatedOrganization } from './simulated-organization.ts'

function rejection(field: string, msg: string): Rejection {
  return new Rejection(422, { detail: [{ loc: ['body', field], msg, type: 'value_error' }] })
}

const alreadyCanceled = (): Rejection =>
  new Rejection(403, { error: 'AlreadyCanceledSubscription' })

/** An empty Polar organization behind its API. */
export class PolarSimulator extends SimulatedOrganization implements SellerSimulator {
  /** The version of a request that names none. */
  currentVersion = '2027-01'
  readonly removedVersions: string[] = []

  headersFor({ 'polar-version': version = this.currentVersion }: Json): Record<string, string> {
    if (this.removedVersions.includes(String(version)))
      throw new Rejection(404, { detail: 'Not Found' })
    return { 'polar-version': String(version) }
  }

  respond(request: SimulatedRequest): object | undefined {
    const { list, id, query } = partsOfRequest(request)
    if (request.body && list === 'subscriptions') return this.#update(id, request.body as Json)
    if (request.body && list === 'refunds') return this.#refundAsAsked(request.body as Json)
    if (request.body && list === 'events') return this.#ingest(request.body as { events: Json[] })
    if (request.body) return this.#create(list, request.body as Json)
    if (request.method === 'DELETE' && list === 'customers') this.removeCustomer(id)
    if (request.url.pathname.endsWith('/members'))
      return { items: this.filter('members', { customer_id: id, role: query['role'] }) }
    if (id && list === 'orders') return this.find(list, id) && this.#withRefundable(id)
    if (id) return this.find(list, id)
    const ignored = /^(page|limit|sorting|(start|end)_timestamp)$/
    const filters = Object.fromEntries(Object.entries(query).filter(([key]) => !ignored.test(key)))
    if (list === 'customers')
      return { items: this.#customers(filters), pagination: { max_page: 1 } }
    const [items, max_page] = this.page(list, filters, query['page'])
    return { items, pagination: { max_page } }
  }

  /** A filter can also be `metadata[key]`. */
  #customers(filters: Json): Row[] {
    return this.all('customers').filter(
      (each) =>
        !each['deleted_at'] &&
        Object.entries(filters).every(
          ([name, value]) =>
            fieldOf(each, name.replace(/^metadata\[(.+)]$/, 'metadata.$1')) === value,
        ),
    )
  }

  #update(id: string, body: Json): Row {
    const subscription = this.get('subscriptions', id)
    const { status, cancel_at_period_end: isEnding } = subscription
    if (status === 'canceled') throw alreadyCanceled()
    if (body['revoke']) this.revoke(subscription)
    else if (status === 'trial_ended') throw alreadyCanceled()
    else if (body['cancel_at_period_end']) {
      if (status === 'paused' || isEnding) throw alreadyCanceled()
      this.cancel(id)
    } else if (body['proration_behavior']) {
      if (isEnding) throw alreadyCanceled()
      this.#changePlan(subscription, body)
    } else if (body['pending_update'] === null && !subscription['pending_update'])
      throw rejection('pending_update', 'This subscription has no pending update to clear.')
    else if (!body['trial_end']) {
      const resumed = body['cancel_at_period_end'] === false && { ends_at: null }
      this.emit('subscription.updated', subscription, { ...body, ...resumed })
    }
    if (body['trial_end'] && subscription['status'] === 'trialing') this.endTrial(id)
    return subscription
  }

  #changePlan(subscription: Row, { proration_behavior: proration, seats, product_id }: Json): void {
    const { id, pending_update: pending } = subscription
    const { prices } = this.get('products', String(product_id ?? subscription['product_id']))
    const least = fieldOf(prices, '0.minimum_units')
    if (subscription['seats'] && fieldOf(prices, '0.amount_type') !== 'seat_based')
      throw rejection('product_id', "Can't switch from a seat-based to a non-seat-based product.")
    if (Number(seats) < Number(least)) throw new Rejection(400, { error: 'BelowMinimumSeats' })
    if (proration === 'next_period') {
      if (least && !subscription['seats'])
        throw rejection('proration_behavior', 'A switch to seats must apply immediately.')
      const pending_update = { ...(pending as Json), ...(seats ? { seats } : { product_id }) }
      return void this.emit('subscription.updated', subscription, { pending_update })
    }
    const changes: Json = seats ? { seats } : this.switchTo(subscription, String(product_id))
    const added = this.prorations(subscription, { ...subscription, ...changes })
    const waiting = this.takeUnbilled<Item>(id)
    this.addUnbilled(id, waiting)
    const isBilled =
      added.length > 0 && (proration === 'invoice' || 'current_period_end' in changes)
    if (isBilled && !this.cardsWork && this.needsCard(subscription, [...waiting, ...added]))
      throw new Rejection(402, { error: 'PaymentFailed', detail: 'The card was declined.' })
    // A change of seats keeps a scheduled change of the product.
    const next = fieldOf(pending, 'product_id')
    subscription['pending_update'] = next ? { product_id: next } : null
    this.billing(proration === 'prorate', () =>
      seats
        ? this.changeQuantity(id, Number(seats), true)
        : this.changeProduct(id, String(product_id)),
    )
  }

  #withRefundable(order_id: string): Json {
    const order = this.get('orders', order_id)
    const whole = returned(order_id, Number(order['total_amount']))
    const refunded = (field: string): number =>
      this.filter('refunds', { order_id, status: 'succeeded' }).reduce(
        (sum, each) => sum + Number(each[field]),
        0,
      )
    const { net_amount = whole['amount'], tax_amount = whole['tax_amount'] } = order
    const paid = Number(net_amount) + Number(order['applied_balance_amount'] ?? 0)
    return {
      ...order,
      net_amount,
      tax_amount,
      refundable_amount: Math.max(0, paid - refunded('amount')),
      refundable_tax_amount: Math.max(0, Number(tax_amount) - refunded('tax_amount')),
    }
  }

  /** The tax follows the order's own rate, except that the last refund takes all that is left. */
  #refundAsAsked({ order_id, amount, metadata }: Json): Row {
    const order = this.#withRefundable(String(order_id)) as Record<string, number>
    const { refundable_amount: left = 0, refundable_tax_amount: taxLeft = 0 } = order
    if (Number(amount) > left) throw rejection('amount', 'Refund amount exceeds refundable amount')
    const rate = Number(order['tax_amount']) / Number(order['net_amount'])
    const tax_amount =
      amount === left ? taxLeft : Math.min(taxLeft, Math.round(Number(amount) * rate))
    const money = { order_id, amount, tax_amount, currency: 'usd' }
    return this.addRefund({ ...money, status: 'succeeded', metadata })
  }

  #ingest({ events }: { events: Json[] }): Json {
    const fresh = events.filter(
      ({ external_id }) => !external_id || this.filter('events', { external_id }).length === 0,
    )
    for (const event of fresh) {
      const meter_id = event['name'] === 'usage' ? 'meter' : null
      this.add('events', { timestamp: this.now(), ...event, source: 'user', meter_id })
    }
    return { inserted: fresh.length, duplicates: events.length - fresh.length }
  }

  #create(list: string, body: Json): object {
    const { customer_id, member_id, success_url } = body
    const customer = this.find('customers', String(customer_id))
    if (customer?.['deleted_at']) throw rejection('customer_id', 'Customer does not exist.')
    if (Number(this.find('subscriptions', String(body['subscription_id']))?.['amount'] ?? 0) > 0)
      throw rejection('subscription_id', 'Only free subscriptions can be upgraded.')
    if (this.find('products', String(fieldOf(body, 'products.0')))?.['is_current'] === false)
      throw rejection('products', 'Product is no longer sold. Use the current version.')
    if (list === 'customers' && this.customerWith(body['email']))
      throw rejection('email', 'A customer with this email address already exists.')
    if (list === 'customer-sessions') {
      if (customer?.['type'] === 'team' && !member_id)
        throw rejection('member_id', 'member_id is required for team customers.')
      return { customer_portal_url: `https://portal.example/${String(member_id ?? customer_id)}` }
    }
    const url = 'https://checkout.example.test/polar'
    const made = this.add(list, { ...body, url, ...(list === 'checkouts' && { status: 'open' }) })
    if (body['owner']) this.add('members', { customer_id: made.id, role: 'owner' })
    if (typeof success_url !== 'string') return made
    return Object.assign(made, { success_url: success_url.replaceAll('{CHECKOUT_ID}', made.id) })
  }
}
