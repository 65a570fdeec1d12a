/** What an adapter implements to change, cancel and refund, and when a subscription needs no call. */
import type { Interval, Sale } from './facts.ts'

/** Now, or at the end of the billing period. */
export type When = 'now' | 'period_end'

/** A quantity of a price. `price` is the provider's own id, and metered usage has the quantity 0. */
export interface Plan {
  readonly price: string
  readonly quantity: number
}

/** What is wanted of a subscription. Targets are absolute, so a repeat changes nothing. */
export type Command =
  | { readonly kind: 'change'; readonly when: When; readonly to: Plan }
  | { readonly kind: 'cancel'; readonly when: When }
  | { readonly kind: 'resume' }

/** A record of the source's `records`. */
export type RecordName = Pick<Sale, 'id' | 'record'>

/** A subscription as the provider has it now. */
export interface CurrentSubscription<Raw = unknown> {
  readonly id: string
  readonly customer: string | undefined
  /** Of its first item. */
  readonly plan: Plan
  /** The ids under which the catalogue may list that item, most specific first. */
  readonly ids: readonly string[]
  readonly itemCount: number
  readonly interval: Interval | undefined
  readonly periodEnd: string | undefined
  /** `later` is a cancellation after the current period. */
  readonly ends: 'never' | 'period_end' | 'later' | 'ended'
  /** A change that applies at the next renewal. */
  readonly scheduled?: Plan | undefined
  /** A change whose invoice is not paid. */
  readonly unpaid?: { readonly plan: Plan; readonly invoice: string } | undefined
  /** Fetched after a change, so that its credits need not wait for the webhook. */
  readonly latestSale?: RecordName | undefined
  /** Whatever the adapter's other functions need. It is not stored. */
  readonly raw: Raw
}

/** A sale's money as the provider has it now. */
export interface CurrentSale<Raw = unknown> {
  /** Minor units with tax that can still be refunded. Pending refunds count as made. */
  readonly rest: number
  readonly isDisputed: boolean
  /** Its refunds with the operations that made them. Undefined if the provider has only a total. */
  readonly refunds?: readonly (MadeRefund & { readonly operation: unknown })[] | undefined
  readonly raw: Raw
}

/** A refund that the provider accepted. With `record`, that record is fetched afterwards. */
export interface MadeRefund {
  readonly id: string
  readonly record?: string | undefined
}

/** A price as the provider has it now. */
export interface CurrentPrice {
  /** The provider's own id, as in {@link Plan}. */
  readonly id: string
  /** Minor units for one unit. Null for tiers and usage. */
  readonly amount: number | null
  readonly currency: string
  readonly interval: Interval | undefined
  readonly isUsage?: boolean | undefined
}

/** The payment of a change. `url` is where the buyer can pay. */
export type ChangePayment = 'paid' | 'void' | { readonly url: string }

/**
 * The provider's side of actions. Billing decides whether and when to call: `update` and `refund`
 * only send, and always get a fresh result of `subscription` or `sale`.
 */
export interface BillingActions<Api = unknown, Subscribed = unknown, Sold = unknown> {
  /** What a restricted key needs for actions, in the provider's names. `doctor` prints them. */
  readonly permissions?: readonly string[] | undefined
  /** True if a refund that is repeated under its `key` within a day is made once. */
  readonly hasIdempotencyKeys?: boolean | undefined
  /** Null if the catalogue id names no single price. */
  price(api: Api, id: string): Promise<CurrentPrice | null>
  subscription(api: Api, id: string): Promise<CurrentSubscription<Subscribed>>
  /** Why the provider cannot do it, then what to do instead. `hasCredits` is about either product. */
  cannotUpdate(
    current: CurrentSubscription<Subscribed>,
    command: Command,
    hasCredits: boolean,
  ): string | undefined
  update(
    api: Api,
    current: CurrentSubscription<Subscribed>,
    command: Command,
    key: string,
  ): Promise<unknown>
  /** What a change costs now, in minor units. */
  preview?(
    this: void,
    api: Api,
    current: CurrentSubscription<Subscribed>,
    to: Plan,
  ): Promise<{ readonly amount: number; readonly currency: string }>
  /** Required if `subscription` can return `unpaid`. */
  payment?(api: Api, invoice: string): Promise<ChangePayment>
  sale(api: Api, sale: RecordName): Promise<CurrentSale<Sold>>
  cannotRefund?(current: CurrentSale<Sold>, amount: number): string | undefined
  /** Marks the refund with `operation`, so that `sale` finds it after a lost response. */
  refund(
    api: Api,
    current: CurrentSale<Sold>,
    input: { readonly amount: number; readonly operation: string; readonly key: string },
  ): Promise<MadeRefund>
  /** What an error of `update` or `refund` proves. `retry` means that nothing was done yet. */
  failureOf(error: unknown): 'declined' | 'refused' | 'retry' | 'uncertain'
}

/** Why an action was not carried out. */
export type RefusalCode = 'declined' | 'superseded' | 'expired' | 'provider'

/** How an action ended. It is the operation's receipt. */
export type Ending =
  | { readonly status: 'done'; readonly id?: string; readonly record?: string }
  | { readonly status: 'needs_payment'; readonly invoice: string }
  | { readonly status: 'refused'; readonly code: RefusalCode; readonly detail?: string }

/** Whether both are the same quantity of the same price. */
export function isSamePlan(a: Plan | undefined, b: Plan): boolean {
  return a?.price === b.price && a.quantity === b.quantity
}

/** The ending, if the subscription already is what the command asks for. `from` is the plan when it was given. */
export function reachedBy(
  command: Command,
  from: Plan,
  { ends, plan, scheduled, unpaid }: CurrentSubscription,
): Ending | undefined {
  const done = { status: 'done' } as const
  if (command.kind === 'resume') return ends === 'never' ? done : undefined
  if (command.kind === 'cancel') return ends === 'ended' || ends === command.when ? done : undefined
  const { to, when } = command
  if (unpaid !== undefined && isSamePlan(unpaid.plan, to))
    return { status: 'needs_payment', invoice: unpaid.invoice }
  if (when === 'period_end' && isSamePlan(scheduled, to)) return done
  // Asking for the present plan withdraws a scheduled change.
  if (!isSamePlan(plan, to) || (scheduled !== undefined && isSamePlan(from, to))) return undefined
  return ends === 'ended' ? undefined : done
}
