/**
 * Retries dead events slowly, so that a fix or the end of an outage serves their buyers. One event is tried for each
 * error (a *probe*), and each success releases more. The load therefore does not grow with the events that still fail.
 *
 * This only queues an event. `../decide/retry-guards.ts` then keeps it from delivering what has been refunded.
 */
import { isSettledEventSql, reopenDueSql } from '../../../base/core/finding-states.ts'
import type { Database } from '../../../base/postgres/executor.ts'
import type { Job } from '../../../base/runtime/jobs.ts'
import {
  hasUnguardedWorkerSql,
  isFinishedSql,
  isOwnedSql,
  isRetriedWhenDeadSql,
} from '../../inbox/event-failures.ts'
import { storedPriority } from '../../inbox/wake-parts.ts'
import { isRestoreOpenSql } from '../../ledger/restore-open.ts'
import type { RestoreGuard } from '../claim/restore-check.ts'
import { slowRetryMark } from '../shared/batch-data.ts'

const probesPerMinute = 5
const releasedPerSuccess = 20
const mostReleased = 500

export interface SlowRetryContext {
  readonly db: Database
  readonly restore: RestoreGuard
}

/** The row `f` is that of a dead event which may be retried now. */
function isCandidateSql(s: string): string {
  return `${isRetriedWhenDeadSql(s, 'f')} and not ${isRestoreOpenSql(s)}`
}

/**
 * An object's events should reach their handlers in order, because an earlier one stops once a later one has succeeded.
 * So a later one waits until the earlier one has just failed again, but for at most three hours.
 */
function isBehindSql(s: string): string {
  return `(f.object_id is not null and f.tried_at > now() - interval '3 hours' and exists (
    select from ${s}event_failures earlier where earlier.object_id = f.object_id and earlier.event_key < f.event_key
      and (earlier.is_sent or earlier.tried_at < now() - interval '2 minutes') and earlier.retry_until > now()
      and not ${isFinishedSql(s, 'earlier.event_key')} offset 0))`
}

/**
 * An error's pause grows with the age of its newest event. Other code than a sale's gets a longer one, because each
 * attempt can repeat effects outside the transaction. Ten seconds allow for a caller that comes once a minute.
 */
function probesSql(s: string): string {
  const longest = `case when bool_or(${isOwnedSql('f')} and first_at > now() - interval '75 hours') then interval '4 minutes' else interval '1 hour' end`
  return `with causes as (
      select hook, (array_agg(event_key order by tried_at, event_key))[1] as event_key, bool_or(${isOwnedSql('f')}) as is_owned,
        extract(epoch from now() - max(tried_at)) / greatest(1, extract(epoch from now() - max(first_at))) as urgency
      from ${s}event_failures f where ${isCandidateSql(s)} and not ${isBehindSql(s)} group by hook, cause
      having max(tried_at) < now() - least(${longest}, greatest(interval '1 minute', (now() - max(first_at)) / 20)) + interval '10 seconds')
    select event_key::text as key from causes order by row_number() over (partition by hook order by urgency desc), is_owned desc, urgency desc
    limit greatest(0, ${probesPerMinute} - (select count(*) from ${s}event_failures where probed_at > now() - interval '1 minute'))`
}

/** $1: the events whose slow retry has succeeded. Those that have failed since it began are left to the next probe. */
function releasedSql(s: string): string {
  return `with healed as materialized (select * from ${s}event_failures where event_key = any ($1::bigint[])),
    due as materialized (select f.*, (object_id in (select object_id from healed)) is true as is_next from ${s}event_failures f
      where (coalesce(hook, '') in (select coalesce(hook, '') from healed) or object_id in (select object_id from healed))
        and tried_at < (select max(tried_at) from healed) - interval '30 seconds' and ${isCandidateSql(s)})
    select event_key::text as key from due f where not ${isBehindSql(s)}
    order by is_next desc, cause in (select cause from healed) desc, event_key
    limit least(${mostReleased}, ${releasedPerSuccess} * (select count(*) from healed))`
}

/**
 * Queues the events $1, notes whether they are probes ($2), and forgets the healed events $3.
 *
 * Every release replaces an event's dead row when it settles the event. So this statement either sees the settlement or
 * cannot lock its row. A worker of 0.12.0 lacks the guards, so while one runs, an event that needs them stays dead.
 */
