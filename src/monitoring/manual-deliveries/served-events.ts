/** One event can serve a sale while its others stay dead. Those have nothing left to deliver, so a replay ends their problems. */
import { isSettledEventSql } from '../../base/core/finding-states.ts'
import { isOwnedSql } from '../../engine/inbox/event-failures.ts'
import type { RunDeps } from '../../recovery/reconciliation/run-deps.ts'
import { replayKeys } from '../../recovery/repair/replay/replay.ts'

/** Each is replayed once. One that has a handler is left alone, because the owner may have done that work. */
export async function replayServed({ db, registry }: RunDeps): Promise<void> {
  const s = db.schema
  const handled = [...registry.types].flatMap(([source, types]) =>
    [...types].filter((type) => registry.candidates(source, type)?.plain),
  )
  const rows = await db.query<{ key: string }>({
    text: `select event_key::text as key from ${s}event_failures f join ${s}inbox_dead d using (event_key)
      where ${isOwnedSql('f')} and d.rearmed_by = 'redelivery' and not ${isSettledEventSql(s, 'f.event_key')}
        and (select recorded_at from ${s}fulfillment_effects e
          where (e.order_id, e.effect_type, e.effect_reference) = (f.order_id, f.effect_type, f.effect_reference)) > greatest(d.died_at, f.tried_at)
        and (select event_type from ${s}inbox_events e where e.event_key = f.event_key) <> all ($1::text[])
      order by 1 limit 500`,
    values: [handled],
  })
  const by = { reason: 'another event has done its work', actor: 'reconciliation' }
  const keys = rows.map(({ key }) => key)
  if (keys.length > 0) await replayKeys(db, 'dead', keys, by)
}
