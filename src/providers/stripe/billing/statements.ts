/** Stripe's invoices and their previews, for a buyer's page. */
import type Stripe from 'stripe'
import type {
  BillingOutlook,
  BillingStatements,
} from '../../../billing/rules/account/statements.ts'
import { endOfPlan, previewInvoice, withdrawnEnd } from './updates.ts'
import { timeOf } from '../records/json-fields.ts'
import { fieldsOf } from '../records/stripe-trouble.ts'
import { subscriptionOf } from '../stripe-names.ts'
import { unlessRefused } from '../subscription/pages.ts'
import { discounted, hasUnlistedDiscount } from './coupons.ts'
import { fetchFailure } from './failures.ts'
import { required, timeIn } from './fields.ts'
import { priceTerms } from './price-terms.ts'
import type { Current, Subscribed } from './schedules.ts'
import { payer } from './renewal-card.ts'

/** The statements of every Stripe source. */
export const stripeStatements: BillingStatements<Stripe> = {
  async invoices(api, { customer, cursor, size: limit }) {
    const page = await api.invoices
      .list({ customer, limit, ...(cursor !== undefined && { starting_after: cursor }) })
      .catch((error: unknown) => {
        if (fieldsOf(error).param !== 'starting_after') throw error
        return null
      })
    if (page === null) return null
    return {
      invoices: page.data
        .filter(({ status }) => status !== 'draft')
        .map((invoice) => ({
          id: invoice.id,
          number: invoice.number,
          subscription: subscriptionOf(invoice),
          state: String(invoice.status),
          amount: invoice.status === 'open' ? invoice.amount_remaining : invoice.total,
          currency: invoice.currency.toUpperCase(),
          date: timeIn({ ...invoice }, 'created'),
          url: invoice.hosted_invoice_url ?? null,
          pdf: invoice.invoice_pdf ?? null,
        })),
      cursor: page.has_more ? required(page.data.at(-1), 'data').id : null,
    }
  },
}

/** The outlook of every Stripe source. */
export const stripeOutlook: BillingOutlook<Stripe, Subscribed> = {
  prices: (api, { currency, raw }) =>
    Promise.all(
      raw.subscription.items.data.map(({ price }) => priceTerms(api, price, currency, true)),
    ),
  async next(api, current, after) {
    const found = await unlessRefused(previewNext(api, current, after))
    if (found !== undefined) return found && { at: found.at, amount: found.invoice.amount_due }
    const at = firstRenewal(current)
    return at < (current.periodEnd ?? at) ? { at, amount: null } : undefined
  },
  payer,
  failure: fetchFailure,
  discounted,
  hasUnlistedDiscount,
}

/** Beside a yearly plan, a monthly item is billed first. */
function firstRenewal({ periodEnd, raw }: Current): string {
  const ends = raw.subscription.items.data.flatMap((item) => timeOf(item.current_period_end) ?? [])
  return required(ends.sort()[0] ?? periodEnd, 'current_period_end')
}

/** Null if Stripe will collect nothing, and undefined if it cannot preview that. */
async function previewNext(
  api: Stripe,
  current: Current,
  after?: 'cancel' | 'resume',
): Promise<{ readonly at: string; readonly invoice: Stripe.Invoice } | null | undefined> {
  const { id, endsAt, raw } = current
  const { pause_collection: pause, schedule, status } = raw.subscription
  const renewal = firstRenewal(current)
  const at = after === undefined && endsAt !== undefined && endsAt < renewal ? endsAt : renewal
  if (status === 'unpaid' || (pause && (timeOf(pause.resumes_at) ?? '9') > at)) return null
  if (status === 'trialing' && (await payer(api, current)).missing === 'ends') return null
  // A schedule owns the cancellation fields.
  if (after !== undefined && schedule) return undefined
  const details = after === 'cancel' ? endOfPlan(api, current) : withdrawnEnd(current)
  const params = { subscription: id, ...(after && { subscription_details: details }) }
  const invoice = await previewInvoice(api, params)
  return invoice && { at, invoice }
}
