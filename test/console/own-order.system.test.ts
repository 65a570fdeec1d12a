import { expect, it, onTestFinished } from 'vitest'
import { paid, refund, useOwnShop } from '../orders/own-scene.ts'
import { barriersOf, overhangOf } from '../support/barriers.ts'
import { openBrowser } from '../support/browser.ts'

const openShop = useOwnShop()

it("shows the app's row beside the payment, and why the payment is held", async () => {
  const shop = await openShop()
  await shop.play(`status = 'canceled', total = 5900`, paid())
  const served = await openBrowser(shop.hookledger)
  onTestFinished(() => served.close())
  const { page, go } = await served.look({ width: 1360 })
  await go('/orders/1')

  const row = await page.getByRole('region', { name: 'Row in your table' }).innerText()
  expect(row).toMatch(/closed\s+Total\s+59.00 EUR/)
  expect(await page.locator('main').innerText()).toMatch(/Money kept\s+49.00 EUR/)
  expect(await page.getByText('The payment is held: the order is closed in the app.').count()).toBe(
    1,
  )
  expect(await barriersOf(page)).toEqual([])
  const folder = process.env['HOOKLEDGER_SCREENSHOTS']
  if (folder) await page.screenshot({ path: `${folder}/own-order.png`, fullPage: true })
})

it.each([1100, 390])('speaks to the support staff of a shop at %i px', async (width) => {
  const shop = await openShop()
  await shop.play(`status = 'canceled'`, paid())
  const served = await openBrowser(shop.hookledger)
  onTestFinished(() => served.close())
  const { page, go, settled } = await served.look({ width })
  const folder = process.env['HOOKLEDGER_SCREENSHOTS']
  const capture = async (name: string) =>
    folder && page.screenshot({ path: `${folder}/shop-${name}-${width}.png`, fullPage: true })

  await go('/')
  await capture('overview')
  const pages = await page.locator('.side .navigation a').allTextContents()
  expect(pages).toEqual(['Overview', 'Payments', 'Problems', 'Events', 'System'])
  const edges = await page
    .locator('.stages, .stage:last-child')
    .evaluateAll((each) => each.map((one) => one.getBoundingClientRect().right))
  expect(Math.abs(edges[0]! - edges[1]!)).toBeLessThan(2)

  await go('/findings')
  expect(await page.locator('main').innerText()).toMatch(
    /^Problems.+A buyer paid for a closed order.+49.00\sEUR/s,
  )
  await go('/orders/1')
  await page.getByRole('link', { name: 'Resolve the hold' }).click()
  await page.waitForURL(/findings/)
  await page.getByText('Payment held:').first().waitFor()
  await settled()
  await capture('finding')
  expect(await page.locator('.banner-text').innerText()).toMatch(
    /^Payment held: the order is closed in the app\..*\s+.*49\.00 EUR · \d{4}-.*\s+What to do: Plan a repair/,
  )
  expect(await barriersOf(page)).toEqual([])
  await page.getByRole('button', { name: 'Remind me' }).click()
  await page.getByRole('dialog').getByText('49.00 EUR').waitFor()

  await shop.play(paid(4900, 'pi_3C2kfDu1dikRkTK9P1GYoyeU'))
  await go('/orders/1')
  await page.getByRole('button', { name: 'Refund pi_' }).waitFor()
  expect(await overhangOf(page)).toBe(0)
  await page.getByText('Details for a developer').click()
  expect(await page.locator('main').innerText()).toMatch(/Open problems[^]+What to do: Plan a/)
  expect(await page.locator('main').innerText()).not.toContain('effect change')
  await go('/grant')
  expect(await page.getByRole('heading', { level: 1 }).innerText()).toMatch(/Grant/)
})

it('lets an operator refund a part once, and lists the request', async () => {
  const shop = await openShop()
  await shop.play(paid())
  const served = await openBrowser(shop.hookledger)
  onTestFinished(() => served.close())
  const { page, go } = await served.look({ width: 1360 })
  await go('/orders/1')

  const requests = page.getByRole('region', { name: 'Requests' }).first()
  await page.getByRole('button', { name: 'Refund', exact: true }).click()
  await page.getByLabel('Reason').fill('one mug was broken')
  await page.getByLabel('Amount in EUR').fill('49.01')
  expect(await page.getByRole('dialog').getByRole('button', { name: 'Refund' }).isDisabled()).toBe(
    true,
  )
  await page.getByLabel('Amount in EUR').fill('12.5')
  expect(await barriersOf(page)).toEqual([])
  // The first response is lost, and the operator presses the button again.
  await page.route('**/refund-requests', (route) => route.fetch().then(() => route.abort()), {
    times: 1,
  })
  for (let press = 0; press < 2; press++)
    await page.getByRole('button', { name: 'Refund 12.50 EUR' }).click()
  await requests.getByText('pending').waitFor()

  await shop.send()
  await shop.play(refund(1250))
  await go('/orders/1')
  expect(await requests.innerText()).toMatch(/Refund\s+done\s+12.50 EUR of p1\s+An operator/i)
  expect(shop.provider.refunds).toHaveLength(1)
  expect(
    await shop.column(`select act || ': ' || reason from operator_acts where target = 'order:1'`),
  ).toEqual(['orders refund: one mug was broken'])
  const folder = process.env['HOOKLEDGER_SCREENSHOTS']
  if (folder) await page.screenshot({ path: `${folder}/own-order-refund.png`, fullPage: true })
})
