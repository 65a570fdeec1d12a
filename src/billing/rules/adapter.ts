/**
 * What a provider implements to support `billing`. An adapter translates and holds no policy.
 *
 * Pure functions throw `PermanentError` for data of an unexpected shape: the event becomes a dead
 * letter with a finding. Functions that call the provider are retried when they throw, so they
 * leave validation to the pure ones. `api` is the client from the source's `calls`.
 */
import type { FetchInput } from '../../engine/workflow/provider-reads/gathering.ts'
import type { Name } from '../../engine/workflow/order.ts'
import type { MadeEvent, ProviderRecord } from '../../engine/workflow/provider-reads/records.ts'
import type { AnyEvent } from '../../engine/workflow/workflow.ts'
import type { BillingOutlook, BillingStatements } from './account/statements.ts'
import type { BillingActions, Plan } from './actions.ts'
import type { Buyer, Sale, SaleFacts, Subscription } from './facts.ts'
import type { PurchaseAdapter } from './purchases.ts'
import type { SellerSimulator } from './simulator.ts'
import type { BillingUsage } from './usage/adapter.ts'

/** Where an event belongs, from the event alone. */
export interface Route {
  /** The id of the sale or subscription that the event may open. Without it, the event waits for `names`. */
  readonly opens?: string | undefined
  /** Names that lead to the order, most specific first. A subscription has the kind `subscription`. */
  readonly names: readonly Name[]
  /** The subscription that a sale bills. */
  readonly subscription?: string | undefined
  /** The checkout that led to the sale, if that has another id. An owner may name the sale by it. */
  readonly checkout?: string | undefined
  readonly tag?: string | undefined
  readonly customer?: string | undefined
  /** When the sale was paid. Set it if the provider's events carry no time of their own. */
  readonly paidAt?: string | undefined
  /** True if `opens` is a checkout that is not paid yet. Import and sync leave it out. */
  readonly isUnpaid?: boolean | undefined
  /** Why billing has nothing to do for this event. */
  readonly ignore?: string | undefined
}

/** How much a fetch has to find out about the buyer. */
export interface BuyerSearch {
  /** False once the order has a subject. */
  readonly needsBuyer: boolean
  /** Whether the buyer's email address is worth another request. */
  readonly needsEmail: (buyer: Buyer) => boolean
  /** Whether to wait for the buyer's checkout. Its reference or metadata may decide the subject, which is set only once. */
  readonly needsCheckout?: ((buyer: Buyer) => boolean) | undefined
  /** What `billing import` has already read about the buyer, so that it is not requested again. */
  readonly known?: Buyer | undefined
}

/** The input of {@link SaleEvents.gather}. */
export interface SaleGatherInput<Api> extends Omit<FetchInput<Api>, 'object'>, BuyerSearch {
  readonly event: AnyEvent
  /** True for `billing import`, `billing sync` and a sale that opens late: also fetch the sale's refunds and disputes. */
  readonly withHistory: boolean
}

/** Event types about a sale that are translated the same way. */
export interface SaleEvents<Api = unknown> {
  readonly types: readonly string[]
  route(event: AnyEvent): Route
  /** Fetches what the event lacks, as plain JSON. */
  gather?(input: SaleGatherInput<Api>): Promise<unknown>
  /** True if this event lacks nothing. It then skips `gather` and its rate limit, and `fetched` is undefined. */
  isComplete?(event: AnyEvent, search: BuyerSearch): boolean
  /** For renewals that lack only their prices. Billing decides whether such an event skips `gather`. */
  readonly renewal?: {
    matches(event: AnyEvent): boolean
    /** What `gather` would return, given the subscription's `prices`. Undefined if one is missing. */
    complete(event: AnyEvent, prices: NonNullable<Subscription['prices']>): unknown
  }
  /**
   * Instead of `gather`, for what can change back and forth, such as a dispute. An older response
   * never replaces a newer one. `fetch` returns the shape of the provider's own record, and its
   * facts contain no sale or payment.
   */
  readonly mirror?: {
    object(event: AnyEvent): Name
    fetch(input: FetchInput<Api>): Promise<unknown>
  }
  facts(event: AnyEvent, fetched: unknown): SaleFacts
}

/** The input of {@link SubscriptionEvents.fetch}. */
export interface SubscriptionFetchInput<Api> extends FetchInput<Api>, BuyerSearch {
  /** True if the bills are needed whatever the status is. */
  readonly withBills?: boolean | undefined
}

