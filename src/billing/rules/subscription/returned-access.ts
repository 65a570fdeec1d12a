/**
 * When a running subscription's access ends because the whole payment for its period has gone back.
 *
 * A lost dispute ends it. A refund does so only once the subscription will not renew, because until then it may be
 * goodwill, and not if the owner has accepted the time as a gift. Time that any other kept payment covers stays, even
 * if that pays for only some of the seats. `refunded_but_running` reports what this rule leaves.
 */
import type { Lookup } from '../../../engine/workflow/define/built-in.ts'
import type { AnyEvent } from '../../../engine/workflow/workflow.ts'
import { unlessUnreadable } from '../context.ts'
import type { Subscription } from '../facts.ts'
import type { BillingSetup } from '../routing.ts'
import type { SubscriptionContext } from './bills.ts'
import type { Followed } from './input.ts'
import type { Memo } from './memo.ts'
import { periodSlackMs } from './paid-time.ts'
import { readPaidSubscriptions, type SubscriptionSale } from './payments.ts'
import { isWhollyReturned, refundedTimes } from './refunded-time.ts'

/** Adds `payments` to the context where the rule can apply. Other subscriptions cost no statement. */
export function withPayments(setup: BillingSetup, lookup: Lookup<AnyEvent>): Lookup<AnyEvent> {
  return async (sql, inputs, purpose) => {
    const contexts = (await lookup(sql, inputs, purpose)) as (SubscriptionContext | undefined)[]
    const subjects = inputs.map(({ event, fetched }, index) => {
      const { subject, hasLostSale } = contexts[index] ?? {}
      if (fetched === undefined || subject == null) return undefined
      const read = unlessUnreadable(() => setup.adapter.subscriptions.read(fetched, event))
      return read?.status === 'active' && (hasLostSale || !renews(read)) ? subject : undefined
    })
    const asked = subjects.filter((subject) => subject !== undefined)
    const found = await readPaidSubscriptions(sql.schema, sql, setup.catalogue, asked)
    return contexts.map((context, index) => {
      const payments = found.get(subjects[index] ?? '')
      return payments === undefined ? context : { ...context, payments }
    })
  }
}

/** Undefined if the access stays. Pure. */
export function returnedAccess({ input, subscription, to, at }: Followed): Memo['returned'] {
  const { payments = [], memo } = input.context ?? {}
  const own = payments.find(({ order }) => order === input.order.id)
  if (to !== 'active' || own === undefined) return undefined
  const isRenewing = renews(subscription)
  const endsAccess = (sale: SubscriptionSale): boolean =>
    isWhollyReturned(sale) && (sale.isLost || !(isRenewing || sale.isGift))
  const dueMs = Date.parse(subscription.periodEnd ?? subscription.endsAt ?? '') - periodSlackMs
  // The present period must be the returned one. Otherwise its sale has only not arrived yet.
  const startMs = Math.max(...own.sales.map(({ period }) => period?.startMs ?? 0))
  const returned = own.sales.find(
    (sale) => sale.period?.startMs === startMs && sale.period.endMs >= dueMs && endsAccess(sale),
  )
  if (returned === undefined) return undefined

  const kept = { isKept: true, returnedShare: 0, cutShortAtMs: undefined }
  const sales = own.sales.map((sale) => (endsAccess(sale) ? sale : { ...sale, ...kept }))
  const all = payments.map((each) => (each === own ? { ...own, state: to, sales } : each))
  const time = refundedTimes(all, +at).find(({ sale, isOwn }) => isOwn && sale === returned.order)
  if (time === undefined || Date.parse(time.paidUntil ?? '') >= dueMs) return undefined
  const since = new Date(Math.min(+at, Date.parse(memo?.returned?.at ?? '') || Infinity))
  return { at: time.paidUntil ?? since.toISOString(), renews: isRenewing }
}

/** A subscription with a fixed term renews until its last period. */
function renews({ endsAt, periodEnd = '' }: Subscription): boolean {
  return endsAt === undefined || Date.parse(endsAt) > Date.parse(periodEnd) + periodSlackMs
}
