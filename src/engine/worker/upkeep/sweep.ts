/**
 * Moves unfinished events on when their time has come. Any number of workers may sweep at once, because each
 * locks its rows with SKIP LOCKED.
 */
import { isSettledEventSql } from '../../../base/core/finding-states.ts'
import { phrases } from '../../../base/core/stored-phrases.ts'
import { withKeyedPlans } from '../../../base/postgres/transactions.ts'
import { storedPriority, wakeParts } from '../../inbox/wake-parts.ts'
import { customerKind } from '../../ledger/link-customer.ts'
import type { Database, Row, Statement } from '../../../base/postgres/executor.ts'
import { runParts } from '../../../base/postgres/write-parts.ts'
import type { SourceName } from '../../workflow/order.ts'
import { unclaimedOutcome } from '../../workflow/route/orderless-outcome.ts'
import { sourceText } from '../write/ledger-parts.ts'
import { adoptDeadBatches, requeueSuspects, type CrashContext } from './crashed-batches.ts'
import { readHeads } from './event-heads.ts'
import { waitFinding, type CoveredWaits } from './wait-finding.ts'

/** What sweeping needs. */
export interface SweepContext extends CrashContext {
  readonly coveredWaits: CoveredWaits
}

/** One statement in a transaction whose plans do not depend on statistics. */
function keyed(db: Database, statement: Statement): Promise<Row[]> {
  return withKeyedPlans(db, (tx) => tx.query(statement))
}

/** Delayed events that are due become ready. Returns how many. */
export async function promoteDelayed(db: Database): Promise<number> {
  const s = db.schema
  const rows = await keyed(db, {
    text: `with due as materialized (
        select event_key from ${s}inbox_delayed where due_at <= now() order by due_at limit 500 for update skip locked),
      gone as (delete from ${s}inbox_delayed d using due where d.event_key = due.event_key
        returning d.event_key, d.received_on, d.attempts, d.deadline_at, d.waits_for, d.overdue)
      insert into ${s}inbox_ready (event_key, received_on, attempts, deadline_at, waits_for, overdue, priority)
      select *, ${storedPriority(s, 'gone.event_key')} from gone order by event_key on conflict (event_key) do nothing returning 1`,
  })
  return rows.length
}

/**
 * Makes redelivered events ready if they are deferred, or dead but neither poison nor settled. Their attempts are reset
 * at most once an hour, and in between a redelivery allows one more.
 */
export async function rearmRedelivered(db: Database): Promise<number> {
  const s = db.schema
  const rows = await keyed(db, {
    text: `with seen as (
        delete from ${s}inbox_redeliveries where redelivery_id in (
          select redelivery_id from ${s}inbox_redeliveries order by redelivery_id limit 500 for update skip locked)
        returning source_id, event_id),
      keys as materialized (
        select distinct e.event_key from seen join ${s}inbox_events e on e.source_id = seen.source_id and e.event_id = seen.event_id),
      dead_locked as materialized (
        select d.event_key, exists (
          select 1 from ${s}inbox_rearmed r where r.event_key = d.event_key and r.rearmed_at > now() - interval '1 hour') as lately
        from ${s}inbox_dead d
        where d.event_key in (select event_key from keys) and d.rearmed_by = 'redelivery'
          and not ${isSettledEventSql(s, 'd.event_key')}
        order by d.event_key for update of d skip locked),
      revived as (
        delete from ${s}inbox_dead d using dead_locked l where d.event_key = l.event_key
        returning d.event_key, d.received_on, case when l.lately then d.attempts else 0::smallint end as attempts, l.lately),
      noted as (
        insert into ${s}inbox_rearmed (event_key) select event_key from revived where not lately order by event_key
        on conflict (event_key) do update set rearmed_at = now()),
      deferred_locked as materialized (
        select d.event_key from ${s}inbox_deferred d where d.event_key in (select event_key from keys)
        order by d.event_key for update skip locked),
      woken as (
        delete from ${s}inbox_deferred d using deferred_locked l where d.event_key = l.event_key
        returning d.event_key, d.received_on, d.attempts, d.deadline_at, d.waits_for, d.overdue),
      unwaited as (delete from ${s}inbox_waits w using woken where w.event_key = woken.event_key)
      insert into ${s}inbox_ready (event_key, received_on, attempts, deadline_at, waits_for, overdue)
      select event_key, received_on, attempts, null::timestamptz, null::text, true from revived
      union all select event_key, received_on, attempts, deadline_at, waits_for, overdue from woken
      order by event_key on conflict (event_key) do nothing returning 1`,
  })
  return rows.length
}

