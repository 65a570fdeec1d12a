/** `billing.invoices` and `billing.upcoming`. Buyers can edit tags, so the provider is asked only about a linked customer. */
import type { Invoice, InvoicePage, UpcomingInvoice } from '../../rules/account/statements.ts'
import { isOver } from '../../rules/commands/conditions.ts'
import { checkedName } from '../../rules/credits/input.ts'
import { mergedSubjectsSql } from '../../rules/overview.ts'
import { billingOrderId } from '../../rules/routing.ts'
import { invalid, sellerOfOrder } from '../action-operations.ts'
import { payingSubscription, portalCustomer } from '../checkout/checkout.ts'
import { checkFields } from '../request-fields.ts'
import { checkedSubject, sellersOf, type BillingParts } from '../sellers.ts'
import { findSubscription, requireChargeable } from '../commands/subscription-commands.ts'

/** The argument of `billing.invoices`. */
export interface InvoicesRequest {
  readonly subject: string
  /** From the previous page. */
  readonly cursor?: string | null | undefined
  /** Default: the first source at which a customer is linked with the subject. */
  readonly source?: string | undefined
}

const size = 20
const timeoutMs = 10_000

/** A page of the provider's invoices, or of the stored sales if it lists none. */
export async function invoices(
  parts: BillingParts,
  request: InvoicesRequest,
): Promise<InvoicePage> {
  checkFields(parts, 'invoices', request, ['subject', 'cursor', 'source'])
  const subject = checkedSubject(request?.subject)
  const cursor = request.cursor ?? undefined
  if (cursor !== undefined) checkedName(cursor, 'cursor', 'HKL_BILLING_INVALID')
  const sellers = sellersOf(parts.config, request.source)
  const plan = await payingSubscription(parts, subject)
  for (const seller of sellers) {
    const { statements } = seller.adapter
    const customer = await portalCustomer(parts.database(), seller, subject, plan?.order)
    if (customer === undefined) continue
    if (statements === undefined) break
    const asked = { customer, cursor, size }
    const page = await seller.call((api) => statements.invoices(api, asked), timeoutMs)
    return withReturns(parts, seller.provider, page ?? unknownCursor())
  }
  const providers = sellers.flatMap(({ adapter, provider }) => (adapter.statements ? [] : provider))
  return storedSales(parts, { subject, cursor, providers })
}

/** A provider calls an invoice paid even after its money went back. */
async function withReturns(
  parts: BillingParts,
  provider: string,
  page: InvoicePage,
): Promise<InvoicePage> {
  const db = parts.database()
  const orderOf = ({ id }: Invoice): string => billingOrderId(provider, 'sale', id)
  const returned = await db.query<Record<'order_id' | 'state', string>>({
    text: `select order_id, state from ${db.schema}orders
      where order_id = any ($1::text[]) and state in ('refunded', 'disputed', 'lost')`,
    values: [page.invoices.map(orderOf)],
  })
  const stateOf = (invoice: Invoice): string =>
    (returned.find(({ order_id }) => order_id === orderOf(invoice)) ?? invoice).state
  return { ...page, invoices: page.invoices.map((each) => ({ ...each, state: stateOf(each) })) }
}

async function storedSales(
  parts: BillingParts,
  of: {
    readonly subject: string
    readonly cursor: string | undefined
    readonly providers: string[]
  },
): Promise<InvoicePage> {
  const db = parts.database()
  const s = db.schema
  const sales = await db.query<Invoice>({
    text: `select e.effect_reference as id, null as number, e.data ->> 'subscription' as subscription, o.state, e.amount::float8 as amount, e.currency,
        e.data ->> 'paidAt' as date, null as url, null as pdf
      from ${s}orders o join ${s}fulfillment_effects e on e.order_id = o.order_id and e.effect_type = 'sale'
      where o.subject = any (${mergedSubjectsSql(s, '$1::text')}) and o.workflow like 'billing-%-sale'
        and split_part(o.order_id, ':', 1) = any ($2::text[]) and e.data ? 'lines'
      order by date desc, o.opened_at desc, o.order_id`,
    values: [of.subject, of.providers],
  })
  const start = sales.findIndex(({ id }) => id === of.cursor) + 1
  if (start === 0 && of.cursor !== undefined) unknownCursor()
  const end = start + size
  return {
    invoices: sales.slice(start, end),
    cursor: end < sales.length ? (sales[end - 1] as Invoice).id : null,
  }
}

function unknownCursor(): never {
  throw invalid('the cursor is unknown: request the first page again')
}

/** The next invoice of the subject's plan. */
export async function upcoming(
  parts: BillingParts,
  request: { readonly subject: string },
): Promise<UpcomingInvoice | null> {
  checkFields(parts, 'upcoming', request, ['subject'])
  const subject = checkedSubject(request?.subject)
  const plan = await payingSubscription(parts, subject)
  if (plan === null || plan.state === 'paused') return null
  const { statements } = (await sellerOfOrder(parts, plan.order)).adapter
  if (statements === undefined) return null
  const found = await findSubscription(parts, { subject, subscription: plan.order })
  if (isOver(found.current)) return null
  await requireChargeable(parts, subject, found)
  return found.seller.call((api) => statements.upcoming(api, found.current), timeoutMs)
}
