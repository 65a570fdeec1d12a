/** Builds the memo of a decision about one of the catalogue's subscriptions. Pure. */
import { planOfName, productOf, type Catalogue } from '../catalogue.ts'
import type { Item } from '../facts.ts'
import type { Followed } from './input.ts'
import { recalled, rememberedKeys, type Memo, type MemoItem } from './memo.ts'
import { countedItems, firstUnpaidBill, oldestFirst, priceKey, type ItemKey } from './paid-time.ts'
import { termsOf } from './renewal.ts'
import { paidDaysKey } from './trials.ts'

/** Items of one product have the same key. */
export function productKey(catalogue: Catalogue, source: string): ItemKey<Item> {
  return (item) => productOf(catalogue, source, item)?.name ?? `?${priceKey(item)}`
}

/** What this decision could not see stays as the previous memo has it. */
export function nextMemo(
  followed: Followed,
  access: Pick<Memo, 'hasPaidTime' | 'returned' | 'hasNoGrace'>,
): Memo {
  const { setup, input, subscription, source } = followed
  const { catalogue, adapter, version } = setup
  const before = input.context?.memo
  const { periodStart, periodEnd, endsAt, endedAt, trialEnd, pause, returnsUnusedTime } =
    subscription
  const isListed = (id: string): boolean => catalogue.byId.get(source)?.has(id) === true
  const items = recalled(subscription.items, before)
  const listed = (some: readonly Item[]): MemoItem[] =>
    countedItems(some, productKey(catalogue, source)).flatMap((item): MemoItem[] => {
      const { ids, quantity, interval, isUsage } = item
      const product = productOf(catalogue, source, item)?.name
      if (product === undefined) return []
      return [{ product, quantity, price: ids.find(isListed), interval, isUsage }]
    })
  const known = listed(items)
  const bills = rememberedBills(followed)
  const isPlain =
    adapter.subscriptions.snapshot !== undefined &&
    followed.to === subscription.status &&
    followed.subject !== undefined &&
    bills.needsBills !== true &&
    access.returned === undefined
  const { createdAt, prices, scheduled, unpaidChange } = subscription
  return {
    keys: rememberedKeys(items, before, isListed),
    ...access,
    items: known.length > 0 ? known : (before?.items ?? []),
    plans:
      known.length > 0 ? known.map(({ product }) => planOfName(catalogue, product)) : before?.plans,
    givesOnlyAccess: items.every((item) => givesOnlyAccess(catalogue, source, item)),
    ...{ periodStart, periodEnd, endsAt, endedAt, trialEnd, pause, returnsUnusedTime },
    scheduled: scheduled && { at: scheduled.at, items: listed(recalled(scheduled.items, before)) },
    unpaidChange: unpaidChange && {
      ...unpaidChange,
      items: listed(recalled(unpaidChange.items, before)),
    },
    ...bills,
    // A dry run reads past renewals again, which may bill earlier prices.
    prices: prices && { ...before?.prices, ...prices },
    ...freeDays(followed, items),
    ...(before?.repair?.problem === 'refunded_but_running' &&
      endsAt === before.endsAt && { repair: before.repair }),
    ...(isPlain && { terms: termsOf(subscription), catalogue: version, createdAt }),
  }
}

/** The prices of earlier items stay, so that the money checks can compare a later product with the one that was moved. */
function freeDays(
  { setup, input, subscription, source }: Followed,
  items: readonly Item[],
): Pick<Memo, 'hasFreeDays' | 'unitAmounts'> {
  const before = input.context?.memo
  if (!(before?.hasFreeDays ?? paidDaysKey in subscription.buyer.metadata)) return {}
  if (subscription.status !== 'trialing') return { hasFreeDays: true }
  const unitAmounts = { ...before?.unitAmounts }
  for (const item of items) {
    const { unitAmount, interval, isUsage } = item
    const product = productOf(setup.catalogue, source, item)?.name
    if (product === undefined || unitAmount === undefined || !interval || isUsage) continue
    const period = `${interval.count} ${interval.unit}`
    unitAmounts[product] = { ...unitAmounts[product], [period]: unitAmount }
  }
  return { hasFreeDays: true, unitAmounts }
}

/** The last paid bill always stays, because it shows that the subscription was paid at all. */
function rememberedBills(followed: Followed): Pick<Memo, 'bills' | 'needsBills'> {
  const { setup, input, subscription, source, at } = followed
  const before = input.context?.memo
  if (subscription.bills === undefined)
    return {
      bills: before?.bills,
      needsBills: before?.needsBills && subscription.isPaidUp !== true,
    }
  const sorted = oldestFirst(subscription.bills)
  const lastPaid = sorted.findLast(({ status }) => status === 'paid')
  const bills = sorted
    .filter(
      (bill) =>
        bill.status !== 'paid' ||
        bill === lastPaid ||
        bill.lines.some(({ period }) => period === undefined || new Date(period.end) > at),
    )
    .map((bill) => ({
      ...bill,
      lines: recalled(bill.lines, before).map((line) => {
        const { id, ids, price, quantity, recurring, period, share, trial, amount, isUsage } = line
        const product = productOf(setup.catalogue, source, line)?.name
        return {
          id,
          ids,
          price,
          quantity,
          recurring,
          period,
          share,
          trial,
          amount,
          isAgainstAmount: line.isAgainstAmount,
          isUsage,
          product,
        }
      }),
    }))
  return { bills, needsBills: firstUnpaidBill(sorted) !== undefined }
}

function givesOnlyAccess(catalogue: Catalogue, source: string, item: Item): boolean {
  const { entitlements = {}, credits = {} } = productOf(catalogue, source, item) ?? {}
  return Object.keys(entitlements).length > 0 && Object.keys(credits).length === 0
}
