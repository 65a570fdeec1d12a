// @module-tag isolated
/** What `dev` does at its first start, for a project that `init` has written. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { makeTestDir, removeDataDir } from '../support/data-dirs.ts'
import { createTestDatabase } from '../support/test-database.ts'
import { run } from './memory-world.ts'
import { runProcess, Spawned, untilReady } from './spawned-dev.ts'

async function startProject(way: string, flags: string[], edit = (text: string) => text) {
  // In this folder, without the checkout's path aliases, "hookledger" is the compiled source.
  const cwd = mkdtempSync(join(import.meta.dirname, '../../.build/init-'))
  writeFileSync(join(cwd, 'tsconfig.json'), '{}')
  await run(['init', way], { cwd })
  const config = join(cwd, 'hookledger.config.ts')
  writeFileSync(config, edit(readFileSync(config, 'utf8')))
  const dataDir = makeTestDir()
  const database = await createTestDatabase()
  const env = { HOOKLEDGER_DATA_DIR: dataDir, DATABASE_URL: database.url }
  const dev = new Spawned(['dev', '--config', config, ...flags], env)
  onTestFinished(async () => {
    dev.child.kill()
    await dev.ended
    rmSync(cwd, { recursive: true })
    await database.drop().finally(() => removeDataDir(dataDir))
  })
  const pool = database.pool()
  const column = async (text) => (await pool.query({ text, rowMode: 'array' })).rows.flat()
  return { dev, env, column, ready: () => untilReady(dev, dataDir) }
}

test('prints the store first, redirects its first address, and reconciles once without a finding', async () => {
  const { dev, column, ready } = await startProject('--orders', [])
  const { url } = await ready()
  await dev.until(() => /^hookledger at \S+\n {2}store /m.test(dev.stdout))
  expect((await fetch(url, { redirect: 'manual' })).headers.get('location')).toBe('/console')
  await expect
    .poll(() => column('select state from hookledger.reconciliation_runs'))
    .toEqual(['complete'])
  expect(await column('select kind from hookledger.findings')).toEqual([])
})

test("asks for the printed key on a database that is not dev's own", async () => {
  const { dev, ready } = await startProject('--orders', ['--no-worker'])
  const { url } = await ready()
  const key = await dev.until(() => /console +\S+\/auth\/key\?key=(\S+)/.exec(dev.stdout)?.[1])
  const status = async (headers) => (await fetch(`${url}/api/overview`, { headers })).status
  expect([await status({}), await status({ authorization: `Bearer ${key}` })]).toEqual([401, 200])
})

test('with --no-worker, stores events and starts no process', async () => {
  const { dev, env, column, ready } = await startProject('--handlers', ['--no-worker'])
  await ready()
  expect((await runProcess(['send', 'stripe', 'invoice.paid', '--times', '3'], env)).code).toBe(0)
  expect(dev.stderr).toContain('no worker')
  expect(await column('select state from hookledger.webhook_inbox')).toEqual(['pending'])
  expect(await column('select roles from hookledger.processes')).toEqual([])
})

test('names setup if the orders table is missing', async () => {
  const { dev } = await startProject('--orders', [], (text) =>
    text.replace('export async', 'async'),
  )
  expect(await dev.ended).toMatchObject({
    code: 2,
    stderr: expect.stringMatching(/"public.orders" does not exist; export a setup\(db\) function/),
  })
})
