// @module-tag isolated
/** "Already delivered" in a browser. */
import { PermanentError } from 'hookledger'
import { expect, it, onTestFinished } from 'vitest'
import { products } from '../across/advice/shop.ts'
import { useTable } from '../across/advice/table.ts'
import {
  alarms,
  booked,
  broken,
  fix,
  give,
  openBilling,
  withHandler,
} from '../monitoring/manual-deliveries/apps.ts'
import { openSharedAccount } from '../monitoring/payments/shared-account.ts'
import { mockPaddle } from '../providers/shared/seller/mocks.ts'
import { barriersOf } from '../support/barriers.ts'
import { openBrowser } from '../support/browser.ts'

const { open } = useTable()

async function look(shop) {
  const served = await openBrowser(shop.hookledger)
  onTestFinished(() => served.close())
  const seen = await served.look({ width: 1280 })
  const dialog = seen.page.getByRole('dialog')
  const press = (name) => seen.page.getByRole('button', { name }).first().click()
  const confirm = async (name) => {
    await dialog.getByLabel('Reason').fill('served by hand')
    expect(await barriersOf(seen.page)).toEqual([])
    const folder = process.env['HOOKLEDGER_SCREENSHOTS']
    if (folder) await seen.page.screenshot({ path: `${folder}/delivered-${name}.png` })
    await dialog.getByRole('button', { name: 'Confirm' }).click()
    await dialog.waitFor({ state: 'hidden' })
    expect(seen.faults).toEqual([])
  }
  return { ...seen, dialog, press, confirm }
}

it('leads from a subscriber to their failing sale, and gives the rest', async () => {
  const shop = await openBilling(open, { serve: broken })
  const { invoice } = await shop.buy('ada', 'year')
  await shop.deliver()
  await give(shop, 3000)
  const { page, go, dialog, press, confirm } = await look(shop)

  await go(`/findings/${(await shop.findings())[0].id}`)
  await press('Remind me')
  await dialog.getByText('only silences the alarm').waitFor()
  expect(await dialog.innerText()).not.toContain('Settled')

  await go('/subjects/ada')
  await press('Already delivered')
  await dialog.getByLabel('Reason').fill('served by hand')
  await dialog.getByText('33000 tokens in 11 later months').waitFor()
  expect(await dialog.getByRole('button', { name: 'Confirm' }).isDisabled()).toBe(true)
  await dialog.getByLabel('How many tokens').fill('3000')
  await confirm('rest')
  expect([await shop.money(), await alarms(shop)]).toEqual([{ ada: { pro: 1, tokens: 3000 } }, []])

  await go(`/orders/${encodeURIComponent(`stripe:sale:${invoice}`)}`)
  expect(await page.locator('main').innerText()).toMatch(/Delivered by hand/)
})

it('skips only a handler beside billing', async () => {
  const shop = await open({ kind: 'billing', options: withHandler, handler: broken })
  await shop.buy('ada', 'pack')
  await shop.deliver()
  const { go, dialog, press, confirm } = await look(shop)
  await go(`/findings/${(await shop.findings())[0].id}`)
  await press('Already delivered')
  await dialog.getByLabel('Only the handler’s work').check()
  await confirm('handler')
  await fix(shop)
  expect([await shop.money(), await booked(shop), await alarms(shop)]).toEqual([
    { ada: { tokens: 500 } },
    1,
    [],
  ])
})

it('records a refund whose hook fails, once its work is done by hand', async () => {
  const shop = await openBilling(open, {}, { inTransaction: { refunded: broken } })
  const { paymentIntent } = await shop.buy('ada', 'pack')
  await shop.deliver()
  shop.stripe.refund({ paymentIntent })
  await shop.deliver()
  const { go, press, confirm } = await look(shop)
  await go(`/findings/${(await shop.findings())[0].id}`)
  await press('Done by hand')
  await confirm('hook')
  await shop.work()
  expect([await shop.money(), await alarms(shop)]).toEqual([{ stripe: { refunded: 1000 } }, []])
})

it('leads to the dead call of a sale that was granted after its page was opened', async () => {
  const shop = await openBilling(open, { serve: broken })
  await shop.buy('ada', 'pack')
  await shop.deliver()
  const { page, go, dialog, press } = await look(shop)
  await go('/subjects/ada')
  await page.getByLabel('Refresh interval').first().selectOption('0')
  await shop.deploy({
    billing: {
      products,
      afterCommit: { paid: () => Promise.reject(new PermanentError('refused')) },
    },
  })
  await fix(shop)
  await press('Already delivered')
  await dialog.getByText('open it and discard it').waitFor()
  await dialog.getByRole('link', { name: 'A message or request' }).click()
  await page.getByRole('button', { name: 'Discard' }).waitFor()
})

it('asks who gives the rest of several sales of billing', async () => {
  const site = await openSharedAccount(mockPaddle)
  for (let sales = 0; sales < 2; sales++) await site.sell(site.seller.ids.once)
  await site.asked()
  const { go, dialog, press, confirm } = await look(site)
  await go('/payments')
  await press('Already delivered')
  for (const sale of await dialog.getByRole('checkbox').all()) await sale.check()
  await dialog.getByText('choose one sale at a time').waitFor()
  await dialog.getByLabel('Reason').fill('served by hand')
  expect(await dialog.getByRole('button', { name: 'Confirm' }).isDisabled()).toBe(true)
  await dialog.getByLabel('I give all of it myself').check()
  await confirm('several')
  expect(await site.asked()).toEqual([])
})
