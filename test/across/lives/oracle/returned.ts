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

/** `either` if other money has paid for a part of the period, or the bills do not show which part. */
export function accessAfterReturns(books: Books, of: Subscription): 'stays' | 'ends' | 'either' {
  const now = Date.now()
  const isEnding = (of.endsAt ?? Infinity) <= of.periodEnd + 4 * day
  const present = billsOf(books, of).filter(
    ({ status, lines }) =>
      status === 'paid' &&
      (lines.length === 0 || lines.some(({ kind, end }) => kind !== 'trial' && end > now - minute)),
  )
  const counts = ({ dispute }: Bill): boolean => isEnding || dispute === 'lost'
  // Polar takes a refund without tax, so its sum can be a cent off.
  const mayBeWhole = ({ total, refunded, dispute, lines }: Bill): boolean =>
    total > 0 &&
    (dispute === 'lost' || refunded >= total - 1 || lines.some(({ kept }) => kept === 0))
  if (of.status !== 'active' || !present.some((bill) => counts(bill) && mayBeWhole(bill)))
    return 'stays'
  const hasPeriod = present.some(({ lines }) =>
    lines.some(({ kind, end }) => kind === 'period' && Math.abs(end - of.periodEnd) < minute),
  )
  const isWhole = present.every((bill) => counts(bill) && keptShare(bill) <= 0)
  return hasPeriod && isWhole && of.periodEnd > now + minute ? 'ends' : 'either'
}
