/**
 * Upgrades the stored facts of an order as they are read, because facts are never rewritten in the database. For
 * example, release 0.5.0 stored a pending refund without its currency, so `inPresentForm` adds the payment's.
 *
 * Keep writing the members whose absence marks an old fact: `captured` in a request, and `needsRetry` in a failure.
 *
 * The previous release reads today's facts during a deploy. It skips a member that it does not know, but can refuse
 * to start once an order has a type that it does not know.
 */
import type { Effect, LedgerPayment } from '../../../engine/workflow/order.ts'
import type { Fact, FactData, PaymentKey } from './fact-data.ts'

/**
 * A stored fact (`effect`), with all of its order's facts and payments. The facts are in the order of their decisions.
 */
interface Stored {
  readonly effect: Effect
  readonly all: readonly Effect[]
  readonly payments: readonly LedgerPayment[]
  /** The currency of the fact's payment. XXX is the ISO code for no currency. */
  readonly currency: string
}

/** For each type of fact, a function that returns the members to add or overwrite, or false for no change. */
const upgrades: {
  readonly [Type in keyof FactData]?: (
    data: Partial<FactData[Type]>,
    stored: Stored,
  ) => Partial<FactData[Type]> | false
} = {
  // 0.5.0 stored no amount or currency in a refund's data. The amount is in the effect's own column, or, if the
  // refund never succeeded, in its `pendingRefund` fact.
  refund: ({ amount, currency }, stored) => {
    const lacksMoney = amount === undefined || currency === undefined
    // A failed refund of any release needs `isEarly`.
    const hasFailed = stored.effect.reversed
    if (!lacksMoney && !hasFailed) return false
    return {
      amount: amount ?? String(stored.effect.amount ?? pendingAmount(stored) ?? 0),
      currency: currency ?? stored.currency,
      ...(isBeforeFulfillment(stored) && { isEarly: true }),
    }
  },

  // 0.5.0 stored no currency.
  pendingRefund: (data, { currency }) => data.currency === undefined && { currency },

  // 0.5.0 recorded no sums, so a lost dispute took the whole payment. `hasFinalSums` keeps it so, because an
  // upgrade must not change how much an order has.
  dispute: ({ amount }) =>
    amount === undefined && { amount: null, refunded: null, restored: null, hasFinalSums: true },

  latePayment: ({ total, wasRefunded = false, refunds }, stored) => ({
    total: numericTotal(total),
    wasRefunded,
    refunds: refunds ?? refundsIfReportedAsPaidTwice(stored),
  }),

  fulfillment: ({ total }) => numericTotal(total) === null && { total: null },

  // This works the other way: the hold was written only to stop older workers. A null reason hides it from
  // today's rules, which exclude just the one payment that it is about.
  hold: ({ isForOlderWorkers = false }) => isForOlderWorkers && { reason: null },

  // A request of 0.6.0 could not name one that it retries, so any of them may be a retry. They lack `captured`.
  // So do automatic requests and a repair's refund, which can make up for a failure of 0.6.0 as well.
  request: ({ captured }) => captured === undefined && { mayBeRetry: true },
}

/** Whether the order is fulfilled, and this fact was recorded before that. */
function isBeforeFulfillment({ effect, all }: Stored): boolean {
  return all.indexOf(effect) < all.findIndex(({ type }) => type === 'fulfillment')
}

/**
 * Null unless the total is a number. Up to 0.5.0, erasing a customer whose id was `4900` also overwrote each
 * total of 4900.
 */
function numericTotal(total: string | null | undefined): string | null {
  return /^\d+$/.test(total ?? '') ? (total ?? null) : null
}

/**
 * Supplies `refunds` for a payment after the fulfillment, which 0.8.0 and earlier did not record. It lists the
 * refunds before that payment, and today's rules count those toward an overpayment.
 *
 * For example, a buyer pays 49, is refunded, and pays 49 again. Old releases sometimes opened the finding
 * `paid_twice` for that, and sometimes not. An upgrade must neither open nor close one. So this returns the
 * earlier refunds if the old release opened the finding, and none if it did not.
 */
function refundsIfReportedAsPaidTwice(stored: Stored): string[] {
  const earlierFacts = stored.all.slice(0, stored.all.indexOf(stored.effect))

  // The finding itself is not among the facts, so it is inferred from two signs.
  const openedPaidTwice = hasBroughtProblem(earlierFacts) && repeatsAnAmount(stored)
  if (!openedPaidTwice) return []
  return earlierFacts.flatMap(({ type, reference }) => (type === 'refund' ? reference : []))
}

/**
 * Whether the order had no finding before the payment, and had one after it. A decision's `change` fact is sorted
 * before its `latePayment`, so the last two changes among `earlierFacts` show those two moments.
 */
function hasBroughtProblem(earlierFacts: readonly Effect[]): boolean {
  const [before, after] = earlierFacts.filter(({ type }) => type === 'change').slice(-2)
  return !before?.data['problems'] && Boolean(after?.data['problems'])
}

/** Whether the order has another payment of the same amount as this fact's. */
function repeatsAnAmount({ effect, payments }: Stored): boolean {
  return payments.some(
    (own) =>
      own.id === effect.data['payment'] &&
      payments.some((other) => other !== own && other.amount === own.amount),
  )
}

/** The amount that was recorded for this refund while it was pending. */
function pendingAmount({ effect, all }: Stored): string | undefined {
  const pending = all.find(
    ({ type, data }) =>
      type === 'pendingRefund' &&
      data['payment'] === effect.data['payment'] &&
      // The reference is the refund's id, perhaps with a suffix after a colon.
      `${effect.reference}:`.startsWith(`${String(data['refund'])}:`),
  )
  return pending?.data['amount'] as string | undefined
}

/** The stored facts, each with the members that today's rules expect. */
export function inPresentForm(
  all: readonly Effect[],
  payments: readonly LedgerPayment[],
): Fact<unknown>[] {
  return all.map((effect) => {
    const upgrade = upgrades[effect.type as keyof FactData]
    if (upgrade === undefined) return effect
    const { source, payment } = effect.data as PaymentKey
    const itsPayment = payments.find(({ id, sourceId }) => id === payment && sourceId === source)
    const changes = upgrade(effect.data as never, {
      effect,
      all,
      payments,
      currency: itsPayment?.currency ?? 'XXX',
    })
    return changes ? { ...effect, data: { ...effect.data, ...changes } } : effect
  })
}
