/**
 * What a provider's own records say, in the words that reconciliation and the success page compare by. A
 * source that can be asked has `records`; nothing here knows a provider.
 */
import { warnUnknown } from '../../../base/core/unknown-options.ts'
import type { Priority } from '../../../base/core/priority.ts'
import type { Environment } from '../../../base/core/environment.ts'
import type { Name } from '../order.ts'

/** One record as the provider has it now: an event of its event list, or an object. */
export interface ProviderRecord {
  /** `event`, or the kind of object in the provider's own words: `payment_intent`. */
  readonly kind: string
  readonly id: string
  /** When the provider made it; what windows are cut by. */
  readonly createdAt: Date
  /** The account that it belongs to. */
  readonly account: string
  /** The provider's own JSON, deeply frozen or never changed. */
  readonly object: Readonly<Record<string, unknown>>
  /** With `changesOf`, where its webhook goes. It is then recovered only if a delivery has had the same recipient. */
  readonly recipient?: string | undefined
}

/** A record to look at again. */
export interface RecordReference {
  readonly kind: string
  readonly id: string
  readonly account: string
}

/** A kind of record that can be listed. */
export interface RecordKind {
  readonly kind: string
  /** What its records are: events that were or should have been delivered, or objects as they are now. */
  readonly holds: 'events' | 'objects'
  /** How far back lists reach, in milliseconds; null: for ever. */
  readonly reachMs: number | null
  /** True if its list always starts at the newest record, so a window is read in one scan instead of in slices. */
  readonly isNewestFirst?: boolean | undefined
}

/** One page to be asked for: records made in `[from, to)`. */
export interface RecordQuery {
  readonly kind: string
  readonly account: string
  readonly from: Date
  readonly to: Date
  /** What the page before gave as `next`; null for the first. */
  readonly cursor: string | null
  /** Most records of the page; 100. The same for every page of a slice. */
  readonly limit?: number | undefined
  /** Set in a deep run and for a range. A list that is sorted by creation can then look for changes to older records. */
  readonly isDeep?: true
  readonly signal: AbortSignal
}

/** A page. `next` is null on the last one. */
export interface RecordPage {
  readonly records: readonly ProviderRecord[]
  readonly next: string | null
  /** Records left out of `records` because their shape is unexpected. */
  readonly malformed?: readonly MalformedRecord[] | undefined
}

/** An event as the provider's webhook would have carried it, made from its records. */
export interface MadeEvent {
  /** The provider's own id where its event list has it, else `object:<type>:<id>[:<fact>]`. */
  readonly eventId: string
  readonly eventType: string
  readonly occurredAt: Date | null
  readonly apiVersion: string | null
  readonly body: Readonly<Record<string, unknown>>
}

/** Money captured, or not, under the provider's id. Minor units. */
export interface PaymentFact {
  readonly fact: 'payment'
  readonly id: string
  /** Other ids of the same money (its charge, session, invoice): a ledger may keep it under any of them. */
  readonly aliases?: readonly string[] | undefined
  /** The record that tells whose order it pays, where that is another one: the invoice of a payment intent. */
  readonly judgedBy?: RecordReference | undefined
  /** `paid`: captured. `unpaid`: may still be. `failed`: will never be. */
  readonly standing: 'paid' | 'unpaid' | 'failed'
  readonly amount: bigint
  readonly currency: string
  /** Given back for good. */
  readonly refunded: bigint
}

/** Money given back. */
export interface RefundFact {
  readonly fact: 'refund'
  readonly id: string
  readonly payment: string | null
  readonly standing: 'pending' | 'succeeded' | 'failed'
  /** Beside `failed`: the seller withdrew it. */
  readonly isCanceled?: boolean | undefined
  readonly amount: bigint
  readonly currency: string
}

/** Money that the customer's bank disputes. */
export interface DisputeFact {
  readonly fact: 'dispute'
  readonly id: string
  readonly payment: string | null
  readonly standing: 'open' | 'won' | 'lost'
  /** The bank has only requested information: no money has moved. */
  readonly isInquiry?: boolean | undefined
  /** Beside `lost`: what the bank gave back to the seller, who had already refunded it. */
  readonly restored?: bigint | undefined
}

/** What a record claims about money. */
export type Fact = PaymentFact | RefundFact | DisputeFact

