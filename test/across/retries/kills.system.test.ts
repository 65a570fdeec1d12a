// @module-tag isolated
/** A process that dies at any step of a slow retry loses no buyer, and serves none twice. */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { compiled, localEnv } from '../../support/compiled.ts'
import { hour, minute, useShop } from './shop.ts'

const open = useShop()
const driver = join(import.meta.dirname, 'driver.ts')

/** W0 follows the statement that queues the retry, and W7 precedes the one that releases the others. */
const workerSteps = ['W0', 'W1', 'W2', 'W3', 'W4', 'W5', 'W6', 'W7']
const cases = [
  ...['handler', 'fulfill', 'inTransaction'].flatMap((kind) =>
    workerSteps.map((step) => [kind, step]),
  ),
  ...['D0', 'D1', 'D5', 'D6'].map((step) => ['outbox', step]),
]

it.each(cases)('%s, killed at %s', async (kind, step) => {
  const shop = await open(kind)
  shop.buy()
  await shop.failSale()
  await shop.repair()
  await shop.pass(hour)
  const settings = JSON.stringify({ url: shop.url, apiBase: shop.apiBase, kind, step })
  await expect(
    promisify(execFile)(process.execPath, [compiled(driver), settings], { env: localEnv({}) }),
  ).rejects.toMatchObject({ signal: 'SIGKILL' })

  await shop.wait(hour, 10 * minute)
  const [served, problems] = [await shop.served(), await shop.problems()]
  const uncertain = await shop.column(`select 1 from outbox_operations where state = 'uncertain'`)
  // A call without a key is not repeated if nobody knows its outcome.
  expect(problems).toEqual(uncertain.length > 0 ? ['operation_uncertain'] : [])
  expect(served.length).toBeLessThanOrEqual(2)
  expect(served.length + uncertain.length).toBeGreaterThanOrEqual(2)
})
