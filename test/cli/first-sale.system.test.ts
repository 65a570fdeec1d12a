// @module-tag core
/** A first sale without a Stripe account: `dev` on the catalogue example, used in a browser. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { parseEnv } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import { listen } from '../across/cases/case-stripe.ts'
import { launchBrowser } from '../support/browser.ts'
import { makeTestDir, removeDataDir } from '../support/data-dirs.ts'
import { createTestDatabase } from '../support/test-database.ts'
import { withUsersDeadlines } from '../support/deadlines.ts'
import { Spawned } from './spawned-dev.ts'

test('buys, renews, refunds and advances, then forwards webhooks to the app after a restart', async () => {
  const dataDir = makeTestDir()
  const database = await createTestDatabase()
  onTestFinished(() => database.drop().finally(() => removeDataDir(dataDir)))
  async function startDev(...flags: string[]) {
    const dev = new Spawned(
      ['dev', '--no-console', '--config', 'examples/catalogue/hookledger.config.ts', ...flags],
      { ...withUsersDeadlines, HOOKLEDGER_DATA_DIR: dataDir, DATABASE_URL: database.url },
    )
    const stop = async () => void (dev.child.kill() && (await dev.ended))
    onTestFinished(stop)
    return { stop, store: await dev.until(() => /store +(\S+)/.exec(dev.stdout)?.[1]) }
  }
  const { store, stop } = await startDev()
  expect(parseEnv(readFileSync(join(dataDir, 'dev.env'), 'utf8'))).toMatchObject({
    DATABASE_URL: database.url,
    STRIPE_API_BASE: new URL(store).origin,
  })
  const browser = await launchBrowser()
  onTestFinished(() => browser.close())
  const page = await browser.newPage()
  const click = (name: string) =>
    Promise.all([
      page.waitForEvent('load'),
      page.getByRole('button', { name, exact: true }).click(),
    ])
  const storeText = async (url = store) => (await page.goto(url), page.locator('main').innerText())
  const manage = async (action: string) => {
    await Promise.all([
      page.waitForEvent('load'),
      page.getByRole('link', { name: '1 × team' }).click(),
    ])
    await click(action)
  }

  expect(await storeText()).toContain('Access: none')
  await click('Buy team')
  await click('Decline')
  expect(await page.getByRole('alert').innerText()).toContain('declined')
  await click('Pay')
  await expect.poll(() => storeText()).toMatch(/Access: pro\s+Credits: 2000 tokens/)
  await manage('Renew')
  await expect.poll(() => storeText()).toContain('Credits: 4000 tokens')
  await manage('Refund')
  await expect.poll(() => storeText()).toContain('Credits: 2000 tokens')
  await page.getByLabel('Days').fill('40')
  await click('Advance the clock')
  const today = await page.getByRole('heading', { name: 'Today is' }).innerText()
  expect(Date.parse(today.slice(-10))).toBeGreaterThan(Date.now() + 38 * 86_400_000)
  expect(await storeText()).toMatch(/Access: pro\s+Credits: 4000 tokens/)

  await stop()
  const forwarded: unknown[] = []
  await using app = await listen(
    (request, response) =>
      void json(request).then((event) => response.end(() => forwarded.push(event))),
  )
  expect(await storeText((await startDev('--forward-to', app.url)).store)).toContain('Access: pro')
  expect(await page.locator('main').innerText()).toContain(today)
  await manage('Cancel the subscription')
  await expect
    .poll(() => forwarded)
    .toContainEqual(expect.objectContaining({ type: 'customer.subscription.deleted' }))
})
