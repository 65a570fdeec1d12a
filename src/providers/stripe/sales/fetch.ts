/** Leads from a session, an invoice or a PaymentIntent to the whole sale, before and after API version 2025-03-31. */
import type Stripe from 'stripe'
import { RetryAfter } from '../../../core/errors.ts'
import { fetchPayments, hasInvoicePayments, listPayments } from '../billing/invoice-payments.ts'
import { idIn, recordIn, recordsIn, type Json } from '../records/json-fields.ts'
import { invoiceOf } from '../records/stripe-facts.ts'
import { kindOfId } from '../records/stripe-kinds.ts'
import { allOf, matching, unlessMissing } from '../subscription/pages.ts'
import { invoiceLines, sessionLines } from '../subscription/prices.ts'
import { saleOf } from './notice.ts'
import { subscriptionDetails, type SaleObjects } from './translate.ts'

type Found = Json & { readonly id: string }
const sessionsPath = 'GET /v1/checkout/sessions'

/** `id` may also be that of an event. Null if Stripe has no such object. */
export async function fetchSaleObjects(
  api: Stripe,
  id: string,
): Promise<SaleObjects | 'unpaid' | null> {
  // An event that was made from an object has the id `object:TYPE:ID`.
  if (id.startsWith('object:')) return fetchSaleObjects(api, id.split(':')[2] ?? '')
  if (kindOfId(id) !== 'event') return unlessMissing(new SaleReader(api).read(id))
  const event = await unlessMissing(api.events.retrieve(id))
  const notice = event && saleOf({ ...event })
  return event && (notice === null ? 'unpaid' : fetchSaleObjects(api, notice.id))
}

/** The refund, dispute or charge that an event is about. Null if Stripe no longer has the event. */
export async function fetchReturned(api: Stripe, event: string): Promise<Json | null> {
  const [, type, id = ''] = event.split(':')
  const read = async (): Promise<object> => {
    if (type === undefined) return (await api.events.retrieve(event)).data.object
    if (type.startsWith('refund.')) return api.refunds.retrieve(id)
    return type === 'charge.refunded' ? api.charges.retrieve(id) : api.disputes.retrieve(id)
  }
  return (await unlessMissing(read())) as Json | null
}

/** Reads each object of one sale once. */
class SaleReader {
  readonly #api: Stripe
  readonly #intents = new Map<string, Json>()
  #session: Found | null = null
  #invoice: Found | null = null
  #payments: readonly Json[] = []
  #charges: readonly Json[] = []

  constructor(api: Stripe) {
    this.#api = api
  }

