/** What a simulated provider has on record, in one form for all four. Times are milliseconds, and amounts cents. */
import type { Source } from '../../../src/providers/shared/source/provider.ts'
import type { Choice, Price } from './script.ts'

export const minute = 60_000
export const hour = 60 * minute
export const day = 24 * hour

/** A day that the other month lacks becomes its last. */
export function addMonths(time: number, months: number): number {
  const date = new Date(time)
  date.setUTCMonth(date.getUTCMonth() + months)
  return date.getUTCDate() === new Date(time).getUTCDate() ? date.getTime() : date.setUTCDate(0)
}

export const sum = <T>(all: readonly T[], of: (each: T) => number): number =>
  all.reduce((total, each) => total + of(each), 0)

export interface Terms {
  readonly plan: string
  readonly interval: string
  readonly quantity: number
  readonly servers: number
}

export interface Subscription {
  readonly id: string
  readonly customer: string
  readonly status: 'trialing' | 'active' | 'past_due' | 'paused' | 'ended'
  readonly terms: Terms
  /** The next period's terms, if a change is scheduled. */
  readonly next?: (Terms & { readonly coupons?: readonly string[] }) | undefined
  readonly coupons: readonly string[]
  /** The end of the plan's period. */
  readonly periodEnd: number
  /** The end of the metered price's period, if it has one. */
  readonly usageEnd?: number | undefined
  readonly trialEnd?: number | undefined
  /** When it has ended or is set to end. */
  readonly endsAt?: number | undefined
  /** Prorations that wait for the next bill. */
  readonly deferred: number
  /** Of one unit of the plan, if that differs from the script's price. */
  readonly unitAmount?: number
  readonly isCollectionPaused?: boolean
}

export interface Line {
  readonly kind: 'period' | 'proration' | 'trial' | 'once'
  readonly price: Price
  /** The quantity times the share of the period. Negative for returned time. */
  readonly units: number
  readonly start: number
  readonly end: number
  /** The share of its money that is kept, if a refund names lines. */
  readonly kept?: number | undefined
}

export interface Bill {
  readonly id: string
  readonly customer: string
  readonly subscription: string | undefined
  readonly at: number
  /** The due date of a sent invoice. */
  readonly dueAt?: number | undefined
  /** `pending` is a debit under way or an invoice that is not due. `failed` is still collected, and `abandoned` is not. */
  readonly status: 'paid' | 'draft' | 'pending' | 'failed' | 'abandoned'
  readonly total: number
  /** What is left for the card after the customer's balance. */
  readonly due: number
  readonly currency?: string
  readonly refunded: number
  /** On Stripe: those that have not failed. */
  readonly refunds?: readonly { readonly id: string; readonly amount: number }[]
  readonly dispute?: 'open' | 'won' | 'lost' | undefined
  readonly lines: readonly Line[]
  /** Metered units, including free ones. */
  readonly usage: number
}

/** Both lists are oldest first. */
export interface Books {
  readonly subscriptions: readonly Subscription[]
  readonly bills: readonly Bill[]
  /** Stripe's charges that are still pending, also those of a second subscription, whose bills are kept apart. */
  readonly debits?: readonly string[] | undefined
}

export interface Webhook {
  readonly type?: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: string
}

/** A simulated provider, with what buyers, banks and the seller do there without Hookledger. */
export interface Provider {
  readonly source: Source
  books(): Books
  takeWebhooks(): Webhook[]
  /** When the provider next does something by itself. */
  nextDue(): number
  runDue(): void
  checkoutParams(choice: Choice, product?: string): object
  pay(checkout: string, isTrial: boolean, choice: Choice): void
  /** Pays a checkout, and yields whenever a further part of the payment can be seen. */
  payInSteps?(checkout: string): Iterable<unknown>
  /** Opens the session of a Payment Link for a monthly plan. */
  openLink?(reference: string, choice: Choice): string
  /** Collects an overdue bill through a checkout for its amount, and attaches that payment. */
  collect?(bill: Bill): Iterable<unknown>
  /** Takes over another provider's subscription with its renewal date, and charges nothing. */
  importSubscription(of: Subscription, metadata: Readonly<Record<string, string>>): void
  /** A card that works again also pays what is overdue. */
  setCard(works: boolean): void
  /** Only Stripe follows `isFree`, which makes no proration. */
  change(of: Subscription, to: Terms, isDeferred: boolean, isFree: boolean): void
  setCanceling(of: Subscription, isCanceling: boolean): void
  end(of: Subscription): void
  refund(bill: Bill, amount: number): void
  failRefund?(id: string): void
  dispute(bill: Bill, status: 'open' | 'won' | 'lost'): void
  pause?(of: Subscription): void
  /** Pauses within a paid period. */
  pauseNow?(of: Subscription): void
  /** Pauses a subscription that is past due. */
  pauseUnpaid?(of: Subscription): void
  /** Whether the provider goes on to collect a draft. */
  setAdvancing?(draft: Bill, advances: boolean): Promise<unknown>
  /** Bills a one-time price of the product of `pro` to the subscription. */
  chargeFee?(of: Subscription): void
  schedule?(of: Subscription, choice: Choice): void
  discountCustomer?(of: Subscription): void
  extendTrial?(of: Subscription): void
  /** Gives the plan's lookup key to a new price that costs half as much again. */
  movePrice?(of: Subscription): void
  /** Sends the customer an invoice that has nothing to do with the subscription. */
  sendInvoice?(of: Subscription): void
  pauseCollection?(of: Subscription, isPaused: boolean): void
  close(): Promise<void>
}

export function termsOf(items: readonly { price: Price; quantity: number }[]): Terms {
  const { price, quantity } = items.find((each) => each.price.kind === 'plan') ?? items[0]!
  const servers = items.find((each) => each.price.product === 'servers')?.quantity ?? 0
  return { plan: price.product, interval: price.interval, quantity, servers }
}

/** The plan's books with the purchases, and those of the subscriptions to `support`. */
export function splitBooks({ subscriptions, bills }: Books): Record<'main' | 'beside', Books> {
  const ids = subscriptions.flatMap(({ id, terms }) => (terms.plan === 'support' ? id : []))
  const part = (isBeside: boolean): Books => ({
    subscriptions: subscriptions.filter(({ id }) => ids.includes(id) === isBeside),
    bills: bills.filter(({ subscription = '' }) => ids.includes(subscription) === isBeside),
  })
  return { main: part(false), beside: part(true) }
}

/** The terms after a choice. What it omits stays. */
export function withChoice(terms: Terms, choice: Choice): Terms {
  const { plan, interval, quantity, servers } = { ...terms, ...choice }
  return { plan, interval, quantity, servers }
}

/** The share of a bill's money that the seller still has. */
export function keptShare({ status, dispute, total, due, refunded }: Bill): number {
  if (status !== 'paid') return 0
  return total > 0 ? 1 - (dispute === 'lost' ? due : refunded) / total : 1
}

export const billsOf = ({ bills }: Books, { id }: Subscription): Bill[] =>
  bills.filter(({ subscription }) => subscription === id)

/** The end of the plan's period if the seller has kept money for it, and otherwise 0. */
export function paidUntil(books: Books, of: Subscription): number {
  const paid = billsOf(books, of)
    .filter((bill) => keptShare(bill) > 0 && bill.dispute !== 'open')
    .flatMap(({ lines }) => lines)
    .filter(({ kind, price }) => kind !== 'trial' && price.kind === 'plan')
    .filter(({ end }) => Math.abs(end - of.periodEnd) < minute)
  return sum(paid, ({ units, price }) => units * price.amount) > 1 ? of.periodEnd : 0
}
