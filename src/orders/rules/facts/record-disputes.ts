/**
 * Records the disputes in a provider's report about one payment. A dispute is `open` until it gets a *verdict*:
 * `won` or `lost`. Each change adds a `dispute` fact, and the newest one counts.
 *
 * A dispute has three *sums*, any of which a report can leave out: the `amount` that the seller loses, what the
 * provider has taken as a refund instead (`refunded`), and what it has given back (`restored`).
 */
import { sum } from './amounts.ts'
import type { FactData, PaymentKey } from './fact-data.ts'
import { refundId, type OrderFacts } from './order-facts.ts'
import type { ProviderDispute, ProviderPayment } from '../options/payments.ts'
import type { Origin } from './report-origin.ts'

/** When the dispute changed at the provider, and when the report of that arrived. */
type ReportTimes = Pick<FactData['dispute'], 'atMs' | 'receivedMs'>

/** Adds a fact for each dispute whose status or sums have changed. */
export function recordDisputes(
  facts: OrderFacts,
  key: PaymentKey,
  { disputes = [] }: ProviderPayment,
  { event, isFetched }: Origin,
): void {
  for (const reported of disputes) {
    const { id: dispute, status } = reported
    recordReinstatement(facts, key, reported)
    const receivedMs = event.receivedAt.getTime()
    const atMs = isFetched ? receivedMs : (event.occurredAt?.getTime() ?? receivedMs)

    // 1. An opening that arrives late must not undo a verdict, so only a dispute's first opening counts.
    const known = facts.disputes(key).find((each) => each.dispute === dispute)
    if (known !== undefined && status === 'open') continue

    const isOutdated =
      known !== undefined && isOlderThanVerdict(known, { atMs, receivedMs }, isFetched)
    let state = { ...key, dispute, status, atMs, receivedMs, ...sumsOf(reported) }

    if (known?.status === status) {
      // 2. A report with the recorded status can only add or correct sums. A fact of release 0.5.0 is never
      //    corrected (`hasFinalSums`), because an upgrade must not change how much an order has.
      if (known.hasFinalSums) continue
      const [older, newer] = isOutdated ? [state, known] : [known, state]
      // The newer report counts, and the older one fills its gaps. If the older says `amount` 30 and the newer
      // only `refunded` 5, the result has both.
      state = { ...state, ...older, ...withoutNulls(newer) }
      const hasSameSums = sumNames.every((each) => state[each] === known[each])
      if (hasSameSums) continue
    } else if (isOutdated) {
      // 3. A report with another status replaces the recorded one only if it is newer.
      continue
    }

    // 4. Record the change under the next number.
    const due = status === 'open' && reported.dueAt && { dueMs: reported.dueAt.getTime() }
    const number = facts.all('dispute').length + 1
    facts.add('dispute', `${dispute}:${number}`, { ...state, ...due, number })
  }
}

/** Whether the recorded dispute has a verdict, and the report is from before it. */
function isOlderThanVerdict(
  known: FactData['dispute'],
  report: ReportTimes,
  isFetched: boolean,
): boolean {
  if (known.status === 'open') return false
  // Providers give whole seconds, and a fetch gives no time. If the times cannot tell, the order of arrival decides.
  const isDecidedByArrival = isFetched || Math.abs(report.atMs - known.atMs) < 1000
  return isDecidedByArrival ? report.receivedMs < known.receivedMs : report.atMs < known.atMs
}

/**
 * Gives the order its money back after a won dispute. For example, the provider takes a disputed 30 as a refund,
 * which is called a *reversal*, and credits 30 again when the seller wins. That refund is then marked as failed,
 * so that it no longer counts.
 */
export function restoreReversals(facts: OrderFacts, key: PaymentKey): void {
  const won = facts.disputes(key).filter(({ status }) => status === 'won')
  // A reversal that is marked as failed (`reversed`) was given back by an earlier decision, from the same credit.
  const alreadyRestored = facts.all('reversal', key).flatMap(({ data: reversal }) =>
    facts
      .all('refund', key)
      .filter(({ reference, reversed }) => reversed && refundId(key, reference) === reversal.refund)
      .map(({ data }) => BigInt(data.amount)),
  )
  const credit = sum(won.map(({ restored }) => BigInt(restored ?? 0)))
  let unusedCredit = credit - sum(alreadyRestored)

  for (const { reference, amount, currency } of facts.reversals(key)) {
    if (amount > unusedCredit) continue
    unusedCredit -= amount
    facts.failRefund(reference, { ...key, amount: String(amount), currency })
  }
}

/**
 * Records money that the bank has given back after a lost dispute, because the seller had already refunded it.
 * That does not change what the order keeps, so it is a separate fact, which runs no hook.
 */
function recordReinstatement(
  facts: OrderFacts,
  key: PaymentKey,
  { id, status, restored }: ProviderDispute,
): void {
  if (status !== 'lost' || !restored?.amount) return
  if (facts.all('reinstatement', key).some(({ data }) => data.dispute === id)) return
  facts.append('reinstatement', { ...key, dispute: id, amount: String(restored.amount) })
}

const sumNames = ['amount', 'refunded', 'restored'] as const

/** The dispute's sums as strings. What is `restored` after a loss is left to `recordReinstatement`. */
function sumsOf(
  dispute: ProviderDispute,
): Pick<FactData['dispute'], (typeof sumNames)[number] | 'currency'> {
  const currency = (dispute.amount ?? dispute.refunded ?? dispute.restored)?.currency
  return {
    amount: dispute.amount?.amount.toString() ?? null,
    refunded: dispute.refunded?.amount.toString() ?? null,
    restored: dispute.status === 'lost' ? null : (dispute.restored?.amount.toString() ?? null),
    ...(currency !== undefined && { currency }),
  }
}

function withoutNulls<T extends object>(data: T): Partial<T> {
  return Object.fromEntries(
    Object.entries(data).filter(([, value]) => value !== null),
  ) as Partial<T>
}
