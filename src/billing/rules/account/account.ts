/** `billing.account`: all that a billing page shows, without a request to the provider. */
import { createHash } from 'node:crypto'
import { presentName, type Catalogue } from '../catalogue.ts'
import { holdingsOf } from '../credits/access.ts'
import type { Queryable } from '../credits/call.ts'
import type { Interval, SubscriptionStatus } from '../facts.ts'
import { currentPlan, runningStates, type BillingOverview } from '../overview.ts'
import type { MemoItem } from '../subscription/memo.ts'
import { hasUsedTrial } from '../subscription/trials.ts'
import { topUpsOf, type TopUp } from '../top-ups.ts'
import type { Usage } from '../usage/counting.ts'
import { meterNames } from '../usage/terms.ts'
import { abilitiesOf, statusOf } from './abilities.ts'
import type { AccountAbilities, AccountSetup, AccountStatus } from './abilities.ts'
import { creditOutlooks, type CreditOutlook } from './credit-outlook.ts'
import { readStored, type StoredAccount } from './stored.ts'

/** An item of a subscription. */
export interface AccountItem<Product extends string = string> {
  readonly product: Product
  readonly quantity: number
  /** The id as the catalogue lists it. */
  readonly price: string | null
  readonly interval: Interval['unit'] | null
  readonly intervalCount: number | null
}

/** The result of `billing.account`. It is plain JSON, and times are ISO 8601 strings. */
export interface Account<
  Product extends string = string,
  Entitlement extends string = string,
  Credit extends string = string,
  Meter extends string = string,
> {
  readonly status: AccountStatus
  /** Whether the free plan applies. */
  readonly free: boolean
  /** The running subscription, with its plan's item. `items` also has the add-ons. */
  readonly plan:
    | (AccountItem<Product> & {
        readonly order: string
        readonly state: SubscriptionStatus
        readonly items: readonly AccountItem<Product>[]
        readonly trialEnd: string | null
        readonly periodEnd: string | null
        readonly endsAt: string | null
        /** True while the provider collects nothing, whether or not access continues. */
        readonly isCollectionPaused: boolean
      })
    | null
  /** When access ends or ended. Null if no end is known. */
  readonly accessUntil: string | null
  /** A change that applies later, with all items that the subscription will then have. */
  readonly scheduled: {
    readonly at: string
    readonly items: readonly AccountItem<Product>[]
  } | null
  /** A change that applies once its invoice is paid. `invoices` has the link. */
  readonly unpaidChange: {
    readonly expiresAt: string | null
    readonly items: readonly AccountItem<Product>[]
  } | null
  /** Set while an action, or a payment such as a bank debit, is known to be under way. */
  readonly pending: 'action' | 'payment' | null
  /** The number of running subscriptions beside the plan. */
  readonly otherSubscriptions: number
  /** The products whose trial the subject has not used. */
  readonly trials: readonly Product[]
  readonly can: AccountAbilities
  /** 10^15 or more is unlimited, because JSON has no `Infinity`. */
  readonly entitlements: { readonly [Name in Entitlement]?: number }
  readonly balances: { readonly [Name in Credit]: number }
  /** The total and the dates behind each balance. */
  readonly credits: { readonly [Name in Credit]: CreditOutlook }
  /** Credits that an open dispute holds. They are not part of the balance. */
  readonly frozen: { readonly [Name in Credit]?: number }
  readonly usage: { readonly [Name in Meter]: Usage }
  readonly topUps: readonly TopUp<Product, Credit>[]
  /** Changes with the subject, the status, the items and the schedule. */
  readonly revision: string
}

/** Returns the order of the plan among the running subscriptions, which come newest first. */
export type PlanChooser = (
  running: readonly Pick<
    BillingOverview['subscriptions'][number],
    'order' | 'state' | 'items' | 'endsAt'
  >[],
) => string | undefined

