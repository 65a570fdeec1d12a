/** Every route of the operator API: the one table that the server, the OpenAPI document and the tests read. */
import type { ApiRoute } from '../operator/shared/route.ts'
import { actRoutes } from '../operator/events/routes.ts'
import { bulkRoutes } from '../operator/bulk/routes.ts'
import { grantRoutes } from '../operator/customers/grants.ts'
import { redecideRoutes } from '../operator/events/redecide.ts'
import { eraseRoutes } from '../operator/customers/erase.ts'
import { listRoutes } from './lists.ts'
import { eventRoutes } from '../operator/explain/event-route.ts'
import { findingRoutes } from '../operator/explain/finding-route.ts'
import { operationRoutes } from '../operator/explain/operation-route.ts'
import { orderRoutes } from '../operator/explain/routes.ts'
import { overviewRoutes } from '../operator/status/routes.ts'
import { promiseRoutes } from '../operator/audit/routes.ts'
import { repairRoutes } from '../operator/findings/routes.ts'
import { revealRoutes } from '../operator/events/reveal.ts'
import { sessionRoutes } from './session.ts'
import { subjectRoutes } from '../operator/customers/subject-route.ts'
import { workflowRoutes } from '../operator/ledger/workflow-routes.ts'
import { customerRoutes } from '../operator/customers/routes.ts'
import { outboxControlRoutes } from '../operator/outbox/routes.ts'

/** The routes of an API that is mounted below a prefix. */
export function routesBelow(prefix: string): readonly ApiRoute[] {
  const all: readonly ApiRoute[] = [
    ...sessionRoutes(() => all, prefix),
    ...overviewRoutes,
    ...orderRoutes,
    ...subjectRoutes,
    ...customerRoutes,
    ...outboxControlRoutes,
    ...workflowRoutes,
    ...promiseRoutes,
    ...operationRoutes,
    ...findingRoutes,
    ...eventRoutes,
    ...listRoutes,
    ...actRoutes,
    ...grantRoutes,
    ...repairRoutes,
    ...redecideRoutes,
    ...bulkRoutes,
    ...revealRoutes,
    ...eraseRoutes,
  ]
  return all
}

/** The routes, mounted at the root. */
export const apiRoutes: readonly ApiRoute[] = routesBelow('')
