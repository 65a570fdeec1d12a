/** The buyer has what was paid for, by the rules of the manual and the provider's books. */
import { isDeepStrictEqual } from 'node:util'
import { addMonths, billsOf, day, hour, keptShare, minute, paidUntil, sum } from '../books.ts'
import type { Bill, Books, Line } from '../books.ts'
import { tokensOf, trialTokens } from '../script.ts'
import { demand, type History } from './history.ts'
import { accessAfterReturns, isLastPaymentReturned } from './returned.ts'

const held = (all: Readonly<Record<string, number>>) =>
  Object.fromEntries(Object.entries(all).filter(([, count]) => count > 0))

export function checkAccess(
  books: Books,
  history: History,
  subject: string,
  entitlements: Readonly<Record<string, number>>,
): void {
  const has = held(entitlements)
  const running = books.subscriptions.find(
    ({ id, status }) =>
      status !== 'ended' && (history.mergedInto || history.owners.get(id) === subject),
  )
  const hasAny = Object.keys(has).length > 0
  if (!running) return demand(!hasAny, 'access without a subscription', has)
  const { status, terms } = running
  const items = held({ [terms.plan]: terms.quantity, servers: terms.servers })
  const bills = billsOf(books, running)
  // Stripe voids the invoice of a failed first debit, and leaves the subscription active.
  const isNeverPaid =
    bills[0]?.status === 'abandoned' &&
    !bills.some(
      (bill) =>
        bill.status === 'paid' &&
        (bill.total > 0 || bill.lines.some(({ kind }) => kind === 'period')),
    )
  if (status === 'active' && isNeverPaid) return demand(!hasAny, 'access without payment', has)
  const returned = accessAfterReturns(books, running)
  if (returned === 'ends') return demand(!hasAny, 'access after its payment went back', has)
  if (returned === 'either' && !hasAny) return
  if (status === 'active' || status === 'trialing')
    return demand(isDeepStrictEqual(has, items), 'access differs from the items', { has, items })
  const now = Date.now()
  const graceEnd = (bill: Bill | undefined) =>
    status === 'past_due' && bill
      ? (bill.dueAt ?? bill.at) + (history.shop.graceDays ?? 3) * day
      : 0
  const owed = bills.filter((bill) => bill.status !== 'paid')
  const isReturned = bills.some((bill) => bill.refunded > 0 || bill.dispute)
  // A period that the unused time of an unpaid one has paid for cost the buyer nothing.
  const isUnbacked = bills.some(({ total, at }) => total < 0 && at > (owed[0]?.at ?? Infinity))
  const isPaid = !isReturned && !isUnbacked && now < paidUntil(books, running) - minute
  const lastReturned = isLastPaymentReturned(books, running)
  if ((lastReturned === 'no' && now < graceEnd(owed[0]) - minute) || isPaid)
    demand(hasAny, 'no access in paid time or grace', { status })
  // A bill without lines may have paid for the present period.
  const mayBePaid = bills.some(
    (bill) =>
      keptShare(bill) > 0 &&
      (bill.lines.length === 0 || bill.lines.some(({ end }) => end + 2 * day > now)),
  )
  if (!mayBePaid && (lastReturned === 'yes' || now > graceEnd(owed.at(-1)) + 2 * hour))
    demand(!hasAny, 'access without payment', has)
}

/** Credits that start and end together. Between `lasts` and `gone`, the manual allows either. */
interface Lot {
  readonly pool: string
  readonly least: number
  readonly most: number
  readonly slack: number
  readonly lasts: number
  readonly gone: number
  /** A month that has not begun. It counts only if more was returned of it than was paid. */
  readonly isUpcoming?: boolean
}

/** The balance of all subjects together is what the kept money bought, less what was spent or has expired. */
export function checkCredits(books: Books, history: History, balance: number): void {
  const now = Date.now()
  const paid = books.bills.filter(({ status }) => status === 'paid')
  const lots = paid.flatMap((bill) => lotsOfBill(books, history, bill))
  let [least, most] = [0, 0]
  for (const pool of new Set(lots.map((lot) => lot.pool))) {
    const all = lots.filter((lot) => lot.pool === pool)
    const own = all.filter(({ isUpcoming }) => !isUpcoming)
    const low = sum(own, (lot) =>
      now < (lot.least > 0 ? lot.lasts : lot.gone) ? lot.least - lot.slack : 0,
    )
    const high = sum(own, (lot) => (now < lot.gone ? lot.most + lot.slack : 0))
    // What an unpaid period cannot give back comes from the new plan's share.
    const net = sum(all, (lot) => lot.least)
    least += net < 0 ? net : Math.max(low, 0)
    most += Math.max(0, high)
  }
  // A spend from before the last expiry may have used credits that would be gone by now.
  const lastExpiry = Math.max(0, ...lots.map(({ gone }) => (gone <= now ? gone : 0)))
  least = Math.max(0, least) - sum(history.spends, ({ amount }) => amount)
  most -= sum(history.spends, ({ at, amount }) => (at > lastExpiry ? amount : 0))
  demand(balance >= Math.floor(least), 'too few credits', { balance, least, most })
  demand(balance <= Math.ceil(most), 'too many credits', { balance, least, most })
}

