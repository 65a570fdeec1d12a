/** Changes, cancellations and refunds on Stripe. */
import type Stripe from 'stripe'
import type { BillingActions, CurrentSubscription, Plan } from '../../../billing/actions.ts'
import { HookledgerError } from '../../../core/errors.ts'
import { idOf } from '../../../workflow/resolution.ts'
import { operationMetadata } from '../destination/stripe-objects.ts'
import { recordIn } from '../records/json-fields.ts'
import { fieldsOf } from '../records/stripe-trouble.ts'
import { intervalOf, termsOf } from '../subscription/period.ts'
import { priceToSell } from './checkout.ts'
import { metadataIn, required } from './fields.ts'
import { fetchPayments, paymentFacts } from './invoice-payments.ts'
import { isMetered } from './line-amounts.ts'
import { fetchReturns, returnFacts } from './returns.ts'

type Current = CurrentSubscription<Stripe.Subscription>
type Payment = { readonly id: string; readonly amount: number }

async function subscription(api: Stripe, id: string): Promise<Current> {
  const raw = await api.subscriptions.retrieve(id)
  const { items, periodEnd, endsAt } = termsOf(raw)
  const { ids, price = '', quantity, interval } = required(items[0], 'items')
  const invoice = idOf(raw.latest_invoice)
  const [pending] = raw.pending_update?.subscription_items ?? []
  const isOver = raw.status === 'canceled' || raw.status === 'incomplete_expired'
  const end = endsAt === undefined ? 'never' : endsAt > (periodEnd ?? '') ? 'later' : 'period_end'
  return {
    ...{ id, ids, interval, periodEnd, raw },
    customer: idOf(raw.customer) ?? undefined,
    plan: { price, quantity },
    itemCount: items.length,
    ends: isOver ? 'ended' : end,
    unpaid:
      pending && invoice !== null
        ? { plan: { price: pending.price.id, quantity: pending.quantity ?? 0 }, invoice }
        : undefined,
    latestSale: invoice === null ? undefined : { id: invoice, record: 'invoice' },
  }
}

/** A new price resets the quantity unless it is sent. */
function prorated(
  { raw }: Current,
  { price, quantity }: Plan,
): Pick<Stripe.InvoiceCreatePreviewParams.SubscriptionDetails, 'proration_behavior'> & {
  items: { id: string; price: string; quantity?: number }[]
} {
  const { id } = required(raw.items.data[0], 'items')
  return {
    items: [{ id, price, ...(quantity > 0 && { quantity }) }],
    proration_behavior: 'always_invoice',
  }
}

async function paymentsOf(api: Stripe, id: string, record: string): Promise<Payment[]> {
  if (record === 'invoice') {
    const payments = await fetchPayments(api, { ...(await api.invoices.retrieve(id)), id })
    return payments
      .flatMap((each) => paymentFacts([each]).payment ?? [])
      .map(({ id, money }) => ({ id, amount: Number(money.amount) }))
  }
  const { payment_intent, amount_total } = await api.checkout.sessions.retrieve(id)
  const intent = idOf(payment_intent)
  return intent === null ? [] : [{ id: intent, amount: amount_total ?? 0 }]
}

