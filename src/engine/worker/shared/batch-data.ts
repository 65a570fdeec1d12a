/** What the stages of a batch pass to each other. */
import type { FailureCode } from '../../../base/core/failure-codes.ts'
import type { Priority } from '../../../base/core/priority.ts'
import type { TraceContext } from '../../../base/core/tracing.ts'
import type { Executor, Statement } from '../../../base/postgres/executor.ts'
import type { BuiltInSql } from '../../workflow/define/built-in.ts'
import { withoutHandler, type InboxEvent } from '../../workflow/events/event.ts'
import type { Customer, OrderLedger, SourceName } from '../../workflow/order.ts'
import type { Outcome } from '../../workflow/outcome.ts'
import type { BoundNames } from '../../workflow/route/plan-batch.ts'
import type { Claim, Companion, Resolved } from '../../workflow/route/resolve-event.ts'
import type { Workflow } from '../../workflow/workflow.ts'
import type { BodyBudget } from './body-budget.ts'
import type { FetchState } from './fetch-targets.ts'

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
  readonly decisionId: bigint
}

/** A slow retry has this as its `waitsFor`, which every queue of every release passes on. */
export const slowRetryMark = 'a slow retry'
/** The same for an event that has waited for a lock, because that uses no attempt. */
export const lockMark = 'a lock'

/** Whether this attempt is a retry. A replay starts over. */
export function hasFailed({ attempts, waitsFor }: ClaimedRow): boolean {
  return attempts > 0 || waitsFor === lockMark
}

/** Whether a slow retry has failed. Its event has its decision and its finding already. */
export function diesAgain({ row, outcome }: Settled): boolean {
  return outcome.lastError !== undefined && row.waitsFor === slowRetryMark
}

/**
 * Whether it may do what has failed before. Besides a retry or a replay, that is an answer's copy without the handler,
 * or an event that billing has made from a provider's object.
 */
export function mayRepeat(row: ClaimedRow, event: InboxEvent, workflow?: Workflow): boolean {
  if (hasFailed(row) || row.overdue) return true
  const isMade = workflow?.builtIn?.feature === 'billing' && event.eventId.startsWith('object:')
  return event.synthetic && (isMade || event.eventId.endsWith(withoutHandler))
}

/** Set for a dead or retried event whose function has failed. */
export interface FunctionFailure {
  /** The decision that the failure has undone. */
  readonly undone?:
    | (Pick<Outcome, 'orderId' | 'workflow' | 'payment'> & Partial<Pick<Outcome, 'effects'>>)
    | undefined
  /** The subject that this decision gave its order. */
  readonly subject?: string | null | undefined
  /** The effect whose function failed. */
  readonly effect?: { readonly type: string; readonly reference: string } | undefined
  /** The user function that failed. */
  readonly hook?: string | undefined
}

/** A dead letter names its order and the payment that it could not record, so that later requests can find it. */
export function evidenceOfDead(undone: FunctionFailure['undone']): Outcome['evidence'] {
  if (!undone?.orderId) return {}
  const { workflow, payment, orderId: order } = undone
  return { workflow, ...(payment && { payment: payment.id }), order }
}

/** An event with its outcome and the ready row it came from. */
export interface Settled extends FunctionFailure {
  readonly row: ClaimedRow
  readonly outcome: Outcome
  /** The names that wake it, if it is deferred. */
  readonly waits: readonly SourceName[]
  /** It is deferred for a name that is already bound, so the same commit wakes it. */
  readonly isOutdated?: boolean
  /** A handler to run with this decision. */
  readonly companion?: Companion
  /** It is dead, and a redelivery would fail in the same way. */
  readonly poison?: boolean
  /** It is dead, because its handler must not deliver what has been refunded or disputed. */
  readonly isReturned?: boolean
  /** The span that decided it, if tracing is on. */
  readonly trace?: TraceContext | null
}

/** An event that will be retried. */
export interface Retried extends FunctionFailure {
  readonly row: ClaimedRow
  readonly delayMs: number
  readonly error: string
  readonly errorCode: FailureCode
  /** Nothing failed, so no attempt is counted. */
  readonly isWait?: true
  /** Its function has timed out on a lock. That is reported like a failure, but no attempt is counted. */
  readonly isLocked?: true
}

