/** The effects of a subscription's decision: its hooks, and the credits of a period that has no sale. */
import { dayMs } from '../../../base/core/durations.ts'
import type { AnyEffectClaim } from '../../../engine/workflow/decision.ts'
import { productOf } from '../catalogue.ts'
import { lotsOfLine } from '../credits/line-lots.ts'
import { hookEffects, type Announcement } from '../hooks.ts'
import type { HookEvent } from '../options.ts'
import { commandOf } from '../routing.ts'
import type { Followed } from './input.ts'

/** What the decision has found out. */
export interface Progress extends Followed {
  readonly subject: string
  readonly items: HookEvent['items']
  readonly graceUntil: Date | null
}

/** The effects that the order does not have yet. */
export function milestones(progress: Progress): AnyEffectClaim[] {
  const { setup, input, items, to } = progress
  if (items.length === 0 || to === 'pending' || to === 'expired') return []
  const isImport = commandOf(input.event)?.action === 'import'
  const effects = [
    ...startAndEnd(progress),
    ...(isImport ? [] : notices(progress)).flatMap((each) => announce(progress, each)),
    ...(setup.isShadow ? [] : unbilledPeriod(progress)),
  ]
  return effects.filter(
    ({ type, reference = '' }) =>
      !input.effects.some((each) => each.type === type && each.reference === reference),
  )
}

/** `subscribed` and `ended` happen once each, even if the subscription is first seen after its end. */
function startAndEnd(progress: Progress): AnyEffectClaim[] {
  const { event, effects, context } = progress.input
  const { subscription, to } = progress
  const has = (type: string): boolean => effects.some((each) => each.type === type)
  const eventMs = (event.occurredAt ?? event.receivedAt).getTime()
  const isEarlier = isBeforeCutover(progress)
  const command = commandOf(event)
  const isImport = command?.action === 'import'
  // Import leaves a new subscription's hooks to its own events.
  if (isImport && !isEarlier && command.replaces === undefined) return []
  const isNews = {
    subscribed: isNewStart(progress),
    ended: has('subscribed') || !isEarlier || eventMs >= (context?.cutoverMs ?? 0),
  }
  const reached = to === 'ended' ? (['subscribed', 'ended'] as const) : (['subscribed'] as const)
  return reached
    .filter((hook) => !has(hook))
    .flatMap((hook) => {
      const notice = { hook, reference: '', fact: { id: subscription.id } }
      const isSilent = isImport || !isNews[hook]
      return [{ type: hook }, ...(isSilent ? [] : announce(progress, notice))]
    })
}

type Notice = Omit<Announcement, 'items'>

function notices(progress: Progress): Notice[] {
  const { event, order } = progress.input
  const { subscription, to, graceUntil, at } = progress
  const { id, trialEnd, isTrialEnding, failure } = subscription
  // Reconciliation can find a subscription that was past due before billing started.
  const isOldNews = event.synthetic && order.subject === null && isBeforeCutover(progress)
  const hasFailed =
    to === 'past_due' || (subscription.isPausedUnpaid === true && order.state !== 'past_due')
  if (hasFailed && order.state !== to && !isOldNews) {
    const fact = {
      id,
      ...(graceUntil && { graceUntil: graceUntil.toISOString() }),
      ...(failure && { failure: failure.reason }),
    }
    return [{ hook: 'pastDue', reference: at.toISOString(), fact }]
  }
  if (isTrialEnding === true && to === 'trialing' && trialEnd && new Date(trialEnd) > at)
    return [{ hook: 'trialEnding', reference: trialEnd, fact: { id, trialEnd } }]
  return []
}

function unbilledPeriod(progress: Progress): AnyEffectClaim[] {
  const { setup, input, subscription, source, to, at } = progress
  const isFirstNews = subscription.isCreation === true && !input.event.synthetic
  if ((to !== 'active' && to !== 'trialing') || !(isFirstNews || isNewStart(progress))) return []
  const lots = (subscription.unbilled ?? []).flatMap((line) => {
    const { name: product = '', credits = {} } = productOf(setup.catalogue, source, line) ?? {}
    const { graceDays } = setup.catalogue
    const paidAt = line.period?.start ?? at.toISOString()
    return lotsOfLine({ ...line, product, credits, trial: line.trial === true, paidAt, graceDays })
  })
  return lots.length === 0
    ? []
    : [{ type: 'period', data: { subscription: subscription.id, lots } }]
}

/** The app has handled what started before the cutover, unless its webhook arrives only now. */
function isNewStart(progress: Progress): boolean {
  const { synthetic, occurredAt, receivedAt } = progress.input.event
  const ageMs =
    (occurredAt ?? receivedAt).getTime() - Date.parse(progress.subscription.createdAt ?? '')
  const isLate = !synthetic && progress.to !== 'ended' && ageMs < dayMs
  return isLate || !isBeforeCutover(progress)
}

function isBeforeCutover({ input: { context }, subscription }: Progress): boolean {
  return Date.parse(subscription.createdAt ?? '') < (context?.cutoverMs ?? 0)
}

function announce(progress: Progress, notice: Notice): AnyEffectClaim[] {
  const { setup, input, source, subject, items } = progress
  return hookEffects(
    setup.catalogue,
    { order: input.order.id, source, subject },
    { ...notice, items },
  )
}
