// @module-tag crash
/** Kills the process that gives the rest, or takes that back, between its steps. Nobody repeats the answer. */
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { answerSales } from '../../../src/monitoring/manual-deliveries/answers.ts'
import { products, secret, useStore } from '../../billing/store.ts'
import { startScript } from '../../support/failpoint-process.ts'

const open = useStore()
const by = { reason: 'served', actor: 'ada' }
const rest = { rest: true, given: { tokens: 200 } }
const stores = '(insert into|delete from) \\S*hand_deliveries'

it.each([
  [[], rest, 'insert into \\S*operator_acts', 700, 1],
  [[], rest, 'pg_locks', 500, 0],
  [[], rest, 'take_back_advance', 500, 0],
  [[{ myself: true }], rest, 'pg_locks', 500, 0],
  [[{ myself: true }], rest, 'set event_key = excluded', 500, 0],
  [[{ myself: true }], rest, 'take_back_advance', 500, 0],
  [[rest], { undo: true }, 'pg_locks', 700, 1],
  [[rest], { undo: true }, 'unspend_credits', 700, 1],
  [[rest], { undo: true }, 'hook_runs', 700, 1],
])('after %j, %j is killed at %s', async (earlier, choices, step, tokens, runs) => {
  const deploying = (paid) => ({
    billing: { afterCommit: {}, inTransaction: { paid } },
    limits: { maxAttempts: 1 },
  })
  const store = await open(deploying(() => Promise.reject(new TypeError('a bad deploy'))))
  await store.bench.rows(
    'create table if not exists public.hook_runs (at timestamptz); delete from public.hook_runs',
  )
  const { id } = store.buy('pack')
  await store.deliver()
  await store.billing.grantCredits({
    subject: 'ada',
    credit: 'tokens',
    amount: 200,
    key: 'ticket',
    ...by,
  })
  for (const each of earlier) await answerSales(store.parts, [id], each, by)

  const source = { signingSecrets: [secret], apiKey: 'sk_test_store', apiBase: store.url }
  const input = {
    url: store.bench.database.url,
    source,
    products,
    id,
    choices,
    fatal: [stores, step],
  }
  const victim = await startScript(join(import.meta.dirname, 'billing-answer.ts'), input, '')
  onTestFinished(() => victim.end())
  expect((await victim.exited).signal).toBe('SIGKILL')

  await store.deploy(deploying(({ db }) => db.query('insert into public.hook_runs default values')))
  await expect
    .poll(async () => {
      await store.reconcile()
      return [
        await store.holdings(),
        (await store.bench.rows('select from public.hook_runs')).length,
      ]
    })
    .toEqual([{ tokens }, runs])
  await store.reconcile()
  expect([await store.holdings(), await store.failedChecks()]).toEqual([{ tokens }, []])
})
