// @module-tag isolated
// @module-tag core
/** Orders in the app's own table under `dev`, through the pages that a new user opens. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import Stripe from 'stripe'
import { expect, onTestFinished, test } from 'vitest'
import { barriersOf, overhangOf } from '../support/barriers.ts'
import { launchBrowser } from '../support/browser.ts'
import { makeTestDir, removeDataDir } from '../support/data-dirs.ts'
import { createTestDatabase } from '../support/test-database.ts'
import { withUsersDeadlines } from '../support/deadlines.ts'
import { run } from './memory-world.ts'
import { Spawned, untilReady } from './spawned-dev.ts'

async function startDev(config: string) {
  const dataDir = makeTestDir()
  const database = await createTestDatabase()
  const dev = new Spawned(['dev', '--no-console', '--config', config], {
    ...withUsersDeadlines,
    HOOKLEDGER_DATA_DIR: dataDir,
    DATABASE_URL: database.url,
  })
  onTestFinished(async () => {
    dev.child.kill()
    await dev.ended
    await database.drop().finally(() => removeDataDir(dataDir))
  })
  return untilReady(dev, dataDir)
}

async function open(url: string, form?: string) {
  const response = await fetch(url, form === undefined ? {} : { method: 'POST', body: form })
  const html = await response.text()
  return { url: response.url, html, text: html.replace(/(<[^>]*>|\s)+/g, ' ') }
}

const shows = (url: string, text: string) =>
  expect.poll(async () => (await open(url)).text).toContain(text)

test('init --orders leads to a paid, shipped and refunded order', async () => {
  // In this folder, without the checkout's path aliases, "hookledger" is the compiled source.
  const cwd = mkdtempSync(join(import.meta.dirname, '../../.build/init-'))
  onTestFinished(() => rmSync(cwd, { recursive: true }))
  writeFileSync(join(cwd, 'tsconfig.json'), '{}')
  expect((await run(['init', '--orders'], { cwd })).stdout).toContain('guides/orders.md')
  const { providerUrl: store } = await startDev(join(cwd, 'hookledger.config.ts'))
  const checkout = await open(store, '')
  await open(checkout.url, 'action=pay')
  await shows(store, 'paid paid warehouse: sent')
  await open(checkout.url, 'action=refund')
  await shows(store, 'refunded refunded (closed) warehouse: sent')
  await using browser = await launchBrowser()
  const page = await browser.newPage({ viewport: { width: 360, height: 700 } })
  await page.goto(store)
  expect([await barriersOf(page), await overhangOf(page)]).toEqual([[], 0])
  await page.screenshot({ path: join(cwd, '../store/orders.png'), fullPage: true })
  expect((await open(store, 'id=<b>')).html).toContain('no row with the id &quot;&lt;b&gt;')

  const abandoned = await open(store, 'authorize=on')
  expect((await open(abandoned.url, 'action=pay')).text).toContain('Authorized processing open')
  await open(abandoned.url, 'action=release')
  await shows(store, 'Canceled unpaid open')
  // The app creates its own intent for that order, as it would for Stripe Elements.
  const [, order, amount, currency] = /Order (\S+) \D*([\d.]+) ([A-Z]{3})/.exec(
    (await open(store)).text,
  )!
  const { hostname: host, port } = new URL(store)
  const { id } = await new Stripe('sk_test_app', {
    host,
    port,
    protocol: 'http',
  }).paymentIntents.create({
    amount: Math.round(Number(amount) * 100),
    currency,
    capture_method: 'manual',
    metadata: { hookledger_order: `shop:${order}` },
  })
  expect((await open(store)).html).toContain(`/c/pay/${id}`)
  const payment = new URL(`/c/pay/${id}`, store).href
  expect((await open(payment, 'action=decline')).text).toMatch(/declined.* Authorize Decline/)
  for (const action of ['pay', 'capture']) await open(payment, `action=${action}`)
  // A payment that is already disputed when the worker first sees it is held instead.
  await shows(store, 'Paid paid paid')
  for (const action of ['dispute&amount=100', 'loseDispute'])
    await open(payment, `action=${action}`)
  await shows(store, 'Paid, dispute lost paid paid')
})

test('init --checkout leads to an email, and to a refunded sale', async () => {
  const cwd = mkdtempSync(join(import.meta.dirname, '../../.build/init-'))
  onTestFinished(() => rmSync(cwd, { recursive: true }))
  writeFileSync(join(cwd, 'tsconfig.json'), '{}')
  await run(['init', '--checkout'], { cwd })
  const { providerUrl: store } = await startDev(join(cwd, 'hookledger.config.ts'))
  const checkout = await open(store, '')
  await open(checkout.url, 'action=pay&email=<b>@example.com')
  await shows(store, '19.00 USD Paid paid not needed email: sent')
  await shows(`${store}/emails`, 'email to &lt;b&gt;@example.com: Your download Thank you!')
  await open(checkout.url, 'action=refund')
  await shows(store, 'refunded not needed')
})

test('the ticket shop captures only if seats are left, and refunds one ticket', async () => {
  const shop = `${(await startDev('examples/tickets/hookledger.config.ts')).url}/tickets`
  const buy = () => open(shop, 'show=String quartet&seats=3&email=ada@example.com')
  const expire = ({ html }) => open(/href="([^"]+)">Back/.exec(html)![1]!, '')
  const tooLate = await buy()
  expect((await buy()).text).toContain('not enough seats')
  await expire(tooLate)
  const late = await buy()
  await expire(late)
  const order = await open(late.url, 'action=pay')
  await shows(order.url, 'Your tickets')
  await shows((await open(tooLate.url, 'action=pay')).url, 'expired. You were not charged')
  await shows(tooLate.url, 'Canceled')

  const codes = [...(await open(order.url)).html.matchAll(/name="return" value="(.*?)"/g)]
  expect(codes).toHaveLength(3)
  await Promise.all([1, 2].map(() => open(order.url, `return=${codes[0]![1]}`)))
  await shows(order.url, 'Refund of one ticket: done')
  expect((await open(order.url)).html.match(/<li>/g)).toHaveLength(2)
  expect((await open(late.url)).text).toContain('Paid, 39.00 EUR refunded')
  await shows(shop, 'Seats left: 2.')
  await open(late.url, 'action=refund')
  await shows(shop, 'Seats left: 4.')
})