function sendSql(s: string): string {
  const needsGuard = `${s}is_payment_returned(event_key, case when ${isOwnedSql('l')} then order_id end) is true or ${s}is_overtaken(event_key)
    or exists (select from ${s}event_failures x where x.order_id = l.order_id and x.done_effects <> '{}')`
  return `with locked as materialized (
      select f.* from ${s}event_failures f join ${s}inbox_dead dead using (event_key)
      where event_key = any ($1::bigint[]) and f.tried_at < now() - interval '30 seconds' and ${isCandidateSql(s)}
      order by event_key for update of f, dead skip locked),
    taken as (delete from ${s}inbox_dead where event_key = any (array(select event_key from locked l where case
        when ${hasUnguardedWorkerSql(s)} then not (${needsGuard}) else true end))
      returning event_key, received_on, attempts, died_at),
    noted as (update ${s}event_failures f set tried_at = now(), probed_at = case when $2::boolean then now() else f.probed_at end,
        is_sent = t.event_key is not null, died_at = t.died_at
      from locked l left join taken t using (event_key) where f.event_key = l.event_key),
    forgotten as (delete from ${s}event_failures where event_key = any (array(
      select event_key from ${s}event_failures where event_key = any ($3::bigint[]) for update skip locked)))
    insert into ${s}inbox_ready (event_key, received_on, attempts, waits_for, overdue, priority)
    select event_key, received_on, least(attempts, 32000), '${slowRetryMark}', true, ${storedPriority(s, 'taken.event_key')}
    from taken order by event_key on conflict (event_key) do nothing returning 1`
}

/**
 * Looks again at the payments of stopped handlers. If one is kept after all and no retry follows, its problem is announced
 * again. That includes a problem that was settled because of the refund, but only a replay then runs the handler.
 */
function recheckSql(s: string, rows: string): string {
  const isSettled = isSettledEventSql(s, 'x.event_key')
  const answer = `(select coalesce(details ->> 'answer', details ->> 'served') from ${s}operator_acts
    where target = 'finding:' || f.finding_id and act = 'findings dismiss' order by act_id desc limit 1)`
  const reason = 'its refund has failed or its dispute was won, and its handler has not run'
  return `with checked as (
      update ${s}event_failures x set is_returned = ${s}is_payment_returned(event_key, null) is not false, tried_at = now(),
        retry_until = case when ${isSettled} then now() - interval '1 hour' else retry_until end
      where event_key = any (array(select event_key ${rows} order by tried_at limit 50 for update skip locked))
      returning event_key, is_returned, retry_until)
    ${reopenDueSql(s)}, evidence = evidence - 'cause_code' - 'retried' || jsonb_build_object('reason', '${reason}')
    where kind = 'dead_event' and state <> 'closed' and coalesce(${answer}, 'refund:event:') like 'refund:event:%'
      and event_key = any (array(select event_key from checked where not is_returned and (retry_until > now()) is not true))`
}

export function slowRetryJobs({ db, restore }: SlowRetryContext): Job[] {
  const s = db.schema
  const keysOf = async (text: string, ...values: string[][]): Promise<string[]> =>
    (await db.query<{ key: string }>({ text, values })).map(({ key }) => key)
  const send = async (keys: string[], healed: string[] = []): Promise<boolean> => {
    if (keys.length + healed.length === 0) return false
    // A restore can lose an answer, and nobody may have noticed it yet.
    await restore.require()
    const values = [keys, healed.length === 0, healed]
    return (await db.query({ text: sendSql(s), values })).length > 0
  }
  const healedRows = `from ${s}event_failures f where is_sent and ${isFinishedSql(s, 'f.event_key')}`
  const returnedRows = `from ${s}event_failures f where is_returned and tried_at < now() - interval '1 hour'`
  return [
    {
      name: 'healed events',
      condition: `exists (select ${healedRows})`,
      async turn() {
        const healed = await keysOf(`select event_key::text as key ${healedRows}`)
        return healed.length > 0 && send(await keysOf(releasedSql(s), healed), healed)
      },
    },
    {
      // A refund can fail, and a dispute can be won. The handler's buyer is then unserved again.
      name: 'returned payments',
      phase: 'periodic',
      condition: `exists (select ${returnedRows})`,
      async turn() {
        await db.query({ text: recheckSql(s, returnedRows) })
        return false
      },
    },
    {
      name: 'slow retries',
      phase: 'periodic',
      condition: `exists (select from ${s}event_failures f where tried_at < now() - interval '50 seconds' and ${isCandidateSql(s)})`,
      turn: async () => send(await keysOf(probesSql(s))),
    },
  ]
}
