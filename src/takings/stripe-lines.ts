/** Translates Stripe's objects into lines, and into what each says about its owner. */
import type { Ownership } from './coverage.ts'
import type { TakingsKind } from './outcomes.ts'
import * as shapes from './stripe-shapes.ts'
import { tagOf, type Tag, type Tagged } from './tags.ts'

/** A row of `takings_lines`. */
export interface Line {
  readonly id: string
  readonly kind: TakingsKind
  readonly payments: readonly string[] | null
  readonly subscription?: string | null
  readonly amount: number
  readonly currency: string
  readonly status: 'pending' | 'paid' | 'refunded' | 'failed' | 'open' | 'won' | 'lost' | 'appealed'
  /** In seconds. Without it, the line only updates one that exists. */
  readonly at: number | undefined
}

/** A row of `takings_objects`. */
export interface Mark extends Tag {
  readonly object_id: string
  readonly session?: string | null
  readonly invoice?: string | null
  readonly event_id?: string | undefined
  /** It has a price from the catalogue. */
  readonly is_listed?: true
}

export const saleEvents: readonly string[] = [
  'invoice.paid',
  'checkout.session.completed',
  'checkout.session.async_payment_succeeded',
]

const refundStatuses = new Map<string, Line['status']>([
  ['pending', 'pending'],
  ['requires_action', 'pending'],
  ['succeeded', 'paid'],
  ['failed', 'failed'],
  ['canceled', 'failed'],
])

const disputeStatuses = new Map<string, Line['status']>([
  ['needs_response', 'open'],
  ['under_review', 'open'],
  ['won', 'won'],
  ['charge_refunded', 'won'],
  ['lost', 'lost'],
])

/** Collects what objects of one account say. Each method throws MalformedRecord for an object that it cannot read. */
export class Sightings {
  readonly lines: Line[] = []
  readonly marks: Mark[] = []
  readonly #owner: Ownership
  readonly #account: string | null

  constructor(owner: Ownership, account: string | null) {
    this.#owner = owner
    this.#account = account
  }

