/** The simulated Stripe as a life's provider, with retries and the draft hour. */
import { stripe } from 'hookledger'
import type Stripe from 'stripe'
import { signStripe } from '../../../src/testing/simulators/sign.ts'
import { serveStripeDouble } from '../../../src/testing/simulators/stripe/serve.ts'
import {
  createStripeDouble,
  type StripeDouble,
} from '../../../src/testing/simulators/stripe/stripe-double.ts'
import { openInvoices, timeline } from '../../../src/testing/simulators/stripe/clocks/timeline.ts'
import { drawStripeAnswers } from '../../../src/testing/simulators/stripe/questions/answers.ts'
import {
  addMonths,
  day,
  sum,
  termsOf,
  type Bill,
  type Line,
  type Provider,
  type Subscription,
} from './books.ts'
import { answerFetches, type Call, type Reply } from './direct-fetch.ts'
import {
  coupons,
  meterOf,
  priceById,
  priceOf,
  prices,
  productOfFee,
  type Price,
  type Shop,
} from './script.ts'

const signingSecret = 'whsec_lives_0123456789abcdef'
const olderVersion = '2025-02-24.acacia'
const listed = (id: unknown): Price => priceById(String(id).split('_')[1])
const ms = (seconds: number | null | undefined) => (seconds ? seconds * 1000 : undefined)

