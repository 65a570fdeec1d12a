import { expect, it, onTestFinished } from 'vitest'
import { paid, useOwnShop } from '../orders/own-scene.ts'
import { barriersOf } from '../support/barriers.ts'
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
  expect(row).toMatch(/closed\s+Total\s+59.00 EUR\s+Money kept\s+49.00 EUR/)
  expect(await page.getByText('The payment is held: the row is closed.').count()).toBe(1)
  expect(await barriersOf(page)).toEqual([])
  const folder = process.env['HOOKLEDGER_SCREENSHOTS']
  if (folder) await page.screenshot({ path: `${folder}/own-order.png`, fullPage: true })
})
