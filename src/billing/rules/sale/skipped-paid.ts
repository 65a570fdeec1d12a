/** When a sale's `paid` hook is skipped because its money has gone back, and when the owner must hear of that. Pure. */
import type { AnyEffectClaim, Flag } from '../../../engine/workflow/decision.ts'
import type { Effect } from '../../../engine/workflow/order.ts'
import type { Catalogue } from '../catalogue.ts'
import type { Announcement } from '../hooks.ts'
import { readRecord, standingOfSale, type SaleRecord } from './record.ts'

/** How the reference of a `sync` effect starts that notes a skipped `paid`. Release 0.11.0 would refuse a new type of effect. */
export const skippedPaid = 'skipped:'

/** A partial refund or dispute does not count, even if it ends the access, because the buyer has paid the rest. */
export function isReturned(catalogue: Catalogue, record: SaleRecord): boolean {
  const { state, returned } = standingOfSale({ ...catalogue, partialRefund: 'keep' }, record)
  return state === 'refunded' || (state === 'lost' && returned >= record.total)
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

/** Reports a skipped hook in the decision that gives the seller some of the money again. */
export function skipFlags(
  catalogue: Catalogue,
  effects: readonly Effect[],
  record: SaleRecord,
  announcements: readonly Announcement[],
): Flag[] {
  if (!effects.some(({ type, reference }) => type === 'sync' && reference.startsWith(skippedPaid)))
    return []
  const isPaidAgain =
    isReturned(catalogue, readRecord(effects) ?? record) && !isReturned(catalogue, record)
  if (!isPaidAgain || opensRefundFailed(effects, announcements)) return []
  return [{ kind: 'hook_withheld', figures: { sale: record.sale.id, skipped: 'paid' } }]
}

/** That problem gives the same advice. A voided credit, which has `via`, does not open it. */
export function opensRefundFailed(
  effects: readonly Effect[],
  announcements: readonly Announcement[],
): boolean {
  const failed = announcements.flatMap(({ hook, fact }) => (hook === 'refundFailed' ? fact.id : []))
  return effects.some(
    ({ type, reference, data }) =>
      type === 'refund' &&
      failed.includes(reference) &&
      (data as { readonly via?: string } | null)?.via === undefined,
  )
}
