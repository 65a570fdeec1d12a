/** Decides what a subscription's order becomes, from the subscription's current state. Pure. */
import { mirrored, type AnyEffectClaim, type MirrorDecision } from '../../workflow/decision.ts'
import { withExtras } from '../../workflow/extras.ts'
import type { Name } from '../../workflow/order.ts'
import { name } from '../../workflow/resolution.ts'
import type { MirrorInput } from '../../workflow/workflow.ts'
import {
  productOf,
  sumEntitlements,
  unknownIds,
  unknownPrice,
  type Catalogue,
  type Units,
} from '../catalogue.ts'
import type { BillingContext } from '../context.ts'
import type { Item, Subscription, SubscriptionStatus } from '../facts.ts'
import { hookEffects } from '../hooks.ts'
import type { HookEvent } from '../options.ts'
import { commandOf, subscriberName, type BillingSetup } from '../routing.ts'
import { awaitSubject, orBySync, ownershipOf, subjectOf } from '../subject.ts'
import { takeOverEffects } from '../take-over.ts'
import { accessOf, type AccessInput } from './access.ts'
import { recalled, rememberedKeys, type Memo } from './memo.ts'

/** The input of {@link decideSubscription}. */
export type SubscriptionInput = MirrorInput & { readonly context?: BillingContext | undefined }

/** The statuses that can give access. */
export const standings: Readonly<Partial<Record<string, AccessInput<Item>['standing']>>> = {
  trialing: 'current',
  active: 'current',
  past_due: 'past_due',
  paused: 'stopped',
  unpaid: 'stopped',
}

const dayMs = 86_400_000
const settles = ['unknown_status', 'unknown_price']

/** Decides one event about a subscription. */
export function decideSubscription(setup: BillingSetup, input: SubscriptionInput): MirrorDecision {
  const { catalogue } = setup
  const { event, order, context, current } = input
  if (current === null)
    return mirrored({ to: 'ended', settles, reason: 'the provider has deleted the subscription' })
  const source = event.source.name ?? ''
  const subscription = setup.adapter.subscriptions.read(current, event)
  const { id, buyer, status } = subscription
  const items = recalled(subscription.items, context?.memo)
  const ownership = ownershipOf(catalogue, buyer, listed(catalogue, source, items).length > 0)
  const own = name('subscription', id)
  const learn = setup.isAlone || ownership === 'ours' ? (context?.freeNames ?? [own]) : []
  const staysForeign = order.state === 'foreign' && subscription.isSummary === true
  if (order.subject === null && (ownership === 'foreign' || staysForeign)) {
    const reason = 'the subscription belongs to another app'
    return withExtras(mirrored({ to: 'foreign', settles, reason }), { learn })
  }
  if (typeof status !== 'string') {
    const figures = { subscription: id, status: status.unknown.slice(0, 80) }
    return withExtras(mirrored({ flag: { kind: 'unknown_status', figures } }), { learn })
  }
  // Until it starts, its checkout may not be complete, so the subject is not fixed yet.
  const isServed = ownership === 'ours' && status !== 'pending' && status !== 'expired'
  const subject =
    order.subject ??
    (isServed
      ? (commandOf(event)?.subject ?? subjectOf(catalogue, source, buyer, input.customer))
      : undefined)
  const isPaused =
    standings[status] !== undefined && catalogue.pausedBy.includes(subscription.pause ?? '')
  const to = isPaused ? 'paused' : status
  if (subject === undefined && isServed && to !== 'ended')
    return withExtras(awaitSubject(source, input.customer?.id ?? order.id, [], orBySync), { learn })
  return follow(catalogue, input, { subscription, source, subject, to, learn })
}

interface Followed {
  readonly subscription: Subscription
  readonly source: string
  readonly subject: string | undefined
  readonly to: SubscriptionStatus
  readonly learn: readonly Name[]
}