export async function openStripe(shop: Shop): Promise<Provider> {
  const billingMode = shop.provider as 'flexible' | 'classic'
  const double = createStripeDouble({
    signingSecret,
    seed: 'lives',
    billingMode,
    retries: true,
    draftHour: true,
    ...(shop.answers !== undefined && { answers: drawStripeAnswers(shop.answers) }),
    ...(shop.older && { endpointApiVersion: olderVersion }),
  })
  stock(double, shop)
  const events: Stripe.Event[] = []
  double.onEvent((event) => events.push(event))
  const bank = openBank(double, shop)
  const served = await serveStripeDouble(double)
  answerFetches(served.url, (call) => replyOf(double, call))
  return {
    source: stripe({
      signingSecrets: [signingSecret],
      apiKey: 'sk_test_lives_0123456789',
      apiBase: served.url,
      ...(shop.older === 'all' && { apiVersion: olderVersion }),
    }),
    books: () => ({
      debits: double.all('charge').flatMap(({ id, status }) => (status === 'pending' ? id : [])),
      subscriptions: double.all('subscription').map((each) => subscriptionOf(double, each)),
      bills: [
        ...purchases(double),
        ...double
          .all('invoice')
          .flatMap((each) =>
            each.metadata?.['unrelated'] || isReceipt(double, each) ? [] : billOf(double, each),
          ),
      ].sort((a, b) => a.at - b.at),
    }),
    takeWebhooks: () =>
      events.splice(0).map((event) => {
        const body = JSON.stringify(event)
        return { type: event.type, body, headers: signStripe(body, signingSecret) }
      }),
    nextDue: () => Math.min(ms(timeline(double)[0]?.at) ?? Infinity, bank.nextDue()),
    runDue() {
      bank.runDue()
      for (const due of timeline(double)) if (due.at * 1000 <= Date.now()) due.run()
    },
    checkoutParams: ({ coupon }, product) => ({
      ...(shop.receipts && product === 'pack' && { invoice_creation: { enabled: true } }),
      ...(coupon && { discounts: [{ coupon }] }),
      ...(shop.euros === 'options' && { currency: 'eur' }),
    }),
    pay: (checkout) => void [...bank.payInSteps(checkout)],
    payInSteps: bank.payInSteps,
    openLink(reference, { plan = 'pro', quantity = 1 }) {
      const meter = meterOf(shop, plan)
      const price = (product: string) => keyed(double, priceOf(product, 'month')).id
      const lines = [{ price: price(plan), quantity }, ...(meter ? [{ price: price(meter) }] : [])]
      if (shop.fee) lines.push({ price: keyed(double, priceOf('fee', 'once')).id })
      return double.createSession({ lines, clientReferenceId: reference }).id
    },
    *collect({ id, customer }) {
      const { amount_remaining: unitAmount, currency } = double.find('invoice', id)!
      const lines = [{ price: double.createPrice({ unitAmount, currency }).id }]
      const session = double.createSession({
        customer,
        lines,
        metadata: { hookledger: 'dunning:1' },
      })
      const { payment_intent } = double.completeSession(session.id)
      yield
      double.attachPayment(id, String(payment_intent))
    },
    importSubscription: ({ terms: { plan, interval, quantity }, periodEnd }, metadata) =>
      double.createSubscription({
        ...{ customer: double.createCustomer().id, quantity, metadata },
        price: keyed(double, priceOf(plan, interval)).id,
        trialDays: (periodEnd - Date.now()) / day,
      }),
    setCard: bank.setCard,
    change({ id }, { plan, interval, quantity, servers }, isDeferred, isFree) {
      const { items, schedule, pending_update } = double.find('subscription', id)!
      if (schedule || pending_update) return
      const item = (
        kind: string,
        product: string | undefined,
        fields: object,
        every = interval,
      ) => {
        const old = items.data.find(({ price }) => listed(price.id).kind === kind)
        if (!product) return old ? [{ id: old.id, deleted: true }] : []
        const wanted = priceOf(product, every)
        const price = old && listed(old.price.id) === wanted ? old.price : keyed(double, wanted)
        return [{ ...(old && { id: old.id }), price: price.id, ...fields }]
      }
      double.changeSubscription(id, {
        proration: isFree ? 'none' : isDeferred ? 'next' : 'invoice',
        items: [
          ...item('plan', plan, { quantity }),
          ...item('addOn', servers ? 'servers' : undefined, { quantity: servers }),
          ...item(
            'usage',
            meterOf(shop, plan),
            {},
            billingMode === 'flexible' ? 'month' : interval,
          ),
        ],
      })
    },
    setCanceling({ id }, isCanceling) {
      if (!double.find('subscription', id)!.schedule) double.cancelAtPeriodEnd(id, isCanceling)
    },
    end: ({ id }) => double.cancelSubscription(id),
    refund: ({ id }, amount) => double.refund({ paymentIntent: intentOf(double, id), amount }),
    failRefund: (id) => double.failRefund(id),
    dispute({ id }, status) {
      const paymentIntent = intentOf(double, id)
      const dispute = double.all('dispute').find((each) => each.payment_intent === paymentIntent)
      if (status === 'open') double.openDispute({ paymentIntent })
      else if (dispute!.status === 'needs_response') double.closeDispute(dispute!.id, status)
      else double.reverseDispute(dispute!.id)
    },
    schedule({ id, periodEnd, coupons: attached }, { quantity = 20, coupon }) {
      const { schedule, pending_update, items, discounts } = double.find('subscription', id)!
      if (schedule || pending_update) return
      const made = double.createSchedule(id)
      const present = items.data.map((each) => ({
        price: each.price.id,
        quantity: each.quantity ?? 1,
      }))
      double.updateSchedule(made.id, {
        phases: [
          {
            items: present,
            start: made.phases[0]!.start_date,
            end: periodEnd / 1000,
            discounts: discounts.map((discount) => ({ discount: String(discount) })),
          },
          {
            items: present.map((each) =>
              listed(each.price).kind === 'plan' ? { ...each, quantity } : each,
            ),
            discounts: coupon && !attached.includes(coupon) ? [{ coupon }] : [],
          },
        ],
      })
    },
    extendTrial({ id, periodEnd }) {
      const { schedule, pending_update } = double.find('subscription', id)!
      if (!schedule && !pending_update)
        double.changeSubscription(id, { trialEnd: periodEnd / 1000 + 20 * 86_400 })
    },
    discountCustomer: ({ customer }) => double.discountCustomer(customer, 'loyal'),
    movePrice({ terms }) {
      const price = priceOf(terms.plan, terms.interval)
      if (keyed(double, price).id === `price_${price.id}`)
        stockPrice(double, shop, { ...price, amount: price.amount * 1.5 }, '_moved')
    },
    sendInvoice({ customer }) {
      // It would use up the customer's balance, which the books could then not explain.
      if (double.find('customer', customer)!.balance !== 0) return
      const { id: price } = double.createPrice({ unitAmount: 50_000 })
      double.createInvoice({ customer, lines: [{ price }], metadata: { unrelated: 'yes' } })
    },
    pauseCollection: ({ id }, isPaused) => double.pauseCollection(id, isPaused ? 'void' : null),
    pauseUnpaid: ({ id }) => double.giveUpPayment(id, 'paused'),
    setAdvancing: ({ id }, advances) =>
      replyOf(double, {
        url: new URL(`/v1/invoices/${id}`, served.url),
        method: 'POST',
        headers: { authorization: 'Bearer sk_test_lives_0123456789' },
        body: `auto_advance=${advances}`,
      }),
    close: () => served.close(),
  }
}