/**
 * Opens a finding for each wait past its deadline, or ignores the event if its type says so. It can still be
 * woken.
 */
export async function expireDeferrals(ctx: SweepContext): Promise<number> {
  const { db } = ctx
  const s = db.schema
  return withKeyedPlans(db, async (tx) => {
    const due = await tx.query<{ event_key: string; at_deadline: string; waits_for: string }>({
      text: `select event_key, at_deadline, waits_for from ${s}inbox_deferred
        where deadline_at <= now() and not overdue order by event_key limit 500 for update skip locked`,
    })
    if (due.length === 0) return 0
    const waits = new Map(due.map((row) => [BigInt(row.event_key), row]))
    const waitsFor = (key: bigint): string => waits.get(key)?.waits_for ?? ''
    const heads = await readHeads(ctx, tx, [...waits.keys()].map(String))
    const ignored = heads.filter(({ event }) => waits.get(event.key)?.at_deadline === 'ignore')
    const overdue = heads.filter(({ event }) => waits.get(event.key)?.at_deadline !== 'ignore')
    const covered = new Set(overdue.length === 0 ? [] : await ctx.coveredWaits(s, tx))
    const reported = overdue.filter(({ event }) => !covered.has(event.key))
    await ctx.ledger.apply(
      tx,
      {
        decided: ignored.map(({ event, decisionId, attempts }) => ({
          outcome: unclaimedOutcome(event, decisionId, waitsFor(event.key)),
          attempts,
          recorded: true,
        })),
        before: new Map(),
        after: new Map(),
        findings: reported.map(({ event }) => ({
          draft: waitFinding({
            key: event.key,
            id: event.eventId,
            type: event.eventType,
            waitsFor: waitsFor(event.key),
          }),
          source: sourceText(event),
          orderId: null,
          eventKey: event.key,
        })),
        closedFindings: [],
        actor: ctx.worker,
      },
      [
        {
          name: 'expired',
          sql: `expired as (update ${s}inbox_deferred set overdue = true where event_key = any (:1::bigint[]) returning 1)`,
          values: [overdue.map(({ event }) => event.key.toString())],
        },
        {
          name: 'unclaimed',
          sql: `unclaimed_gone as (delete from ${s}inbox_deferred where event_key = any (:1::bigint[]) returning event_key, received_on, waits_for),
            unclaimed as (insert into ${s}inbox_ignored (event_key, received_on, reason, event_type)
              select g.event_key, g.received_on, '${phrases.unclaimed}: it waited for ' || g.waits_for, e.event_type
              from unclaimed_gone g join ${s}inbox_events e on e.event_key = g.event_key order by g.event_key returning 1)`,
          values: [ignored.map(({ event }) => event.key.toString())],
        },
      ],
    )
    return due.length
  })
}

/** Wakes events whose wake-up was missed. This is a safety net, and tests require that it finds none. */
export async function rescueWaits(db: Database): Promise<number> {
  const s = db.schema
  return withKeyedPlans(db, async (tx) => {
    const names = await tx.query<SourceName>({
      text: `select distinct w.kind, w.source_id as "sourceId", w.name as value
        from ${s}inbox_waits w
        join ${s}inbox_deferred d on d.event_key = w.event_key
        left join ${s}order_names n on n.kind = w.kind and n.source_id = w.source_id and n.name = w.name and w.source_id <> 0
        left join ${s}orders o on w.source_id = 0 and o.order_id = w.name
        left join ${s}customer_links l on w.kind = '${customerKind}' and l.source_id = w.source_id and l.customer_id = w.name
        where d.deferred_at < now() - interval '5 seconds'
          and (n.order_id is not null or l.subject is not null or o.updated_at > d.deferred_at or o.opened_at > d.deferred_at)
        limit 1000`,
    })
    return (await runParts(tx, wakeParts(s, names))).get('woken') ?? 0
  })
}

/** Runs every sweep except `rescueWaits`. Returns how many events and batches it moved. */
export async function sweepOnce(ctx: SweepContext): Promise<number> {
  const ready = (await promoteDelayed(ctx.db)) + (await rearmRedelivered(ctx.db))
  const crashed = (await adoptDeadBatches(ctx)) + (await requeueSuspects(ctx.db))
  return ready + crashed + (await expireDeferrals(ctx))
}
