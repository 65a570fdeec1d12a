/** Database access that the engine gives to built-in workflows. It is not part of the public API. */
import type { Name, OrderLedger } from '../order.ts'
import type { Outcome } from '../outcome.ts'
import type { SourceIdentity } from '../events/event.ts'
import type { MadeEvent } from '../provider-reads/records.ts'

/** The deciding transaction. */
export interface BuiltInSql {
  /** The prefix of table names. */
  readonly schema: string
  query<R extends object>(statement: {
    readonly text: string
    readonly values?: readonly unknown[] | undefined
    /** Prepares the statement. */
    readonly repeated?: boolean
  }): Promise<R[]>
}

/** An event that is about to be decided. */
export interface LookupInput<Event> {
  readonly event: Event
  readonly key: bigint
  readonly sourceId: number
  readonly orderId: string
  /** The result of `gather` or `fetch`. Undefined for an event that may take its handler's shortcut. */
  readonly fetched: unknown
  /** What this event's rolled-back functions have left in this process, oldest first. Empty outside a batch. */
  readonly notes: readonly unknown[]
  /** In a batch: reads the order's ready events that are not among the inputs. It costs round trips. */
  readonly readyEvents?: (() => Promise<readonly Event[]>) | undefined
}

/**
 * Reads what `decide` needs from outside its order, one result per input. `decide` receives it as
 * `context`, which is undefined in memory. The result `'leave'` leaves the event to another worker.
 */
export type Lookup<Event = unknown> = (
  sql: BuiltInSql,
  inputs: readonly LookupInput<Event>[],
  purpose: LookupPurpose,
) => Promise<readonly unknown[]>

/** A `batch` skips locked rows, a `repair` waits for them, and a `preview` is read-only. */
export type LookupPurpose = 'batch' | 'repair' | 'preview'

/**
 * Thrown by `decide` to wait for something that no write to the ledger reports. It costs no attempt.
 * Thrown by a batch's lookup, it makes all events of that lookup wait, and is logged as a failure.
 */
export class NotYet extends Error {
  readonly delayMs: number

  constructor(message: string, delayMs: number) {
    super(message)
    this.delayMs = delayMs
  }
}

/**
 * Thrown by an effect's function to roll its event back. The event is decided again at once, without
 * using an attempt, and its lookup receives `note`. A repair only runs its effects again.
 */
export class DecideAgain extends Error {
  readonly note: unknown

  constructor(message: string, note: unknown) {
    super(message)
    this.note = note
  }
}

/** The note of a function that timed out while another connection waited for one of its locks. */
export const blockedNote: symbol = Symbol('blocked')

/** What `decide` of `orders` and billing gets as `retry`, if a delivery has failed or was withheld before. */
export interface RetryInput {
  /** A full refund or a dispute of the payment is stored, and the order has not recorded all of it yet. */
  readonly isReturned: boolean
}

/** Notes that a retry has withheld a sale. Its type is one that every release accepts. */
export const withheldEffect = { type: 'sync', reference: 'returned' } as const

export function hasWithheldEffect(
  effects: readonly Record<'type' | 'reference', string>[],
): boolean {
  return effects.some(
    ({ type, reference }) => type === withheldEffect.type && reference === withheldEffect.reference,
  )
}

/** Updates other tables from decisions with new effects, right after the ledger's write. */
export type Projection = (
  sql: BuiltInSql,
  changes: readonly {
    readonly outcome: Pick<Outcome, 'effects' | 'event' | 'evidence' | 'from' | 'to'>
    readonly order: OrderLedger
  }[],
) => Promise<void>

/** Derives an internal event from a provider's. It is stored with that event's decision, by any workflow or handler. */
export interface FollowUps {
  readonly types: ReadonlySet<string>
  /** Whether such an event's decision records that it was followed, so that the others can be found later. */
  readonly marks?:
    | ((source: Pick<SourceIdentity, 'name' | 'account'>, occurredAt: Date | null) => boolean)
    | undefined
  /** Pure, and never throws. `late` means that other code may have served the buyer, as during a rollback. */
  of(
    source: Pick<SourceIdentity, 'name' | 'account'>,
    event: Pick<MadeEvent, 'body' | 'occurredAt'>,
    late?: 'late',
  ): FollowUp | undefined
}

export interface FollowUp extends MadeEvent {
  /**
   * The event is not stored if this name leads to an order with effects, which must have `orderId` if that is given.
   * The check needs no lock, because a name is never rebound and an effect is never removed.
   */
  readonly unless?: (Name & { readonly orderId: string | null }) | undefined
}

/** Names that lead to their order from every source of a group, because the provider's ids are unique. */
export interface SharedNames {
  /** Default: all. */
  readonly kinds?: readonly string[]
  /** Selects each group's source ids as the array `ids`. */
  readonly groupsSql: string
}