function follow(
  catalogue: Catalogue,
  input: SubscriptionInput,
  followed: Followed,
): MirrorDecision {
  const { event, order, entitlements, context } = input
  const { subscription, source, subject, to, learn } = followed
  const { id, periodEnd, endsAt } = subscription
  const items = recalled(subscription.items, context?.memo)
  const unknown = unknownIds(catalogue, source, items)
  const standing = standings[to]
  const access =
    subject === undefined || standing === undefined
      ? undefined
      : accessOf({
          subject,
          terms: subscription,
          standing,
          graceDays: catalogue.graceDays,
          grants: (some) => ({
            quantities: sumEntitlements(listed(catalogue, source, some)),
            unknown: unknownIds(catalogue, source, some),
          }),
          before: { state: order.state, entitlements, memo: context?.memo },
          at: event.receivedAt,
        })
  const known = listed(catalogue, source, items).map(({ product, quantity }) => ({
    product,
    quantity,
  }))
  const products = known.length > 0 ? known : (context?.memo?.items ?? [])
  const memo: Memo = {
    keys: rememberedKeys(
      items,
      context?.memo,
      (key) => catalogue.byId.get(source)?.has(key) === true,
    ),
    hasPaidTime: access?.hasPaidTime === true,
    items: products,
    givesOnlyAccess: items.every((item) => givesOnlyAccess(catalogue, source, item)),
    periodEnd,
    endsAt,
  }
  const isFlagged = unknown.length > 0 && standing !== undefined
  const decision = mirrored({
    to,
    subject,
    entitle: access?.entitle,
    effects: [
      ...milestones(catalogue, input, followed, products),
      ...takeOverEffects(commandOf(event), [name('subscription', id)], true),
    ],
    flag: isFlagged ? unknownPrice({ subscription: id }, unknown) : undefined,
    settles,
    reason: access?.graceUntil
      ? `past due: grace until ${access.graceUntil.toISOString()}`
      : undefined,
  })
  const isNewSubscriber = subject !== undefined && order.subject === null
  return withExtras(decision, {
    memo,
    learn: isNewSubscriber ? [...learn, subscriberName(id)] : learn,
  })
}

/** `subscribed` and `ended` happen once each, even if the subscription is first seen after its end. */
function milestones(
  catalogue: Catalogue,
  { event, order, effects, context }: SubscriptionInput,
  { subscription, source, subject, to }: Followed,
  items: HookEvent['items'],
): AnyEffectClaim[] {
  if (subject === undefined || items.length === 0 || to === 'pending' || to === 'expired') return []
  const has = (type: string): boolean => effects.some((each) => each.type === type)
  const createdMs = Date.parse(subscription.createdAt ?? '')
  const eventMs = (event.occurredAt ?? event.receivedAt).getTime()
  const cutoverMs = context?.cutoverMs ?? 0
  const isEarlier = createdMs < cutoverMs
  const command = commandOf(event)
  const isImport = command?.action === 'import'
  // Import leaves a new subscription's hooks to its own events.
  if (isImport && !isEarlier && command.replaces === undefined) return []
  // The app has announced what happened before the cutover, unless its webhook arrives only now.
  const isLateStart = !event.synthetic && to !== 'ended' && eventMs - createdMs < dayMs
  const isNews = {
    subscribed: !isEarlier || isLateStart,
    ended: has('subscribed') || !isEarlier || eventMs >= cutoverMs,
  }
  const reached = to === 'ended' ? (['subscribed', 'ended'] as const) : (['subscribed'] as const)
  return reached
    .filter((hook) => !has(hook))
    .flatMap((hook) => {
      const announcement = { hook, reference: '', items, fact: { id: subscription.id } }
      const hooks =
        isImport || !isNews[hook]
          ? []
          : hookEffects(catalogue, { order: order.id, source, subject }, announcement)
      return [{ type: hook }, ...hooks]
    })
}

function givesOnlyAccess(catalogue: Catalogue, source: string, item: Item): boolean {
  const { entitlements = {}, credits = {} } = productOf(catalogue, source, item) ?? {}
  return Object.keys(entitlements).length > 0 && Object.keys(credits).length === 0
}

function listed(catalogue: Catalogue, source: string, items: readonly Item[]): Units[] {
  return items.flatMap((item) => {
    const found = productOf(catalogue, source, item)
    if (found === undefined) return []
    return { ...found, product: found.name, quantity: item.quantity }
  })
}
