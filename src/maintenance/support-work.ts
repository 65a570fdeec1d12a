/** Periodic work for operators: the customer index and erasures. */
import type { Database } from '../postgres/executor.ts'
import type { Job } from '../runtime/jobs.ts'
import { indexCustomers, keepBuyers } from './customer-index.ts'
import { continueErasures } from './erasures.ts'

const indexEveryMs = 30_000
const indexBudgetMs = 5000
/** When each instance next updates the index. A job cannot keep this, because each invocation creates new jobs. */
const dueAt = new WeakMap<object, number>()

/** A failure of the index does not stop the erasures. */
export function supportJob(db: Database, instance: object, keepsBuyers: boolean): Job {
  return {
    name: 'customer index',
    phase: 'periodic',
    condition: `${db.schema}has_support_work()`,
    turn: async (until) => {
      const now = performance.now()
      if (now < (dueAt.get(instance) ?? 0)) return false
      dueAt.set(instance, now + indexEveryMs)
      const budgetMs = Math.min(indexBudgetMs, (until - now) / 2)
      await indexCustomers(db, now + budgetMs).finally(() => continueErasures(db, now + budgetMs))
      if (keepsBuyers) await keepBuyers(db, now + budgetMs)
      return false
    },
  }
}
