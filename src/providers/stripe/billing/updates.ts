/** The requests that change, cancel and resume a subscription. */
import type Stripe from 'stripe'
import type { Change, Command, Plan, Preparation } from '../../../billing/actions.ts'
import { itemsOf, targetOf } from '../../../billing/commands/items.ts'
import { idOf } from '../../../workflow/resolution.ts'
import { idIn, recordIn, type Json } from '../records/json-fields.ts'
import { allOf, pagesOf, type PageParameters } from '../subscription/pages.ts'
import { currentBills, type Current } from './current.ts'
import { itemParams, required } from './fields.ts'
import { scheduleChange, unlessRefused } from './schedules.ts'

type Params = Stripe.SubscriptionUpdateParams

const behaviors = {
  now: 'always_invoice',
  next_invoice: 'create_prorations',
  none: 'none',
} as const
/** Pending updates support none of these payment methods. */
const bankDebits = [
  'acss_debit',
  'au_becs_debit',
  'bacs_debit',
  'nz_bank_account',
  'sepa_debit',
  'us_bank_account',
]
/** The API versions that added discounts to pending updates, and made the anchor an object. */
const pendingDiscountsVersion = '2026-05-27'
const anchorObjectVersion = '2026-09-30'
/** Stripe's clock may differ from ours. */
const skewMs = 15 * 60_000

/** Sends a command. Only its last request has the key, so an event with that key proves all of it. */
export async function update(
  api: Stripe,
  current: Current,
  command: Command,
  idempotencyKey: string,
): Promise<unknown> {
  const { id, plan, raw } = current
  const { subscription } = raw
  if (command.kind === 'cancel' && command.when === 'now')
    return api.subscriptions.cancel(
      id,
      (await isUnbilled(api, current)) ? { invoice_now: true } : {},
    )
  if (command.kind === 'change' && command.when === 'period_end')
    return scheduleChange(api, raw, { plan, change: command }, idempotencyKey)
  // A schedule owns the cancellation fields, and would restore the items of its phase.
  if (subscription.schedule) await prepare(api, current, 'dropChange')
  const send = (params: Params): Promise<unknown> =>
    api.subscriptions.update(id, params, { idempotencyKey })
  if (command.kind === 'cancel') return send({ cancel_at_period_end: true })
  const resumed: Params = subscription.cancel_at_period_end
    ? { cancel_at_period_end: false }
    : { cancel_at: '' }
  if (command.kind === 'resume') return send(resumed)
  const details = detailsOf(api, current, command)
  const payment = await paymentBehavior(api, current, command)
  // Only another pending update replaces the one that waits.
  const replaces =
    payment === 'pending_if_incomplete' && details.proration_behavior === 'always_invoice'
  if (current.unpaid !== undefined && !replaces) await prepare(api, current, 'voidChange')
  return send({
    ...details,
    ...discountsOf(current, command),
    ...(command.resume === true && resumed),
    ...(payment !== undefined && { payment_behavior: payment }),
  })
}

/** Sends a step that clears the way for a command. */
export async function prepare(api: Stripe, current: Current, step: Preparation): Promise<void> {
  const { unpaid, raw } = current
  if (step === 'voidChange')
    await api.invoices.voidInvoice(required(unpaid, 'pending_update').invoice)
  if (step === 'dropChange') {
    const schedule = required(idOf(raw.subscription.schedule), 'schedule')
    const keepsEnd = current.ends !== 'never'
    await api.subscriptionSchedules.release(
      schedule,
      keepsEnd ? { preserve_cancel_date: true } : {},
    )
  }
  if (step === 'stopRetries')
    for (const { id, willRetry } of await currentBills(api, current, false))
      if (willRetry === true) await api.invoices.update(id, { auto_advance: false })
}

/** What a change charges now, and what it adds to the balance. */
export async function preview(
  api: Stripe,
  current: Current,
  to: Plan,
  change: Change = { kind: 'change', when: 'now', to },
): Promise<{ readonly amount: number; readonly currency: string; readonly credit: number }> {
  const { id, status, raw } = current
  const details = detailsOf(api, current, change)
  // In classic billing mode, the first price that costs something starts a new period.
  const wasFree = !isFlexible(current) && itemsOf(current).every(({ amount }) => amount === 0)
  const isBilled =
    details.proration_behavior === 'always_invoice' || change.isNewInterval || wasFree
  // Otherwise the preview would be the invoice of the next period.
  if (status === 'trialing' ? change.endTrial !== true : !isBilled)
    return { amount: 0, currency: raw.subscription.currency, credit: 0 }
  const {
    amount_due: amount,
    total,
    currency,
  } = await api.invoices.createPreview({
    subscription: id,
    subscription_details: details,
    ...discountsOf(current, change),
  })
  return { amount, currency, credit: Math.max(0, -total) }
}

/** Stripe bills no usage of a metered price that was replaced, except with proration in flexible billing mode. */
export function losesUsage(current: Current, change: Change): string | undefined {
  const isKept = isFlexible(current) && change.prorate !== 'none' && change.step === undefined
  if (change.when === 'period_end' || current.status === 'trialing' || isKept) return undefined
  const target = targetOf(change).map(({ price }) => price)
  return itemsOf(current).some(({ price, isUsage }) => isUsage && !target.includes(price))
    ? "Stripe would not bill this period's usage of the metered price that is removed: pass when: 'period_end'"
    : undefined
}

