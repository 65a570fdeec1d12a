/** One event: what arrived and how often, what was decided, what it made, what it waits for. */
import { z } from 'zod'
import { eventRecord, verdictOf } from './event-record.ts'
import { timelineOf } from './timeline.ts'
import { requireEvent, unknownEvent } from '../events/event-named.ts'
import { defineRoute, type ApiRoute } from '../shared/route.ts'
import { idText } from '../shared/schemas.ts'
import { sequencedOf } from '../shared/sequenced.ts'
import { eventAnswer } from './detail-shapes.ts'
import { toldOperation } from '../outbox/told-operation.ts'
import { toWire } from '../shared/wire.ts'

/** The routes. */
export const eventRoutes: readonly ApiRoute[] = [
  defineRoute({
    method: 'GET',
    path: '/events/{source}/{event_id}',
    permission: 'read',
    summary: 'Get an event, without its body.',
    shape: {
      params: z.strictObject({ source: idText, event_id: idText }),
      answer: eventAnswer,
    },
    handle: async ({ db, parts }, { params }) => {
      const { event_key: key } = await requireEvent(db, params)
      const found = await eventRecord(db, key, sequencedOf(parts))
      if (found === null) throw unknownEvent()
      const { record, operations, ...rest } = found
      const { decisions, findings, looks, answers } = record
      return toWire({
        ...rest,
        verdict: verdictOf(found),
        decisions,
        findings,
        looks,
        answers,
        operations: operations.map(toldOperation),
        timeline: timelineOf(record),
      })
    },
  }),
]
