/** What an action could lose on Stripe: usage, pending prorations, discounts and paid time. */
import type Stripe from 'stripe'
import type {
  BilledUsage,
  BillingActions,
  Command,
  CurrentDiscount,
  LossKind,
} from '../../../billing/rules/actions.ts'
import { isCutShort, itemsOf, targetOf } from '../../../billing/rules/commands/items.ts'
import { idIn, recordIn, timeOf, type Json } from '../records/json-fields.ts'
import { allOf, pagesOf, type Page, unlessRefused } from '../subscription/pages.ts'
import { priceFinder, priceIdOf } from '../subscription/prices.ts'
import { couponIdOf } from './fields.ts'
import { integerIn, isMetered, lineTotal } from './line-amounts.ts'
import type { Current } from './schedules.ts'

/** What Stripe discards when it gets a command. */
export function forfeits(current: Current, command: Command): LossKind[] {
  if (command.kind !== 'change' || command.when === 'period_end') return []
  const { prorate, step, hasShorterItem, resume, endTrial } = command
  const target = targetOf(command).map(({ price }) => price)
  const removesMeter = itemsOf(current).some(
    ({ price, isUsage }) => isUsage && !target.includes(price),
  )
  // The usage of a removed price is billed only with proration in flexible billing mode.
  const billsUsage = isFlexible(current) && prorate !== 'none' && step === undefined
  // `cancel_at_period_end` means the end of the shortest item's period.
  const endsEarly = current.raw.subscription.cancel_at_period_end && hasShorterItem && !resume
  const isPaid = current.status !== 'trialing' || endTrial === true
  return [
    ...(removesMeter && !billsUsage ? (['usage'] as const) : []),
    ...(endsEarly && isPaid && !isCutShort(current) ? (['paid_time'] as const) : []),
  ]
}

/** Whether the subscription is in flexible billing mode. */
export function isFlexible({ raw }: Current): boolean {
  return raw.subscription.billing_mode?.type === 'flexible'
}

/** The amounts of the pending prorations. Empty if the key may not read them. */
export async function deferred(api: Stripe, { id, customer = '' }: Current): Promise<number[]> {
  const pending = await allOf('GET /v1/invoiceitems', (page) =>
    orEmpty(api.invoiceItems.list({ customer, pending: true, ...page })),
  )
  return pending.flatMap((item) =>
    isProrationOf(id, item) ? (integerIn(item, 'amount') ?? 0) : [],
  )
}

async function orEmpty<T>(request: Promise<Page<T>>): Promise<Page<T>> {
  return (await unlessRefused(request)) ?? { data: [], has_more: false }
}

function isProrationOf(subscription: string, item: Json): boolean {
  const details = recordIn(recordIn(item, 'parent') ?? {}, 'subscription_details') ?? item
  return item['proration'] === true && idIn(details, 'subscription') === subscription
}

/** An end removes pending prorations, but their events stay for 30 days. */
export const changeLog: NonNullable<BillingActions<Stripe>['changeLog']> = {
  keptMs: 29 * 86_400_000,
  async prorationsAt(api, id, atMs) {
    const at = Math.round(atMs / 1000)
    const types = ['customer.subscription.updated', 'invoiceitem.created']
    const created = { gte: at - 120, lte: at + 120 }
    const pages = pagesOf('GET /v1/events', (page) =>
      orEmpty(api.events.list({ types, created, ...page })),
    )
    const amounts = new Map<string, number>()
    let [hasChanged, count] = [false, 0]
    for await (const events of pages) {
      for (const { data, created: time } of events) {
        const object: Json = { ...data.object }
        // Among the events of a renewal day, the search gives up.
        if (++count > 1000) return undefined
        const isNear = Math.abs(time - at) <= 30
        if (isProrationOf(id, object)) {
          if (!isNear) return undefined
          amounts.set(String(object['id']), Number(object['amount']))
        }
        hasChanged ||= object['id'] === id && isNear && 'items' in (data.previous_attributes ?? {})
      }
    }
    return hasChanged ? amounts : undefined
  },
}

/** The customer's discount applies only while the subscription has none. */
export async function discounts(
  api: Stripe,
  { customer = '', raw }: Current,
  withInherited: boolean,
): Promise<CurrentDiscount[]> {
  const isInherited = withInherited && !raw.subscription.discounts?.length
  const inherited = isInherited
    ? recordIn({ ...(await api.customers.retrieve(customer)) }, 'discount')
    : null
  // An item's discount leaves with its item.
  const own = raw.discounts.filter((each) => each['subscription_item'] == null)
  const read = async (discount: Json): Promise<CurrentDiscount> => {
    const [coupon, endsAt] = [couponIdOf(discount) ?? '', timeOf(discount['end'])]
    const found =
      endsAt === undefined ? await unlessRefused(api.coupons.retrieve(coupon)) : undefined
    const isEndless = found?.duration === 'forever'
    // Redeeming any other coupon again would restart its duration, or fail.
    const kind = isEndless && found.valid ? 'movable' : 'fixed'
    return {
      coupon,
      endsAt,
      isOnce: endsAt === undefined && !isEndless,
      inherited: isInherited ? kind : undefined,
    }
  }
  return Promise.all((inherited === null ? own : [inherited]).map(read))
}

/** The lines that bill usage. Usage is billed in arrears, so only such a line's former price is fetched. */
export async function usageLines(
  api: Stripe,
  current: Current,
  { created }: Pick<Stripe.Invoice, 'created'>,
  lines: readonly Json[],
): Promise<Json[]> {
  const priceOf = priceFinder(api, { ...current.raw.subscription })
  const found: Json[] = []
  for (const line of lines) {
    const isPresent = itemsOf(current).some(({ price }) => price === priceIdOf(line))
    const isPast = Number(recordIn(line, 'period')?.['end']) <= created + 3600
    if ((isPresent || isPast) && isMetered((await priceOf(line)) ?? {})) found.push(line)
  }
  return found
}

/** The units and the total of some lines. */
export function sumOf(lines: readonly Json[]): BilledUsage {
  return {
    units: lines.reduce((sum, line) => sum + Math.max(0, integerIn(line, 'quantity') ?? 0), 0),
    amount: lines.reduce((sum, line) => sum + (lineTotal(line) ?? 0), 0),
  }
}
