/** The parts of `hot-subject` that measure what a long history costs: erasure, and a year with retention. */
import { randomUUID } from 'node:crypto'
import { stepRows } from '../../src/billing/jobs/roll-up.ts'
import { creditChecks } from '../../src/billing/schema/audit.ts'
import { median, rounded } from '../figures.ts'
import type { Site } from '../renewal-day/site.ts'
import { openOn, opening } from './calls.ts'
import { addSpends, addSubjects, createSchema } from './data.ts'

/** The median time to erase a subject with 200 entries, beside `others` entries of another. */
export async function erasureMs({ pool, schema }: Site, others: number): Promise<number> {
  const subjects = ['leaver:1', 'leaver:2', 'leaver:3']
  await createSchema(pool, schema)
  await addSubjects(pool, schema, ['other', ...subjects])
  await addSpends(pool, schema, 'other', [others, 'tokens'])
  for (const subject of subjects) await addSpends(pool, schema, subject, [200, 'tokens'])
  await pool.query(`insert into ${schema}.orders (order_id, workflow, source_id, state, subject)
    select subject, 'sale', 1, 'paid', subject from ${schema}.wallets`)
  await pool.query('vacuum (analyze)')
  const hookledger = openOn(pool, schema)
  const times: number[] = []
  for (const subject of subjects) {
    const startedAt = performance.now()
    const { status } = await hookledger.erase({ subject, reason: 'benchmark', actor: 'bench' })
    if (status !== 'done') throw new Error(`${subject} was not erased`)
    times.push(performance.now() - startedAt)
  }
  return median(times)
}

/** Plays a year of `daily` spends and as many settled holds, with a retention of 35 days. `rebuilds` follows the guide's advice. */
export async function playYear(
  site: Site,
  daily: number,
  rebuilds: boolean,
): Promise<Record<string, number>> {
  const { pool, schema: s } = site
  await createSchema(pool, s)
  await addSubjects(pool, s, ['team'])
  const { billing } = openOn(pool, s)
  const figures: Record<string, number> = {}
  let longestStepMs = 0
  for (let day = 1; day <= 365; day++) {
    const job = (): Parameters<typeof billing.spend>[0] => ({
      subject: 'team',
      credit: 'tokens',
      amount: 1,
      key: randomUUID(),
    })
    const held = Array.from({ length: daily }, job)
    await Promise.all(held.flatMap((each) => [billing.reserve(each), billing.spend(job())]))
    await Promise.all(held.map((each) => billing.settle(each)))
    await pool.query(`select ${s}.advance_billing_clock(86400000)`)
    for (let handled = 1; handled > 0;) {
      const startedAt = performance.now()
      handled = await site.number(`@roll_up_credits(35, ${stepRows})`)
      longestStepMs = Math.max(longestStepMs, performance.now() - startedAt)
    }
    // Autovacuum would do this during a real day.
    await pool.query(`vacuum ${s}.credit_entries, ${s}.credit_holds`)
    if (rebuilds && day % 90 === 0)
      await pool.query(`reindex table concurrently ${s}.credit_entries`)
    if ([35, 90, 180, 360].includes(day))
      figures[`day_${day}_kb`] = await site.number(
        `(pg_total_relation_size('@credit_entries') + pg_total_relation_size('@credit_holds')) / 1024`,
      )
  }
  await site.reach(`balance from @credit_balances`, opening - 365 * 2 * daily)
  for (const { sql } of creditChecks) await site.reach(`count(*) from (${sql(`${s}.`, s)}) v`, 0)
  return { ...figures, longest_step_ms: rounded(longestStepMs) }
}