/** Reads it in three statements. */
export async function accountOf(
  setup: AccountSetup,
  s: string,
  q: Queryable,
  subject: string,
  choosePlan?: PlanChooser,
): Promise<Account> {
  const { catalogue } = setup
  const stored = await readStored(s, q, subject, meterNames(catalogue))
  const held = await holdingsOf(catalogue, s, q, { subject, withCredits: true })
  const standing = standingOf(setup, stored, choosePlan)
  const { status, plan, scheduled } = standing
  const seen = JSON.stringify([subject, status, plan?.order, plan?.items, plan?.endsAt, scheduled])
  return {
    ...standing,
    free: held.isFree,
    trials: [...catalogue.products.values()]
      .filter((each) => each.trialDays && !hasUsedTrial(catalogue, stored.subscriptions, each))
      .map(({ name }) => name),
    entitlements: Object.fromEntries(held.entitlements),
    balances: Object.fromEntries(held.balances),
    credits: creditOutlooks(catalogue, stored, held),
    frozen: stored.frozen,
    usage: stored.usage,
    topUps: await topUpsOf(s, q, subject),
    revision: createHash('sha256').update(seen).digest('hex').slice(0, 32),
  }
}

type Holdings =
  | 'free'
  | 'trials'
  | 'entitlements'
  | 'balances'
  | 'credits'
  | 'frozen'
  | 'usage'
  | 'topUps'

function standingOf(
  setup: AccountSetup,
  stored: StoredAccount,
  choosePlan: PlanChooser | undefined,
): Omit<Account, Holdings | 'revision'> {
  const { catalogue } = setup
  const running = stored.subscriptions
    .filter(({ state }) => runningStates.includes(state))
    .map((each) => ({
      ...each,
      items: itemsOf(catalogue, each.memo?.items),
      endsAt: each.memo?.endsAt ?? null,
    }))
  const planOrder = choosePlan?.(running)
  const chosen = running.filter(({ order }) => order === planOrder)
  const current = currentPlan(catalogue, chosen) ?? currentPlan(catalogue, running)
  if (current === null) {
    const status = statusOf(stored, undefined)
    const ends = stored.subscriptions.flatMap(({ state, memo }) =>
      state === 'ended' ? (memo?.returned?.at ?? memo?.endedAt ?? memo?.endsAt ?? []) : [],
    )
    return {
      ...{ status, plan: null, scheduled: null, unpaidChange: null },
      accessUntil: (status === 'ended' ? ends.sort().at(-1) : stored.grant?.until) ?? null,
      pending: status === 'confirming' ? 'payment' : null,
      otherSubscriptions: running.length,
      can: abilitiesOf(setup, stored, undefined, status),
    }
  }
  const { order, product, quantity, price, interval, intervalCount, items, memo } = current
  const { trialEnd = null, periodEnd = null, endsAt = null, scheduled, unpaidChange } = memo ?? {}
  const isScheduled = scheduled !== undefined && scheduled.at > (memo?.periodStart ?? '')
  const id = order.replace(/^[^:]+:subscription:/, '')
  const facts = { ...current, id, isScheduled, product: catalogue.products.get(product) }
  const status = statusOf(stored, facts)
  const isPaying = current.awaitsPayment && current.state === 'active' && !unpaidChange
  const item = { product, quantity, price, interval, intervalCount }
  return {
    status,
    plan: {
      order,
      state: current.state,
      ...item,
      items,
      trialEnd,
      periodEnd,
      endsAt,
      isCollectionPaused: memo?.pause !== undefined,
    },
    accessUntil: current.accessUntil ?? (status === 'ending' ? endsAt : null),
    scheduled: isScheduled ? { ...scheduled, items: itemsOf(catalogue, scheduled.items) } : null,
    unpaidChange: unpaidChange
      ? { expiresAt: unpaidChange.expiresAt ?? null, items: itemsOf(catalogue, unpaidChange.items) }
      : null,
    pending: current.hasOpenAction ? 'action' : isPaying ? 'payment' : null,
    otherSubscriptions: running.length - 1,
    can: abilitiesOf(setup, stored, facts, status),
  }
}

function itemsOf(catalogue: Catalogue, items: readonly MemoItem[] = []): AccountItem[] {
  return items.map(({ product, quantity, price = null, interval }) => ({
    product: presentName(catalogue, product, [price ?? '']),
    quantity,
    price,
    interval: interval?.unit ?? null,
    intervalCount: interval?.count ?? null,
  }))
}
