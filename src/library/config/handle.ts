/** Plain handlers, typed by the provider's events where the source is named after it. */
import type Stripe from 'stripe'
import type { StripeEvents } from '../../providers/stripe/stripe-event-types.ts'
import type { ApiOf, EventsOf } from '../../engine/workflow/define/define-workflow.ts'
import type { ReceivedEvent } from '../../engine/workflow/events/event.ts'
import type { HandlerOutbox } from '../../engine/workflow/outbox-port.ts'
import type { PlainHandler } from '../../engine/workflow/define/registry.ts'
import type { Resolution } from '../../engine/workflow/route/resolution.ts'
import type { OnCommit, TransactionClient } from '../../base/core/transaction-client.ts'
import type { GatherInput } from '../../engine/workflow/provider-reads/gathering.ts'
import { invalid, requireKnownKeys } from '../../base/core/config-problem.ts'

/** Stripe's thin form of an event names its object, and does not contain it. */
type ThinEvents = {
  readonly [Type in `v1.${keyof StripeEvents & string}`]: {
    readonly id: string
    readonly type: Type
    readonly related_object?: { readonly id: string; readonly type: string; readonly url: string }
  }
}

type Events<SourceName extends string> = EventsOf<
  { readonly stripe: StripeEvents & ThinEvents },
  SourceName
>

/** `Body` is inferred from an annotation of the handler's parameter. It cannot override Stripe's types. */
export type HandledEvent<
  SourceName extends string,
  Type extends keyof Events<SourceName>,
  Body,
> = ReceivedEvent<Events<SourceName>[Type]> & (SourceName extends 'stripe' ? unknown : Body)

/** Annotate a handler's parameter with this to type the events of a source that has no types. Nothing checks the body. */
export interface HandlerInput<Body, Evidence = unknown> {
  readonly event: ReceivedEvent<Body>
  readonly db: TransactionClient
  readonly outbox: HandlerOutbox
  readonly onCommit: OnCommit
  readonly evidence: Evidence
  // Every handler gets the next three. As optional `any` they can be read without a check, and left out by a test.
  /* oxlint-disable typescript/no-explicit-any */
  /** The text by which the event is deduplicated. */
  readonly id?: any
  /** The event's type, also if the sender puts it in a header. */
  readonly type?: any
  /** The parsed body, without the four fields that `event` adds. */
  readonly body?: any
  /* oxlint-enable typescript/no-explicit-any */
}

/**
 * A handler for an event that concerns no order: runs once, in the engine's own transaction. What it
 * writes through `db`, what it adds to `outbox` and "this event is processed" commit together.
 *
 * The `event` is the frozen body plus four fields, which replace the body's own of the same name:
 * `source`, `receivedAt`, `occurredAt` (the provider's time, or null) and `synthetic` (true if it
 * was recovered or imported).
 *
 * A pattern such as `checkout.session.*`, or a near miss of a known type such as `invoice.payed`, stops
 * the start. For another type of the wrong form, such as GitHub's `pull_request.opened`, the start
 * warns and `hookledger doctor` exits with 3. A sender's new type works at once.
 *
 * An SQL error is retried like any other, because your next migration may accept the same input. A
 * statement waits for a locked row for `limits.lockTimeoutMs`, and its event is then retried
 * without using an attempt, at most 30 seconds later. NUL characters in query parameters become
 * U+FFFD, because PostgreSQL cannot store them.
 *
 * Beside billing or `orders`, a handler with `gather` commits before they decide, and its `notOurs`
 * has no effect.
 *
 * A handler also runs for an event that billing or `orders` takes. With a catalogue, it waits for
 * billing's fetch of that event. `hookledger send` invents its objects, so that fetch fails. Buy in
 * the store of `hookledger dev` instead.
 *
 * A write that a deferred trigger refuses fails the event. A wait for a locked row uses an attempt if
 * a second connection did the waiting. Hookledger's own errors skip the retries if they need a fix.
 *
 * A source named `stripe` has Stripe's types. For any other, annotate the parameter with
 * `HandlerInput<Body>`.
 *
 * @example handle('stripe', 'account.updated', async ({ event, db }) => { await db.query('…', [event.id]) })
 */