export async function replyOf(double: StripeDouble, { url, body, ...call }: Call): Promise<Reply> {
  const reply: Reply = [500, {}, '']
  const request = { ...call, url: url.pathname + url.search, socket: {} }
  const response = {
    writeHead: (...head: unknown[]) => Object.assign(reply, head),
    end: (text: string) => (reply[2] = text),
  }
  await double.handleRequest(
    Object.assign([Buffer.from(body)], request) as never,
    response as never,
  )
  return reply
}

const keyed = (double: StripeDouble, { id }: Price): Stripe.Price =>
  double.all('price').find(({ lookup_key }) => lookup_key === id)!

const isDebiting = (double: StripeDouble, invoice: string): boolean =>
  double.find('payment_intent', intentOf(double, invoice))?.status === 'processing'

/** The buyer's payments. A debit or a sent invoice takes four days, and fails or stays unpaid whenever a card would. */
function openBank(
  double: StripeDouble,
  { paysBy }: Shop,
): Required<Pick<Provider, 'payInSteps' | 'setCard' | 'nextDue' | 'runDue'>> {
  let hasMoney = true
  const arrivals = new Map<string, number>()
  const underWay = () =>
    (paysBy ? double.all('invoice') : []).flatMap((invoice) => {
      const { id, status, due_date, auto_advance, attempt_count } = invoice
      const isSent = due_date !== null && auto_advance && hasMoney
      if (status !== 'open' || !(isSent || isDebiting(double, id))) return []
      const attempt = `${id} ${attempt_count}`
      if (!arrivals.has(attempt)) arrivals.set(attempt, Date.now() + 4 * day)
      return { id, isSent, at: arrivals.get(attempt)! }
    })
  return {
    *payInSteps(checkout) {
      const { step } = double.stepwise(() => double.completeSession(checkout))
      while (step()) yield
      const { subscription, customer } = double.find('checkout.session', checkout)!
      if (paysBy === 'debit') double.setCard(String(customer), 'debits')
      if (subscription && paysBy === 'invoice')
        double.changeSubscription(String(subscription), {
          settings: { collection_method: 'send_invoice', days_until_due: 7 },
        })
    },
    setCard(works) {
      hasMoney = works
      for (const { id } of paysBy === 'debit' ? [] : double.all('customer'))
        double.setCard(id, works ? 'works' : 'declines')
      for (const { id, ended_at } of works ? double.all('subscription') : [])
        for (const invoice of ended_at ? [] : openInvoices(double, id))
          if (invoice.auto_advance && !isDebiting(double, invoice.id)) double.payInvoice(invoice.id)
    },
    nextDue: () => Math.min(...underWay().map(({ at }) => at)),
    runDue() {
      for (const { id, isSent } of underWay().filter(({ at }) => at <= Date.now()))
        if (isSent) double.payInvoice(id)
        else double.settleDebit(id, hasMoney ? 'succeeded' : 'failed')
    },
  }
}

function stock(double: StripeDouble, shop: Shop): void {
  double.createMeter({ eventName: 'events' })
  for (const [id, coupon] of Object.entries(coupons)) double.createCoupon({ id, ...coupon })
  if (shop.fee) double.createProduct({ id: productOfFee, name: 'pro' })
  for (const price of prices) stockPrice(double, shop, price)
  for (const { id } of double.all('event')) double.forget(id)
}

