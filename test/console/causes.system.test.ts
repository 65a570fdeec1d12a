import { expect, it, onTestFinished } from 'vitest'
import { useSite } from '../monitoring/health/site.ts'
import { barriersOf } from '../support/barriers.ts'
import { openBrowser } from '../support/browser.ts'

const open = useSite()

it('shows a shop with a cron route its causes as text, and leads to the waiting buyers', async () => {
  const site = await open('cron')
  await site.sell()
  await site.sell(true, { metadata: { declined: 'yes' } })
  await site.keepRunning(90)
  const hookledger = site.instance()
  const served = await openBrowser(hookledger)
  onTestFinished(() => served.close().then(() => hookledger.stop()))
  const { page, go } = await served.look({ width: 1280 })
  const folder = process.env['HOOKLEDGER_SCREENSHOTS']
  const capture = async (name: string) =>
    folder && page.screenshot({ path: `${folder}/causes-${name}.png`, fullPage: true })
  await go('/')
  expect(await page.locator('main').innerText()).toMatch(
    /your code skipped[^]+Stripe took 2 payments.+1 was skipped/,
  )
  await capture('declined')

  site.broken.fulfill = () => {
    throw new TypeError('<b>no key</b> for this product')
  }
  site.stripe.openDispute({
    paymentIntent: site.stripe.all('checkout.session').find(({ metadata }) => !metadata.declined)
      .payment_intent,
  })
  for (let sales = 0; sales < 2; sales++) await site.sell()
  await site.keepRunning(6)
  await expect
    .poll(() => go('/').then(() => page.locator('.verdict').textContent()))
    .toMatch(/fulfill fails for 2 sales.+TypeError: <b>no key<\/b>[^]+1 dispute needs a response/)
  await page.getByText('Details: destinations').click()
  expect(await page.locator('main').innerText()).toMatch(/Cron route\s+Last call/)
  expect(await page.locator('main').innerText()).not.toMatch(/start a worker|heartbeat/i)
  expect(await barriersOf(page)).toEqual([])
  await capture('wide')
  await page.setViewportSize({ width: 390, height: 800 })
  await page.emulateMedia({ colorScheme: 'dark' })
  await capture('narrow')
  expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(390)
  const purchase = page.locator('.cause-purchase', { hasText: '49.00 USD' }).first()
  expect(await purchase.evaluate((line) => line.scrollWidth - line.clientWidth)).toBe(0)
  await page.locator('.cause a[href*="/unserved?error="]').click()
  await expect.poll(() => page.getByRole('button', { name: 'Replay' }).count()).toBe(2)

  const [{ event_id: id }] = await site.rows(
    'select event_id from inbox_delayed join inbox_events using (event_key)',
  )
  await go(`/events/stripe:stripe:test/${id}`)
  expect(await page.locator('.banner').innerText()).not.toMatch(/fulfill fails|TypeError/)
  await page.getByText('Details for a developer').click()
  await expect
    .poll(() => page.locator('main').innerText())
    .toMatch(
      /@.+ · 49\.00 USD · [^]+Fix the error and deploy[^]+TypeError[^]+fulfill fails for 1 sale/,
    )
  await site.rows(`update inbox_delayed set attempts = 0, last_error = 'waits for its row'`)
  await go(`/events/stripe:stripe:test/${id}`)
  expect(await page.locator('.banner-text').innerText()).toMatch(/^Waiting/)
})
