/**
 * A sync can grant a sale whose money has gone back, because an answer or an unknown price has delayed it. Its `paid` hook
 * must not run then, but is due if the refund fails. An effect keeps the hook until that happens. Pure.
 */
import type { AnyEffectClaim } from '../../../engine/workflow/decision.ts'
import type { Effect } from '../../../engine/workflow/order.ts'
import type { Announcement } from '../hooks.ts'

/** As with an advance, release 0.11.0 would refuse to start over a new type. */
const type = 'sync'
const prefix = 'postponed:'

export function postpone({ hook, reference, items, fact }: Announcement): AnyEffectClaim {
  const sold = items.map(({ product, quantity }) => ({ product, quantity }))
  return { type, reference: prefix + reference, data: { hook, reference, items: sold, fact } }
}

export function postponedHooks(effects: readonly Effect[]): Announcement[] {
  return effects
    .filter((each) => each.type === type && each.reference.startsWith(prefix) && !each.reversed)
    .map(({ data }) => data as Announcement)
}

export function endPostponement({ reference }: Announcement): AnyEffectClaim {
  return { type, reference: prefix + reference, reversal: true }
}