  async read(id: string): Promise<SaleObjects | 'unpaid' | null> {
    const kind = kindOfId(id)
    if (kind === 'checkout.session') await this.#fromSession(id)
    else if (kind === 'invoice') await this.#fromInvoice(id)
    else if (kind === 'payment_intent') await this.#fromIntent(id)
    else return null
    const session = this.#session
    if (session?.['mode'] === 'setup') return null
    // In payment mode an invoice is only the receipt, which Stripe may create later.
    const invoice = session?.['mode'] === 'payment' ? null : this.#invoice
    if (invoice ? invoice['status'] !== 'paid' : session && session['status'] !== 'complete')
      return 'unpaid'
    // The session of a paid invoice usually completes in a moment. If it expires instead, no event announces the sale.
    if (session?.['status'] === 'open') throw new RetryAfter(1000)
    const payments = invoice ? this.#payments : []
    const ids = invoice
      ? payments.map(intentIdOf)
      : [session ? idIn(session, 'payment_intent') : id]
    const intents: Json[] = []
    for (const each of new Set(ids)) if (each !== null) intents.push(await this.#intent(each))
    if (intents.some(({ status }) => status !== 'succeeded')) return 'unpaid'
    if (!invoice && intents.length === 0 && session?.['payment_status'] === 'unpaid')
      return 'unpaid'
    const lines = session
      ? await sessionLines(this.#api, session.id, recordIn(session, 'line_items'))
      : []
    return {
      session: session && { ...session, line_items: wholeList(lines) },
      invoice: invoice && { ...invoice, lines: wholeList(await invoiceLines(this.#api, invoice)) },
      receipt: invoice ? null : this.#invoice,
      intents,
      payments,
      charges: invoice ? this.#charges : [],
    }
  }

  async #fromSession(id: string): Promise<void> {
    const session = {
      ...(await this.#api.checkout.sessions.retrieve(id, { expand: ['line_items'] })),
    }
    this.#session = session
    if (session.mode !== 'subscription') return
    const invoice = idIn(session, 'invoice') ?? (await this.#firstInvoice(session))
    if (invoice !== null) await this.#readInvoice(invoice)
  }

  /** A session that never completed may name only its subscription. */
  async #firstInvoice(session: Json): Promise<string | null> {
    const subscription = idIn(session, 'subscription')
    if (session['status'] !== 'expired' || subscription === null) return null
    const all = await allOf('GET /v1/invoices', (page) =>
      this.#api.invoices.list({ subscription, ...page }),
    )
    const first = all.find(
      (each) =>
        each['billing_reason'] === 'subscription_create' &&
        subscriptionDetails(each).id === subscription,
    )
    return idIn(first ?? {}, 'id')
  }

  async #fromInvoice(id: string): Promise<void> {
    const invoice = await this.#readInvoice(id)
    const { id: subscription } = subscriptionDetails(invoice)
    const [intent, ...others] = this.#payments.map(intentIdOf)
    if (subscription !== null) {
      if (invoice['billing_reason'] === 'subscription_create')
        await this.#findSession({ subscription })
    } else if (intent && others.length === 0) await this.#findSession({ payment_intent: intent })
    else if (!intent) await this.#findReceiptsSession(invoice)
  }

  async #fromIntent(id: string): Promise<void> {
    const named = invoiceOf(await this.#intent(id))
    if (named !== null) return this.#fromInvoice(named)
    await this.#findSession({ payment_intent: id })
    if (this.#session !== null || !hasInvoicePayments(this.#api)) return
    const filter = { 'payment[type]': 'payment_intent', 'payment[payment_intent]': id }
    const page = await listPayments(this.#api, filter, { limit: 100 })
    const paying = recordsIn({ ...page }, 'data').find(
      (each) => intentIdOf(each) === id && each['status'] !== 'canceled',
    )
    const invoice = paying && idIn(paying, 'invoice')
    if (invoice) await this.#fromInvoice(invoice)
  }

  async #readInvoice(id: string): Promise<Found> {
    const expand = hasInvoicePayments(this.#api) ? ['payments'] : []
    const invoice: Found = { ...(await this.#api.invoices.retrieve(id, { expand })) }
    const paid = await fetchPayments(this.#api, invoice, recordIn(invoice, 'payments'))
    this.#payments = paid.filter((each) => intentIdOf(each) !== null)
    this.#charges = paid.filter(
      (each) =>
        intentIdOf(each) === null && idIn(recordIn(each, 'payment') ?? {}, 'charge') !== null,
    )
    return (this.#invoice = invoice)
  }

  async #findSession(filter: { subscription: string } | { payment_intent: string }): Promise<void> {
    const page = await this.#api.checkout.sessions.list({ ...filter, expand: ['data.line_items'] })
    const [session = null] = matching(sessionsPath, filter, recordsIn({ ...page }, 'data'))
    this.#session = session as Found | null
  }

  /** The receipt of a free checkout has no payment that leads to its session, and must not become a second sale. */
  async #findReceiptsSession(invoice: Found): Promise<void> {
    const customer = idIn(invoice, 'customer')
    if (customer === null) return
    const { sessions } = this.#api.checkout
    const all = await allOf(sessionsPath, (page) => sessions.list({ customer, ...page }))
    this.#session = (all.find((each) => idIn(each, 'invoice') === invoice.id) ??
      null) as Found | null
  }

  async #intent(id: string): Promise<Json> {
    // Earlier versions embed the charges with their refunds, and refuse this expansion.
    const expand = this.#api.getApiField('version') >= '2022-11-15' ? ['latest_charge.refunds'] : []
    const intent = this.#intents.get(id) ?? {
      ...(await this.#api.paymentIntents.retrieve(id, { expand })),
    }
    this.#intents.set(id, intent)
    return intent
  }
}

function intentIdOf(invoicePayment: Json): string | null {
  return idIn(recordIn(invoicePayment, 'payment') ?? {}, 'payment_intent')
}

function wholeList(data: readonly Json[]): Json {
  return { object: 'list', data, has_more: false }
}