/** How the provider delivers to us. */
export interface EndpointState {
  /** Set if it delivers the events of connected accounts instead of the account's own. */
  readonly isConnect?: true
  readonly url: string
  readonly enabled: boolean
  /** Types that it delivers; null: all. */
  readonly types: readonly string[] | null
  readonly apiVersion: string | null
}

/** Asks a provider. Every method rejects with {@link RecordsError} and with nothing else. */
export interface Records {
  readonly kinds: readonly RecordKind[]
  /** The accounts to go through one by one; the source's own comes first. */
  accounts(own: string, signal: AbortSignal): Promise<readonly string[]>
  /**
   * Set for a platform, whose accounts come and go and fail one by one: who lists them. Only the provider's list
   * costs requests.
   */
  readonly discovery?: 'provider' | 'app' | undefined
  list(query: RecordQuery): Promise<RecordPage>
  /** The record as it is now; null: the provider says that there is none. Default class: `background`. */
  fetch(
    reference: RecordReference,
    signal: AbortSignal,
    priority?: Priority,
  ): Promise<ProviderRecord | null>
  /** The events that led to the record's present state; of an event itself that event. Pure. */
  eventsOf(record: ProviderRecord): readonly MadeEvent[]
  /** What it claims about money. Pure. */
  factsOf(record: ProviderRecord): readonly Fact[]
  /** The record under which a payment, refund or dispute of this id is fetched. Pure. */
  referenceOf(fact: Fact['fact'], id: string, account: string): RecordReference | null
  /** The record that a name of an order stands for (`payment_intent` pi_1); null: none. Pure. */
  namedBy(name: Name, account: string): RecordReference | null
  /** Other ids under which a workflow that handles these event types may have recorded a refund's or dispute's payment. */
  readonly aliasesOf?:
    | ((record: ProviderRecord, handled: readonly string[]) => Promise<readonly string[]>)
    | undefined
  /** The endpoints that deliver to us; undefined: this provider cannot be asked. */
  readonly endpoints?:
    | ((own: string, signal: AbortSignal) => Promise<readonly EndpointState[]>)
    | undefined
  /** The endpoints for connected accounts' events, if the source allows such accounts. */
  readonly connectEndpoints?:
    | ((signal: AbortSignal) => Promise<readonly EndpointState[]>)
    | undefined
  /**
   * What a destination is sent to refund a payment; undefined: it cannot be done through the outbox. Null for
   * a payment that has to be refunded under another id.
   */
  readonly refundCall?:
    | ((payment: {
        readonly id: string
        readonly amount: bigint
        readonly currency: string
        /** The account that it belongs to; the source's own where absent. */
        readonly account?: string | undefined
      }) => unknown)
    | undefined
  /** The version of the provider's API that its objects are asked for in; undefined: it has none. */
  readonly apiVersion?: string | undefined
  /** Reads count against a monthly allowance, so by default objects are listed only in deep runs. */
  readonly isMetered?: boolean | undefined
  /** Rejects with {@link KeyRefused} if the API key belongs to another environment or account. */
  readonly checkKey?: ((check: KeyCheck) => Promise<void>) | undefined
  /** A hash of the API key. When it changes, reconciliation checks that the new key finds earlier records. */
  readonly keyDigest?: string | undefined
  /** What the API key must be able to read if these event types are handled. Pure. */
  readonly needs?: ((handled: readonly string[]) => KeyNeeds) | undefined
  /** Reads Stripe's API for takings, and returns null for a missing object. Only Stripe's records have it. */
  readonly readForTakings?: ((read: TakingsRead) => Promise<object | null>) | undefined
  /** True if only the app's own handlers and workflows need its list of events, because `orders` lists payments. */
  readonly isForHandlers?: boolean | undefined
  /**
   * Set if the provider keeps no events, so that an event is a copy of an object, with the id `OBJECT:STATE`. Returns
   * the changes in it for which a webhook is sent. A listed event may be partial, and is fetched before it is stored.
   */
  readonly changesOf?: ((event: MadeEvent) => readonly AnnouncedChange[]) | undefined
  /** Set if a handler's lost webhook may be beyond recovery. Returns the record's sale, if it is paid. Pure. */
  readonly paidSaleOf?: ((record: ProviderRecord) => PaidSale | undefined) | undefined
  /** Converts a listed event to the API version that handlers expect, reading objects through `fetch`. */
  readonly upgradeEvent?:
    | ((
        event: MadeEvent,
        fetch: (kind: string, id: string) => Promise<ProviderRecord | null>,
      ) => Promise<MadeEvent>)
    | undefined
}

