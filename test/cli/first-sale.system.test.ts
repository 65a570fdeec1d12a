// @module-tag core
/** A first sale without a Stripe account: `dev` on the catalogue example, used in a browser. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { parseEnv } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import { listen } from '../across/cases/case-stripe.ts'
import { barriersOf, overhangOf } from '../support/barriers.ts'
import { launchBrowser } from '../support/browser.ts'
import { makeTestDir, removeDataDir } from '../support/data-dirs.ts'
import { createTestDatabase } from '../support/test-database.ts'
import { withUsersDeadlines } from '../support/deadlines.ts'
import { Spawned, untilReady } from './spawned-dev.ts'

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

test('bills the usage of a month that the clock skips, on pages that fit a phone', async () => {
  const dataDir = makeTestDir()
  const database = await createTestDatabase()
  // In this folder, without the checkout's path aliases, "hookledger" is the compiled source.
  const cwd = mkdtempSync(join(import.meta.dirname, '../../.build/meter-'))
  writeFileSync(join(cwd, 'tsconfig.json'), '{}')
  const config = join(cwd, 'hookledger.config.ts')
  writeFileSync(
    config,
    `import { createHookledger, stripe } from 'hookledger'
    const { STRIPE_WEBHOOK_SECRET, STRIPE_API_KEY: apiKey, STRIPE_API_BASE: apiBase } = process.env
    export const hookledger = createHookledger({
      sources: { stripe: stripe({ signingSecrets: [STRIPE_WEBHOOK_SECRET], apiKey, apiBase }) },
      billing: { products: {
        business: { ids: { stripe: 'business_monthly' }, entitlements: ['pro'], with: ['words'] },
        words: { ids: { stripe: 'words_monthly' }, meter: 'words' },
      } },
    })
    export const simulatedPrices = { business: { amount: 15000 }, words: { included: 1000 } }`,
  )
  const dev = new Spawned(['dev', '--no-console', '--config', config], {
    ...withUsersDeadlines,
    HOOKLEDGER_DATA_DIR: dataDir,
    DATABASE_URL: database.url,
  })
  onTestFinished(async () => {
    dev.child.kill()
    await dev.ended
    rmSync(cwd, { recursive: true })
    await database.drop().finally(() => removeDataDir(dataDir))
  })
  const { providerUrl: store } = await untilReady(dev, dataDir)
  await using browser = await launchBrowser()
  const page = await browser.newPage({ viewport: { width: 360, height: 700 } })
  const press = (name: string) =>
    Promise.all([
      page.waitForEvent('load'),
      page.getByRole('button', { name, exact: true }).press('Enter'),
    ])
  const text = () => page.locator('main').innerText()
  async function inspect(name: string) {
    expect([await barriersOf(page), await overhangOf(page)], name).toEqual([[], 0])
    await page.screenshot({ path: join(cwd, `../store/${name}.png`), fullPage: true })
  }

  await page.goto(store)
  expect(await text()).toContain('free up to 1000, then 0.01 USD per unit, billed every month')
  await press('Buy business')
  await inspect('checkout')
  await press('Pay')
  await expect.poll(() => page.reload().then(text)).toContain('Access: pro')
  await page.getByText('billing.overview()').press('Enter')
  await inspect('catalogue')
  const pool = database.pool()
  await pool.query(
    `select hookledger.report_usage('user:1', 'words', '{1500}', '{document}', '{null}')`,
  )
  await press('Advance the clock')
  const invoices = await fetch(new URL('/v1/invoices', store), {
    headers: { authorization: 'Bearer sk_test_app' },
  })
  expect((await invoices.json()).data.map(({ total }) => total)).toEqual([15_500, 15_000])
})