/** What a renewal bills for a change can be spent: if it would have ended, it lasts as the renewal's credits do. */
function lotsOfBill(books: Books, history: History, bill: Bill): Lot[] {
  const lots = (isShare: boolean) =>
    bill.lines
      .filter(({ kind }) => (kind === 'proration') === isShare)
      .flatMap((line) => lotsOf(books, history, bill, line).map((lot) => ({ ...lot, line })))
  const paidAt = history.paidAt.get(bill.id)!
  const isOver = ({ gone, line }: Lot & { line: Line }) =>
    gone <= paidAt + 2 * minute || (history.shop.expires === 'renewal' && line.end <= paidAt)
  // Without a renewal, it lasts from the payment for the length of its period, at most 31 days.
  const fromPayment = (some: readonly (Lot & { line: Line })[]) => {
    const ends = some.map(({ line }) => paidAt + Math.min(line.end - line.start, 31 * day))
    const gone = Math.max(...ends, ...some.map((lot) => lot.gone)) + minute
    return { pool: bill.id, lasts: Math.min(...ends) - minute, gone }
  }
  const whole = lots(false).map((lot) => (isOver(lot) ? { ...lot, ...fromPayment([lot]) } : lot))
  const shares = lots(true)
  const carried = whole[0] && { pool: bill.id, lasts: whole[0].lasts, gone: whole[0].gone }
  const late = shares.filter((lot) => isOver(lot) && (carried || lot.line.end <= paidAt))
  return [
    ...whole,
    ...shares.map((lot) =>
      late.includes(lot) ? { ...lot, ...(carried ?? fromPayment(late)) } : lot,
    ),
  ]
}

function lotsOf(books: Books, history: History, bill: Bill, line: Line): Lot[] {
  const { shop } = history
  const tokens = tokensOf[line.price.product]
  if (!tokens || (line.kind !== 'once' && !shop.credits)) return []
  const related = books.bills.filter(
    (each) => each.subscription === bill.subscription && each.status === 'paid',
  )
  const paidAt = history.paidAt.get(bill.id)!
  const isMonthly = shop.monthlyCredits && line.price.interval === 'year' && line.kind !== 'trial'
  const kept = keptRange(bill, line, related, isMonthly)
  const lot = (pool: string, amount: number, lasts: number, gone: number, slack = 0): Lot => {
    const amounts = kept.map((share) => share * amount)
    const rounding = amounts.every(Number.isInteger) ? 0 : 1
    return {
      pool,
      least: Math.min(...amounts),
      most: Math.max(...amounts),
      slack: slack + rounding,
      lasts: lasts - minute,
      gone: gone + minute,
    }
  }
  if (line.kind === 'once') {
    const end = paidAt + (shop.packDays ?? Infinity) * day
    return [lot(bill.id, tokens * line.units, end, end)]
  }
  const grace = (shop.graceDays ?? 3) * day
  const later = related.flatMap((each) =>
    each.lines
      .filter(
        ({ kind, units, start, end }) =>
          kind !== 'trial' && units > 0 && start >= line.start && Math.abs(end - line.end) > minute,
      )
      .map((other) => ({ ...other, paidAt: history.paidAt.get(each.id)! })),
  )
  const lifeOf = (end: number): [lasts: number, gone: number] => {
    if (!shop.expires) return [Infinity, Infinity]
    // The remainder may stay while the renewal's payment is under way.
    const next = books.bills.find(
      (each) =>
        each !== bill &&
        each.subscription === bill.subscription &&
        each.lines.some(({ kind, start }) => kind === 'period' && Math.abs(start - end) < minute),
    )
    const awaited = history.pendingUntil.get(next?.id ?? '') ?? 0
    if (shop.expires === 'period') return [end + grace, Math.max(end + grace, awaited)]
    const renewal = later.find(({ kind, start }) => kind === 'period' && start > end - minute)
    return [
      Math.min(end, later[0]?.paidAt ?? Infinity),
      Math.min(Math.max(end + grace, end + day, awaited), renewal?.paidAt ?? Infinity),
    ]
  }
  if (line.kind === 'trial') {
    const trials = books.bills
      .flatMap(({ lines }) => lines)
      .filter(({ kind, price }) => kind === 'trial' && price.kind === 'plan')
    return line === trials[0] ? [lot('trial', trialTokens, ...lifeOf(trials.at(-1)!.end))] : []
  }
  const pool = `${bill.subscription} ${Math.round(line.end / minute)}`
  const isShare = line.kind === 'proration'
  if (!isMonthly)
    return [
      lot(
        pool,
        tokens * line.units,
        ...lifeOf(line.end),
        isShare ? 2 + 0.002 * tokens * Math.abs(line.units) : 0,
      ),
    ]
  const months = Array.from({ length: 13 }, (_, at) => addMonths(line.end, at - 12))
  const monthly =
    tokens * line.units * (isShare ? (line.end - months[0]!) / (line.end - line.start) : 1)
  return months.slice(1).flatMap((end, at) => {
    const start = months[at]!
    if (end <= line.start) return []
    const share = isShare ? Math.min(1, (end - line.start) / (end - start)) : 1
    // A share of a year is spread over months of unequal length.
    const slack = isShare && start < line.start + 5 * day ? 0.15 * Math.abs(monthly) : 0
    return {
      ...lot(`${pool} ${at}`, monthly * share, ...lifeOf(end), slack),
      isUpcoming: start > Date.now(),
    }
  })
}

/** The least and the greatest share of a bill's credits that can be left. */
function keptRange(
  bill: Bill,
  line: Line,
  related: readonly Bill[],
  isMonthly: boolean | undefined,
): number[] {
  const kept = line.kept ?? keptShare(bill)
  // A dispute freezes only what is unspent, and a refund takes the latest months first.
  if (bill.dispute === 'open' || (isMonthly && kept > 0 && kept < 1)) return [0, 1]
  // A refund beside a downgrade's balance counts as its payout.
  return [kept, related.some(({ total }) => total < 0) ? 1 : kept]
}
