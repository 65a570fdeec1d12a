/** When a sale's `paid` hook is skipped because its money has gone back, and when the owner must hear of that. Pure. */
import type { AnyEffectClaim, Flag } from '../../../engine/workflow/decision.ts'
import type { Effect } from '../../../engine/workflow/order.ts'
import type { Catalogue } from '../catalogue.ts'
import type { Announcement } from '../hooks.ts'
import { standingOfSale, type SaleRecord } from './record.ts'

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

/** Reports a skipped hook whenever money comes back to the seller. The figure `after` reopens a dismissed problem. */
export function skipFlags(
  catalogue: Catalogue,
  effects: readonly Effect[],
  record: SaleRecord,
  announcements: readonly Announcement[],
): Flag[] {
  if (!effects.some(({ type, reference }) => type === 'sync' && reference.startsWith(skippedPaid)))
    return []
  const after = announcements.findLast((each) => isWinOrVoidedCredit(each, effects))?.reference
  if (after === undefined || isReturned(catalogue, record)) return []
  return [{ kind: 'hook_withheld', figures: { sale: record.sale.id, after } }]
}

/** A credit has `via`. Any other refund that fails opens `refund_failed`, which gives the same advice. */
export function isWinOrVoidedCredit(
  { hook, fact }: Announcement,
  effects: readonly Effect[],
): boolean {
  if (hook === 'disputed') return fact.status === 'won'
  const refund = effects.find(({ type, reference }) => type === 'refund' && reference === fact.id)
  return hook === 'refundFailed' && (refund?.data as { via?: string } | null)?.via !== undefined
}
