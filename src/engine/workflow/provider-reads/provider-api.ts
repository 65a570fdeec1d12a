/**
 * A provider's API as `fetch` and `gather` use it, and what a failed call through it means. A source that has
 * one gives it; nothing here knows a provider.
 */
import type { FailureCode } from '../../../base/core/failure-codes.ts'
import type { Priority } from '../../../base/core/priority.ts'

/** What a failed call means. */
export type FetchFailure =
  /** The provider knows no such object (any more): an answer, and not a failure to be repeated. */
  | { readonly kind: 'gone' }
  /** 429, 5xx, no connection, no answer in time: later. */
  | { readonly kind: 'later'; readonly retryAfterMs: number | null; readonly isRateLimit: boolean }
  /** The key is missing, wrong or lacks a right: a person must act. */
  | {
      readonly kind: 'refused'
      /** The key does not see this object, though it may see others. */
      readonly isObjectMissing?: boolean
    }
  /** Nothing that is known: perhaps a fault of the code that asks. Later, and told. */
  | { readonly kind: 'unknown' }

/** The API version that a source is configured with, and the one that its provider responds in. */
export interface VersionInUse {
  readonly requested: string
  readonly served: string
}

/** How a source's API is called. */
export interface ProviderApi {
  /**
   * A client for one request or a few, bound to the account. Its calls end by the signal and are never
   * repeated behind anybody's back. Near the rate limit, lower classes wait first. Default: `interactive`.
   */
  client(account: string, signal: AbortSignal, priority?: Priority): unknown
  /** Receives the highest request rate that the configuration allows for one account. */
  readonly allow?: ((perSecond: number) => void) | undefined
  /** For a provider that removes old API versions. Undefined until it has responded. */
  readonly version?: (() => VersionInUse | undefined) | undefined
  /** What a failure of a call through `client` means; never throws. The text is without payload and key. */
  failureOf(error: unknown): FetchFailure & {
    readonly text: string
    /** What is stored beside the text. Without it, an HTTP status in the text decides. */
    readonly errorCode?: FailureCode | undefined
    /** The provider's own words for a rejection, without secrets. Only billing calls show them. */
    readonly reason?: string | undefined
    /** True if the request was rejected because the customer has no payment method. */
    readonly needsPaymentMethod?: boolean | undefined
  }
}
