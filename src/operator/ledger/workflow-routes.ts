/** Workflows: what may follow what, which versions ran, how many orders stand where. */
import { z } from 'zod'
import { HookledgerError } from '../../core/errors.ts'
import { countOrders, readWorkflow } from './workflows.ts'
import { cached } from '../shared/cached.ts'
import { configuredWorkflow } from '../shared/configured-workflow.ts'
import { defineRoute, type ApiRoute } from '../shared/route.ts'
import { idText } from '../shared/schemas.ts'
import { workflowAnswer, workflowsAnswer } from './workflow-shapes.ts'

/** All orders are counted for it. */
const presentCounts = cached(30_000, countOrders)

/** The routes. */
export const workflowRoutes: readonly ApiRoute[] = [
  defineRoute({
    method: 'GET',
    path: '/workflows',
    permission: 'read',
    summary: 'List workflows, including removed ones that still have orders.',
    shape: { answer: workflowsAnswer },
    handle: async ({ db, parts }) => {
      const counts = await presentCounts(db)
      const names = new Set([
        ...parts.config.registry.workflows.keys(),
        ...counts.map(({ workflow }) => workflow),
      ])
      return {
        workflows: [...names].sort().map((name) => {
          const workflow = configuredWorkflow(parts, name)
          const orders = counts.filter((each) => each.workflow === name)
          return {
            workflow: name,
            is_configured: workflow !== null,
            in_shadow: workflow?.shadowOf !== undefined,
            orders: String(orders.reduce((sum, each) => sum + BigInt(each.orders), 0n)),
          }
        }),
      }
    },
  }),
  defineRoute({
    method: 'GET',
    path: '/workflows/{name}',
    permission: 'read',
    summary: "Get a workflow's states, order counts, transitions and versions.",
    shape: { params: z.strictObject({ name: idText }), answer: workflowAnswer },
    handle: async ({ db, parts }, { params: { name } }) => {
      const counts = await presentCounts(db)
      const record = await readWorkflow(db, name, configuredWorkflow(parts, name), counts)
      if (record !== null) return record
      throw new HookledgerError(
        'HKL_NOT_FOUND',
        'neither the configuration nor an order knows this workflow: see the list of them',
      )
    },
  }),
]
