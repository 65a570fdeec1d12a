/** `billing.invoices`. Buyers can edit tags, so the provider is asked only about a linked customer. */
import { deadlines } from '../../../base/core/deadlines.ts'
import { phrases } from '../../../base/core/stored-phrases.ts'
import type { Invoice, InvoicePage } from '../../rules/account/statements.ts'
import { checkedName } from '../../rules/credits/input.ts'
import { mergedSubjectsSql } from '../../rules/overview.ts'
import { billingOrderId } from '../../rules/routing.ts'
import { recordOf, standingOfSale } from '../../rules/sale/record.ts'
import { readOrders } from '../../../engine/ledger/read-orders.ts'
import { invalid } from '../action-operations.ts'
import { payingSubscription, portalCustomer } from '../checkout/checkout.ts'
import { checkFields } from '../request-fields.ts'
import { billingOf, checkedSubject, ownSellerFirst, type BillingParts } from '../sellers.ts'

/** The argument of `billing.invoices`. */
export interface InvoicesRequest {
  readonly subject: string
  /** From the previous page. */
  readonly cursor?: string | null | undefined
  /** Default: the plan's source, or else the first at which a customer is linked with the subject. */
  readonly source?: string | undefined
}

const size = 20

/** A page of the provider's invoices, or of the stored sales if it lists none. */
export async function invoices(
  parts: BillingParts,
  request: InvoicesRequest,
  planOrder?: string,
): Promise<InvoicePage> {
  checkFields(parts, 'invoices', request, ['subject', 'cursor', 'source'])
  const subject = checkedSubject(request?.subject)
  const cursor = request.cursor ?? undefined
  if (cursor !== undefined) checkedName(cursor, 'cursor', 'HKL_BILLING_INVALID')
  const plan = await payingSubscription(parts, subject, planOrder)
  const sellers = await ownSellerFirst(parts, request.source, plan?.order)
  for (const seller of sellers) {
    const { statements } = seller.adapter
    const customer = await portalCustomer(parts.database(), seller, subject, plan?.order)
    if (customer === undefined) continue
    if (statements === undefined) break
    const asked = { customer, cursor, size }
    const page = await seller.call((api) => statements.invoices(api, asked), deadlines.promptRead)
    if (page === null) unknownCursor()
    const orderOf = ({ id }: Invoice): string => billingOrderId(seller.provider, 'sale', id)
    return { ...page, invoices: await withReturns(parts, page.invoices, orderOf) }
  }
  const providers = sellers.flatMap(({ adapter, provider }) => (adapter.statements ? [] : provider))
  return storedSales(parts, subject, cursor, providers)
}

/** Adds what went back from each row's sale. A provider calls an invoice paid even after that. */
export async function withReturns<Row extends { readonly state: string }>(
  parts: BillingParts,
  rows: readonly Row[],
  orderOf: (row: Row) => string,
): Promise<(Row & Pick<Invoice, 'returned'>)[]> {
  const db = parts.database()
  // A checkout's invoice is only a receipt, and only its decision's reason names the sale.
  const receipts = await db.query<Record<'receipt' | 'sale', string>>({
    text: `select order_id as receipt, split_part(order_id, ':', 1) || ':sale:' || substring(reason from '${phrases.receiptOf} (\\S+)') as sale
      from ${db.schema}ledger_decisions where order_id = any ($1::text[]) and to_state = 'receipt' and reason like '%${phrases.receiptOf} %'`,
    values: [rows.map(orderOf)],
  })
  const saleOf = (row: Row): string =>
    receipts.find(({ receipt }) => receipt === orderOf(row))?.sale ?? orderOf(row)
  const orders = await readOrders(db.schema, db, rows.map(saleOf))
  return rows.map((row) => {
    const record = recordOf(orders.get(saleOf(row)))
    if (record === undefined) return row
    const { state, returned } = standingOfSale(billingOf(parts.config).catalogue, record)
    return {
      ...row,
      ...(state !== 'paid' && { state }),
      ...(returned > 0n && { returned: Math.min(Number(returned), Number(record.total)) }),
    }
  })
}

async function storedSales(
  parts: BillingParts,
  subject: string,
  cursor: string | undefined,
  providers: string[],
): Promise<InvoicePage> {
  const db = parts.database()
  const s = db.schema
  const sales = await db.query<Invoice & { readonly order: string }>({
    text: `select o.order_id as "order", e.effect_reference as id, null as number, e.data ->> 'subscription' as subscription, o.state, e.amount::float8 as amount, e.currency,
        e.data ->> 'paidAt' as date, null as url, null as pdf
      from ${s}orders o join ${s}fulfillment_effects e on e.order_id = o.order_id and e.effect_type = 'sale'
      where o.subject = any (${mergedSubjectsSql(s, '$1::text')}) and o.workflow like 'billing-%-sale'
        and split_part(o.order_id, ':', 1) = any ($2::text[]) and e.data ? 'lines'
      order by date desc, o.opened_at desc, o.order_id`,
    values: [subject, providers],
  })
  const start = sales.findIndex(({ id }) => id === cursor) + 1
  if (start === 0 && cursor !== undefined) unknownCursor()
  const end = start + size
  const page = await withReturns(parts, sales.slice(start, end), ({ order }) => order)
  return {
    invoices: page.map(({ order: _, ...invoice }) => invoice),
    cursor: end < sales.length ? (sales[end - 1] as Invoice).id : null,
  }
}

function unknownCursor(): never {
  throw invalid('the cursor is unknown: request the first page again')
}
