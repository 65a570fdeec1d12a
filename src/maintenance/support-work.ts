/** Periodic work for operators: the customer index and erasures. */
import type { Signals } from '../core/signals.ts'
import type { Database } from '../postgres/executor.ts'
import { describeDatabaseError } from '../postgres/sqlstate.ts'
import type { Job } from '../runtime/jobs.ts'
import { indexCustomers } from './customer-index.ts'
import { continueErasures } from './erasures.ts'

const indexEveryMs = 30_000
const indexBudgetMs = 5000

/** Failures are logged, not thrown: they must not stop fulfillment or retention. */
export class SupportWork {
  #indexDueAt = 0

  job(db: Database, signals: Signals): Job {
    const failed = (loop: string) => (error: unknown) =>
      signals.emit('worker.loop.failed', { loop, message: describeDatabaseError(error) })
    return {
      name: 'customer index',
      phase: 'periodic',
      condition: `${db.schema}has_support_work()`,
      turn: async (until) => {
        const now = performance.now()
        if (now < this.#indexDueAt) return false
        this.#indexDueAt = now + indexEveryMs
        const budgetMs = Math.min(indexBudgetMs, (until - now) / 2)
        await indexCustomers(db, now + budgetMs).catch(failed('customer index'))
        await continueErasures(db, now + budgetMs).catch(failed('erasures'))
        return false
      },
    }
  }
}