/** An event that leaves the batch until a fetch from its provider has finished. */
export interface Fetching {
  readonly row: ClaimedRow
  readonly claim: Claim
  readonly fetch: FetchState
}

/** An event that a batch leaves for a later one without using an attempt. */
export interface Postponed {
  readonly key: bigint
  readonly orderId: string | null
  /** It has a function, so it needs a transaction of its own. */
  readonly alone?: boolean
  /** Its `oneAtATime` key. */
  readonly lock?: string
  /** Before its decision, the event has this instead of `lock`. */
  readonly claim?: Claim
}

/** An event that would insert an order or a name. The events of one group wait for the same lock. */
export interface UnopenedEvent {
  readonly key: bigint
  readonly group: string
}

/** The events that a transaction has locked. */
export interface ClaimedBatch {
  readonly selection: Selection
  readonly rows: readonly ClaimedRow[]
  /** The events without a final decision. */
  readonly open: readonly ClaimedEvent[]
  /** The events whose bodies or responses did not fit into the batch's memory. A later batch takes them. */
  readonly unread: readonly bigint[]
  /** The other rows, which only have to be removed. */
  readonly finished: readonly ClaimedRow[]
  readonly budget: BodyBudget
  /** Set while the transaction has the app's planner settings. The engine must send this before its own queries. */
  readonly enginePlanner?: Statement | undefined
}

/** What a batch has decided, before any function has run or any decision is written. */
export interface DecidedBatch {
  readonly claimed: ClaimedBatch
  readonly settled: readonly Settled[]
  readonly retried: readonly Retried[]
  readonly fetching: readonly Fetching[]
  readonly plain: readonly { readonly claimed: ClaimedEvent; readonly plain: Plain }[]
  readonly unopened: readonly UnopenedEvent[]
  /** Events that were moved to the back of the ready list. */
  readonly moved: ReadonlySet<bigint>
  /** The locked orders by id, before and after the decisions. */
  readonly before: ReadonlyMap<string, OrderLedger>
  readonly after: ReadonlyMap<string, OrderLedger>
  /** The names that were bound before this batch. */
  readonly bound: BoundNames
  /** By event key. */
  readonly fetches: ReadonlyMap<bigint, FetchState>
  /** A lone event does not wait for results that are nearly certain, because a failure repeats only that event. */
  readonly isOptimistic: boolean
}

/** An event with a plain handler. */
export type Plain = Extract<Resolved, { kind: 'plain' }>

/** The customers that a deferred event waits for. */
export function waitedCustomers({ event, wait }: Outcome): Customer[] {
  return (wait?.customers ?? []).map((id) => ({ sourceId: event.sourceId, id }))
}

/** The ready rows that writing a part removes. */
export function rowsOf({ settled, retried, fetching }: DecidedBatch): ClaimedRow[] {
  return [...settled, ...retried, ...fetching].map((each) => each.row)
}

/** A transaction as built-in workflows see it. */
export function sqlOf(schema: string, tx: Executor): BuiltInSql {
  return { schema, query: (statement) => tx.query(statement as Statement) }
}

/** What to claim: the next events after a key, the most urgent ones, exactly these, or one suspect. */
export type Selection =
  | {
      readonly kind: 'next'
      readonly after: bigint
      readonly limit: number
      readonly except?: readonly bigint[]
    }
  | {
      readonly kind: 'ranked'
      readonly from: Priority
      readonly to: Priority
      readonly limit: number
      readonly except: readonly bigint[]
    }
  | { readonly kind: 'these'; readonly keys: readonly bigint[] }
  | { readonly kind: 'suspect'; readonly key?: bigint }

/** Each customer once. */
export function distinctCustomers(customers: readonly Customer[]): Customer[] {
  return [...new Map(customers.map((each) => [customerKey(each), each])).values()]
}

/** A customer's key in a map. */
export function customerKey({ sourceId, id }: Customer): string {
  return `${sourceId}\u0000${id}`
}
