/** Fetches a line's object again, with the others of its sale. A list shows an object only once, so lines go stale. */
import { transaction, type TakingsRun } from './context.ts'
import type { TakingsKind } from './outcomes.ts'
import type { Reader } from './reader.ts'
import { storeSightings } from './store.ts'
import { paidPart, Sightings, type InvoiceLinks } from './stripe-lines.ts'

export interface LineToExamine {
  readonly source_id: number
  readonly account: string | null
  readonly kind: TakingsKind
  readonly id: string
  /** For an invoice whose own outcome is known: only its payments are wanted. */
  readonly is_explained?: boolean
}

const sessions = '/v1/checkout/sessions'

/** @throws RecordsError or BudgetSpent */
export async function examine(context: TakingsRun, line: LineToExamine): Promise<void> {
  const { db, owner } = context
  const { source_id: sourceId, account, kind, id } = line
  const reader = context.readerOf(account)
  const seen = new Sightings(owner, account)
  let isDeposit = false
  let paidBy: string[] | null = null
  const hasCatalogue = owner.billingApp !== null && account === null
  if (kind === 'payment') isDeposit = await examinePayment(reader, seen, id, hasCatalogue)
  else if (kind === 'refund')
    seen.refund(await reader.object('/v1/refunds', id, { expand: ['charge'] }))
  else if (kind === 'dispute') seen.dispute(await reader.object('/v1/disputes', id))
  else if (id.startsWith('cs_')) {
    const expand = hasCatalogue ? ['line_items'] : []
    const { payment_intent: payment } = seen.session(await reader.object(sessions, id, { expand }))
    await examineCharges(reader, seen, payment === null ? [] : [payment])
  } else {
    paidBy = await paymentsOf(reader, id)
    seen.marks.push(...paidBy.map((each) => ({ object_id: each, invoice: id })))
    if (line.is_explained !== true) {
      const { unlisted } = await examineInvoice(reader, seen, id, paidBy)
      for (const price of new Set(hasCatalogue ? unlisted : []))
        seen.price(id, await reader.object('/v1/prices', price))
    }
  }
  await transaction(db, async (tx) => {
    await storeSightings(tx, db.schema, sourceId, seen, true)
    await tx.query({
      text: `update ${db.schema}takings_lines set fetched_at = now(), is_deposit = $3, payments = coalesce($4::text[], payments)
        where source_id = $1 and id = $2`,
      values: [sourceId, id, isDeposit, paidBy],
    })
    // What was learned about the sale can change the outcome of its other lines.
    await tx.query({
      text: `update ${db.schema}takings_lines set outcome = null where source_id = $1 and payments[1] = any ($2::text[])`,
      values: [sourceId, seen.marks.map((each) => each.object_id)],
    })
  })
}

/** Returns true if it pays a part of an invoice that is still open. */
async function examinePayment(
  reader: Reader,
  seen: Sightings,
  id: string,
  withPrices: boolean,
): Promise<boolean> {
  const status = seen.charge(await reader.object('/v1/charges', id, { expand: ['payment_intent'] }))
  const intent = seen.lines[0]?.payments?.[0] ?? id
  if (status !== 'paid' || intent === id) return false
  const expand = withPrices ? ['data.line_items'] : []
  for (const session of await reader.all(sessions, { payment_intent: intent, expand }))
    seen.session(session)
  const filter = { 'payment[type]': 'payment_intent', 'payment[payment_intent]': intent }
  const paying = (await paidParts(reader, filter)).find(({ payment }) => payment === intent)
  if (!paying?.invoice) return false
  const invoice = seen.invoice(await reader.object('/v1/invoices', paying.invoice))
  seen.marks.push({ object_id: intent, invoice: invoice.id })
  return invoice.isOpen
}

/** An invoice does not name the checkout that created it, so that is searched for. */
async function examineInvoice(
  reader: Reader,
  seen: Sightings,
  id: string,
  paidBy: readonly string[],
): Promise<InvoiceLinks> {
  const invoice = seen.invoice(await reader.object('/v1/invoices', id), undefined, paidBy)
  const { subscription, customer, isFirst } = invoice
  const filter = subscription
    ? isFirst && { subscription }
    : paidBy[0]?.startsWith('pi_')
      ? { payment_intent: paidBy[0] }
      : customer && { customer }
  if (filter)
    for (const session of (await reader.page(sessions, filter)).data)
      if (session['invoice'] === id) seen.session(session)
  await examineCharges(reader, seen, paidBy)
  return invoice
}

async function examineCharges(
  reader: Reader,
  seen: Sightings,
  payments: readonly string[],
): Promise<void> {
  for (const payment of payments) {
    const charges = payment.startsWith('pi_')
      ? await reader.all('/v1/charges', {
          payment_intent: payment,
          expand: ['data.payment_intent'],
        })
      : [await reader.object('/v1/charges', payment)]
    for (const charge of charges) seen.charge(charge)
  }
}

async function paymentsOf(reader: Reader, invoice: string): Promise<string[]> {
  const parts = await paidParts(reader, { invoice })
  return parts.flatMap((each) => (each.invoice === invoice && each.payment) || [])
}

async function paidParts(
  reader: Reader,
  filter: Readonly<Record<string, string>>,
): Promise<Record<'invoice' | 'payment', string | null>[]> {
  return (await reader.all('/v1/invoice_payments', filter)).flatMap((each) => paidPart(each) ?? [])
}
