/**
 * The success page's door: asks the provider about one record, puts what happened through the common
 * path and decides it at once where it can. It answers only for the order and the subject that the caller
 * names; about anything else it says `unknown` and gives no hint.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { CurrentEntitlement } from '../../../engine/ledger/current-entitlements.ts'
import { priority } from '../../../base/core/priority.ts'
import type { Signals } from '../../../base/core/signals.ts'
import { routeEvents } from '../../../engine/worker/decide/route-and-fold.ts'
import { bytesOf } from '../../../engine/inbox/inject.ts'
import { describeDatabaseError, sqlstateOf } from '../../../base/postgres/sqlstate.ts'
import { within, withTimeout } from '../../../base/runtime/timeout.ts'
import type { InboxEvent } from '../../../engine/workflow/events/event.ts'
import {
  RecordsError,
  type MadeEvent,
  type ProviderRecord,
  type RecordReference,
  type Records,
} from '../../../engine/workflow/provider-reads/records.ts'
import { readOrderFor, unfinishedAmong } from './confirm-reads.ts'
import { withLooks } from './confirm-looks.ts'
import { storeMadeEvents } from '../../../engine/inbox/made-events.ts'
import type { WorkContext } from '../../../engine/worker/batch.ts'
import { findSourceId, type SourceNamespace } from '../../../engine/inbox/source.ts'

/** What is asked, with every default filled in. */
export interface ConfirmQuestion {
  readonly namespace: SourceNamespace
  readonly records: Records
  readonly reference: RecordReference
  readonly order: string
  readonly subject: string
  /** Milliseconds for all of it. */
  readonly timeoutMs: number
}

/** The result of `confirm`. */
export type Confirmation =
  /** What the provider knows is decided: the order's state, and what the subject may use because of it. */
  | {
      readonly outcome: 'decided'
      readonly state: string
      readonly entitlements: readonly CurrentEntitlement[]
    }
  /** Not yet: the provider did not answer in time, or what it said could not be decided at once. */
  | {
      readonly outcome: 'pending'
      /** From `billing.confirm`: the buyer has not paid the checkout, and no payment is under way. */
      readonly isUnpaid?: true
    }
  /** Nothing that this subject may know about this order. */
  | { readonly outcome: 'unknown' }

/** What confirming needs of the other parts. */
export interface ConfirmContext extends Pick<
  WorkContext,
  'db' | 'ledger' | 'reading' | 'registry' | 'signals'
> {
  /**
   * Works off exactly these events, if they are ready, and asks at once for what they wait for, until a moment
   * by `performance.now()`.
   */
  readonly workOff: (keys: readonly bigint[], until: number) => Promise<void>
}

const unknown: Confirmation = Object.freeze({ outcome: 'unknown' })
const pending: Confirmation = Object.freeze({ outcome: 'pending' })

/** Asks, stores, decides, answers. Rejects only where the database cannot be read. */
export async function confirmOrder(
  ctx: ConfirmContext,
  question: ConfirmQuestion,
): Promise<Confirmation> {
  const until = performance.now() + question.timeoutMs
  const before = await readOrderFor(ctx.db, question)
  if (before !== null && before.subject !== null && before.subject !== question.subject)
    return unknown
  // An order can still come only if a workflow lets an event open it.
  const mayBeOpened = [...ctx.registry.workflows.values()].some(({ opens }) => opens === 'event')
  if (before === null && !mayBeOpened) return unknown
  const asked = await ask(ctx, question)
  if (asked === 'no_answer') return notYet(ctx, question)
  if (asked === null || asked.account !== question.reference.account) return unknown
  const mine = await aboutOrder(ctx, question, asked)
  if (mine === null) return unknown
  const storing = storeMadeEvents(ctx.db, 'confirm', question.namespace, mine)
  const keys = await storing.catch((error: unknown) => {
    // A lock timeout means that another request is storing the same events.
    if (sqlstateOf(error) !== '55P03') throw error
    tell(ctx.signals, "the provider's record was not stored", error)
    return null
  })
  if (keys === null || !(await decided(ctx, keys, until))) return notYet(ctx, question)
  const order = await readOrderFor(ctx.db, question)
  if (order === null) return unknown
  // an order without a subject of its own is the subject's whom it entitles
  const isTheirs =
    order.subject === question.subject || (order.subject === null && order.hasSubject)
  if (!isTheirs) return unknown
  return { outcome: 'decided', state: order.state, entitlements: order.entitlements }
}

