/** How much of a fulfilled order's total is settled. A refund lowers that only if the total falls with it. Pure. */
import { largest, least, sum } from './amounts.ts'
import { isSame, type Capture, type OrderFacts } from './order-facts.ts'
import { refundsOf } from './refunds.ts'

/**
 * A later payment settles the growth up to its arrival, even if it is refunded afterwards.
 *
 * @param own the payments that count
 * @param present the row's total, which stands for a recorded one that is unknown
 * @param upTo how many of the later payments to include
 */
export function settledOf(
  facts: OrderFacts,
  own: readonly Capture[],
  present: bigint,
  upTo: number = Infinity,
): bigint {
  if (facts.fulfillment === undefined) return 0n
  const lowered = (amount: bigint, after: number): bigint =>
    facts
      .all('lowered')
      .flatMap(({ data }) => (data.after === after ? BigInt(data.amount) : []))
      .reduce(least, amount)
  let settled = lowered(BigInt(facts.fulfillment.total ?? present), 0)
  for (const [index, late] of facts.inOrder('latePayment').slice(0, upTo).entries()) {
    const amount = own.find((each) => isSame(each, late))?.amount ?? 0n
    settled = lowered(
      largest([settled, least(BigInt(late.total ?? present), settled + amount)]),
      index + 1,
    )
  }
  return settled
}

/** What is kept, without the refunds that are under way. */
export function stayingOf(captures: readonly Capture[]): bigint {
  return sum(captures.map(({ kept, leaving, pending }) => kept - largest([leaving, pending])))
}

/**
 * What has been paid toward the total. A refund that left the total as it was makes nothing due, so it must not hide
 * a later payment: 49 paid, 15 refunded for a scratch and 10 paid count as 59. A refund after that payment is the
 * owner's answer to it.
 */
export function paidToward(facts: OrderFacts, own: readonly Capture[], present: bigint): bigint {
  const kept = sum(own.map((each) => each.kept))
  const lates = facts.inOrder('latePayment')
  const index = lates.findLastIndex((late) =>
    own.some((each) => isSame(each, late) && each.kept > 0n),
  )
  const late = lates[index]
  const last = late && own.find((each) => isSame(each, late))
  if (!last || facts.all('acceptance', last).length > 0) return kept
  const others = own.filter((each) => !lates.slice(index).some((one) => isSame(one, each)))
  const refunds = others
    .flatMap((each) => refundsOf(facts, each))
    .filter(({ id, status }) => status !== 'failed' && late.refunds?.includes(id))
  const refunded = sum(refunds.map(({ amount }) => amount.amount))
  const pending = sum(
    refunds.map(({ amount, status }) => (status === 'pending' ? amount.amount : 0n)),
  )
  const before = sum(others.map(({ amount }) => amount)) - refunded
  // One update can replace an item, and no decision then sees the total fall.
  const completesNewTotal =
    late.total !== (lates[index - 1] ?? facts.fulfillment)?.total &&
    late.total === String(before + last.amount)
  const forgiven = least(refunded, largest([settledOf(facts, own, present, index) - before]))
  return kept - pending + (completesNewTotal ? 0n : forgiven)
}
