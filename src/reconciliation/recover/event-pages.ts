/**
 * Recovers from the provider's list of events. Each is inserted under its own id, so a webhook that
 * arrives later is a duplicate.
 */
import type { SourceRun } from '../schedule/source-run.ts'
import { knownEvents } from '../../inbox/inject.ts'
import type { MadeEvent } from '../../workflow/records.ts'
import type { PreparePage, RecordList } from '../scan/page.ts'
import { type RecoveryFilter, eventMissing, type RecoveredEvents } from './recovered-events.ts'
import { lostChanges } from './lost-changes.ts'
import { ownRecords } from './own-records.ts'
import { requireStorable } from './storable-event.ts'
import type { RunDeps } from '../run-deps.ts'

export interface PageTarget {
  readonly recovered: RecoveredEvents
  readonly storable: RecoveryFilter
  notLost(missing: readonly MadeEvent[]): Promise<readonly MadeEvent[]>
}

export function eventPages(
  { db, registry, settings }: RunDeps,
  run: SourceRun,
  list: RecordList,
  target: PageTarget,
): PreparePage {
  const { source, client } = run
  const { records: api } = source.source
  const isHandled = ({ eventType }: MadeEvent): boolean =>
    registry.candidates(source.name, eventType) !== null
  const isFollowed = (event: MadeEvent): boolean =>
    registry.followUps?.types.has(event.eventType) === true &&
    registry.followUps.of({ name: source.name, account: list.account }, event) !== undefined
  const upgrade = (event: MadeEvent): Promise<MadeEvent> | MadeEvent =>
    api.upgradeEvent !== undefined && isHandled(event)
      ? api.upgradeEvent(event, (kind, id) => client.fetch({ kind, id, account: list.account }))
      : event
  const own = ownRecords(db, list.sourceId)
  return async (records) => {
    const listed = (await own(records))
      .flatMap((record) => api.eventsOf(record))
      .filter((event) => settings.events === 'all' || isHandled(event) || isFollowed(event))
    listed.forEach(requireStorable)
    const ids = listed.map(({ eventId }) => eventId)
    const known = await knownEvents(db, db.schema, list.sourceId, ids)
    const absent: MadeEvent[] = []
    const unknown = listed.filter(({ eventId }) => !known.has(eventId))
    for (const event of await lostChanges({ db, own }, run, list, unknown))
      absent.push(await upgrade(event))
    const notLost = new Set(await target.notLost(absent))
    const isLost = (event: MadeEvent): boolean => isHandled(event) && !notLost.has(event)
    return target.recovered.page(list, {
      events: await target.storable(list, absent, listed),
      findingFor: (event) => (isLost(event) ? eventMissing(source, list, event) : null),
      count: (injected) => ({
        records: records.length,
        injected,
        known: Math.max(0, records.length - injected),
      }),
    })
  }
}
