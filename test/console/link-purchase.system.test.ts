import { expect, it, onTestFinished } from 'vitest'
import { useStore } from '../billing/store.ts'
import { openBrowser } from '../support/browser.ts'

const open = useStore()

it('serves a purchase that names no user in four steps: search, fix, user id, apply', async () => {
  const store = await open()
  store.buy('lifetime', { metadata: {} }, { email: 'guest@example.com' })
  await store.deliver()
  const served = await openBrowser(store.hookledger)
  onTestFinished(() => served.close())
  const seen = await served.look()
  await seen.go('/orders')
  await seen.page.getByRole('searchbox').fill('Guest@example.com')
  await seen.page.keyboard.press('Enter')
  await seen.page.getByRole('button', { name: 'Link to a user' }).first().click()
  const dialog = seen.page.getByRole('dialog')
  await dialog.getByLabel('Customer in your app').fill('user:7')
  await dialog.locator('button[type=submit]').click()
  await dialog.getByLabel('Reason').waitFor({ state: 'detached' })
  await store.deliver()
  expect(await store.hookledger.billing.has('user:7', 'pro')).toBe(true)
  expect(seen.faults).toEqual([])
})
