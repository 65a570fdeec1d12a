/** One order: its story, why it is in its state, and its way through the workflow. */
import { z } from 'zod'
import { HookledgerError } from '../../core/errors.ts'
import { findOrder } from './find-order.ts'
import { orderGraph } from './order-path.ts'
import { readRecord } from './order-record.ts'
import { openThings, refusedChanges, stateReason } from './order-why.ts'
import { timelineOf } from './timeline.ts'
import { configuredWorkflow } from '../shared/configured-workflow.ts'
import { defineRoute, type ApiRoute } from '../shared/route.ts'
import { idText } from '../shared/schemas.ts'
import { sequencedOf } from '../shared/sequenced.ts'
import { orderAnswer, orderGraphAnswer } from './order-shapes.ts'
import { toldOperation } from '../outbox/told-operation.ts'
import { toWire } from '../shared/wire.ts'

const params = z.strictObject({ order_id: idText })

/** The routes. */
export const orderRoutes: readonly ApiRoute[] = [
  defineRoute({
    method: 'GET',
    path: '/orders/{order_id}',
    permission: 'read',
    summary: 'Get an order with its timeline and ledger rows.',
    shape: { params, answer: orderAnswer },
    handle: async ({ db, parts }, { params: { order_id: id } }) => {
      const found = await findOrder(db, id)
      if (found === null) throw unknownOrder()
      const record = await readRecord(db, id, found.event_keys, [], sequencedOf(parts))
      const { operations, ...rest } = record
      return toWire({
        order_id: id,
        why: stateReason(record),
        refused: refusedChanges(record),
        open: openThings(record),
        timeline: timelineOf(record),
        ...rest,
        operations: operations.map(toldOperation),
      })
    },
  }),
  defineRoute({
    method: 'GET',
    path: '/orders/{order_id}/graph',
    permission: 'read',
    summary: "Get an order's path through its workflow's states.",
    shape: { params, answer: orderGraphAnswer },
    handle: async ({ db, parts }, { params: { order_id: id } }) => {
      const graph = await orderGraph(db, id, (name) => configuredWorkflow(parts, name))
      if (graph === null) throw unknownOrder()
      return graph
    },
  }),
]

function unknownOrder(): HookledgerError {
  return new HookledgerError(
    'HKL_NOT_FOUND',
    'no order has this id, and no event named it: search for its payment or customer',
  )
}
