/** One operation: what it promises, what was tried, what happens next, what it caused. */
import { z } from 'zod'
import { HookledgerError } from '../../core/errors.ts'
import { causedBy } from '../outbox/consequences.ts'
import { readRecord } from './order-record.ts'
import { timelineOf } from './timeline.ts'
import { defineRoute, type ApiRoute } from '../shared/route.ts'
import { sequencedOf } from '../shared/sequenced.ts'
import { operationAnswer } from './detail-shapes.ts'
import { toldOperation } from '../outbox/told-operation.ts'
import { toWire } from '../shared/wire.ts'

/** The routes. */
export const operationRoutes: readonly ApiRoute[] = [
  defineRoute({
    method: 'GET',
    path: '/operations/{operation_id}',
    permission: 'read',
    summary: 'Get an operation, without its request and responses.',
    shape: { params: z.strictObject({ operation_id: z.uuid() }), answer: operationAnswer },
    handle: async ({ db, parts }, { params: { operation_id: id } }) => {
      const record = await readRecord(db, null, [], [id], sequencedOf(parts))
      const operation = record.operations.find((each) => each.operation_id === id.toLowerCase())
      if (operation === undefined)
        throw new HookledgerError(
          'HKL_OUTBOX_OPERATION_UNKNOWN',
          'there is no operation with this id: check the list',
        )
      return toWire({
        operation: toldOperation(operation),
        caused: await causedBy(db, operation),
        findings: record.findings,
        timeline: timelineOf(record),
      })
    },
  }),
]