/** Event types after which a subscription is fetched. */
export interface SubscriptionEvents<Api = unknown> {
  readonly types: readonly string[]
  /** Sets `opens` or `ignore`. */
  route(event: AnyEvent): Route
  /** Returns the provider's own record, with any extra fields that `read` needs. */
  fetch(input: SubscriptionFetchInput<Api>): Promise<unknown>
  /** Translates a result of `fetch`, or a record that reconciliation listed. */
  read(current: unknown, event: AnyEvent): Subscription
  /**
   * The subscription in the event, if it may report a mere renewal. Implement it only if `read`
   * finds the same items and period there, and in a list entry, as in a result of `fetch`.
   */
  snapshot?(event: AnyEvent): unknown
  /** An event that has this subscription fetched. For providers that send none after a first payment or a change. */
  hint?(id: string): Pick<MadeEvent, 'eventType' | 'body'>
  /** The values that `pausedBy` accepts. */
  readonly pauses?: readonly string[] | undefined
}

/** Replaces the requests that `billing import` would make for each listed record. */
export interface BulkReader<Api = unknown> {
  /** The buyer of a subscription. */
  buyer(api: Api, record: ProviderRecord, search: BuyerSearch): Promise<Buyer>
  /** What {@link SaleEvents.gather} would return with `withHistory`. Undefined leaves it to that function. */
  gather(input: SaleGatherInput<Api>, record: ProviderRecord): Promise<unknown>
}

/** A checkout to create. */
export interface CheckoutInput {
  /** The catalogue id to sell. */
  readonly id: string
  /** Start a trial of this many days. 0 also skips the price's own trial, and undefined leaves it to the price. */
  readonly trialDays?: number | undefined
  /** The same for products that exclude each other. An adapter may keep one open checkout per customer and plan. */
  readonly plan?: string | undefined
  /** Whether billing knows this subscription of the subject, and has allowed the checkout beside it. */
  readonly isRecorded?: ((subscription: string) => boolean) | undefined
  /** Whether the catalogue lists an id. */
  readonly isListed?: ((id: string) => boolean) | undefined
  readonly quantity: number
  /** Further prices by the provider's own id, if its actions support `items`. Metered ones have the quantity 0. */
  readonly addOns?: readonly Plan[] | undefined
  /** Only for an adapter with `purchases`: save the card of a one-time purchase. */
  readonly saveCard?: boolean | undefined
  /** Metadata for the checkout and its subscription. With `hookledger_paid_days`, the trial is time that was paid at another source, so the buyer must not be able to add seats or items. */
  readonly tag: { readonly hookledger: string; readonly hookledger_paid_days?: string }
  readonly successUrl: string
  readonly cancelUrl: string | undefined
  readonly params: Readonly<Record<string, unknown>>
  /** The subject's linked customer. */
  readonly customer: string | undefined
  /** Whether a customer is linked with another subject. */
  readonly isAnothers?: ((customer: string) => Promise<boolean>) | undefined
  /** An idempotency key for creating the subject's customer. */
  readonly customerKey: string
  /** Links a customer that the adapter has just created. */
  readonly link: (customer: string) => Promise<void>
}

/** A checkout inside the app. Give `clientSecret` only to the buyer's browser, and do not store it. */
export interface EmbeddedCheckout {
  readonly id: string
  readonly clientSecret: string
}

/** What a checkout has led to so far. */
export interface CheckoutResult {
  readonly tag?: string | undefined
  readonly createdAt: string
  readonly subscription?: string | undefined
  /** Set once it is paid. */
  readonly sale?: Pick<Sale, 'id' | 'record'> | undefined
  /** True only if the provider says that no payment is made or under way. The billing page then lets the buyer start again. */
  readonly isUnpaid?: boolean | undefined
}

/** Something in the provider's account that would make `checkout` or `portal` fail. */
export interface SetupRemark {
  /** The catalogue id that it is about. */
  readonly id?: string | undefined
  /** The cause, then the fix. */
  readonly text: string
  /** Whether `doctor` fails. Otherwise it prints a note. */
  readonly isProblem?: boolean | undefined
}

/** What `doctor` asks about the ids of a catalogue. */
export type CatalogueChecks<Api> = Pick<BillingAdapter<Api>, 'knows' | 'isOneTime' | 'checkSetup'>

