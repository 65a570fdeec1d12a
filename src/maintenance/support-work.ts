/** Periodic work for operators: notifications, the customer index and erasures. */
import { describeDatabaseError } from '../postgres/sqlstate.ts'
import { indexCustomers } from './customer-index.ts'
import { continueErasures } from './erasures.ts'
import { notifyChanges, type NotifyContext } from './notifications/notify.ts'

const indexEveryMs = 30_000
const indexBudgetMs = 5000

/** Failures are logged, not thrown: they must not stop fulfillment or retention. */
export class SupportWork {
  #indexDueAt = 0

  /** Returns the number of notifications added to the outbox. `until` is by `performance.now()`. */
  async run(context: NotifyContext, until: number = Infinity): Promise<number> {
    const failed = (loop: string) => (error: unknown) => {
      context.signals.emit('worker.loop.failed', { loop, message: describeDatabaseError(error) })
      return 0
    }
    const queued = await notifyChanges(context).catch(failed('notifications'))
    const now = performance.now()
    if (now >= this.#indexDueAt && now < until) {
      this.#indexDueAt = now + indexEveryMs
      const budgetMs = Math.min(indexBudgetMs, (until - now) / 2)
      await indexCustomers(context.database(), now + budgetMs).catch(failed('customer index'))
      await continueErasures(context.database(), now + budgetMs).catch(failed('erasures'))
    }
    return queued
  }
}
