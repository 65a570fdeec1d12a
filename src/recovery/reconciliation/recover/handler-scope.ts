/**
 * Keeps reconciliation from running a handler for an event from a time in which the app lacked that handler.
 *
 * For example, an app adds a handler for `invoice.paid` on Tuesday. The provider still lists Monday's events,
 * and the inbox lacks them. The app's earlier code has served those buyers, so recovering them would serve each twice.
 *
 * What happens to a missing event depends on its handler's *presence* at the time of the event:
 *
 * | Presence    | Meaning                                               | The event is                       |
 * | ----------- | ----------------------------------------------------- | ---------------------------------- |
 * | `present`   | The app had the handler.                              | Queued.                            |
 * | `absent`    | It was removed, perhaps by mistake.                   | Stored as ignored, for a replay.   |
 * | `elsewhere` | It did not exist yet, or its removal was confirmed.   | Not stored: other code served it.  |
 *
 * In the last two cases, a workflow such as billing may still need the event. It is then queued without its
 * handler. An event that is not stored can still be recovered by an operator's run over its time range.
 */
import { phrases } from '../../../base/core/stored-phrases.ts'
import { injectEvents } from '../../../engine/inbox/inject.ts'
import type { Executor } from '../../../base/postgres/executor.ts'
import { withoutHandler } from '../../../engine/workflow/events/event.ts'
import type { MadeEvent } from '../../../engine/workflow/provider-reads/records.ts'
import { isBuiltIn, type Workflow } from '../../../engine/workflow/workflow.ts'
import type { RunDeps } from '../run-deps.ts'
import type { SourceRun } from '../schedule/source-run.ts'
import { handlerTimes, presenceAt } from './handler-times.ts'

export interface HandlerScope {
  /**
   * Only for a provider that lists copies of objects instead of events, such as Mollie: the object's changes
   * from before this time need no recovery, because its handler did not exist yet. Zero means no limit.
   */
  neededFromMs(event: MadeEvent): Promise<number>
  /** Sorts the missing events as in the table above. */
  divide(missing: readonly MadeEvent[]): Promise<Record<'queued' | 'ignored', MadeEvent[]>>
}

/**
 * Creates the scope for one run. If an operator has chosen its time range, every handler counts as present.
 *
 * @param hasFollowUp whether a built-in workflow derives an event of its own from this one
 */
export function handlerScope(
  deps: RunDeps,
  { source, options }: SourceRun,
  hasFollowUp: (event: MadeEvent) => boolean,
): HandlerScope {
  const { registry } = deps
  const { isForHandlers, changesOf } = source.source.records
  const historyOf = handlerTimes(deps, source)
  const listsCopies = Boolean(changesOf)
  const isOperatorsRange = options.how === 'range'

  // A source with `isForHandlers`, such as PayPal, has another list for the built-in workflows. So only the
  // app's own workflows need its events.
  const readsThisList = (workflow: Workflow): boolean => !(isForHandlers && isBuiltIn(workflow))
  const isNeededByWorkflow = (event: MadeEvent): boolean =>
    hasFollowUp(event) ||
    (registry.candidates(source.name, event.eventType)?.workflows ?? []).some(({ workflow }) =>
      readsThisList(workflow),
    )

  // The time of a copy of an object is that of its last change.
  const timeOf = (event: MadeEvent): Date => {
    const changeTimes = changesOf?.(event).map(({ at }) => +at) ?? []
    return new Date(Math.max(+(event.occurredAt ?? new Date()), ...changeTimes))
  }

  return {
    async neededFromMs(event) {
      const isCopyOnlyForHandler = listsCopies && !isNeededByWorkflow(event)
      return isCopyOnlyForHandler ? (await historyOf(event.eventType)).beganMs : 0
    },
    async divide(missing) {
      const queued: MadeEvent[] = []
      const ignored: MadeEvent[] = []
      for (const event of missing) {
        const at = timeOf(event)
        const presence = isOperatorsRange
          ? 'present'
          : presenceAt(await historyOf(event.eventType), at)
        if (presence === 'present') queued.push(event)
        // The worker skips the handler of an event whose id has this suffix.
        else if (isNeededByWorkflow(event))
          queued.push({ ...event, eventId: event.eventId + withoutHandler })
        else if (presence === 'absent') ignored.push(event)
      }
      return { queued, ignored }
    },
  }
}

/**
 * Stores the events as ignored, as a worker without their handler would have. The finding `handler_removed` then
 * asks an operator whether to replay them.
 */
export async function storeAsIgnored(
  s: string,
  tx: Executor,
  sourceId: number,
  events: readonly MadeEvent[],
): Promise<void> {
  const injected = events.map((event) => ({ sourceId, event }))
  const stored = await injectEvents(tx, s, injected, 'reconciliation')
  if (stored.length === 0) return

  // Inserting has queued them. This moves them to the ignored events, and records that decision. $1: their keys.
  await tx.query({
    text: `with taken as (
        delete from ${s}inbox_ready
        where event_key = any ($1::bigint[])
        returning event_key, received_on),
      ignored as (
        insert into ${s}inbox_ignored (event_key, received_on, reason, event_type)
        select event_key, received_on, '${phrases.unhandled} ' || event_type, event_type
        from taken
        join ${s}inbox_events using (event_key)
        returning event_key, reason)
      insert into ${s}ledger_decisions (event_key, kind, final, reason, actor)
      select event_key, 'ignored', false, reason, 'reconciliation'
      from ignored`,
    values: [stored.map(({ eventKey }) => String(eventKey))],
  })
}
