/** A link to the page of an order, event, operation, finding, subject or workflow. */
import { z } from 'zod'
import { text, type View } from './columns.ts'

/** An event's id is `source/event_id`, because two providers may use the same id. */
export const reference = z.strictObject({
  kind: z.enum(['order', 'event', 'operation', 'finding', 'subject', 'workflow']),
  id: text,
})
export type Reference = View<typeof reference>

export function eventReference(event: {
  readonly source: string
  readonly event_id: string
}): Reference {
  return { kind: 'event', id: `${event.source}/${event.event_id}` }
}

/** The columns that name a row's event. They are null if it has none. */
export type EventRow = Record<'source' | 'event_id', string | null>

export function withEvent({ source, event_id }: EventRow): { event: Reference | null } {
  return {
    event: source === null || event_id === null ? null : eventReference({ source, event_id }),
  }
}
