/* eslint-disable @typescript-eslint/no-explicit-any -- The simulators keep the providers' JSON untyped. */
/** The simulated Paddle, Polar and Lemon Squeezy as a life's provider. */
import { lemonSqueezy, paddle, polar } from 'hookledger/providers'
import { simulateSeller } from '../../../src/testing/kit/simulate-seller.ts'
import { Rejection } from '../../../src/testing/simulators/simulated-account.ts'
import { addMonths, day, sum, termsOf } from './books.ts'
import type { Bill, Line, Provider, Subscription, Terms } from './books.ts'
import { answerFetches, type Call, type Reply } from './direct-fetch.ts'
import {
  meterOf,
  priceById,
  priceOf,
  prices,
  productOfFee,
  type Price,
  type Shop,
} from './script.ts'

/** What differs between the three. A request is a path and the body of a PATCH. */
interface Dialect {
  stock(price: Price): void
  subscription(row: any, deferred: any[]): Omit<Subscription, 'id' | 'customer' | 'coupons'>
  bills(): Bill[]
  change(of: Subscription, to: Terms, isDeferred: boolean): [list: string, body: object] | undefined
  readonly resume: object
}

/** The simulators date everything this far back. */
const lagMs = 5000
const time = (text: unknown) => (text ? Date.parse(String(text)) : undefined)
const monthsOf = ({ interval }: Price) => (interval === 'year' ? 12 : 1)
const statusOf = ({ status }: any) => (status === 'canceled' ? 'ended' : status)
const headOf = (row: any) => ({
  id: row.id,
  customer: String(row.customer_id),
  subscription: row.subscription_id ? String(row.subscription_id) : undefined,
  at: time(row.created_at)!,
})

export async function openSeller(shop: Shop): Promise<Provider> {
  const [source, dialectOf] = (
    {
      paddle: [paddle, onPaddle],
      polar: [polar, onPolar],
      lemon: [lemonSqueezy, onLemonSqueezy],
    } as const
  )[shop.provider as 'polar']
  const seller: any = await simulateSeller(source({ signingSecrets: [] }))
  answerFetches(seller.apiBase, (call) => replyOf(seller, call))
  const dialect = dialectOf(seller, shop)
  for (const price of prices.filter(({ kind }) => kind !== 'usage')) {
    seller.addPrice(price.id, price.interval)
    dialect.stock(price)
  }
  const rows = (): any[] => seller.all('subscriptions').toReversed()
  const bills = (): Bill[] => {
    // Polar makes the order for a revoked subscription's usage a moment after its response.
    if (shop.provider === 'polar')
      for (const row of seller.filter('subscriptions', { status: 'canceled' }))
        seller.nextWork(row)?.run()
    return dialect.bills()
  }
  // A portal offers only what the provider accepts.
  const inPortal = (id: string, list: string, body: object): void => {
    try {
      seller.respond({ method: 'PATCH', url: new URL(`/${list}/${id}`, seller.apiBase), body })
    } catch (error) {
      if (!(error instanceof Rejection)) throw error
    }
  }
  return {
    source: seller.source,
    books: () => ({
      bills: bills().sort((a, b) => a.at - b.at),
      subscriptions: rows().map((row) => {
        const deferred = seller.takeUnbilled(row.id)
        seller.addUnbilled(row.id, deferred)
        return {
          id: row.id,
          customer: String(row.customer_id),
          coupons: [],
          ...dialect.subscription(row, deferred),
        }
      }),
    }),
    takeWebhooks: () => seller.takeDeliveries(),
    nextDue: () =>
      Math.min(...rows().map((row) => (time(seller.nextWork(row)?.at) ?? Infinity) + lagMs)),
    runDue: () => seller.advance(0),
    checkoutParams: () => ({}),
    pay: (id, isTrial, { coupon }) =>
      isTrial ? seller.startTrial(id) : seller.pay(id, coupon === 'first'),
    importSubscription: ({ terms: { plan, interval, quantity }, periodEnd }, metadata) =>
      seller.importSubscription({
        ...{ price: priceOf(plan, interval).id, quantity, metadata },
        ...{ start: seller.now(), end: new Date(periodEnd).toISOString() },
      }),
    setCard(works) {
      seller.cardsWork = works
      for (const { id, status } of rows()) if (works && status === 'past_due') seller.recover(id)
    },
    change(of, to, isDeferred) {
      const request = dialect.change(of, to, isDeferred)
      if (request) inPortal(of.id, ...request)
    },
    setCanceling: ({ id }, isCanceling) =>
      isCanceling ? seller.cancel(id) : inPortal(id, 'subscriptions', dialect.resume),
    end: ({ id }) => seller.end(id),
    pause: ({ id }) => (seller.schedulePause ? seller.schedulePause(id) : seller.pause(id)),
    ...(shop.provider === 'paddle' && {
      pauseNow: ({ id }) => seller.pause(id),
      chargeFee({ id }) {
        const { id: price_id } = priceOf('fee', 'once')
        const deferred = seller.takeUnbilled(id)
        seller.get('prices', price_id).product_id = productOfFee
        const charge = { origin: 'subscription_charge', status: 'completed', billing_period: null }
        seller.bill(id, charge, [{ price_id, quantity: 1 }])
        seller.addUnbilled(id, deferred)
      },
    }),
    refund: ({ id }, amount) =>
      seller.refund(
        id,
        amount,
        ...(seller.find('subscription-invoices', id) ? ['subscription-invoices'] : []),
      ),
    dispute: ({ id }, status) => seller.dispute(id, status === 'won' ? 'won' : 'lost'),
    close: () => seller.close(),
  }
}

