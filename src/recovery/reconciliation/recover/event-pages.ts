/**
 * Recovers lost webhooks from a provider's list of events, such as Stripe's. A reconciliation run calls it for each
 * page of that list. It finds the events that the inbox lacks, and inserts them with the finding `event_missing`.
 *
 * For example, Stripe lists `evt_1` and `evt_2`, and the inbox has only the first. So `evt_2` is inserted, under
 * Stripe's own id. If its webhook still arrives later, that is a duplicate.
 */
import type { SourceRun } from '../schedule/source-run.ts'
import { knownEvents } from '../../../engine/inbox/inject.ts'
import { withoutHandler } from '../../../engine/workflow/events/event.ts'
import type { MadeEvent, ProviderRecord } from '../../../engine/workflow/provider-reads/records.ts'
import type { PreparePage, RecordList } from '../scan/page.ts'
import { type RecoveryFilter, eventMissing, type RecoveredEvents } from './recovered-events.ts'
import { handlerScope, storeAsIgnored } from './handler-scope.ts'
import { lostChanges, type OwnEvent } from './lost-changes.ts'
import { ownSince } from './own-records.ts'
import { requireStorable } from './storable-event.ts'
import type { RunDeps } from '../run-deps.ts'

/** Where a page's missing events go, and what billing and `orders` have to say about them. */
export interface PageTarget {
  readonly recovered: RecoveredEvents
  /** Drops the events that must not be recovered, such as a sale that the app served before it used billing. */
  readonly storable: RecoveryFilter
  /** Returns the events for which no webhook was due. They are stored without a finding. */
  notLost(missing: readonly MadeEvent[]): Promise<readonly MadeEvent[]>
}

/** Returns the function that the scan calls with each page. */
export function eventPages(
  deps: RunDeps,
  run: SourceRun,
  list: RecordList,
  target: PageTarget,
): PreparePage {
  const { db, registry, settings } = deps
  const { source, client } = run
  // The adapter through which this provider is read.
  const { records: api } = source.source

  // Whether the app has a handler or a workflow for this type of event.
  const isHandled = ({ eventType }: MadeEvent): boolean =>
    registry.candidates(source.name, eventType) !== null

  // Whether a built-in workflow derives an event of its own from this one, as `orders` does from a paid checkout.
  const hasFollowUp = (event: MadeEvent): boolean =>
    registry.followUps?.types.has(event.eventType) === true &&
    registry.followUps.of({ name: source.name, account: list.account }, event) !== undefined

  const isWanted = (event: MadeEvent): boolean =>
    settings.events === 'all' || isHandled(event) || hasFollowUp(event)

  // A listed event can be in an older API version than handlers expect, so the adapter converts it.
  const convert = (event: MadeEvent): Promise<MadeEvent> | MadeEvent =>
    api.upgradeEvent !== undefined && isHandled(event)
      ? api.upgradeEvent(event, (kind, id) => client.fetch({ kind, id, account: list.account }))
      : event
  const convertAll = async (events: readonly MadeEvent[]): Promise<MadeEvent[]> => {
    const upgraded: MadeEvent[] = []
    for (const event of events) upgraded.push(await convert(event))
    return upgraded
  }

  const scope = handlerScope(deps, run, hasFollowUp)
  const webhooksSince = ownSince(db, list.sourceId)

  // Several apps can share the provider's account, each with its own webhook URL. This returns this app's events.
  const ownEventsOf = async (records: readonly ProviderRecord[]): Promise<OwnEvent[]> => {
    const events: OwnEvent[] = []
    for (const record of records) {
      const firstWebhookMs = await webhooksSince(record)
      const isForAnotherApp = firstWebhookMs === Infinity
      if (isForAnotherApp) continue
      // The app is responsible for an event's changes from when it had both the URL and the handler.
      for (const event of api.eventsOf(record))
        events.push({
          ...event,
          fromMs: Math.max(firstWebhookMs, await scope.neededFromMs(event)),
        })
    }
    return events
  }

  return async (records) => {
    // 1. Find the listed events that this app wants, and that the inbox lacks.
    const listed = (await ownEventsOf(records)).filter(isWanted)
    listed.forEach(requireStorable)
    const known = await knownEvents(db, db.schema, list.sourceId, listed)
    const missing = listed.filter(({ eventId }) => !known.has(eventId))

    // 2. A provider such as Mollie lists copies of objects instead of events. Keep only those for which a webhook
    //    was due. For other providers, this keeps everything.
    const undelivered = await lostChanges({ db, ownEventsOf }, run, list, missing)

    // 3. Set aside the events from a time in which the app lacked their handler. They must not run it.
    const { queued, ignored } = await scope.divide(undelivered)
    const [toQueue, toIgnore] = [await convertAll(queued), await convertAll(ignored)]

    // 4. Decide which events get a finding. Step 3 marks an event that it queues only for a workflow.
    const notLost = new Set(await target.notLost(toQueue))
    const isOnlyForWorkflow = ({ eventId }: MadeEvent): boolean => eventId.endsWith(withoutHandler)
    const getsFinding = (event: MadeEvent): boolean =>
      isHandled(event) && !notLost.has(event) && !isOnlyForWorkflow(event)

    // 5. Prepare the write, which the scan runs in the transaction that records its progress.
    const page = target.recovered.page(list, {
      events: await target.storable(list, toQueue, listed),
      findingFor: (event) => (getsFinding(event) ? eventMissing(source, list, event) : null),
      count: (injected) => ({
        records: records.length,
        injected,
        known: Math.max(0, records.length - injected),
      }),
    })
    return {
      ...page,
      write: (tx) =>
        page.write(tx).then(() => storeAsIgnored(db.schema, tx, list.sourceId, toIgnore)),
    }
  }
}
