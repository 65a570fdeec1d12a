import { expect, it, onTestFinished } from 'vitest'
import { day, useUsageShop } from '../billing/usage/shop.ts'
import { barriersOf } from '../support/barriers.ts'
import { openBrowser } from '../support/browser.ts'

const open = useUsageShop()

it("shows the period's usage by day, and what has been sent", async () => {
  const shop = await open()
  await shop.report(40)
  await shop.subscribe()
  for (const amount of [1200, 300, 2500]) {
    await shop.report(amount)
    await shop.skip(2 * day)
    await shop.work()
  }
  await shop.report(70)
  const served = await openBrowser(shop.store.hookledger)
  onTestFinished(() => served.close())
  const { page, go } = await served.look({ as: 'viewer', width: 1360 })
  await go('/subjects/ada')

  const section = page.getByRole('region', { name: 'Usage of events', exact: true })
  expect((await section.innerText()).replace(/\s+/g, ' ')).toMatch(
    /4\D?070 events .* 4\D?000 sent to the provider, 70 waiting to be sent/,
  )
  expect(await section.getByRole('img').getAttribute('aria-label')).toMatch(/by day: Used 4\D?070/)
  const rows = (name: string) => page.getByRole('table', { name }).locator('tbody tr').count()
  expect([await rows('Latest usage batches'), await rows('Earlier usage')]).toEqual([3, 1])
  expect(await barriersOf(page)).toEqual([])
  const folder = process.env['HOOKLEDGER_SCREENSHOTS']
  if (folder) await page.screenshot({ path: `${folder}/customer-usage.png`, fullPage: true })
})
