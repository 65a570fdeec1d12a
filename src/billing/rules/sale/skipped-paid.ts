/** When a sale's `paid` hook is skipped because its money has gone back, and when the owner must hear of that. Pure. */
import type { Effect } from '../../../engine/workflow/order.ts'
import type { Catalogue } from '../catalogue.ts'
import type { Announcement } from '../hooks.ts'
import { readRecord, returnedStates, standingOfSale } from './record.ts'

/** How the reference of a `sync` effect starts that notes a skipped `paid`. Release 0.11.0 would refuse a new type of effect. */
export const skippedPaid = 'skipped:'

/** Whether the money had gone back before this decision. The state `foreign` does not show that. */
export function wasReturned(
  catalogue: Catalogue,
  state: string,
  effects: readonly Effect[],
): boolean {
  const record = state === 'foreign' ? readRecord(effects) : undefined
  return returnedStates.includes(record ? standingOfSale(catalogue, record).state : state)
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