async function replyOf(seller: any, { url, method, headers, body }: Call): Promise<Reply> {
  const head = { 'content-type': 'application/json', ...seller.headersFor?.(headers) }
  try {
    const found = await seller.respond({ url, method, body: body ? JSON.parse(body) : undefined })
    return [found ? 200 : 404, head, JSON.stringify(found ?? {})]
  } catch (error: any) {
    const refusal =
      error instanceof Rejection ? error : new Rejection(400, { message: error.message })
    return [refusal.status, head, JSON.stringify(refusal.body)]
  }
}

function onPaddle(seller: any): Dialect {
  const statuses: any = { completed: 'paid', past_due: 'failed', canceled: 'abandoned' }
  const lineOf = (sale: any, { price_id, quantity, proration }: any): Line => {
    const period = proration?.billing_period ?? sale.billing_period
    const whole = sale.origin === 'api' && sale.details.totals.total === '0' ? 'trial' : 'period'
    return {
      kind: !period ? 'once' : proration ? 'proration' : whole,
      price: priceById(price_id),
      units: quantity * Number(proration?.rate ?? 1),
      start: time(period?.starts_at ?? sale.created_at)!,
      end: time(period?.ends_at) ?? Infinity,
    }
  }
  return {
    stock: ({ id, amount }) => (seller.get('prices', id).unit_price.amount = String(amount)),
    subscription: (row, items) => ({
      status: statusOf(row),
      terms: termsOf(
        row.items.map(({ price_id, quantity }: any) => ({ price: priceById(price_id), quantity })),
      ),
      periodEnd: time(row.current_billing_period?.ends_at) ?? 0,
      endsAt: time(
        row.canceled_at ??
          (row.scheduled_change?.action === 'cancel' && row.scheduled_change.effective_at),
      ),
      deferred: Number(seller.draft({ items }).details.totals.total),
    }),
    bills: () =>
      seller.filter('transactions', { status: Object.keys(statuses) }).map((sale: any): Bill => {
        const adjustments = (action: string): any[] =>
          seller.filter('adjustments', { transaction_id: sale.id, action })
        const [chargeback] = adjustments('chargeback')
        const refunded = sum(adjustments('refund'), ({ totals }) => Number(totals.total))
        // The simulator's partial refunds name the first line.
        const named = Number(sale.details.line_items[0]?.totals.total)
        const isSplit = refunded > 0 && refunded < Number(sale.details.totals.total) && named > 0
        return {
          ...headOf(sale),
          // A fee buys none of the subscription's time.
          ...(sale.origin === 'subscription_charge' && { subscription: undefined }),
          status: statuses[sale.status],
          total: Number(sale.details.totals.total),
          due: Number(sale.details.totals.grand_total),
          refunded,
          dispute: chargeback && (chargeback.status === 'reversed' ? 'won' : 'lost'),
          lines: sale.items.map((item: any, at: number) => ({
            ...lineOf(sale, item),
            ...(isSplit && { kept: at === 0 ? Math.max(0, 1 - refunded / named) : 1 }),
          })),
          usage: 0,
        }
      }),
    change({ status, terms }, { plan, interval, quantity, servers }, isDeferred) {
      const items = [
        { price_id: priceOf(plan, interval).id, quantity },
        { price_id: priceOf('servers', interval).id, quantity: servers },
      ].filter((item) => item.quantity > 0)
      const mode =
        isDeferred && interval === terms.interval
          ? 'prorated_next_billing_period'
          : 'prorated_immediately'
      return [
        'subscriptions',
        { items, proration_billing_mode: status === 'active' ? mode : 'do_not_bill' },
      ]
    },
    resume: { scheduled_change: null },
  }
}

