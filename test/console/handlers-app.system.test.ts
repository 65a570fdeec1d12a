/** The five commonest support jobs of an app of handlers with an outbox. Each takes one search and two dialogs at most. */
import { custom, handle, PermanentError } from 'hookledger'
import { expect, it, onTestFinished } from 'vitest'
import { useSite } from '../monitoring/health/site.ts'
import { barriersOf } from '../support/barriers.ts'
import { openBrowser } from '../support/browser.ts'

const open = useSite()

/** Each paid invoice queues a parcel and an email. */
async function openDesk() {
  const app = { parcels: 0, emails: 0, isMailDown: true, isBroken: false }
  const contract = { idempotency: 'key' }
  const email = async () =>
    app.isMailDown ? new Response('<b>Invalid</b> address', { status: 422 }) : void app.emails++
  const handler = handle('stripe', 'invoice.paid', async ({ event, outbox }) => {
    if (app.isBroken) throw new PermanentError('<b>no such user</b>')
    const { id, customer_email: to } = event.data.object
    await outbox.add({ to: 'warehouse', key: id, body: { id } })
    await outbox.add({ to: 'email', key: id, body: { to } })
  })
  const destinations = {
    warehouse: custom({ contract, call: async () => void app.parcels++ }),
    email: custom({ contract, call: email }),
  }
  const site = await open('cron', {
    shop: 'handlers',
    options: { handlers: [handler], destinations },
  })
  const hookledger = site.instance()
  const served = await openBrowser(hookledger)
  onTestFinished(() => served.close().then(() => hookledger.stop()))
  const { page, go } = await served.look()
  const dialog = page.getByRole('dialog')
  const shows = (text) => page.getByText(text).first().waitFor()
  const act = async (name, result, fields = {}) => {
    await page.getByRole('button', { name, exact: true }).first().click()
    for (const [label, value] of Object.entries({ Reason: 'ticket 7', ...fields }))
      await dialog.getByLabel(label).fill(value)
    await dialog.locator('button[type=submit]').click()
    await shows(result)
  }
  const subscribe = async (email) => {
    const lines = [{ price: 'price_club' }]
    site.stripe.completeSession(site.stripe.createSession({ mode: 'subscription', lines }).id, {
      email,
    })
    await site.deliver()
    return email
  }
  const events = page.getByRole('table', { name: 'Recent events' })
  const search = async (address) => {
    await go(`/search?q=${address}`)
    await events.waitFor()
  }
  return { app, site, page, shows, act, subscribe, search, events }
}

it('shows what was sent, retries an email, resends it, replays an event and erases a buyer', async () => {
  const { app, site, page, shows, act, subscribe, search, events } = await openDesk()
  const link = (name) => page.getByRole('link', { name, exact: true }).first().click()
  const ada = await subscribe('ada@example.com')

  // Has my parcel left?
  await search(ada)
  expect(await events.locator('tbody tr').allInnerTexts()).toEqual([
    expect.stringMatching(
      /invoice\.paid\s+processed\s+warehouse\s+sent\s+email\s+dead\s+.*\d:\d\d/i,
    ),
  ])
  expect(await page.locator('main').innerText()).not.toMatch(/Grant access|Link a customer/)
  await page.getByRole('button', { name: 'Show ignored events' }).click()
  await events.getByText('ignored').first().waitFor()
  expect(await barriersOf(page)).toEqual([])
  await link('invoice.paid')
  await page.getByRole('table', { name: 'Operations' }).getByText('warehouse').waitFor()
  expect(await page.locator('main').innerText()).not.toMatch(
    /Nothing was|decision \d|operation_dead/,
  )
  await page.getByRole('list', { name: 'Timeline' }).getByText('1 email is failing').waitFor()
  await page.getByRole('button', { name: 'Show every step' }).click()
  await shows(/decision \d/)

  // My email never came.
  app.isMailDown = false
  await search(ada)
  await shows('1 email is failing.')
  await shows('What to do: Check what was sent.')
  // The same content would be rejected again, unless the cause was at the service.
  expect(await page.getByRole('button', { name: 'Retry' }).count()).toBe(0)
  await link('email')
  await act('Retry', 'Queued')
  await site.until(`not exists (select from outbox_operations where state = 'dead')`)
  await site.tick()
  expect(app).toMatchObject({ parcels: 1, emails: 1 })

  // I have deleted it.
  await search(ada)
  await link('email')
  await shows('Queued by the event')
  await act('Resend', '(resent)')
  await site.tick()
  expect(app).toMatchObject({ parcels: 1, emails: 2 })

  // I have paid, and got nothing.
  app.isBroken = true
  const grace = await subscribe('grace@example.com')
  app.isBroken = false
  await search(grace)
  await page.getByText('Details for a developer').click()
  await shows('<b>no such user</b>')
  await act('Replay', 'Queued for processing')
  await site.tick()
  expect(app).toMatchObject({ parcels: 2, emails: 3 })

  // Forget me.
  await search(ada)
  await act('Erase', 'found nothing left', { 'to confirm': ada })

  await link('Events')
  const list = page.getByRole('table', { name: 'Events' })
  await list.waitFor()
  expect(await list.innerText()).not.toMatch(/ignored/i)
  await page.getByLabel('With ignored events').click()
  await list.getByText('ignored').first().waitFor()
})
