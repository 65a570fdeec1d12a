/** Destinations: their status, pause and resume; and resending an operation. */
import { z } from 'zod'
import { resendOperation, setPaused } from './controls.ts'
import { destinationStatus } from './destinations.ts'
import { defineRoute, type ApiRoute } from '../shared/route.ts'
import { idText, reasonText } from '../shared/schemas.ts'
import { destinationView } from '../status/overview-shapes.ts'
import { by, requireOperation } from '../events/routes.ts'

const result = z.strictObject({ destination: z.string(), outcome: z.enum(['done', 'unchanged']) })

/** The routes. */
export const outboxControlRoutes: readonly ApiRoute[] = [
  defineRoute({
    method: 'GET',
    path: '/destinations',
    permission: 'read',
    summary: 'List destinations with their queue and status.',
    shape: { answer: z.strictObject({ items: z.array(destinationView) }) },
    handle: async ({ db }) => ({ items: await destinationStatus(db) }),
  }),
  ...[true, false].map((paused) =>
    defineRoute({
      method: 'POST',
      path: `/destinations/{destination}/${paused ? 'pause' : 'resume'}`,
      permission: 'operate',
      summary: paused
        ? 'Stop sending to a destination; operations stay queued.'
        : 'Resume sending to a destination.',
      shape: {
        params: z.strictObject({ destination: idText }),
        body: z.strictObject({ reason: reasonText }),
        answer: result.extend({ paused: z.boolean() }),
      },
      handle: (context, { params, body }) =>
        setPaused(context.db, context.parts.config.destinations, {
          ...params,
          paused,
          ...by(context, body),
        }),
    }),
  ),
  defineRoute({
    method: 'POST',
    path: '/operations/{operation_id}/resend',
    permission: 'operate',
    summary:
      'Send a sent operation again as a new one. Pass a new UUID as `id` to make the request idempotent.',
    shape: {
      params: z.strictObject({ operation_id: z.uuid() }),
      body: z.strictObject({ id: z.uuid().optional(), reason: reasonText }),
      answer: result.extend({ operation_id: z.string() }),
    },
    handle: async (context, { params, body }) => {
      const original = await requireOperation(context.db, params.operation_id)
      return resendOperation(context.db, context.parts.config.destinations, original, {
        id: body.id,
        ...by(context, body),
      })
    },
  }),
]
