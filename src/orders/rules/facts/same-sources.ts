/**
 * Counts a payment once, even if two sources report it. A *source* is a provider account as it is configured in
 * Hookledger. Pure.
 *
 * A shop can have two sources for one Stripe account, as after renaming a source. Both then report `pi_1`, which
 * would look like a second payment. So such sources form a *group*, and the order's facts are read as if the
 * group's lowest source id had reported them all. Sources of different accounts never form a group.
 */
import type { Effect, LedgerPayment } from '../../../engine/workflow/order.ts'
import type { PaymentKey, SameSources } from './fact-data.ts'

interface Recorded {
  readonly payments: readonly LedgerPayment[]
  readonly effects: readonly Effect[]
}

/** Stands for the payment id of a `sale` fact, which has none. Two sources can report the same sale too. */
export const saleKey = ''

/** No source has this id, so a fact with it matches no payment. */
const noSource = 0

/**
 * For each payment id that several sources have reported, those sources. They may need a group.
 *
 * @param reported the payments of the present event, which are not recorded yet
 */
export function repeatsOf(
  { payments, effects }: Recorded,
  reported: readonly PaymentKey[] = [],
): number[][] {
  const keys = [
    ...reported,
    ...payments.map(({ sourceId, id }) => ({ source: sourceId, payment: id })),
  ]
  for (const { type, data } of effects) {
    const { source, payment = saleKey } = data as Partial<PaymentKey>
    const isAboutSaleOrPayment = type === 'sale' || payment !== saleKey
    if (source !== undefined && isAboutSaleOrPayment) keys.push({ source, payment })
  }

  return [...Map.groupBy(keys, ({ payment }) => payment).values()]
    .map((same) => [...new Set(same.map(({ source }) => source))])
    .filter((sources) => sources.length > 1)
}

/** The groups that earlier decisions have recorded. */
export function recordedSameSources(effects: readonly Effect[]): SameSources {
  return effects.flatMap(({ data }) => (data['sameSources'] as SameSources | undefined) ?? [])
}

/** The lowest id in the source's group. Groups that overlap are one: with [2, 3] and [1, 2], source 3 gives 1. */
export function firstSource(groups: SameSources, source: number): number {
  const same = new Set([source])
  // This loop also visits the ids that it adds.
  for (const id of same)
    for (const other of groups.filter((ids) => ids.includes(id)).flat()) same.add(other)
  return Math.min(...same)
}

/**
 * Returns the order's payments and facts without duplicates, each under its group's lowest source id. The stored
 * ones do not change.
 *
 * @param refundId gives the provider's id of a stored refund
 */
export function merged(
  { payments, effects }: Recorded,
  groups: SameSources,
  refundId: (key: PaymentKey, reference: string) => string,
): Recorded {
  if (groups.length === 0) return { payments, effects }
  const groupSourceOf = (source: number): number => firstSource(groups, source)

  // 1. Find the copies: the payments that repeat an earlier one of the same group.
  const firstInGroup = (payment: LedgerPayment): LedgerPayment | undefined =>
    payments.find(
      ({ id, sourceId }) =>
        id === payment.id && groupSourceOf(sourceId) === groupSourceOf(payment.sourceId),
    )
  const copies = payments.filter((each) => each !== firstInGroup(each))

  const byKey = new Map<string, Effect>()
  for (const effect of effects) {
    const { type } = effect
    const data = { ...effect.data }
    const key = effect.data as PaymentKey
    const isInGroup = groups.flat().includes(key.source)

    // 2. Move the fact to the group's source. A copy once looked like a second payment, and may have been
    //    recorded as late or excluded. That must not apply to the original, so such a fact is moved to no source.
    const isAboutCopy =
      (type === 'latePayment' || type === 'exclusion') &&
      copies.some(({ id, sourceId }) => id === key.payment && sourceId === key.source)
    if (isInGroup) data['source'] = isAboutCopy ? noSource : groupSourceOf(key.source)
    // The plan of a refund, capture or cancellation has its sources in a list of payments.
    if (type === 'requestPlan')
      data['targets'] = (data['targets'] as PaymentKey[]).map((each) => ({
        ...each,
        source: groupSourceOf(each.source),
      }))

    // 3. The second source's refund `re_1` was stored as `re_1:HASH`, because the id was taken. Remove that suffix.
    const isRefund = isInGroup && (type === 'refund' || type === 'earlyRefund')
    const reference = isRefund ? refundId(key, effect.reference) : effect.reference

    // 4. Facts that are now equal become one, which is reversed if either was.
    const id = `${type} ${key.payment} ${reference}`
    const known = byKey.get(id) ?? { ...effect, reference, data }
    byKey.set(id, { ...known, reversed: known.reversed || effect.reversed })
  }

  const uniquePayments = payments.filter((each) => !copies.includes(each))
  return {
    payments: uniquePayments.map((each) => ({ ...each, sourceId: groupSourceOf(each.sourceId) })),
    effects: [...byKey.values()],
  }
}
