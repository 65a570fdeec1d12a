/** Changes, cancellations and refunds on Paddle. */
import * as z from 'zod'
import type { BillingActions, CurrentSubscription, Plan } from '../../billing/actions.ts'
import { actionFailure } from '../seller/action-failure.ts'
import { allPages, type Json } from '../seller/newest-first.ts'
import { orMissing, path, type RestApi } from '../seller/rest-api.ts'
import { id, optional, read } from '../seller/translate.ts'
import { Vocabulary } from '../vocabulary.ts'
import { returnsOf } from './adjustments.ts'
import { pages } from './lists.ts'
import { amount, cycle, period } from './transactions.ts'

const price = z.object({
  id,
  billing_cycle: cycle,
  unit_price: z.object({ amount, currency_code: z.string() }),
})
const item = z.object({
  price: z.object({ id, product_id: id, billing_cycle: cycle }),
  quantity: z.int(),
})
const subscription = z.object({
  status: z.string(),
  customer_id: optional(id),
  items: z.tuple([item], item),
  current_billing_period: period,
  scheduled_change: optional(z.object({ action: z.string() })),
})
const totals = z.object({ grand_total: amount })
const preview = z.object({
  currency_code: z.string(),
  immediate_transaction: optional(z.object({ details: z.object({ totals }) })),
})
const transaction = z.object({
  id,
  details: z.object({ totals, line_items: z.array(z.object({ id })) }),
})

type Current = CurrentSubscription<{ readonly isTrial: boolean }>
type Sold = { readonly id: string; readonly total: number; readonly lines: readonly string[] }

/** An adjustment has no metadata, so its reason carries the operation. */
const reasonPrefix = 'Hookledger operation '

const dataOf = async (request: Promise<unknown>): Promise<unknown> =>
  ((await request) as Json | null)?.['data']

/** Paddle refuses to prorate during a trial. */
function changeTo({ raw }: Current, { price, quantity }: Plan): Json {
  return {
    items: [{ price_id: price, quantity }],
    proration_billing_mode: raw.isTrial ? 'do_not_bill' : 'prorated_immediately',
    on_payment_failure: 'prevent_change',
  }
}

/** The actions of every Paddle source. */
export const paddleActions: BillingActions<RestApi, Current['raw'], Sold> = {
  permissions: ['adjustment.write', 'subscription.write'],
  async price(api, id) {
    const found = read(optional(price), await dataOf(orMissing(api.get(path`/prices/${id}`))))
    if (found === undefined) return null
    const { amount, currency_code: currency } = found.unit_price
    return { id, amount, currency, interval: found.billing_cycle }
  },
  async subscription(api, id) {
    const current = read(subscription, await dataOf(api.get(path`/subscriptions/${id}`)))
    const { status, items, scheduled_change: change } = current
    const [{ price, quantity }] = items
    return {
      id,
      customer: current.customer_id,
      plan: { price: price.id, quantity },
      ids: [price.id, price.product_id],
      itemCount: items.length,
      interval: price.billing_cycle,
      periodEnd: current.current_billing_period?.end,
      ends: status === 'canceled' ? 'ended' : change?.action === 'cancel' ? 'period_end' : 'never',
      raw: { isTrial: status === 'trialing' },
    }
  },
  cannotUpdate: (_, command) =>
    command.kind === 'change' && command.when === 'period_end'
      ? "Paddle cannot change a plan at the period's end: change it now"
      : undefined,
  update(api, current, command) {
    const to = path`/subscriptions/${current.id}`
    if (command.kind === 'change') return api.patch(to, changeTo(current, command.to))
    if (command.kind === 'resume') return api.patch(to, { scheduled_change: null })
    const effective_from = command.when === 'now' ? 'immediately' : 'next_billing_period'
    return api.post(`${to}/cancel`, { effective_from })
  },
  async preview(api, current, to) {
    const request = api.patch(path`/subscriptions/${current.id}/preview`, changeTo(current, to))
    const { currency_code, immediate_transaction: due } = read(preview, await dataOf(request))
    return { amount: due?.details.totals.grand_total ?? 0, currency: currency_code }
  },
  async sale(api, { id }) {
    const { details } = read(transaction, await dataOf(api.get(path`/transactions/${id}`)))
    const listed = pages('adjustments', { transaction_id: id })
    const adjustments = await allPages(api, listed, ['transaction_id', id])
    const { refunds, disputes } = returnsOf({ adjustments }, new Vocabulary())
    const total = details.totals.grand_total
    return {
      raw: { id, total, lines: details.line_items.map((line) => line.id) },
      rest: refunds
        .filter(({ status, via }) => status !== 'failed' && via === undefined)
        .reduce((rest, { money }) => rest - Number(money.amount), total),
      isDisputed: disputes.some(({ status }) => status !== 'won'),
      refunds: adjustments.map(({ id, reason }) => ({
        id: String(id),
        operation: String(reason).replace(reasonPrefix, ''),
      })),
    }
  },
  cannotRefund: ({ raw }, amount) =>
    amount < raw.total && raw.lines.length !== 1
      ? "a partial refund must name one of the sale's lines: make it in Paddle's dashboard"
      : undefined,
  async refund(api, { raw }, { amount, operation }) {
    const items = [{ item_id: raw.lines[0], type: 'partial', amount: String(amount) }]
    const request = api.post('/adjustments', {
      action: 'refund',
      transaction_id: raw.id,
      reason: reasonPrefix + operation,
      ...(amount === raw.total ? { type: 'full' } : { type: 'partial', items }),
    })
    return read(z.object({ id }), await dataOf(request))
  },
  failureOf: actionFailure,
}