export function handle<
  const SourceName extends string,
  const Type extends keyof Events<SourceName> & string,
  // TypeScript types `run` before an inline `gather`, so it infers this only from one with a typed parameter.
  // oxlint-disable-next-line typescript/no-explicit-any
  Evidence = any,
  Body = unknown,
>(
  source: SourceName,
  types: Type | readonly Type[],
  run: (input: {
    readonly event: HandledEvent<SourceName, Type, Body>
    readonly db: TransactionClient
    readonly outbox: HandlerOutbox
    readonly onCommit: OnCommit
    readonly evidence: Evidence
    /** The text by which the event is deduplicated. */
    readonly id: string
    /** The event's type, also if the sender puts it in a header. */
    readonly type: Type
    /** The parsed body, without the four fields that `event` adds. */
    readonly body: SourceName extends 'stripe'
      ? {
          [Each in Type]: Omit<HandledEvent<SourceName, Each, Body>, keyof ReceivedEvent<unknown>>
        }[Type]
      : Body & Readonly<Record<string, unknown>>
  }) => Promise<Resolution | void>,
  options: {
    /**
     * Reads from the provider before the transaction. It may run several times, and must return
     * JSON data.
     *
     * The type of `evidence` is `any`, unless you annotate this function's parameter. `api` is
     * undefined for a `perAccount` source.
     */
    readonly gather?: (
      input: Omit<
        GatherInput<
          HandledEvent<SourceName, Type, Body>,
          string,
          null,
          ApiOf<{ readonly stripe: Stripe }, SourceName>
        >,
        'order' | 'state' | 'isSuspect'
      >,
    ) => Promise<Evidence>
    /**
     * Makes events with the same key take turns, in any order, across all handlers and processes. `true` uses
     * the id of a Stripe event's object. It does not cover `gather`. Default: events run concurrently.
     *
     * A worker tries to run a key's events in the order in which they were stored, but do not rely on that. A retry,
     * a fetch, a busy database, another process or billing's priorities can each let a later event go first.
     *
     * A handler sees what those that ran before it with its key wrote. Its `now()` is also
     * later than theirs, except between an inline handler and a worker. An event whose key is busy is
     * postponed without using an attempt. If the function throws, the event is retried. If the key
     * is not a string, as with `true` for an object without an id, the event becomes a dead letter.
     *
     * Set it for code that looks for a row and then inserts it. It also saves retries if all your
     * events update one row. `gather` runs before the key is locked, so a status that it has read can
     * be outdated.
     */
    readonly oneAtATime?: boolean | ((event: HandledEvent<SourceName, Type, Body>) => string)
  } = {},
): PlainHandler {
  requireKnownKeys('option of handle', options, ['gather', 'oneAtATime'])
  const { gather, oneAtATime = false } = options
  if (gather !== undefined && typeof gather !== 'function')
    throw invalid("a handler's gather must be a function")
  if (typeof oneAtATime !== 'boolean' && typeof oneAtATime !== 'function')
    throw invalid("a handler's oneAtATime must be true, or a function from the event to its key")
  return {
    ...(oneAtATime && { oneAtATime: oneAtATime === true ? objectIdOf : (oneAtATime as never) }),
    ...(gather && { gather: gather as unknown as PlainHandler['gather'] }),
    source,
    types: typeof types === 'string' ? [types] : [...types],
    run: run as unknown as PlainHandler['run'],
  }
}

/** Stripe's thin events have the object's id in `related_object`. */
function objectIdOf(event: unknown): unknown {
  type Named = { readonly id?: unknown } | undefined
  const { data, related_object } = event as { data?: { object?: Named }; related_object?: Named }
  return data?.object?.id ?? related_object?.id
}
