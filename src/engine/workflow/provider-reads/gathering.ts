/**
 * What an event may need from its provider before it can be decided: the present state of an object
 * (`mirror`), or facts of its own (`gather`). Both are asked for before the order is locked, and what was
 * answered is evidence: decided from, recorded, and fenced by the number of its request.
 */
import type { RetryInput } from '../define/built-in.ts'
import type { Name, Order } from '../order.ts'

/** What `fetch` of a mirror is given. */
export interface FetchInput<Api = unknown> {
  /** What to look at, as `object` named it. */
  readonly object: Name
  /** The order's subject, if it has one already. */
  readonly subject?: string | undefined
  /** The order's state, if the order exists. */
  readonly state?: string | undefined
  /** True if reconciliation doubts the order's access, so that further requests are worth their cost. */
  readonly isSuspect?: boolean | undefined
  /** The source's name in the configuration. */
  readonly source: string
  /** The provider account that the event belongs to. */
  readonly account: string
  /**
   * The provider's API, for this account: with Stripe, a client of the official SDK. Its calls end by
   * `signal`, and nothing repeats them. Undefined where the source has no API.
   */
  readonly api: Api
  /** Ends the request when its time is up. */
  readonly signal: AbortSignal
}

/** The input of `gather`. `order` is its state before the request, and the decision reads it again. */
export interface GatherInput<
  Event,
  State extends string = string,
  Subject extends string | null = string | null,
  Api = unknown,
> extends Omit<FetchInput<Api>, 'object' | 'subject'> {
  readonly event: Event
  /** Null where the event opens the order. */
  readonly order: Order<State, Subject> | null
}

/** The number of a request and what came of it, as decisions record it. */
export interface Answered {
  /** The row of the evidence. */
  readonly evidenceId: bigint
  /** Of the request: a later one has a higher number. */
  readonly number: bigint
  /** When the answer was there, by the database's clock. */
  readonly fetchedAt: Date
  /** Of the answer's bytes, hex. */
  readonly sha256: string
}

/** The answer to a mirror's fetch. */
export interface MirrorAnswer extends Answered {
  readonly object: Name
  /** Frozen; null: the provider knows no such object (any more). */
  readonly current: unknown
  /** The newest number that a decision was made from already: a lower one changes nothing. */
  readonly applied: bigint
}

/** The answer to a gathering. */
export interface GatherAnswer extends Answered {
  /** Frozen. */
  readonly evidence: unknown
  /** The order's version when it was asked: a moved one makes the answer stale. Null: there was no order. */
  readonly orderVersion: bigint | null
}

/** A provider's customer, and the subject that it was linked with; null as long as it is not. */
export interface LinkedCustomer {
  readonly id: string
  readonly subject: string | null
}

/** What is read beside the order for a claim, under its lock. */
export interface ClaimInputs {
  readonly mirror?: MirrorAnswer | undefined
  readonly gather?: GatherAnswer | undefined
  readonly customer?: LinkedCustomer | undefined
  /** The result of the handler's `lookup`. */
  readonly context?: unknown
  readonly retry?: RetryInput | undefined
}

/** The kind of the object of a gathering: the event itself, by its key. No mirror may use it. */
export const gatheredEvent = 'event'

/**
 * The option `gather`, which controls the fetches for sales, billing, mirrors and a workflow's `gather`.
 *
 * If the environment is live and every source with API access is Stripe, the two rates default to 40 and 20.
 * Without `billing`, `concurrency` then defaults to 24.
 *
 * These rates count fetches, and one fetch can make several requests. Each process also counts all its
 * requests to Stripe, and stays below 100 a second per account (25 with a test key) and 25 per endpoint.
 *
 * An ordinary renewal needs no fetch, except on Lemon Squeezy.
 */
export interface GatherSettings {
  /** The rate limit for each source, across all its accounts and all processes. Default: 20. */
  readonly callsPerSecond: number
  /**
   * The rate limit for each account. Default: 10.
   *
   * If Stripe has raised your limits, set this to the new one. Above 100, it replaces the account's limit of
   * requests, and a quarter of it the endpoint's.
   */
  readonly callsPerSecondPerAccount: number
  /**
   * The most concurrent fetches of one process. Fetches that can start or restore access get two more.
   * Default: 8.
   */
  readonly concurrency: number
  /** The timeout of one fetch. Default: 10000. */
  readonly callMs: number
  /** How long a process owns a fetch. It must be at least twice `callMs`. Default: 30000. */
  readonly leaseMs: number
  /** The first backoff, which then doubles. Default: 1000. */
  readonly firstRetryMs: number
  /** The longest backoff. Default: 300000. */
  readonly maxRetryMs: number
  /**
   * The number of consecutive failures of the provider that opens an account's circuit breaker. Twice as many
   * open the whole source's. Errors and waits of your own code do not count. Default: 5.
   */
  readonly breakerFailures: number
  /**
   * The time until an open circuit breaker allows a trial call. It doubles whenever that call fails. Default:
   * 1000.
   */
  readonly breakerMs: number
  /** The longest time until a trial call. Default: 60000. */
  readonly maxBreakerMs: number
  /** How long a fetch may fail before `fetch_overdue` opens. Default: 3600000. */
  readonly overdueMs: number
}
