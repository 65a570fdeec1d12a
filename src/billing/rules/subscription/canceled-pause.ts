/**
 * Paddle and Polar can end a paused subscription only at once, even if the buyer cancels for the end of the period. Its
 * order then stays paused, and is set to end with its paid time. A cancellation with `when: 'now'` gives that time up.
 */
import type { Subscription } from '../facts.ts'
import type { SubscriptionInput } from './input.ts'
import { latestEnd, paidTime } from './paid-time.ts'

/** The subscription as its order follows it. `endedAt` keeps the provider's end. Pure. */
export function withPaidPause(
  subscription: Subscription,
  { order, context }: SubscriptionInput,
  at: Date,
): Subscription {
  const { memo, wasEndedNow } = context ?? {}
  // Paused collection can be canceled for the period's end, so an end at once is intended there.
  const wasPaused = order.state === 'paused' && memo?.hasPaidTime === true && !memo.pause
  if (subscription.status !== 'ended' || !wasPaused || wasEndedNow === true) return subscription
  const { bills = memo.bills, endedAt = at.toISOString() } = subscription
  const endsAt = latestEnd(paidTime(bills ?? []))
  if (!(Date.parse(endsAt ?? '') > +at)) return subscription
  return { ...subscription, status: 'paused', bills, endsAt, endedAt }
}
