/** What a new process of the packed package loads before its first commit. */
import { readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { firstWebhookApp, loadBudget } from '../../bench/quiet-day/first-webhook.ts'
import { createBench } from '../support/hookledger-database.ts'
import { installPacked, pinned, type Project } from '../support/packed.ts'

let project: Project
beforeAll(async () => {
  project = await installPacked([pinned('pg'), pinned('stripe')])
  project.write('app.mjs', firstWebhookApp)
})
afterAll(() => project.remove())

async function sell(...flags: string[]) {
  const bench = await createBench({ sources: {} })
  onTestFinished(() => bench.close())
  await bench.pool
    .query(`create table public.carts (id integer primary key, total integer, currency text, state text);
    insert into public.carts values (1, 4900, 'EUR', 'open')`)
  const env = { DATABASE_URL: bench.database.url }
  const loaded = JSON.parse(await project.run([process.execPath, 'app.mjs', ...flags], env))
  expect(await bench.rows('select state from public.carts')).toEqual([{ state: 'paid' }])
  return loaded
}

it.each(['handlers', 'orders'])('loads little for the first webhook of %s', async (way) => {
  const loaded = await sell(way)
  expect(loaded.status).toBe(200)
  expect(loaded.modules).toBeLessThanOrEqual(loadBudget.modules)
  expect(loaded.kb).toBeLessThanOrEqual(loadBudget.kb)
})

it('still sells, and gives a coded error, if the code of reconciliation is missing', async () => {
  const chunks = join(project.dir, 'node_modules/hookledger/dist/chunks')
  const reconciler = readdirSync(chunks).filter((name) => name.startsWith('reconciler-'))
  expect(reconciler).not.toEqual([])
  for (const name of reconciler) rmSync(join(chunks, name))
  expect(await sell('orders', 'reconcile')).toMatchObject({ error: 'HKL_MODULE_UNAVAILABLE' })
})