/** The buyer pays the script's amount. If that is in euros, the amount in dollars is twice as high. */
function stockPrice(double: StripeDouble, shop: Shop, price: Price, version = ''): void {
  const { tiers, included, euros } = shop
  const { id, product, kind, interval, amount } = price
  const create = (unitAmount: number, fields: object): Stripe.Price =>
    double.createPrice({
      ...{ nickname: product, unitAmount, transferLookupKey: true, ...fields },
      ...(shop.fee && ['pro', 'fee'].includes(product) && { product: productOfFee }),
      ...(shop.inclusiveTax && { taxBehavior: 'inclusive' }),
      ...(interval !== 'once' && { interval }),
      ...(kind === 'usage' && { meter: double.all('billing.meter')[0]!.id }),
      ...(kind === 'usage' &&
        included && { tiers: [{ upTo: included, unitAmount: 0 }, { unitAmount }] }),
      ...(kind === 'plan' &&
        tiers && {
          tiersMode: tiers,
          tiers: [{ upTo: 3, unitAmount }, { unitAmount: unitAmount / 2 }],
        }),
    })
  const own = { id: `price_${id}${version}`, lookupKey: id }
  if (euros === 'ids' && !version) create(amount * 2, { lookupKey: `usd${id}` })
  if (euros !== 'options') return void create(amount, { ...own, ...(euros && { currency: 'eur' }) })
  const { unit_amount, unit_amount_decimal, tax_behavior, tiers: steps } = create(amount, {})
  const eur = { unit_amount, unit_amount_decimal, tax_behavior, custom_unit_amount: null }
  double.updatePrice(create(amount * 2, own).id, {
    currency_options: { eur: { ...eur, ...(steps && { tiers: steps }) } },
  })
}

function subscriptionOf(double: StripeDouble, of: Stripe.Subscription): Subscription {
  const items = of.items.data.map((each) => ({
    price: listed(each.price.id),
    quantity: each.quantity ?? 1,
    end: each.current_period_end,
  }))
  const plan = (items.find(({ price }) => price.kind === 'plan') ?? items[0]!).price
  const endOf = (kind: string) => ms(items.find(({ price }) => price.kind === kind)?.end)
  const discount = (id: unknown) => double.find('discount', String(id))!
  const own = of.discounts.map(discount).filter(({ end }) => (ms(end) ?? Infinity) > Date.now())
  const inherited = double.find('customer', String(of.customer))!.discount
  const schedule = double.find('subscription_schedule', String(of.schedule))
  const phase = schedule?.phases.find(
    ({ start_date }) => start_date === schedule.current_phase?.end_date,
  )
  return {
    id: of.id,
    customer: String(of.customer),
    status: of.ended_at ? 'ended' : (of.status as Subscription['status']),
    terms: termsOf(items),
    next: phase && {
      ...termsOf(
        phase.items.map(({ price, quantity = 1 }) => ({ price: listed(price), quantity })),
      ),
      coupons: phase.discounts.map((each) =>
        String(each.coupon ?? discount(each.discount).source.coupon),
      ),
    },
    coupons: (own.length === 0 && inherited ? [inherited] : own).map(({ source }) =>
      String(source.coupon),
    ),
    unitAmount:
      plan.amount * (of.items.data.some(({ price }) => price.id.endsWith('_moved')) ? 1.5 : 1),
    isCollectionPaused: of.pause_collection !== null,
    periodEnd: endOf(plan.kind)!,
    usageEnd: endOf('usage'),
    trialEnd: ms(of.trial_end),
    endsAt: ms(of.ended_at ?? of.cancel_at),
    deferred: sum(
      double.find('pending_lines', `pending_${of.id}`)?.data ?? [],
      ({ amount }) => amount,
    ),
  }
}

function intentOf(double: StripeDouble, sale: string): string {
  const payment = double.all('invoice_payment').findLast(({ invoice }) => invoice === sale)?.payment
  return String((payment ?? double.find('checkout.session', sale))?.payment_intent)
}

function returnsOf(
  double: StripeDouble,
  sale: string,
): Pick<Bill, 'refunded' | 'refunds' | 'dispute'> {
  const intent = intentOf(double, sale)
  const status = double.all('dispute').find((each) => each.payment_intent === intent)?.status
  const refunds = double
    .all('refund')
    .filter((each) => each.payment_intent === intent && each.status !== 'failed')
    .map(({ id, amount }) => ({ id, amount }))
  return {
    refunds,
    refunded: sum(refunds, ({ amount }) => amount),
    dispute: status === 'needs_response' ? 'open' : (status as Bill['dispute']),
  }
}

function isReceipt(double: StripeDouble, { id }: Stripe.Invoice): boolean {
  return double
    .all('checkout.session')
    .some((each) => each.mode === 'payment' && each.invoice === id)
}

