/** What the stages of a batch pass to each other. */
import type { TraceContext } from '../../core/tracing.ts'
import type { Executor, Statement } from '../../postgres/executor.ts'
import type { BuiltInSql } from '../../workflow/built-in.ts'
import type { InboxEvent } from '../../workflow/event.ts'
import type { Customer, OrderLedger, SourceName } from '../../workflow/order.ts'
import type { Outcome } from '../../workflow/outcome.ts'
import type { BoundNames } from '../../workflow/plan-batch.ts'
import type { Claim, Companion, Resolved } from '../../workflow/resolve-event.ts'
import type { Look } from './fetch-targets.ts'

/** A claimed ready row. */
export interface ClaimedRow {
  readonly key: bigint
  readonly receivedOn: string
  /** Failures so far. */
  readonly attempts: number
  readonly deadlineAt: Date | null
  readonly waitsFor: string | null
  readonly overdue: boolean
}

/** A claimed event, re-read under its lock. */
export interface ClaimedEvent {
  readonly row: ClaimedRow
  readonly event: InboxEvent
  /** True when a final decision exists: the ready row is dropped without another one. */
  readonly finished: boolean
  readonly decisionId: bigint
}

/** An event with its outcome and the ready row it came from. */
export interface Settled {
  readonly row: ClaimedRow
  readonly outcome: Outcome
  /** What wakes it, where it is deferred. */
  readonly waits: readonly SourceName[]
  /** It is deferred for a name that is already bound, so the same commit wakes it. */
  readonly isOutdated?: boolean
  /** A handler to run with this decision. */
  readonly companion?: Companion
  /** It is dead, and a redelivery would fail in the same way. */
  readonly poison?: boolean
  /** Of the span that decided it; absent where traces are off. */
  readonly trace?: TraceContext | null
}

/** An event to be tried again. */
export interface Retried {
  readonly row: ClaimedRow
  readonly delayMs: number
  readonly error: string
  /** Nothing failed, so no attempt is counted. */
  readonly isWait?: true
}

/** An event that waits for an answer from now on. */
export interface Asking {
  readonly row: ClaimedRow
  readonly claim: Claim
  readonly look: Look
}

/** An event that a batch leaves for a later one without using an attempt. */
export interface Postponed {
  readonly key: bigint
  readonly orderId: string | null
  /** Its function is slow, so it needs a batch of its own. */
  readonly alone?: boolean
  /** It gave way in a lock conflict, and would wait for the same lock if it ran again at once. */
  readonly contended?: boolean
}

/** An event that would write a new order or name; those of one group wait for the same. */
export interface UnopenedEvent {
  readonly key: bigint
  readonly group: string
}

/** What a batch decided, before any of it is written. */
export interface DecidedBatch {
  readonly settled: readonly Settled[]
  readonly retried: readonly Retried[]
  readonly before: ReadonlyMap<string, OrderLedger>
  readonly after: ReadonlyMap<string, OrderLedger>
  readonly unopened: readonly UnopenedEvent[]
  readonly bound: BoundNames
}

/** The same, where some of its events look at their provider. */
export interface WorkedBatch extends DecidedBatch {
  /** What waits for an answer from now on. */
  readonly asking: readonly Asking[]
  /** What was looked at, by the event's key. */
  readonly looks: ReadonlyMap<bigint, Look>
}

/** An event with a plain handler. */
export type Plain = Extract<Resolved, { kind: 'plain' }>

/** A decided batch whose user functions have not run. */
export interface PlannedBatch extends WorkedBatch {
  readonly plain: readonly { readonly claimed: ClaimedEvent; readonly plain: Plain }[]
  /** The order right after an event with a function, if the batch has several events for it. */
  readonly checkpoints: ReadonlyMap<InboxEvent, OrderLedger>
}

/** The customers that a deferred event waits for. */
export function waitedCustomers({ event, wait }: Outcome): Customer[] {
  return (wait?.customers ?? []).map((id) => ({ sourceId: event.sourceId, id }))
}

/** The ready rows that writing a part removes. */
export function rowsOf({ settled, retried, asking }: WorkedBatch): ClaimedRow[] {
  return [...settled, ...retried, ...asking].map((each) => each.row)
}

/** A transaction as built-in workflows see it. */
export function sqlOf(schema: string, tx: Executor): BuiltInSql {
  return { schema, query: (statement) => tx.query(statement as Statement) }
}
