/** `slow-handler`: how long other events take while one handler in a hundred needs three seconds. */
import { setTimeout as sleep } from 'node:timers/promises'
import { partsOf } from '../src/hookledger.ts'
import { handle } from '../src/index.ts'
import { checkoutEvents } from './checkout-events.ts'
import { expectAll } from './contestants/contestant.ts'
import { fillInbox, migrateInbox } from './contestants/inbox.ts'
import { median, rounded } from './figures.ts'
import type { BenchContext, Report } from './report.ts'
import { createBenchPool, dropSchemas } from './server.ts'

const perSecond = 50
const slowMs = 3000
const budgetMs = 300

/** Delivers at a steady rate, and times each quick event from its delivery to its commit. */
export async function benchSlowHandler({ server, options }: BenchContext): Promise<Report> {
  const schema = `slow_${process.pid}`
  const pool = createBenchPool(server.url, 10)
  const events = checkoutEvents(schema, options.seconds * perSecond)
  const slow = new Set(events.filter((_, index) => index % 100 === 50).map(({ id }) => id))
  const handler = handle('stripe', 'checkout.session.completed', async ({ event, db }) => {
    await db.query('select pg_sleep($1)', [slow.has(event.id) ? slowMs / 1000 : 0])
  })
  const hookledger = await migrateInbox({ pool, schema }, { workflows: [], handlers: [handler] })
  const sentAt = new Map<string, number>()
  const took = new Map<string, number>()
  partsOf(hookledger).signals.on('inbox.event.decided', ({ eventId }) =>
    took.set(eventId, performance.now() - (sentAt.get(eventId) ?? NaN)),
  )
  try {
    await hookledger.start()
    for (const event of events) {
      sentAt.set(event.id, performance.now())
      await Promise.all([fillInbox(hookledger, [event]), sleep(1000 / perSecond)])
    }
    await sleep(slowMs + 1000)
    expectAll(took.size, events.length)
    const quick = [...took].flatMap(([id, ms]) => (slow.has(id) ? [] : ms))
    const longest = Math.max(...quick)
    return {
      bench: 'slow-handler',
      unit: 'ms from delivery to commit',
      conditions: {
        rate: `${perSecond} events/s of one type`,
        slow: `${slow.size} of ${slowMs} ms`,
      },
      results: [{ median: rounded(median(quick)), longest: rounded(longest) }],
      ratios: { budget_vs_longest: rounded(budgetMs / longest) },
      floors: { budget_vs_longest: 1 },
    }
  } finally {
    await hookledger.stop()
    await pool.end()
    await dropSchemas(server.url, [schema])
  }
}