  /** Returns its status. With `isUpdate`, a charge from before the period that was read gets no line. */
  charge(object: unknown, isUpdate = false): Line['status'] {
    const charge = shapes.parsed(shapes.charge, object)
    const { id, currency, payment_intent: given, invoice } = charge
    const intent = typeof given === 'object' ? given : null
    const status = chargeStatus(charge, intent?.status)
    // A platform's transfer arrives as a charge, although no buyer made it.
    if (charge.source_transfer) return status
    const payment = intent?.id ?? (typeof given === 'string' ? given : id)
    const amount = charge.captured ? charge.amount_captured || charge.amount : charge.amount
    const at = isUpdate || status === 'failed' ? undefined : charge.created
    this.lines.push({ id, kind: 'payment', payments: [payment], amount, currency, status, at })
    if (at === undefined) return status
    const metadata = intent?.metadata ?? charge.metadata
    const shown = payment === id ? undefined : { id: payment, amount, currency }
    this.marks.push({ object_id: payment, invoice, ...this.#tag({ metadata, payment: shown }) })
    return status
  }

  refund(object: unknown): void {
    const refund = shapes.parsed(shapes.moneyBack, object)
    const charge = typeof refund.charge === 'object' ? refund.charge : null
    if (charge) this.charge(charge, true)
    // Before 2025-03-31, Stripe reports the release of an uncaptured rest as a refund.
    if (charge && charge.amount - charge.amount_captured === refund.amount) return
    this.#addReturn('refund', refund, refundStatuses.get(refund.status))
  }

  dispute(object: unknown): void {
    const dispute = shapes.parsed(shapes.moneyBack, object)
    // No money moves in an inquiry.
    if (/^(?:warning_|prevented$)/.test(dispute.status)) return
    const isAppeal = dispute.status.startsWith('appeal_')
    this.#addReturn('dispute', dispute, isAppeal ? 'appealed' : disputeStatuses.get(dispute.status))
  }

  /** Only an event dates a sale by its payment. */
  event(object: unknown): void {
    const { id, type, created, data } = shapes.parsed(shapes.event, object)
    if (!saleEvents.includes(type)) return
    const sale =
      type === 'invoice.paid'
        ? this.invoice(data.object, created)
        : this.session(data.object, created)
    this.marks.push({ object_id: sale.id, event_id: id })
  }

  session(object: unknown, at?: number): shapes.Session {
    const session = shapes.parsed(shapes.session, object)
    const { id, payment_intent: payment, invoice, subscription } = session
    const { amount_total: amount, currency, client_reference_id: reference } = session
    if (session.mode === 'setup') return session
    if (amount == null || currency == null) throw shapes.malformed(object, 'amount_total')
    const metadata = {
      ...session.invoice_creation?.invoice_data?.metadata,
      ...(reference && { client_reference_id: reference }),
      ...session.metadata,
    }
    this.prices(id, session.line_items?.data ?? [])
    const shown = this.#shown(payment, { id, amount, currency }, metadata)
    this.marks.push(
      { object_id: id, invoice, ...this.#tag({ metadata, payment: shown }) },
      ...[payment, invoice].flatMap((each) => (each ? { object_id: each, session: id } : [])),
    )
    // The invoice of a subscription's checkout is its sale.
    if (session.payment_status === 'unpaid' || (subscription && invoice)) return session
    const payments = payment ? [payment] : []
    this.lines.push({
      id,
      kind: 'sale',
      payments,
      subscription,
      amount,
      currency,
      status: 'paid',
      at,
    })
    return session
  }

  /** `paidBy` are its payments, if they were fetched. */
  invoice(object: unknown, at?: number, paidBy?: readonly string[]): shapes.Invoice {
    const invoice = shapes.parsed(shapes.invoice, object)
    const { id, total: amount, currency } = invoice
    const details = invoice.parent?.subscription_details ?? invoice.subscription_details
    const subscription = details?.subscription ?? invoice.subscription
    const own = invoice.payment_intent ?? invoice.charge
    const payments = paidBy ?? (invoice.amount_paid === 0 ? [] : own ? [own] : null)
    // Of a subscription's metadata, only billing's tag counts for its invoices.
    const inherited = details?.metadata['hookledger']
    const metadata = { ...(inherited && { hookledger: inherited }), ...invoice.metadata }
    const shown = this.#shown(null, { id, amount, currency }, invoice.metadata)
    this.prices(id, invoice.lines?.data ?? [])
    this.marks.push(
      { object_id: id, ...this.#tag({ metadata, payment: shown }) },
      ...(payments ?? []).map((each) => ({ object_id: each, invoice: id })),
    )
    const isPaid = invoice.status === 'paid'
    if (amount > 0 || (amount === 0 && givesSomething(invoice, subscription)))
      this.lines.push({
        ...{ id, kind: 'sale', payments, subscription, amount, currency },
        status: isPaid ? 'paid' : 'failed',
        at: isPaid ? (at ?? invoice.status_transitions?.paid_at ?? undefined) : undefined,
      })
    return { ...invoice, subscription }
  }

  /** Notes a sale that has a price from the catalogue, and returns whether it has. */
  prices(sale: string, lines: readonly shapes.SaleLine[]): boolean {
    const ids = this.#account === null ? lines.flatMap(pricesOf) : []
    const isListed = ids.some((each) => this.#owner.catalogueIds.includes(each))
    if (isListed) this.marks.push({ object_id: sale, is_listed: true })
    return isListed
  }

  #addReturn(kind: TakingsKind, object: shapes.Return, status: Line['status'] | undefined): void {
    const { id, amount, currency, charge, created: at } = object
    if (status === undefined) throw shapes.malformed(object, 'status')
    const payment = object.payment_intent ?? (typeof charge === 'string' ? charge : charge?.id)
    // The refund of a customer's cash balance has no payment.
    if (payment) this.lines.push({ id, kind, payments: [payment], amount, currency, status, at })
  }

  /** `idOf` sees the metadata of a sale without a payment of its own only if sales are fetched. */
  #shown(
    payment: string | null,
    sale: NonNullable<Tagged['payment']>,
    metadata: object,
  ): Tagged['payment'] {
    if (payment !== null) return { ...sale, id: payment }
    const { creates, fetchSale } = this.#owner.orders ?? {}
    return (creates || fetchSale) && Object.keys(metadata).length > 0 ? sale : undefined
  }

  #tag(tagged: Tagged): Tag {
    const tag = tagOf(this.#owner, this.#account, tagged)
    // An `idOf` that returns the payment's own id says nothing about a sale whose payment is not known.
    return /^(?:cs|in)_/.test(tagged.payment?.id ?? '') && tag.order_ids?.[0] === tagged.payment?.id
      ? {}
      : tag
  }
}

/** The charge of a released authorization still says `succeeded`, so its intent is asked if it was fetched. */
function chargeStatus(charge: shapes.Charge, intent: string | undefined): Line['status'] {
  const { status, captured, refunded, amount, amount_captured: taken } = charge
  if (status === 'failed' || (!captured && (refunded || intent === 'canceled'))) return 'failed'
  if (status === 'pending' || !captured || intent === 'requires_capture') return 'pending'
  // In older versions, `amount_refunded` includes the rest that a partial capture released.
  const isAllBack = charge.amount_refunded === taken && taken !== amount - taken
  return refunded || isAllBack ? 'refunded' : 'paid'
}

function pricesOf({ price, pricing }: shapes.SaleLine): string[] {
  const details = pricing?.price_details
  return [price?.id, price?.lookup_key, price?.product, details?.price, details?.product].filter(
    (each) => each != null,
  )
}

/** Whether a free invoice is a sale. One that only settles a change or a cancellation is not. */
function givesSomething(invoice: shapes.Invoice, subscription: string | null): boolean {
  if (invoice.billing_reason === 'subscription_create') return true
  return (invoice.lines?.data ?? []).some((line) => {
    const isProration = [line, ...Object.values(line.parent ?? {})].some(
      (each) => Reflect.get(Object(each), 'proration') === true,
    )
    const isAhead = (line.period?.end ?? 0) > (invoice.period_end ?? Infinity)
    return !isProration && (line.amount ?? 0) >= 0 && (subscription === null || isAhead)
  })
}