/** The actions of every Stripe source. */
export const stripeActions: BillingActions<Stripe, Stripe.Subscription, readonly Payment[]> = {
  permissions: ['Subscriptions', 'Charges and Refunds'],
  hasIdempotencyKeys: true,
  async price(api, id) {
    const price = await priceToSell(api, id).catch((error: unknown) => {
      if (error instanceof HookledgerError && error.code === 'HKL_BILLING_INVALID') return null
      throw error
    })
    if (price === null) return null
    const isUsage = isMetered({ ...price })
    const amount = isUsage || price.transform_quantity ? null : price.unit_amount
    const interval = intervalOf(recordIn({ ...price }, 'recurring') ?? {})
    return { id: price.id, amount, currency: price.currency, interval, isUsage }
  },
  subscription,
  cannotUpdate({ raw }, command) {
    if (command.kind !== 'change') return undefined
    if (command.when === 'period_end')
      return "Stripe changes a plan at the period's end only in its portal: use billing.portal"
    if (!raw.schedule) return undefined
    return 'the subscription has a schedule, which would undo the change: use billing.portal'
  },
  async update(api, current, command, idempotencyKey) {
    const { id, raw } = current
    const update = (params: Stripe.SubscriptionUpdateParams): Promise<unknown> =>
      api.subscriptions.update(id, params, { idempotencyKey })
    if (command.kind === 'change')
      return update({
        ...prorated(current, command.to),
        // Stripe has pending updates only for subscriptions that it charges automatically.
        ...(raw.collection_method !== 'send_invoice' && {
          payment_behavior: 'pending_if_incomplete',
        }),
      })
    if (command.kind === 'cancel' && command.when === 'now') return api.subscriptions.cancel(id)
    // A schedule, which the portal can create, owns the cancellation fields.
    const schedule = idOf(raw.schedule)
    if (schedule !== null) await api.subscriptionSchedules.release(schedule)
    if (command.kind === 'cancel') return update({ cancel_at_period_end: true })
    return update(raw.cancel_at_period_end ? { cancel_at_period_end: false } : { cancel_at: '' })
  },
  async preview(api, current, to) {
    const { id, raw } = current
    // The trial continues, so the preview would be the invoice at its end.
    if (raw.status === 'trialing') return { amount: 0, currency: raw.currency }
    const { amount_due: amount, currency } = await api.invoices.createPreview({
      subscription: id,
      subscription_details: prorated(current, to),
    })
    return { amount, currency }
  },
  async payment(api, invoice) {
    const { status, hosted_invoice_url: url } = await api.invoices.retrieve(invoice)
    if (status === 'paid' || status === 'void') return status === 'paid' ? 'paid' : 'void'
    return { url: required(url, 'hosted_invoice_url') }
  },
  async sale(api, { id, record }) {
    const raw = await paymentsOf(api, id, record)
    const returns = await fetchReturns(
      api,
      raw.map((each) => each.id),
    )
    const { refunds = [], disputes = [] } = returnFacts(returns)
    const paid = raw.reduce((sum, { amount }) => sum + amount, 0)
    return {
      raw,
      rest: refunds
        .filter(({ status }) => status !== 'failed')
        .reduce((rest, { money }) => rest - Number(money.amount), paid),
      isDisputed: disputes.some(({ status }) => status === 'open' || status === 'lost'),
      refunds: (returns.refunds ?? []).map((each) => ({
        id: String(each['id']),
        record: 'refund',
        operation: metadataIn(each)[operationMetadata],
      })),
    }
  },
  cannotRefund: ({ raw }) =>
    raw.length > 1 ? 'the invoice has several payments: refund them in the Dashboard' : undefined,
  async refund(api, { raw }, { amount, operation, key }) {
    const { id: payment } = required(raw[0], 'payment')
    const { id } = await api.refunds.create(
      {
        ...(payment.startsWith('pi_') ? { payment_intent: payment } : { charge: payment }),
        amount,
        metadata: { [operationMetadata]: operation },
      },
      { idempotencyKey: key },
    )
    return { id, record: 'refund' }
  },
  failureOf(error) {
    const { statusCode: status = 0 } = (error ?? {}) as { statusCode?: number }
    const { type, code } = fieldsOf(error)
    // A key that is being replaced must not end the operations that wait.
    if (status === 429 || status === 401 || code === 'rate_limit') return 'retry'
    if (type === 'StripeCardError') return 'declined'
    const isDefinite = [400, 402, 403, 404].includes(status) && type !== 'StripeIdempotencyError'
    return isDefinite ? 'refused' : 'uncertain'
  },
}