/** The record as the provider has it; a provider that does not answer in time is left alone. */
async function ask(
  { signals }: ConfirmContext,
  { records, reference, timeoutMs }: ConfirmQuestion,
): Promise<ProviderRecord | 'no_answer' | null> {
  const deadline = AbortSignal.timeout(timeoutMs)
  try {
    // A provider may ignore the signal.
    return await withTimeout(
      timeoutMs,
      records.fetch(reference, deadline, priority.interactive),
      () => {
        throw new RecordsError('unavailable', 'the provider timed out')
      },
    )
  } catch (error) {
    tell(signals, 'the provider request failed', error)
    return 'no_answer'
  }
}

/**
 * The events of a record that the present code takes to be about the order; null: none is. Of those that only
 * say "look again" the ones that add to what is known: a page that is loaded again asks for nothing.
 */
async function aboutOrder(
  ctx: ConfirmContext,
  { records, namespace, order }: ConfirmQuestion,
  record: ProviderRecord,
): Promise<readonly MadeEvent[] | null> {
  const { ledger, registry, db, reading } = ctx
  let made: readonly MadeEvent[]
  try {
    made = records.eventsOf(record)
  } catch (error) {
    tell(ctx.signals, 'the record could not be converted to events', error)
    return null
  }
  // Zero where nothing of this namespace ever came: then no name of it is known either.
  const sourceId = (await findSourceId(db, db.schema, namespace)) ?? 0
  const { identity, accountAllowed } = reading.sources.identify(namespace)
  const events = made.map((each): InboxEvent => ({
    key: 0n,
    sourceId,
    source: identity,
    accountAllowed,
    eventId: each.eventId,
    eventType: each.eventType,
    receivedAt: new Date(),
    occurredAt: each.occurredAt,
    synthetic: true,
    content: reading.parse(bytesOf(each), 'confirm'),
  }))
  const context = { ledger, registry, environment: namespace.environment }
  const [{ resolved }] = await routeEvents(context, db, [events])
  const mine = resolved.flatMap((each) => {
    const event = made[events.indexOf(each.event)]
    return each.kind === 'claim' && each.orderId === order && event !== undefined
      ? [{ claim: each, event }]
      : []
  })
  return mine.length === 0 ? null : withLooks(ctx.db, mine)
}

/** Milliseconds between two looks at what another worker has in hand. */
const lookEveryMs = 50

/** Whether every event is decided, here or by a worker, before the time is up. */
async function decided(
  ctx: ConfirmContext,
  keys: readonly bigint[],
  until: number,
): Promise<boolean> {
  for (let open = keys; ;) {
    const working = ctx.workOff(open, until).catch((error: unknown) => {
      tell(ctx.signals, "the provider's record was not processed immediately", error)
    })
    // a worker of the app may hold the order: what is begun here ends by itself
    await within(Math.max(0, until - performance.now()), working)
    open = await unfinishedAmong(ctx.db, keys)
    if (open.length === 0) return true
    if (performance.now() + lookEveryMs >= until) return false
    await sleep(lookEveryMs)
  }
}

/** Pending is an answer about the order too: who is known not to be meant gets none. */
async function notYet({ db }: ConfirmContext, question: ConfirmQuestion): Promise<Confirmation> {
  const order = await readOrderFor(db, question)
  if (order === null) return pending
  const isOthers =
    order.subject === null
      ? order.hasOthers && !order.hasSubject
      : order.subject !== question.subject
  return isOthers ? unknown : pending
}

function tell(signals: Signals, what: string, error: unknown): void {
  const why =
    sqlstateOf(error) !== undefined
      ? describeDatabaseError(error)
      : error instanceof Error
        ? error.message
        : 'an unprintable error'
  signals.emit('worker.loop.failed', { loop: 'confirm', message: `${what}: ${why}` })
}
