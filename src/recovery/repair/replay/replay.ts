/**
 * A replay queues an event again that has no final decision. It deletes the event's row from the table of its
 * state, so a replay and a worker can never both have it. For an event with a final decision, it returns that and
 * changes nothing. Each replayed event gets an audit entry.
 */
import { HookledgerError } from '../../../base/core/errors.ts'
import type { ActReason } from '../../../base/core/recorded-text.ts'
import { isSettledEventSql, isSettledSql, reopenSql } from '../../../base/core/finding-states.ts'
import { overruledSql } from '../../../engine/inbox/event-failures.ts'
import { insertActions } from '../../../engine/ledger/operator-actions.ts'
import type { Database, Executor } from '../../../base/postgres/executor.ts'
import { findReplayable, type RecordedDecision } from './replay-lookup.ts'

/** A state from which an event can be replayed. */
export type ReplayableState = 'dead' | 'ignored' | 'deferred' | 'delayed'

/** The result of replaying one event. */
export type ReplayAnswer =
  | { readonly outcome: 'replayed'; readonly event_key: string; readonly from: ReplayableState }
  /** It already has a final decision. */
  | {
      readonly outcome: 'recorded'
      readonly event_key: string
      readonly decision: RecordedDecision
    }
  /** It is already queued, or a worker has it. */
  | { readonly outcome: 'pending'; readonly event_key: string }

/** The table of each state, in the order in which a replay searches them. */
export const replayableTables: Readonly<Record<ReplayableState, string>> = {
  dead: 'inbox_dead',
  ignored: 'inbox_ignored',
  deferred: 'inbox_deferred',
  delayed: 'inbox_delayed',
}

/**
 * Replays one event. `source`, such as `provider:account`, chooses among events with the same id.
 *
 * @throws HookledgerError HKL_INBOX_EVENT_UNKNOWN, HKL_INBOX_PAYLOAD_EXPIRED if its body is gone, or
 * HKL_INBOX_NOT_REPLAYABLE if several sources have this id
 */
export async function replayEvent(
  db: Database,
  event: { readonly id: string; readonly source?: string | undefined },
  by: ActReason,
): Promise<ReplayAnswer> {
  const found = await findReplayable(db, event.id, event.source)
  if (found.decision !== null)
    return { outcome: 'recorded', event_key: found.event_key, decision: found.decision }
  for (const from of Object.keys(replayableTables) as ReplayableState[]) {
    const { replayed, expired } = await replayKeys(db, from, [found.event_key], by, true)
    if (replayed.length > 0) return { outcome: 'replayed', event_key: found.event_key, from }
    if (expired > 0) {
      throw new HookledgerError(
        'HKL_INBOX_PAYLOAD_EXPIRED',
        `payload expired: the body of event ${event.id} is no longer kept, ask the provider to send it again`,
      )
    }
  }
  return { outcome: 'pending', event_key: found.event_key }
}

/** The result of replaying some events of one state. */
export interface ReplayedKeys {
  /** The keys that are now queued. */
  readonly replayed: readonly string[]
  /** The events whose body is gone. They stay as they are. */
  readonly expired: number
  /** The events that a worker has locked, or that have left this state meanwhile. */
  readonly busy: number
}

/**
 * Queues events of one state again, in one transaction with their audit entries. One that was settled
 * since it was selected stays dead, unless `withSettled` is set.
 */
export async function replayKeys(
  db: Database,
  from: ReplayableState,
  keys: readonly string[],
  by: ActReason,
  withSettled: boolean = false,
): Promise<ReplayedKeys> {
  const s = db.schema
  const skipped = from === 'dead' && !withSettled ? isSettledEventSql(s, 't.event_key') : 'false'
  return db.transaction(async (tx) => {
    // The locks are taken in key order and never wait, because a locked event is already being processed.
    const locked = await tx.query<{ event_key: string; has_body: boolean }>({
      text: `with locked as materialized (
          select event_key, received_on from ${s}${replayableTables[from]} t where event_key = any ($1::bigint[]) and not ${skipped}
          order by event_key for update skip locked)
        select l.event_key,
          exists (select 1 from ${s}payloads p where p.event_key = l.event_key and p.received_on = l.received_on)
            or exists (select 1 from ${s}payloads_held h where h.event_key = l.event_key) as has_body
        from locked l order by l.event_key`,
      values: [keys],
    })
    const kept = locked.filter((row) => row.has_body).map((row) => row.event_key)
    if (kept.length > 0) await moveToReady(db, tx, from, kept, by)
    // The operator overrules a refund that has stopped a handler. They may not know of one that has not stopped it yet.
    // They also take back a settlement, which would otherwise hide another failure and stop its retries.
    if (kept.length > 0 && withSettled)
      await tx.query({
        text: `with reopened as (${reopenSql(s)} where event_key = any ($1::bigint[]) and kind = 'dead_event' and ${isSettledSql('f')})
          update ${s}event_failures set retry_until = ${overruledSql}, is_returned = false where event_key = any ($1::bigint[]) and is_returned`,
        values: [kept],
      })
    return {
      replayed: kept,
      expired: locked.length - kept.length,
      busy: keys.length - locked.length,
    }
  })
}

/**
 * Resets the attempts. A dead event stays marked as having an open finding, so that its decision closes that
 * finding. A waiting event keeps its deadline, because a replay must not extend it.
 */
export async function moveToReady(
  db: Database,
  tx: Executor,
  from: ReplayableState,
  keys: readonly string[],
  by: ActReason,
): Promise<void> {
  const s = db.schema
  const kept = from === 'deferred' || from === 'delayed'
  // Without its attempts, only this mark tells the worker to check for a refund.
  const hasFailed = from === 'delayed' ? ' or attempts > 0 and deadline_at is null' : ''
  await tx.query({
    text: `with taken as (
        delete from ${s}${replayableTables[from]} where event_key = any ($1::bigint[])
        returning event_key, received_on, ${kept ? `deadline_at, waits_for, overdue${hasFailed} as overdue` : `null::timestamptz as deadline_at, null::text as waits_for, ${from === 'dead'} as overdue`}),
      unwaited as (delete from ${s}inbox_waits w using taken t where w.event_key = t.event_key),
      readied as (
        insert into ${s}inbox_ready (event_key, received_on, attempts, deadline_at, waits_for, overdue)
        select event_key, received_on, 0, deadline_at, waits_for, overdue from taken order by event_key
        on conflict (event_key) do nothing)
      ${insertActions(s)}
      select 'replay', 'event:' || event_key, $2, $3, jsonb_build_object('from', $4::text) from taken order by event_key`,
    values: [keys, by.reason, by.actor, from],
  })
}
