/** A subscription's invoices as bills. Billing computes paid time from them. */
import type Stripe from 'stripe'
import type { Bill, UnknownValue } from '../../../billing/rules/facts.ts'
import { listIn, recordIn, textIn, type Json } from '../records/json-fields.ts'
import { invoiceLines, priceFinder, withPrices } from '../subscription/prices.ts'
import { asBilled } from './credited-lines.ts'
import { timeIn } from './fields.ts'
import { readInvoiceLine, unknownOfInvoice } from './invoice-lines.ts'
import { picked } from './renewals.ts'

/** A year of seat changes has many invoices, so only the fields that bills are read with are kept. */
const invoiceFields = [
  ...[
    'status',
    'billing_reason',
    'created',
    'due_date',
    'currency',
    'total',
    'discount',
    'discounts',
  ],
  ...['attempted', 'attempt_count', 'next_payment_attempt'],
  ...['pre_payment_credit_notes_amount', 'post_payment_credit_notes_amount'],
]

/** Those fields of an invoice. Its `lines` are all of them, each with its whole price. */
export type PricedInvoice = Json & { readonly id: string; readonly lines: readonly Json[] }

/**
 * Completes the invoices that bear on the current period: those back to the last paid period, and
 * older ones that last into it, as a yearly item beside a monthly one does.
 */
export async function priceInvoices(
  api: Stripe,
  subscription: Json,
  newestFirst: readonly Stripe.Invoice[],
  periodStart: number,
): Promise<PricedInvoice[]> {
  const priceOf = priceFinder(api, subscription)
  const priced: PricedInvoice[] = []
  const known = newestFirst.map((each) => ({ ...each }))
  const oldestStart = Math.min(
    periodStart,
    ...listIn(subscription, 'items').map((item) =>
      Number(item['current_period_start'] ?? Infinity),
    ),
  )
  let isEarlier = false
  for (const invoice of newestFirst) {
    const whole = { ...invoice }
    const lastsOn = (lines: readonly Json[]): boolean =>
      lines.some((line) => Number(recordIn(line, 'period')?.['end']) > periodStart)
    // Only an invoice from the longest running period is worth a request for its later lines.
    if (isEarlier && invoice.created < oldestStart && !lastsOn(listIn(whole, 'lines'))) continue
    const all = await invoiceLines(api, whole)
    if (isEarlier && !lastsOn(all)) continue
    const lines = await withPrices(await asBilled(api, subscription, all, known), priceOf)
    priced.push({ ...picked(whole, invoiceFields), id: whole.id, lines })
    isEarlier ||= isPaidPeriod(invoice)
  }
  return priced
}

function isPaidPeriod({ status, billing_reason: reason }: Stripe.Invoice): boolean {
  return status === 'paid' && (reason === 'subscription_create' || reason === 'subscription_cycle')
}

/** Translates invoices. One with an unknown status is left out, and listed in `unknown`. */
export function readBills(
  invoices: readonly PricedInvoice[],
  subscription: Json,
): { readonly bills: Bill[]; readonly unknown: UnknownValue[] } {
  const bills = invoices.flatMap((invoice): Bill | [] => {
    const reason = reasons.get(invoice['billing_reason']) ?? 'change'
    const status = statusOf(invoice, reason, subscription)
    if (status === undefined) return []
    const total = Number(invoice['total'])
    const credited =
      Number(invoice['pre_payment_credit_notes_amount'] ?? 0) +
      Number(invoice['post_payment_credit_notes_amount'] ?? 0)
    return {
      id: invoice.id,
      status,
      reason,
      createdAt: timeIn(invoice, 'created'),
      ...(status === 'pending' && { isDraft: invoice['status'] === 'draft' }),
      ...(invoice['due_date'] != null && { dueAt: timeIn(invoice, 'due_date') }),
      lines: invoice.lines.map((line, at) => readInvoiceLine(line, at, invoice, subscription)),
      ...(total > 0 && credited >= total && { isReturned: true }),
    }
  })
  return {
    bills,
    unknown: invoices.flatMap((each) =>
      unknownOfInvoice({ ...each, status: textIn(each, 'status') ?? 'missing' }, each.lines),
    ),
  }
}

const reasons = new Map<unknown, Bill['reason']>([
  ['subscription_create', 'start'],
  ['subscription_cycle', 'period'],
  ['subscription', 'period'],
])

function statusOf(
  invoice: Json,
  reason: Bill['reason'],
  subscription: Json,
): Bill['status'] | undefined {
  // The payment that Checkout makes for a first invoice need not count as one of its attempts.
  const wasAttempted =
    Number(invoice['attempt_count']) > 0 || (reason === 'start' && invoice['attempted'] === true)
  const { status } = invoice
  if (status === 'paid') return 'paid'
  if (status === 'draft') return 'pending'
  if (status === 'void' || status === 'uncollectible') return wasAttempted ? 'failed' : 'waived'
  if (status !== 'open') return undefined
  // A bank debit that is still processing is an attempt too, and leaves the subscription active.
  const willBeRetried = reason !== 'start' && invoice['next_payment_attempt'] != null
  const isInDoubt = subscription['status'] === 'active' && !willBeRetried
  return wasAttempted && !isInDoubt ? 'failed' : 'pending'
}
