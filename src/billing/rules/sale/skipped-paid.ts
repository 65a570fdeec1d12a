/** When a sale's `paid` hook is skipped because its money has gone back, and when the owner must hear of that. Pure. */
import type { AnyEffectClaim } from '../../../engine/workflow/decision.ts'
import type { Effect } from '../../../engine/workflow/order.ts'
import type { Catalogue } from '../catalogue.ts'
import type { Announcement } from '../hooks.ts'
import { returnedStates, standingOfSale, type SaleRecord } from './record.ts'

/** How the reference of a `sync` effect starts that notes a skipped `paid`. Release 0.11.0 would refuse a new type of effect. */
export const skippedPaid = 'skipped:'

/** A partial refund does not count, even if it ends the access, because the buyer has paid the rest. */
export function isReturned(catalogue: Catalogue, record: SaleRecord): boolean {
  const { state } = standingOfSale({ ...catalogue, partialRefund: 'keep' }, record)
  return returnedStates.includes(state)
}

export function skipEffect({ reference }: Announcement): AnyEffectClaim {
  return { type: 'sync', reference: skippedPaid + reference }
}

/** The decision that skips `paid` can also be the first to see the refund, whose hook must not take back what was never given. */
export function withoutSkipped(
  announcement: Announcement,
  skipped: readonly Announcement[],
): Announcement {
  if (announcement.hook === 'paid') return announcement
  const items = [...announcement.items]
  for (const { product, quantity } of skipped.flatMap((each) => each.items)) {
    const index = items.findIndex((item) => item.product === product && item.quantity === quantity)
    if (index !== -1) items.splice(index, 1)
  }
  return { ...announcement, items }
}

/**
 * For a sale that is paid again. If a refund of its payment has failed, `refund_failed` gives the advice. A voided credit,
 * which has `via`, opens no such problem.
 */
export function mustReportSkip(
  effects: readonly Effect[],
  announcements: readonly Announcement[],
): boolean {
  const failed = announcements.flatMap(({ hook, fact }) => (hook === 'refundFailed' ? fact.id : []))
  const isOwed = ({ type, reference, data }: Effect): boolean =>
    type === 'refund' &&
    failed.includes(reference) &&
    (data as { readonly via?: string } | null)?.via === undefined
  return (
    effects.some(({ type, reference }) => type === 'sync' && reference.startsWith(skippedPaid)) &&
    !effects.some(isOwed)
  )
}
