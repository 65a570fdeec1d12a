/**
 * An event gets its priority when it is stored. If an earlier release or configuration did not find its type urgent, a
 * newer event of its `oneAtATime` key or workflow would overtake it. So each process raises such events once, before
 * its first claim by priority.
 */
import { priority } from '../../../base/core/priority.ts'
import { describeDatabaseError } from '../../../base/postgres/sqlstate.ts'
import type { Registry } from '../../workflow/define/registry.ts'
import { orderedUrgentTypes } from '../../workflow/define/urgent-types.ts'
import type { WorkContext } from '../batch.ts'

const raised = new WeakMap<Registry, Promise<void>>()

/** Sends no statement unless an urgent type must keep its order. Never rejects. */
export function raiseStoredEvents(ctx: WorkContext): Promise<void> {
  const raising = raised.get(ctx.registry) ?? raise(ctx)
  raised.set(ctx.registry, raising)
  return raising
}

async function raise({ db, registry, signals }: WorkContext): Promise<void> {
  const types = orderedUrgentTypes(registry)
  if (types.length === 0) return
  const text = `update ${db.schema}inbox_ready set priority = ${priority.access} where event_key = any (array(
    select event_key from ${db.schema}inbox_ready r
    where coalesce(priority, ${priority.change}) = ${priority.change}
      and (select e.event_type from ${db.schema}inbox_events e where e.event_key = r.event_key) = any ($1::text[])
    for update skip locked))`
  // This only affects scheduling, so a failure must not stop the claims.
  await db.query({ text, values: [types] }).catch((error: unknown) => {
    signals.emit('worker.loop.failed', {
      loop: 'priorities',
      message: describeDatabaseError(error),
    })
  })
}
