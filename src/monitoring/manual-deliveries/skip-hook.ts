/** Records that the work of a failing hook was done by hand. Its event is then recorded without that one hook. */
import { HookledgerError } from '../../base/core/errors.ts'
import type { ActReason } from '../../base/core/recorded-text.ts'
import { hasUnguardedWorkerSql, isFinishedSql } from '../../engine/inbox/event-failures.ts'
import { recordAction } from '../../engine/ledger/operator-actions.ts'
import { isSideHookSql } from './failed-work.ts'
import { makeDead, readEvents, requeueEvents, type EventContext } from './sale-events.ts'

/**
 * Returns the keys of the events that became ready, or undefined if no such hook fails for this event. A worker of 0.12.0
 * would run the hook, so while one runs, the events stay dead, and a slow retry records them after it has gone.
 *
 * @throws HookledgerError HKL_TAKINGS_INVALID if a worker has run the hook meanwhile
 */
export async function skipFailingHook(
  ctx: EventContext,
  key: string,
  by: ActReason,
): Promise<string[] | undefined> {
  const { db } = ctx
  const s = db.schema
  const [hook] = await db.query<
    Record<'order' | 'type' | 'reference', string> & { keys: string[] }
  >({
    text: `select order_id as "order", effect_type as type, effect_reference as reference, array(select event_key::text from ${s}event_failures x
        where (x.order_id, x.effect_type, x.effect_reference) = (f.order_id, f.effect_type, f.effect_reference)) as keys
      from ${s}event_failures f where event_key = $1::bigint and ${isSideHookSql('f')} and not ${isFinishedSql(s, 'f.event_key')}`,
    values: [key],
  })
  if (hook === undefined) return undefined
  const { order, type, reference, keys } = hook
  const events = (await readEvents(ctx, keys)).filter(
    (each) => !(each.isSettled && each.hasHandler),
  )
  return db.transaction(async (tx) => {
    const mustWait =
      (await tx.query({ text: `select where ${hasUnguardedWorkerSql(s)}` })).length > 0
    if (mustWait) for (const each of events) await makeDead(ctx, tx, each.key, by)
    // This waits for a worker that has an event of the order, so the next statement sees what that has done.
    await tx.query({
      text: `update ${s}event_failures set done_effects = done_effects || $2::text, tried_at = now() where event_key in (
        select event_key from ${s}event_failures where order_id = $1 order by event_key for update)`,
      values: [order, `${type}:${reference}`],
    })
    const recorded = await tx.query({
      text: `select from ${s}fulfillment_effects where (order_id, effect_type, effect_reference) = ($1, $2, $3)`,
      values: [order, type, reference],
    })
    if (recorded.length > 0)
      throw new HookledgerError(
        'HKL_TAKINGS_INVALID',
        `that hook no longer fails, and may have done its work too, so nothing was changed: see "hookledger explain ${order}"`,
      )
    const details = { order, effect: `${type}:${reference}` }
    await recordAction(s, tx, { action: 'events done', target: `event:${key}`, by, details })
    if (mustWait) return []
    const queued = await requeueEvents(db, tx, events, by)
    // A replay resets the attempts, and a worker looks for skipped hooks only if an event has failed or has this mark.
    await tx.query({
      text: `update ${s}inbox_ready set overdue = true where event_key in (
        select event_key from ${s}inbox_ready where event_key = any ($1::bigint[]) order by 1 for update skip locked)`,
      values: [queued],
    })
    return queued
  })
}
