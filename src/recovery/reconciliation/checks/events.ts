/** Closes findings about events that are decided by now, and reports overdue waits that no worker reported. */
import { toldAgainSql } from '../../../engine/inbox/mended-event.ts'
import { discrepancy } from '../findings/discrepancy.ts'
import { isHealedPaymentSql } from '../findings/healed-payment.ts'
import type { CheckDeps, CheckResult } from './check.ts'
import { waitFinding } from '../../../engine/worker/upkeep/wait-finding.ts'
import { closeSql } from '../../../base/core/finding-states.ts'

const batchSize = 500

/** A running worker reports a wait within a minute of its deadline. */
const graceMinutes = 5

/**
 * Closes `event_missing`, `wait_overdue` and `dead_event` findings whose event, or its newer version, is decided.
 * A missing event that now waits or is dead is closed too, because those states have findings of their own.
 * So is the `paid_there` of a sale that has healed, which a comparison with Stripe would end only on the next day.
 */
export async function closeDecidedEvents({
  db,
  lockTimeoutMs,
}: Pick<CheckDeps, 'db' | 'lockTimeoutMs'>): Promise<number> {
  // Compiling this statement takes 50 times as long as running it.
  const setup = `set local lock_timeout = ${lockTimeoutMs}; set local jit = off`
  for (let closed = 0; ;) {
    const rows = await db.transaction(
      (tx) => tx.query({ text: decidedSql(db.schema), values: [batchSize] }),
      { setup },
    )
    closed += rows.length
    if (rows.length < batchSize) return closed
  }
}

function decidedSql(s: string): string {
  return `with over as materialized (
      select f.finding_id, e.event_key, d.order_id, case when f.kind = 'paid_there' then 'its payment was recorded'
          when d.kind is not null then 'it was decided: ' || d.kind
          when w.event_key is not null then 'it is here and waits' when x.event_key is not null then 'it is here and dead'
          when a.event_key is not null then 'the same was told again, and decided'
          else 'it was ignored' end as because
      from ${s}findings f
      cross join lateral (
        select coalesce(f.event_key, (select i.event_key from ${s}inbox_events i
          where i.source_id = f.source_id and i.event_id = (f.reference ->> 'id') collate "C")) as event_key) e
      left join lateral (select d.order_id, d.kind from ${s}ledger_decisions d
        where d.event_key = e.event_key and d.final limit 1) d on true
      left join ${s}inbox_deferred w on f.kind = 'event_missing' and w.event_key = e.event_key
      left join ${s}inbox_dead x on f.kind = 'event_missing' and x.event_key = e.event_key
      left join lateral (select i.event_key from ${s}inbox_events i
        where f.kind = 'dead_event' and i.event_key = e.event_key and ${toldAgainSql(s, 'i', decidedTwin(s))}) a on true
      where f.kind in ('event_missing', 'wait_overdue', 'dead_event', 'paid_there') and f.state in ('open', 'repairing')
        and case when f.kind = 'paid_there' then ${isHealedPaymentSql(s, 'f')}
          else d.kind is not null or w.event_key is not null or x.event_key is not null or a.event_key is not null
            or exists (select 1 from ${s}inbox_ignored i where i.event_key = e.event_key) end
      order by f.finding_id limit $1 for update of f),
    verified as (
      update ${s}repairs r set verified_at = now() from over where r.finding_id = over.finding_id and r.verified_at is null)
    ${closeSql(s, 'over.because')},
      event_key = over.event_key, order_id = coalesce(f.order_id, over.order_id)
    from over where f.finding_id = over.finding_id returning 1`
}

function decidedTwin(s: string): string {
  return `(exists (select 1 from ${s}ledger_decisions g where g.event_key = t.event_key and g.final)
          or exists (select 1 from ${s}inbox_ignored g where g.event_key = t.event_key))`
}

/** The finding has the id that a worker would give it. */
export async function checkOverdueWaits({ db, coveredWaits }: CheckDeps): Promise<CheckResult> {
  const s = db.schema
  const rows = await db.query<Record<'event_key' | 'id' | 'type' | 'waitsFor' | 'source', string>>({
    text: `select w.event_key::text as event_key, e.event_id as id, e.event_type as type, w.waits_for as "waitsFor",
        n.provider || ':' || n.provider_account || ':' || n.environment as source
      from ${s}inbox_deferred w
      join ${s}inbox_events e on e.event_key = w.event_key
      join ${s}sources n on n.source_id = e.source_id
      where not w.overdue and w.at_deadline = 'finding' and w.deadline_at < now() - interval '${graceMinutes} minutes'
      order by w.deadline_at limit ${batchSize}`,
  })
  const covered = new Set(rows.length === 0 ? [] : await coveredWaits(s, db))
  const found = rows.flatMap(({ event_key, source, ...wait }) => {
    const key = BigInt(event_key)
    const draft = waitFinding({ key, ...wait })
    return covered.has(key) ? [] : discrepancy(draft, { source, eventKey: key })
  })
  return { found }
}
