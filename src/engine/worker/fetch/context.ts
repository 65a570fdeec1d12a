/** What fetching needs, and what its steps pass to each other. */
import type { FailureCode } from '../../../base/core/failure-codes.ts'
import type { Priority } from '../../../base/core/priority.ts'
import type { Signals } from '../../../base/core/signals.ts'
import type { FindingPolicy } from '../../ledger/findings.ts'
import type { Database } from '../../../base/postgres/executor.ts'
import type { SourceIdentity } from '../../workflow/events/event.ts'
import type { GatherSettings } from '../../workflow/provider-reads/gathering.ts'
import type { Order } from '../../workflow/order.ts'
import type { FetchFailure, ProviderApi } from '../../workflow/provider-reads/provider-api.ts'
import type { AnyEvent, AnyHandler, Workflow } from '../../workflow/workflow.ts'
import type { FetchTarget } from '../shared/fetch-targets.ts'
import type { EventReading } from '../shared/stored-events.ts'

/** What a gatherer needs. */
export interface GatherContext {
  readonly db: Database
  readonly installationId: string
  readonly workflows: ReadonlyMap<string, Workflow>
  readonly reading: EventReading
  /** Takes the source's configured name. Returns undefined if it has no API. */
  readonly apiOf: (source: string) => ProviderApi | undefined
  readonly settings: GatherSettings
  readonly policy: FindingPolicy
  readonly signals: Signals
  /** The largest response that is kept, in bytes. */
  readonly answerBytes: number
  /** How long a transaction waits for another one's locks, in milliseconds. */
  readonly lockTimeoutMs: number
  /** A number in [0, 1), for jitter. */
  readonly random: () => number
}

/** A fetch that this gatherer has leased. */
export interface LeasedFetch extends FetchTarget {
  /** True if the money checks requested this fetch. */
  readonly isSuspect?: boolean
  /** The request's number, which is unique for its target. */
  readonly number: bigint
  readonly workflow: string
  readonly eventKey: string
  readonly source: SourceIdentity & { readonly name: string }
  readonly handler: AnyHandler
  /** Failed requests before this one. */
  readonly attempts: number
  /** Milliseconds since the first event required it. */
  readonly ageMs: number
  readonly askedAt: string
  /** By the database's clock, as ISO text. */
  readonly requestedAt: string
  readonly priority: Priority
  /** The order's version before the request, or null without an order. */
  readonly orderVersion: string | null
  readonly order: Order | null
  /** Its event's body, for `gather` and billing's background fetches. Null if it has expired. */
  readonly body: Uint8Array | null
  /** Parses that body, which can take twenty times its size. Null if there is none, or it is unreadable. */
  event(): AnyEvent | null
  /** Whether it probes an open circuit breaker of its source or account. */
  readonly probes: { readonly source: boolean; readonly account: boolean }
  /** The earliest time at which its lease can have begun, by `performance.now()`. */
  readonly leasedAt: number
}

/** The result of a request. */
export type FetchOutcome =
  | {
      readonly kind: 'answered'
      readonly isFound: boolean
      readonly body: Uint8Array
      /** It used another fetch's response, and made no request. */
      readonly isShared?: true
    }
  | ({ readonly kind: 'failed'; readonly text: string; readonly errorCode: FailureCode } & {
      readonly failure: Exclude<FetchFailure, { kind: 'gone' }>
      /** The adapter or the app has postponed the fetch, although the provider is healthy. */
      readonly isWait?: true
      /** Retrying will not help until the limit is raised. */
      readonly isTooLarge?: true
    })
  /** The request was not sent, or its process is stopping. It counts as no attempt. */
  | { readonly kind: 'released' }

/** A request that ended. */
export interface FinishedFetch {
  readonly fetch: LeasedFetch
  readonly outcome: FetchOutcome
}