function onPolar(seller: any, shop: Shop): Dialect {
  const statuses: any = { pending: 'failed', void: 'abandoned' }
  const termsIn = ({ product_id, seats }: any) =>
    termsOf([{ price: priceById(product_id), quantity: seats ?? 1 }])
  // Neither the amount nor the label of a switch gives its seats, so they are noted as the life goes on.
  const seen: { id: string; at: number; seats: number }[] = []
  const seatsAt = (id: string, start: number) =>
    seen.findLast((each) => each.id === id && each.at <= start + lagMs)!.seats
  // An item does not state the start of its period either.
  const starts = new Map<number, number>()
  const billedSeats = new Map<string, number>()
  const linesOf = (order: any, item: any): Line[] => {
    const start = time(item.start_timestamp ?? order.created_at)!
    if (item.product_price_id === null)
      return [
        {
          kind: 'trial',
          price: priceById(order.product_id),
          units: 1,
          start,
          end: start + 30 * day,
        },
      ]
    if (!item.product_price_id?.startsWith('seat_')) return []
    const price = priceById(item.product_price_id.slice(5))
    const end = time(item.end_timestamp) ?? Infinity
    if (price.kind === 'once') return [{ kind: 'once', price, units: 1, start, end }]
    const id = order.subscription_id
    const before = billedSeats.get(id) ?? 0
    const share = item.proration ? (end - start) / (end - starts.get(end)!) : 1
    const [, from, to] = /\((\d+)(?: → (\d+))? seats/.exec(item.label)!
    const line = { kind: item.proration ? 'proration' : 'period', price, start, end } as const
    if (!to && item.label.startsWith('Remaining')) return [{ ...line, units: -before * share }]
    const seats = Number(to ?? (item.proration ? seatsAt(id, start) : from))
    billedSeats.set(id, seats)
    return [{ ...line, units: (to ? seats - before : seats) * share }]
  }
  return {
    stock({ id, product, amount, kind }) {
      const { prices: own } = seller.get('products', id)
      const tier = { bound: null, unit_amount: `${amount}` }
      const tiers = shop.tiers
        ? [
            { ...tier, bound: 3 },
            { bound: null, unit_amount: `${amount / 2}` },
          ]
        : [tier]
      own[0].tiers = { type: shop.tiers ?? 'volume', tiers }
      if (kind !== 'plan' || !meterOf(shop, product)) own.pop()
    },
    subscription: (row, items) => ({
      status: statusOf(row),
      terms: termsIn(row),
      next: row.pending_update
        ? termsIn({
            product_id: row.pending_update.product_id ?? row.product_id,
            seats: row.pending_update.seats ?? row.seats,
          })
        : undefined,
      periodEnd: time(row.current_period_end)!,
      usageEnd: time(meterOf(shop, termsIn(row).plan) && row.current_period_end),
      trialEnd: time(row.trial_end),
      endsAt: time(row.ended_at ?? row.ends_at),
      deferred: sum(items, ({ amount }) => amount),
    }),
    bills() {
      for (const { id, seats, ...row } of seller.all('subscriptions')) {
        seen.push({ id, seats, at: Date.now() })
        starts.set(time(row.current_period_end)!, time(row.current_period_start)!)
      }
      return seller
        .all('orders')
        .toReversed()
        .map((order: any): Bill => ({
          ...headOf(order),
          status: statuses[order.status] ?? 'paid',
          total: order.total_amount,
          due: Math.max(0, order.total_amount + (order.applied_balance_amount ?? 0)),
          refunded: sum(
            seller.filter('refunds', { order_id: order.id }),
            (each: any) => each.amount + each.tax_amount,
          ),
          dispute: seller.filter('disputes', { order_id: order.id })[0]?.status,
          lines: order.items.flatMap((item: any) => linesOf(order, item)),
          usage: sum(order.items, (item: any) =>
            item.label?.includes('consumed') ? item.amount : 0,
          ),
        }))
    },
    change: ({ terms }, { plan, interval, quantity }, isDeferred) => [
      'subscriptions',
      {
        ...(quantity === terms.quantity
          ? { product_id: priceOf(plan, interval).id }
          : { seats: quantity }),
        proration_behavior: isDeferred && interval === terms.interval ? 'prorate' : 'invoice',
      },
    ],
    resume: { cancel_at_period_end: false },
  }
}

function onLemonSqueezy(seller: any, shop: Shop): Dialect {
  const statuses: any = { on_trial: 'trialing', expired: 'ended' }
  const itemOf = (row: any) => ({
    price: priceById(row.variant_id),
    quantity: (
      row.first_subscription_item ?? seller.get('orders', String(row.order_id)).first_order_item
    ).quantity,
  })
  // An invoice has no lines, so it bills the item that its subscription has when it is first seen.
  const lines = new Map<string, Line[]>()
  const billOf = (sale: any, row: any): Bill => {
    const { price, quantity: units } = row
      ? itemOf(row)
      : { price: priceOf('pack', 'once'), quantity: 1 }
    const start = time(sale.created_at)!
    const kind = !row ? 'once' : row.status === 'on_trial' ? 'trial' : 'period'
    if (!lines.has(sale.id))
      lines.set(
        sale.id,
        sale.billing_reason === 'updated'
          ? []
          : [
              {
                kind,
                price,
                units,
                start,
                end:
                  kind === 'period'
                    ? addMonths(start, monthsOf(price))
                    : row
                      ? start + 30 * day
                      : Infinity,
              },
            ],
      )
    const isRetried = sale.status === 'pending' && row.status === 'past_due'
    return {
      ...{ ...headOf(sale), subscription: row?.id, lines: lines.get(sale.id)!, usage: 0 },
      ...{ total: sale.subtotal, due: sale.total, refunded: sale.refunded_amount ?? 0 },
      status: isRetried
        ? 'failed'
        : ['pending', 'void'].includes(sale.status)
          ? 'abandoned'
          : 'paid',
    }
  }
  // `cancelled` hides the status that a subscription had before.
  const byInvoice: any = { void: 'paused', pending: 'past_due' }
  const running = new Map<string, Subscription['status']>()
  return {
    stock: ({ id, amount }) => (seller.get('prices', id).unit_price = amount),
    subscription(row, amounts) {
      const [latest] = seller.filter('subscription-invoices', { subscription_id: row.id })
      if (row.status !== 'cancelled') running.set(row.id, statuses[row.status] ?? row.status)
      return {
        status: (row.status === 'cancelled' && byInvoice[latest.status]) || running.get(row.id)!,
        terms: termsOf([itemOf(row)]),
        periodEnd: time(seller.nextWork({ ...row, status: 'paused' }).at)!,
        endsAt: time(row.ends_at),
        deferred: sum(amounts, Number),
      }
    },
    bills: () => [
      ...seller
        .all('orders')
        .map((sale: any) => billOf(sale, seller.filter('subscriptions', { order_id: sale.id })[0])),
      ...seller
        .filter('subscription-invoices', { billing_reason: 'renewal,updated' })
        .map((sale: any) =>
          billOf(sale, seller.get('subscriptions', String(sale.subscription_id))),
        ),
    ],
    change({ terms, status }, { plan, interval, quantity }, isDeferred) {
      // The portal changes no seats, and the manual rules out prorations of credits.
      if (quantity !== terms.quantity || shop.credits || status !== 'active') return undefined
      const attributes = {
        variant_id: priceOf(plan, interval).id,
        invoice_immediately: !isDeferred || interval !== terms.interval,
      }
      return ['subscriptions', { data: { attributes } }]
    },
    resume: { data: { attributes: { cancelled: false } } },
  }
}
