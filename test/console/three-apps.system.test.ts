/** The five commonest support jobs of three kinds of app. Each takes one search and one dialog at most. */
import { PermanentError } from 'hookledger'
import { expect, it, onTestFinished } from 'vitest'
import { useSite } from '../monitoring/health/site.ts'
import { openBrowser } from '../support/browser.ts'

const open = useSite()

async function openDesk(app, session = {}) {
  const site = await open('cron', app)
  const sale = await site.sell(true, session)
  const hookledger = site.instance()
  const served = await openBrowser(hookledger)
  onTestFinished(() => served.close().then(() => hookledger.stop()))
  const { page, go } = await served.look()
  const { email } = sale.customer_details
  await go(`/search?q=${email}`)
  const dialog = page.getByRole('dialog')
  const shows = (text) => page.getByText(text).first().waitFor()
  const act = async (name, result, fields = {}) => {
    await page.getByRole('button', { name, exact: true }).first().click()
    for (const [label, value] of Object.entries({ Reason: 'ticket 7', ...fields }))
      await dialog.getByLabel(label).fill(value)
    await dialog.locator('button[type=submit]').click()
    await shows(result)
  }
  const entries = await page.locator('.side .navigation a').allTextContents()
  return { site, page, go, email, shows, act, entries }
}

it('a shop looks up a sale, resends it, corrects its address, refunds it and erases its buyer', async () => {
  const { site, page, email, shows, act, entries } = await openDesk({})
  expect(entries).toEqual(['Overview', 'Payments', 'Problems', 'Events', 'System'])
  await shows(/^1 × .*49.00 USD/)
  await act('Send again', 'The email is queued')
  await act('Send again', 'The email is queued', { Address: 'right@example.com' })
  await act('Refund', 'The refund is queued')
  await site.tick()
  await site.deliver()
  await page.getByRole('link', { name: email }).click()
  await act('Erase', 'found nothing left', { 'to confirm': email })
})

it('a SaaS looks up a plan, gives credits, takes some back, cancels and refunds', async () => {
  const { shows, act, entries } = await openDesk(
    { shop: 'billing', billing: { operatorActions: ['refund', 'cancel'] } },
    { mode: 'subscription', lines: [{ price: 'price_club' }] },
  )
  expect(entries).toHaveLength(6)
  await shows('Renews')
  await act('Give credits', '+5 tokens', { Amount: '5' })
  await act('Take credits back', 'Credits taken back', { Amount: '2' })
  await act('Cancel subscription', 'The provider accepted the cancellation.')
  await act('Refund', 'The provider accepted the refund.')
})

it('an app of handlers finds an error, reads the event, replays it, and pauses and resumes its mail', async () => {
  const fulfill = () => Promise.reject(new PermanentError('<b>no such user</b>'))
  const { page, go, shows, act, entries } = await openDesk({ shop: 'handlers', fulfill })
  expect(entries).toEqual(['Overview', 'Problems', 'Events', 'System'])
  await page.getByText('Details for a developer').click()
  await shows('<b>no such user</b>')
  expect(await page.locator('main').innerText()).not.toMatch(/Payments|No current access/)
  await page.getByRole('link', { name: 'Details' }).click()
  await act('Reveal body', 'amount_total')
  await page.keyboard.press('Escape')
  await act('Replay', 'Queued for processing')
  for (const name of ['Events', 'Outbox'])
    await page.getByRole('link', { name, exact: true }).click()
  await act('Pause', /^Resume$/)
  await act('Resume', /^Active$/)

  await go('/sales')
  await shows('Your configuration does not fill this page')
  await go('/findings/cut-off')
  await page.getByRole('link', { name: 'go to Problems' }).click()
  await shows('Processing failed')
})