/** A new purchase or subscription, the return of a lapsed or canceled one, a routine renewal, or anything else. */
export type EventKind = 'start' | 'recovery' | 'renewal' | 'change'

/** Billing support of a source. */
export interface BillingAdapter<Api = unknown> {
  readonly sales: readonly SaleEvents<Api>[]
  readonly subscriptions: SubscriptionEvents<Api>
  /** Event types that only Hookledger makes, so that `doctor` does not ask the endpoint to send them. */
  readonly internalTypes?: readonly string[] | undefined
  /** Runs on the unvalidated body as a delivery arrives. It affects only the order of work. Default: `change`. */
  readonly kindOf?: ((type: string, body: unknown) => EventKind) | undefined
  /** The events that attach a `payment_intent` to its sale. Called once if a refund or dispute names an unknown one. */
  paymentEvents?(api: Api, payment: string): Promise<readonly MadeEvent[]>
  /** The kinds of the source's `records` that `billing import` lists. */
  readonly records: { readonly sales: readonly string[]; readonly subscription: string }
  /** Called once by an import of many subscriptions. `list` yields all records of a kind. */
  bulk?(list: (kind: string) => AsyncIterable<ProviderRecord>): Promise<BulkReader<Api>>
  /** What a restricted key needs beyond reconciliation. `write` is for `checkout` and `portal`. */
  readonly permissions?: { readonly read: readonly string[]; readonly write: readonly string[] }
  /** True if only a price can have a trial. The option `trialDays` is then refused. */
  readonly trialBelongsToPrice?: boolean | undefined
  checkout(api: Api, input: CheckoutInput): Promise<{ readonly url: string; readonly id: string }>
  embeddedCheckout?(api: Api, input: CheckoutInput): Promise<EmbeddedCheckout>
  /** The id of the free subscription that a checkout with these `params` upgrades, so that it starts no second one. */
  upgradedBy?(params: CheckoutInput['params']): string | undefined
  /** Null if the provider has no such checkout. */
  findCheckout(api: Api, id: string): Promise<CheckoutResult | null>
  /** The `record` of a one-time sale that has its checkout's id. `confirm` does not fetch such a sale once it is served. */
  readonly checkoutRecord?: string | undefined
  portal(
    api: Api,
    input: {
      readonly customer: string
      readonly returnUrl: string
      readonly configuration?: string | undefined
      /** An adapter without a page for the card ignores it. */
      readonly flow?: 'payment_method' | undefined
      /** With `flow`: the id of the subscription whose renewals the new card must pay. */
      readonly subscription?: string | undefined
      readonly params?: Readonly<Record<string, unknown>> | undefined
    },
  ): Promise<{ readonly url: string }>
  /** The names of the `params` that `portal` passes on. Default: none. */
  readonly portalParams?: readonly string[] | undefined
  /** Whether the provider knows a catalogue id. */
  knows(api: Api, id: string): Promise<boolean>
  /** For `doctor`: true if the id is a price that is paid only once. */
  isOneTime?(api: Api, id: string): Promise<boolean>
  /** Ids that can be bought, in few requests. Reconciliation asks `knows` and `checkSetup` only about the others. */
  activeIds?(api: Api): Promise<readonly string[]>
  /** For `doctor` and reconciliation. `firstIds` are the ids that `checkout` sells, one per product. */
  checkSetup?(api: Api, firstIds: readonly string[]): Promise<readonly SetupRemark[]>
  /** For `doctor`: reads these ids in few requests, and returns the checks that answer from what it has read. */
  readCatalogue?(api: Api, ids: readonly string[]): Promise<CatalogueChecks<Api>>
  /** For `change`, `cancel`, `resume`, `refund` and `prices`. */
  readonly actions?: BillingActions<Api> | undefined
  /** For `invoices`. Without it, the stored sales are the invoices. */
  readonly statements?: BillingStatements<Api> | undefined
  /** For `statement` and `quote`. Without it, they leave out what a subscriber pays. */
  readonly outlook?: BillingOutlook<Api> | undefined
  /** For products with a `meter`. */
  readonly usage?: BillingUsage<Api> | undefined
  /** For `buy`, `saveCard` and top-up. It needs `actions`. */
  readonly purchases?: PurchaseAdapter<Api> | undefined
  /** A new, empty account of the provider in memory, for `drill` and `simulateSeller`. */
  readonly simulate?: (() => Promise<SellerSimulator>) | undefined
}
