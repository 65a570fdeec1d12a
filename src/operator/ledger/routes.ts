/** The ledger's lists and exports, and the workflows. */
import { z } from 'zod'
import { entitlementFilters } from '../customers/entitlements.ts'
import { requireSubject } from '../customers/find-customer.ts'
import { purchaseRoute } from '../orders/purchases.ts'
import { cached } from '../shared/cached.ts'
import { digits, flag, text } from '../shared/columns.ts'
import { configuredWorkflow } from '../shared/config.ts'
import { csvDownload } from '../shared/csv.ts'
import { flagFilter, idText, period, textFilter, timeFilter } from '../shared/inputs.ts'
import { readRoute, type ApiRoute } from '../shared/route.ts'
import { isEstimated } from '../shared/sampled.ts'
import { actList } from './acts.ts'
import { exportCsv, exportNames, type ExportName } from './export.ts'
import { figuresRoute } from './figures.ts'
import { decisionList, effectList, orderList, paymentFilters, paymentList } from './lists.ts'
import { salesRoutes } from './sales.ts'
import { countOrders, readWorkflow, workflowView } from './workflows.ts'
import { invalidInput, notFound } from '../shared/errors.ts'

const presentCounts = cached(30_000, countOrders)

const workflowsAnswer = z.strictObject({
  workflows: z.array(
    z.strictObject({
      workflow: text,
      is_configured: flag,
      in_shadow: flag,
      orders: digits,
    }),
  ),
  estimated: flag,
})

const exportFilters: Partial<Record<ExportName, z.ZodRawShape>> = {
  payments: { ...paymentFilters, paid_from: timeFilter, paid_to: timeFilter, recorded: flagFilter },
  refunds: {
    refunded_from: timeFilter,
    refunded_to: timeFilter,
    reversed: flagFilter,
    recorded: flagFilter,
  },
  entitlements: entitlementFilters,
}

export const ledgerRoutes: readonly ApiRoute[] = [
  ...orderList,
  purchaseRoute,
  ...decisionList,
  ...effectList,
  ...paymentList,
  ...actList,
  ...salesRoutes,
  figuresRoute,
  ...exportNames.map((name) =>
    readRoute({
      path: `/export/${name}.csv`,
      summary: `Stream all ${name} as CSV, with the customer.`,
      answers: 'text/csv',
      shape: {
        query: z.strictObject({
          ...exportFilters[name],
          ...period,
          customer: textFilter,
        }),
        answer: text,
      },
      handle: async ({ db, identity }, { query }) => {
        if (query.from && query.to && new Date(query.from) >= new Date(query.to))
          throw invalidInput('"from" must be before "to"')
        const customer = query.customer && (await requireSubject(db, query.customer))
        return csvDownload(name, (write) =>
          exportCsv(db, name, { ...query, customer }, write, identity),
        )
      },
    }),
  ),
  readRoute({
    path: '/workflows',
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
        estimated: await isEstimated(db, 'orders'),
      }
    },
  }),
  readRoute({
    path: '/workflows/{name}',
    summary: "Get a workflow's states, order counts, transitions and versions.",
    shape: { params: z.strictObject({ name: idText }), answer: workflowView },
    handle: async ({ db, parts }, { params: { name } }) => {
      const counts = await presentCounts(db)
      const record = await readWorkflow(db, name, configuredWorkflow(parts, name), counts)
      if (record !== null) return record
      throw notFound(
        'neither the configuration nor an order knows this workflow: see the list of them',
      )
    },
  }),
]
