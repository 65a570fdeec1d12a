/** What fetching needs, and what its steps pass to each other. */
import type { Priority } from '../../core/priority.ts'
import type { Signals } from '../../core/signals.ts'
import type { Database } from '../../postgres/executor.ts'
import type { WritePart } from '../../postgres/write-parts.ts'
import type { SourceIdentity } from '../../workflow/event.ts'
import type { GatherSettings } from '../../workflow/gathering.ts'
import type { Order } from '../../workflow/order.ts'
import type { FetchFailure, ProviderApi } from '../../workflow/provider-api.ts'
import type { AnyEvent, AnyHandler, Workflow } from '../../workflow/workflow.ts'
import type { FetchTarget } from '../shared/fetch-targets.ts'
import type { EventReading } from '../shared/stored-events.ts'

/** Findings about requests, as the root wires them. */
export interface FetchFindings {
  parts(opened: readonly FetchFinding[], answered: readonly FetchTarget[]): readonly WritePart[]
}

/** An overdue fetch, which opens a finding. */
export interface FetchFinding {
  readonly about: FetchTarget
  readonly source: SourceIdentity
  readonly attempts: number
  readonly waitingSince: string
  readonly error: string
}

/** What one gatherer works with. */
export interface GatherContext {
  readonly db: Database
  readonly workflows: ReadonlyMap<string, Workflow>
  readonly reading: EventReading
  /** By the source's name in the configuration; undefined: it has no API. */
  readonly apiOf: (source: string) => ProviderApi | undefined
  readonly settings: GatherSettings
  readonly findings: FetchFindings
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
  /** True if the money checks asked for this fetch. */
  readonly isSuspect?: boolean
  /** The number of this very request: no other has it. */
  readonly number: bigint
  readonly workflow: string
  readonly eventKey: string
  readonly source: SourceIdentity & { readonly name: string }
  readonly handler: AnyHandler
  /** Failed requests before this one. */
  readonly attempts: number
  /** Milliseconds since the first event asked for it. */
  readonly ageMs: number
  readonly askedAt: string
  /** By the database's clock, as ISO text. */
  readonly requestedAt: string
  readonly priority: Priority
  /** The order's version before the request; null: there is no order. */
  readonly orderVersion: string | null
  readonly order: Order | null
  /** For a gathering, and for billing's background fetches. Null if the event's body is no longer there. */
  readonly event: AnyEvent | null
  /** Whether it probes an open circuit breaker of its source or account. */
  readonly probes: { readonly source: boolean; readonly account: boolean }
  /** When its lease began at the latest, by `performance.now()`. */
  readonly leasedAt: number
}

/** The result of a request. */
export type FetchOutcome =
  | { readonly kind: 'answered'; readonly isFound: boolean; readonly body: Uint8Array }
  | ({ readonly kind: 'failed'; readonly text: string } & {
      readonly failure: Exclude<FetchFailure, { kind: 'gone' }>
    })
  /** The request was not sent, or its process is stopping. It counts as no attempt. */
  | { readonly kind: 'released' }

/** A request that ended. */
export interface FinishedFetch {
  readonly fetch: LeasedFetch
  readonly outcome: FetchOutcome
}
