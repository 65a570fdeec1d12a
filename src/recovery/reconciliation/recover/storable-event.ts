/** Checks that a recovered event fits the inbox's columns, as a webhook must. A custom source can return anything. */
import { keepableName } from '../../../providers/shared/source/event-naming.ts'
import { RecordsError, type MadeEvent } from '../../../engine/workflow/provider-reads/records.ts'

/** @throws RecordsError `garbage` for an id or a type that cannot be stored */
export function requireStorable({ eventId, eventType, apiVersion }: MadeEvent): void {
  const names = apiVersion === null ? [eventId, eventType] : [eventId, eventType, apiVersion]
  if (names.every((name) => keepableName(name) !== undefined)) return
  throw new RecordsError(
    'garbage',
    'a record names an event whose id, type or version is empty, longer than 255 bytes or not a string: check the result of eventsOf',
  )
}