/** Every event names the idempotency key of the request that caused it. */
export async function wasAccepted(
  api: Stripe,
  _: Current,
  { key, since }: { readonly key: string; readonly since: Date },
): Promise<boolean> {
  const types = ['customer.subscription.updated', 'subscription_schedule.updated']
  const created = { gte: Math.floor((since.getTime() - skewMs) / 1000) }
  const ask = (page: PageParameters): Promise<Stripe.ApiList<Stripe.Event>> =>
    api.events.list({ types, created, ...page })
  for await (const events of pagesOf({ path: 'GET /v1/events', ask }))
    if (events.some(({ request }) => request?.idempotency_key === key)) return true
  return false
}

/** Only items that differ are sent. A new price resets the quantity unless that is sent too. */
function detailsOf(
  api: Stripe,
  current: Current,
  change: Change,
): Pick<Params, 'items' | 'proration_behavior' | 'billing_cycle_anchor'> &
  Pick<Stripe.InvoiceCreatePreviewParams.SubscriptionDetails, 'trial_end'> {
  const { to, step, prorate = 'now', isNewInterval, endTrial } = change
  const present = current.raw.subscription.items.data
  const target = targetOf(change)
  const becomes = ({ price }: Stripe.SubscriptionItem): Plan | undefined =>
    price.id === current.plan.price ? to : target.find((each) => each.price === price.id)
  const kept = present.flatMap((item): Stripe.SubscriptionUpdateParams.Item[] => {
    const next = becomes(item)
    if (next === undefined) return [{ id: item.id, deleted: true }]
    const isSame = next.price === item.price.id && next.quantity === (item.quantity ?? 0)
    return isSame ? [] : [{ id: item.id, ...itemParams(next) }]
  })
  const added = target.filter(
    ({ price }) => !present.some((item) => becomes(item)?.price === price),
  )
  const items = [...kept, ...added.map(itemParams)]
  // Flexible billing mode keeps the anchor, and would then bill nothing for the rest of the new period.
  const anchor = api.getApiField('version') < anchorObjectVersion ? 'now' : { type: 'now' }
  return {
    ...(items.length > 0 && { items }),
    proration_behavior: behaviors[step === undefined ? prorate : 'none'],
    ...(endTrial === true && { trial_end: 'now' }),
    ...(step !== undefined &&
      isNewInterval === true &&
      isFlexible(current) && {
        billing_cycle_anchor: anchor as Stripe.SubscriptionUpdateParams.BillingCycleAnchor,
      }),
  }
}

/** The list replaces the old one. */
function discountsOf({ raw }: Current, { coupon }: Change): Pick<Params, 'discounts'> {
  if (coupon === undefined) return {}
  const existing = raw.subscription.discounts.map((each) => ({ discount: idOf(each) ?? '' }))
  return { discounts: [...existing, { coupon }] }
}

/** A pending update lets the buyer pay later, but cannot hold everything. */
async function paymentBehavior(
  api: Stripe,
  current: Current,
  change: Change,
): Promise<Params['payment_behavior']> {
  const { subscription } = current.raw
  if (subscription.collection_method === 'send_invoice') return undefined
  if (bankDebits.includes(await paymentMethodType(api, subscription))) return 'allow_incomplete'
  const mustNotWait =
    change.resume === true ||
    (change.coupon !== undefined && api.getApiField('version') < pendingDiscountsVersion) ||
    detailsOf(api, current, change).items?.some(({ deleted }) => deleted) ||
    // An update that expires unpaid would discard the usage on its invoice.
    [...itemsOf(current), ...targetOf(change)].some(({ quantity }) => quantity === 0)
  return mustNotWait ? 'error_if_incomplete' : 'pending_if_incomplete'
}

/** Empty if there is none, or the key may not read it. */
async function paymentMethodType(api: Stripe, subscription: Stripe.Subscription): Promise<string> {
  const ofCustomer = async (): Promise<string | null> => {
    const customer = await unlessRefused(api.customers.retrieve(idOf(subscription.customer) ?? ''))
    return idIn(
      recordIn({ ...customer } as Json, 'invoice_settings') ?? {},
      'default_payment_method',
    )
  }
  const id = idOf(subscription.default_payment_method) ?? (await ofCustomer())
  return (id !== null && (await unlessRefused(api.paymentMethods.retrieve(id)))?.type) || ''
}

/** A cancellation discards usage and pending prorations, unless it invoices them. */
async function isUnbilled(api: Stripe, current: Current): Promise<boolean> {
  const { id, customer = '' } = current
  if (itemsOf(current).some(({ isUsage }) => isUsage)) return true
  const ask = (page: PageParameters): Promise<Stripe.ApiList<Stripe.InvoiceItem>> =>
    api.invoiceItems.list({ customer, pending: true, ...page })
  const pending = await allOf({
    path: 'GET /v1/invoiceitems',
    ask: (page) => unlessRefused(ask(page)).then((list) => list ?? { data: [], has_more: false }),
  })
  return pending.some((item) => {
    const details = recordIn(recordIn(item, 'parent') ?? {}, 'subscription_details') ?? item
    return item['proration'] === true && idIn(details, 'subscription') === id
  })
}

function isFlexible({ raw }: Current): boolean {
  return raw.subscription.billing_mode?.type === 'flexible'
}
