/** Operations and destinations: the list, retry, resolve, discard, resend, pause and resume. */
import { z } from 'zod'
import { HookledgerError } from '../../base/core/errors.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { count, flag, text } from '../shared/columns.ts'
import {
  confirmText,
  idText,
  operationParams,
  reasonBody,
  reasonText,
  requireConfirmed,
} from '../shared/inputs.ts'
import { actionRoute, readRoute, type ApiContext, type ApiRoute } from '../shared/route.ts'
import { actAnswer, actsOver, resendOperation, setPaused } from './controls.ts'
import { destinationStatus, destinationView } from './destinations.ts'
import { operationList } from './list.ts'
import type { OperationView } from './views.ts'

const result = z.strictObject({ destination: text, outcome: z.enum(['done', 'unchanged']) })

const operationAct = z.strictObject({
  operation_id: text,
  destination: text,
  order_id: text.nullable(),
  /** `unchanged` means that the retry was already queued, and nothing was recorded. */
  outcome: z.enum(['done', 'unchanged']),
  from: text,
  to: text,
  key_generation: count,
  attempts: count,
})

type OperationState = Pick<OperationView, 'operation_id' | 'destination' | 'order_id'>

/** @throws HookledgerError HKL_OUTBOX_OPERATION_UNKNOWN */
async function requireOperation(db: Database, id: string): Promise<OperationState> {
  const [row] = await db.query<OperationState>({
    text: `select operation_id::text as operation_id, destination, order_id
      from ${db.schema}outbox_operations where operation_id = $1::uuid`,
    values: [id],
  })
  if (row !== undefined) return row
  throw new HookledgerError('HKL_OUTBOX_OPERATION_UNKNOWN', 'there is no operation with this id')
}

async function confirmedActs({ db, parts }: ApiContext, id: string, typed: string) {
  const operation = await requireOperation(db, id)
  requireConfirmed(typed, operation.order_id ?? operation.destination)
  return actsOver(parts, db)
}

export const outboxRoutes: readonly ApiRoute[] = [
  ...operationList,
  actionRoute({
    path: '/operations/{operation_id}/retry',
    summary: 'Retry a dead or uncertain operation.',
    shape: { params: operationParams, body: reasonBody, answer: operationAct },
    handle: async ({ db, parts }, { params: { operation_id: id }, by }) => {
      const acts = await actsOver(parts, db)
      return actAnswer(await acts.retry(id, by, { skipRepeat: true, overrules: true }))
    },
  }),
  actionRoute({
    path: '/operations/{operation_id}/resolve',
    summary:
      'Record whether an operation was done. `confirm` is its order, or its destination if it has none.',
    shape: {
      params: operationParams,
      body: z.strictObject({
        as: z.enum(['sent', 'not_done']),
        reason: reasonText,
        confirm: confirmText,
      }),
      answer: operationAct,
    },
    handle: async (context, { params: { operation_id: id }, body, by }) => {
      const acts = await confirmedActs(context, id, body.confirm)
      return actAnswer(await acts.resolve(id, { as: body.as }, by))
    },
  }),
  actionRoute({
    path: '/operations/{operation_id}/discard',
    summary: 'Discard an operation. `confirm` is its order, or its destination if it has none.',
    shape: {
      params: operationParams,
      body: z.strictObject({ reason: reasonText, confirm: confirmText }),
      answer: operationAct,
    },
    handle: async (context, { params: { operation_id: id }, body, by }) => {
      const acts = await confirmedActs(context, id, body.confirm)
      return actAnswer(await acts.discard(id, by))
    },
  }),
  readRoute({
    path: '/destinations',
    summary: 'List destinations with their queue and status.',
    shape: { answer: z.strictObject({ items: z.array(destinationView) }) },
    handle: async ({ db }) => ({ items: await destinationStatus(db) }),
  }),
  ...[true, false].map((paused) =>
    actionRoute({
      path: `/destinations/{destination}/${paused ? 'pause' : 'resume'}`,
      summary: paused
        ? 'Stop sending to a destination; operations stay queued.'
        : 'Resume sending to a destination.',
      shape: {
        params: z.strictObject({ destination: idText }),
        body: reasonBody,
        answer: result.extend({ paused: flag }),
      },
      handle: ({ db, parts }, { params, by }) =>
        setPaused(db, parts.config.destinations, { ...params, paused, ...by }),
    }),
  ),
  actionRoute({
    path: '/operations/{operation_id}/resend',
    summary:
      'Send a sent operation again as a new one. Pass a new UUID as `id` to make the request idempotent.',
    shape: {
      params: operationParams,
      body: z.strictObject({ id: z.uuid().optional(), reason: reasonText }),
      answer: result.extend({ operation_id: text }),
    },
    handle: async ({ db, parts }, { params, body, by }) => {
      const original = await requireOperation(db, params.operation_id)
      return resendOperation(db, parts.config.destinations, original, { id: body.id, ...by })
    },
  }),
]