function purchases(double: StripeDouble): Bill[] {
  return double
    .all('checkout.session')
    .filter(({ mode, status }) => mode === 'payment' && status === 'complete')
    .filter(({ metadata }) => metadata?.['hookledger'] !== 'dunning:1')
    .map(({ id, customer, created, amount_total: total }) => ({
      ...{ id, customer: String(customer), subscription: undefined, at: created * 1000 },
      ...{ total: total!, due: total!, usage: 0, ...returnsOf(double, id) },
      status: 'paid',
      lines: [
        {
          kind: 'once',
          price: priceOf('pack', 'once'),
          units: 1,
          start: created * 1000,
          end: Infinity,
        },
      ],
    }))
}

function billOf(double: StripeDouble, invoice: Stripe.Invoice): Bill {
  // The only credit note in a life waives the new period of a canceled renewal.
  const { id, status, pre_payment_credit_notes_amount: waived } = invoice
  const total = invoice.total - waived
  const { data } = double.find('invoice_lines', `lines_${id}`) ?? invoice.lines
  const isUsage = (line: Stripe.InvoiceLineItem) =>
    listed(line.pricing?.price_details?.price).kind === 'usage'
  const dueAt = ms(invoice.due_date)
  const isPending = status === 'open' && (isDebiting(double, id) || Date.now() < (dueAt ?? 0))
  const collected = status === 'draft' ? 'draft' : 'failed'
  const unpaid = isPending ? 'pending' : invoice.auto_advance ? collected : 'abandoned'
  return {
    ...{ id, total, due: invoice.amount_due, at: invoice.created * 1000, ...returnsOf(double, id) },
    customer: String(invoice.customer),
    subscription: invoice.parent?.subscription_details?.subscription as string | undefined,
    status: status === 'paid' ? 'paid' : unpaid,
    dueAt,
    currency: invoice.currency.toUpperCase(),
    lines: data
      .filter((line) => !isUsage(line))
      .map((line) => lineOf(double, asPaid(double, line)))
      .filter(({ price }) => price.product !== 'fee')
      .filter(({ kind }) => !waived || kind !== 'period'),
    usage: sum(data.filter(isUsage), ({ quantity, period }) =>
      period.start < invoice.created ? (quantity ?? 0) : 0,
    ),
  }
}

/** Flexible mode returns the money of an item's last debit, whatever the item has become since. */
function asPaid(double: StripeDouble, line: Stripe.InvoiceLineItem): Stripe.InvoiceLineItem {
  const isCredit = (each: typeof line) => each.description!.startsWith('Unused')
  const itemOf = (each: typeof line) => each.parent?.subscription_item_details?.subscription_item
  const mode = double.find('subscription', String(line.subscription))?.billing_mode.type
  if (!isCredit(line) || mode !== 'flexible') return line
  const all = double
    .all('invoice')
    .filter(({ id, status }) => status !== 'void' || id === line.invoice)
    .flatMap(({ id, lines }) => (double.find('invoice_lines', `lines_${id}`) ?? lines).data)
  const { pricing, quantity } =
    all
      .slice(
        0,
        all.findIndex(({ id }) => id === line.id),
      )
      .findLast(
        (each) =>
          !isCredit(each) && itemOf(each) === itemOf(line) && each.period.end === line.period.end,
      ) ?? line
  return { ...line, pricing, quantity }
}

function lineOf(double: StripeDouble, given: Stripe.InvoiceLineItem): Line {
  const { pricing, period, quantity, description, subscription } = given
  const price = listed(pricing?.price_details?.price)
  const line = { price, units: quantity ?? 1, start: period.start * 1000, end: period.end * 1000 }
  if (price.kind === 'once') return { ...line, kind: 'once', end: Infinity }
  if (description!.startsWith('Trial')) return { ...line, kind: 'trial' }
  if (!/^(Unused|Remaining) time/.test(description!)) return { ...line, kind: 'period' }
  const months = price.interval === 'year' ? 12 : 1
  // A month that ends on 28 February began on the anchor's day, which can be later.
  const anchor = double.find('subscription', String(subscription))!.billing_cycle_anchor * 1000
  const passed = Math.round((line.end - anchor) / (30.44 * day))
  const isAnchored = addMonths(anchor, passed) === line.end
  const from = isAnchored ? addMonths(anchor, passed - months) : addMonths(line.end, -months)
  const share = Math.min(1, (line.end - line.start) / (line.end - from))
  return {
    ...line,
    kind: 'proration',
    units: line.units * share * (description!.startsWith('Unused') ? -1 : 1),
  }
}
