/** Time whose whole payment went back gives no access, once the dispute is lost or the subscription is set to end. */
import {
  billsOf,
  day,
  keptShare,
  minute,
  type Bill,
  type Books,
  type Subscription,
} from '../books.ts'

/** Polar takes a refund without tax, so its sum can be a cent off. */
const mayBeWhole = ({ total, refunded, dispute, lines }: Bill): boolean =>
  total > 0 && (dispute === 'lost' || refunded >= total - 1 || lines.some(({ kept }) => kept === 0))

const isEnding = ({ endsAt = Infinity, periodEnd }: Subscription): boolean =>
  endsAt <= periodEnd + 4 * day

/**
 * Whether the last payment for a period has gone back. It then leaves no grace, and its credit pays for nothing.
 * `maybe` if it was a part of a bill, or if later bills were paid, with its credit or for a change.
 */
export function isLastPaymentReturned(books: Books, of: Subscription): 'yes' | 'maybe' | 'no' {
  const paid = billsOf(books, of).filter(({ status }) => status === 'paid')
  const buysPeriod = ({ lines }: Bill) => lines.some(({ kind }) => kind === 'period')
  const index = paid.findLastIndex(
    (bill) => bill.due > 0 && (buysPeriod(bill) || bill.lines.length === 0),
  )
  const since = paid.slice(Math.max(0, index))
  const counts = (bill: Bill) => mayBeWhole(bill) && (isEnding(of) || bill.dispute === 'lost')
  if (!since.some(counts)) return 'no'
  const last = since[0]!
  return since.length === 1 && buysPeriod(last) && keptShare(last) <= 0 ? 'yes' : 'maybe'
}

/** `either` if other money has paid for a part of the period, or the bills do not show which part. */
export function accessAfterReturns(books: Books, of: Subscription): 'stays' | 'ends' | 'either' {
  const now = Date.now()
  const present = billsOf(books, of).filter(
    ({ status, lines }) =>
      status === 'paid' &&
      (lines.length === 0 || lines.some(({ kind, end }) => kind !== 'trial' && end > now - minute)),
  )
  const counts = ({ dispute }: Bill): boolean => isEnding(of) || dispute === 'lost'
  if (of.status !== 'active') return 'stays'
  // The present period may be unpaid so far, or paid with the credit of a returned one.
  if (!present.some((bill) => counts(bill) && mayBeWhole(bill))) {
    const hasMoney = present.some((bill) => bill.due > 0 && keptShare(bill) > 0)
    return hasMoney || isLastPaymentReturned(books, of) === 'no' ? 'stays' : 'either'
  }
  const hasPeriod = present.some(({ lines }) =>
    lines.some(({ kind, end }) => kind === 'period' && Math.abs(end - of.periodEnd) < minute),
  )
  const isWhole = present.every((bill) => counts(bill) && keptShare(bill) <= 0)
  return hasPeriod && isWhole && of.periodEnd > now + minute ? 'ends' : 'either'
}