/** A sale that a webhook should have announced. */
export interface PaidSale {
  /** The `data.id` of its events. */
  readonly id: string
  /** The types that every paid sale causes. The first that has a handler is expected. */
  readonly types: readonly string[]
  /** It was paid between these two times. */
  readonly at: Date
  readonly changedAt: Date
}

/** An object, or a part of it such as a refund, has reached a status. */
export interface AnnouncedChange {
  readonly id: string
  /** Null for a part that has none. */
  readonly status: string | null
  /** When it happened, or the earliest time at which it can have. */
  readonly at: Date
}

/** One request of takings: a list, or with `id` one object. */
export interface TakingsRead {
  readonly account: string
  readonly path: string
  readonly id?: string
  readonly query: Readonly<
    Record<
      string,
      string | number | readonly string[] | Readonly<Record<string, number>> | undefined
    >
  >
  readonly signal: AbortSignal
}

/** What an API key is checked against. */
export interface KeyCheck {
  readonly environment: Environment
  /** Whether the check may cost a read. */
  readonly mayRead: boolean
  readonly signal: AbortSignal
}

/** The record kinds that a configuration depends on, and the provider's names for the read permissions. */
export interface KeyNeeds {
  readonly kinds: readonly string[]
  readonly permissions: readonly string[]
}

/** Why a provider could not be asked. */
export type RecordsTrouble =
  /** 429, 5xx, no connection, no answer in time: later. */
  | 'unavailable'
  /** The key is missing, wrong or lacks a right: a person must act. */
  | 'refused'
  /** An answer that cannot be what it should be: HTML under 200, a page that repeats, records outside the window. */
  | 'garbage'
  /** The cursor is not known any more: the slice begins anew. */
  | 'cursor_lost'

/** Thrown by {@link Records}; the message says what to do and carries no payload and no key. */
export class RecordsError extends Error {
  readonly trouble: RecordsTrouble
  /** What the provider asked to wait, in milliseconds. */
  readonly retryAfterMs: number | null

  constructor(
    trouble: RecordsTrouble,
    message: string,
    options: { readonly cause?: unknown; readonly retryAfterMs?: number | null } = {},
  ) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause })
    warnUnknown('RecordsError', options, ['cause', 'retryAfterMs'])
    this.name = 'RecordsError'
    this.trouble = trouble
    this.retryAfterMs = options.retryAfterMs ?? null
  }
}

/** The API key reads another account or mode (`scope: 'key'`), or was refused for one request (`scope: 'request'`). */
export class KeyRefused extends RecordsError {
  readonly scope: 'key' | 'request'
  /** The cause and its fix. It is the same for every occurrence, because it identifies a finding. */
  readonly fix: string
  /** True for a 404 from a provider that never deletes the record, so that the key may be another account's. */
  readonly isObjectMissing: boolean

  constructor(scope: 'key' | 'request', context: string, fix: string, isObjectMissing = false) {
    super('refused', `${context}: ${fix}`)
    this.scope = scope
    this.fix = fix
    this.isObjectMissing = isObjectMissing
  }
}

/** One record has an unexpected shape. Other records are not affected. */
export class MalformedRecord extends RecordsError {
  readonly kind: string
  readonly id: string

  constructor(kind: string, id: string, message: string) {
    super('garbage', message)
    this.kind = kind
    this.id = id
  }
}

/** The records of a source without an API. A run over them checks only the database. */
export const noRecords: Records = {
  kinds: [],
  accounts: (own) => Promise.resolve([own]),
  list: () => Promise.resolve({ records: [], next: null }),
  fetch: () => Promise.resolve(null),
  eventsOf: () => [],
  factsOf: () => [],
  referenceOf: () => null,
  namedBy: () => null,
}

/** The provider has endpoints, but none is the one that the source names. The message becomes a finding's problem. */
export class EndpointUnmatched extends RecordsError {
  /** The source's option that names it, unless that is `endpoint`. */
  option?: string
}
