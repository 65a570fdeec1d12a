/** What a buyer is owed after a refund has failed, and what went back twice. Orders and billing share these rules. Pure. */
import { formatMoney } from '../../base/core/money.ts'
import type { Flag } from './decision.ts'

/** A refund that the seller has not canceled. */
export interface TrackedRefund {
  readonly id: string
  readonly amount: bigint
  readonly beganMs: number
  /** `known` are the refunds that were recorded before the failure, or with it. */
  readonly failure?: { readonly atMs: number; readonly known: readonly string[] } | undefined
  /** Hookledger made it. An equal refund then proves nothing, because two items can have one price. */
  readonly isRequested: boolean
  readonly payment: string
  /** What of its payment has not gone back to the buyer, and is not on its way. */
  readonly left: bigint
  /** It was recorded before 0.9.0, when refunds of any amounts made up for a failure. */
  readonly isPooled: boolean
}

export type Debt = Pick<TrackedRefund, 'id' | 'amount' | 'payment' | 'left'>

/** The evidence that a finding had when it was dismissed. */
export type Dismissal = Readonly<Record<string, unknown>>

/**
 * Each failed refund is a debt. A dismissal ends it, and so does the return of the whole payment, or one later refund
 * of exactly its amount. If that refund fails too, it is owed in the first one's place.
 *
 * Refunds of other amounts do not end it, because they may be for other items. Neither does one that
 * was made before the failure was known, or an equal one after a refund that Hookledger made. In
 * `orders`, it also ends if the refund was for the whole payment and the order is fulfilled instead.
 */
export function debtsOf(refunds: readonly TrackedRefund[], dismissal?: Dismissal): Debt[] {
  const oldestFirst = refunds.toSorted((a, b) => a.beganMs - b.beganMs)
  const unused = new Map(oldestFirst.map((each) => [each, each.amount]))
  const dismissed = dismissedIn(dismissal)
  return oldestFirst.flatMap((failed) => {
    if (failed.failure === undefined || dismissed.includes(failed.id)) return []
    let owed = failed.amount
    for (const [other, rest] of unused) {
      const fits = (failed.isPooled && other.isPooled) || (!failed.isRequested && rest === owed)
      if (!fits || !beganAfter(other, failed)) continue
      unused.set(other, rest - least(rest, owed))
      owed -= least(rest, owed)
    }
    return owed > 0n && failed.left > 0n ? { ...failed, amount: owed } : []
  })
}

/** Providers give whole seconds, and Mollie's failures have the newest refund's time, so arrival decides a tie. */
function beganAfter(refund: TrackedRefund, { id, failure }: TrackedRefund): boolean {
  if (failure === undefined || refund.id === id) return false
  return refund.beganMs === failure.atMs
    ? !failure.known.includes(refund.id)
    : refund.beganMs > failure.atMs
}

/** A finding keeps only its last dismissal, so its evidence carries the refunds of the earlier ones. */
export function debtFlags(debts: readonly Debt[], currency: string, dismissal?: Dismissal): Flag[] {
  if (debts.length === 0) return []
  // If refunds of 30 and then of all 49 have failed, the buyer is owed 49.
  let amount = 0n
  for (const same of Map.groupBy(debts, ({ payment }) => payment).values())
    amount += same.reduce((total, each) => least(total + each.amount, each.left), 0n)
  const ids = debts.map(({ id }) => id).sort()
  const figures = {
    reason: `${formatMoney({ amount, currency })} did not reach the buyer`,
    refunds: ids.join(', '),
    ...(dismissal && { dismissed: dismissedIn(dismissal).join(', ') }),
  }
  return [{ kind: 'refund_failed', figures }]
}

function dismissedIn(dismissal: Dismissal = {}): string[] {
  return [dismissal['dismissed'], dismissal['refunds']].flatMap((ids) =>
    typeof ids === 'string' ? ids.split(', ') : [],
  )
}

/** For a payment with a lost dispute. `restored` is what the bank has given back to the seller of that loss. */
export type ReturnedSums = Readonly<Record<'paid' | 'refunded' | 'lost' | 'restored', bigint>>

/** A loss alone is no excess, although an exchange rate can raise it above the payment. Negative if the seller keeps a part. */
export function excessOf({ paid, refunded, lost, restored }: ReturnedSums): bigint {
  return refunded + least(lost, paid) - restored - paid
}

export function excessFlags(payment: string, currency: string, sums: ReturnedSums): Flag[] {
  const amount = excessOf(sums)
  if (amount <= 0n) return []
  const excess = formatMoney({ amount, currency })
  const reason = `refunds and a lost dispute exceed the payment by ${excess}`
  return [{ kind: 'refund_excess', figures: { payment, excess, reason } }]
}

function least(a: bigint, b: bigint): bigint {
  return a < b ? a : b
}
