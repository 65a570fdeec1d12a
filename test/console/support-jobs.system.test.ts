/** The jobs of a support engineer, from the search box to the result, against the simulated Stripe. */
import { readFile } from 'node:fs/promises'
import { parse } from 'csv-parse/sync'
import { stripe } from 'hookledger'
import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from 'vitest'
import { license } from '../../examples/shop/license.ts'
import { grantCredits } from '../../src/billing/rules/credits/spending.ts'
import { PermanentError } from '../../src/base/core/errors.ts'
import { serveStripeDouble, type ServedDouble } from '../../src/testing/simulators/stripe/serve.ts'
import { createStripeDouble } from '../../src/testing/simulators/stripe/stripe-double.ts'
import { openBrowser, type ConsoleBrowser, type Seen } from '../support/browser.ts'
import { scripted } from '../support/scripted-destination.ts'
import { createShop, shopSecret, type Shop } from '../support/shop.ts'

const double = createStripeDouble({ signingSecret: shopSecret, seed: 'support' })
const email = scripted()
const notifications = []
const reason = 'ticket 4711'
let accepts: (order: string) => boolean
let provider: ServedDouble
let shop: Shop
let served: ConsoleBrowser
let seen: Seen

beforeAll(async () => {
  provider = await serveStripeDouble(double)
  shop = await createShop({
    sources: {
      stripe: stripe({
        environment: 'test',
        signingSecrets: [shopSecret],
        apiKey: 'sk_test_support',
        apiBase: provider.url,
      }),
    },
    destinations: { email },
    workflows: [
      { ...license, accepts: ({ event }) => accepts(event.data.object.client_reference_id) },
    ],
    reconcile: false,
    notifications: {
      call: (each) => notifications.push(each),
      consoleUrl: 'https://ops.example.com/console',
    },
  })
  served = await openBrowser(shop.hookledger)
  seen = await served.look({ timeZone: 'Asia/Kolkata' })
})
beforeEach(() => {
  accepts = () => true
  email.reset()
})
afterEach(() => {
  // An erased customer's page is refreshed once more before it is left.
  expect(seen.faults.splice(0).filter((fault) => !fault.includes('status of 404'))).toEqual([])
})
afterAll(async () => {
  await served.close()
  await shop.close()
  await provider.close()
  double.close()
})

async function buy(order: string, address = `${order}@example.com`) {
  const { result, events } = double.hold(() =>
    double.completeSession(double.createSession({ clientReferenceId: order }).id, {
      email: address,
    }),
  )
  for (const event of events.filter(({ type }) => !type.startsWith('payment_intent.')))
    await shop.deliver(event)
  await shop.work()
  return result
}
const shows = (text: string | RegExp) => seen.page.getByText(text).first().waitFor()
const click = (name: string) => seen.page.getByRole('button', { name, exact: true }).first().click()
async function search(text: string) {
  await seen.go('/orders')
  await seen.page.getByRole('searchbox').fill(text)
  await seen.page.keyboard.press('Enter')
}
async function confirm(typed?: string) {
  const dialog = seen.page.getByRole('dialog')
  await dialog.getByLabel('Reason').fill(reason)
  if (typed) await dialog.getByLabel(/to confirm/).fill(typed)
  await dialog.locator('button[type=submit]').click()
  await dialog.getByLabel('Reason').waitFor({ state: 'detached' })
}

it('fixes a rejected payment in four steps: search, fix, reason, apply', async () => {
  accepts = () => false
  const session = await buy('1001', 'Buyer.One@Example.com')
  await search('Buyer One <BUYER.ONE@example.com>')
  await shows('Payment rejected: 49.00 USD paid, which is not an accepted price.')
  await shows('No current access.')
  await click('Deliver now')
  await seen.page.getByText('Details: effects').click()
  await shows('order 1001: paid')
  await confirm()
  await shows('Current access: pro')
  expect(await shop.rows('select reason, actor from repairs')).toEqual([
    { reason, actor: 'admin@example.com' },
  ])
  expect(await seen.page.getByTitle('dashboard').getAttribute('href')).toBe(
    `https://dashboard.stripe.com/test/payments/${session.payment_intent}`,
  )
  await grantCredits(shop.db.schema, shop.db, {
    subject: 'email:buyer.one@example.com',
    credit: 'tokens',
    amount: 75,
    key: 'sorry',
    reason,
    actor: 'ops',
  })
  await shop.work()
  await click('Refresh')
  const table = (name: string) => () => seen.page.getByRole('table', { name }).innerText()
  await expect.poll(table('Credits')).toMatch(/tokens\s+75/)
  await expect.poll(table('Operations')).toContain('sent')
  await seen.go('/orders?customer=buyer.one@example.com')
  await expect.poll(table('Payments')).toMatch(/buyer.one@example.com\s+license\s.*paid/s)
})

it('follows a notification, replays what failed, and sees what failed again', async () => {
  let broken = ['2001', '2002', '2003']
  accepts = (order) => {
    if (broken.includes(order)) throw new PermanentError(`no price for order ${order}`)
    return true
  }
  for (const order of broken) await buy(order)
  const { url } = notifications.find(({ type }) => type === 'dead_events')
  await seen.go(url.split('/console')[1])
  await seen.page.getByLabel('Failed since (+05:30)').fill('2020-01-01')
  expect(await seen.page.locator('tbody tr').count()).toBe(1)
  broken = ['2002']
  await click('Replay all')
  await confirm()
  await shows('3 of 3: 3 pending')
  await shop.work()
  await shows('2 processed, 1 failed')
  await shows('failed again')
  await seen.page.getByRole('cell').getByText('Details').click()
  await shows('no price for order 2002')
  broken = []
  await seen.go('/inbox/failures')
  await click('Replay')
  await confirm()
  await shows('1 of 1: 1 pending')
  await shop.work()
  expect(notifications.at(-1)).toMatchObject({ type: 'dead_events', status: 'resolved' })
})

it('pauses mail, resumes it and resends a message', async () => {
  await seen.go('/outbox')
  await click('Pause')
  await confirm()
  await buy('3001')
  expect(email.arrived).toEqual([])
  await click('Resume')
  await confirm()
  await shop.work()
  await seen.go(`/operations/${email.arrived[0].operationId}`)
  await click('Resend')
  await confirm()
  await shop.work()
  expect(email.arrived.map(({ body }) => body.includes('3001@example.com'))).toEqual([true, true])
})

it('warns about a mistyped merge or grant, and shows the end with its time zone', async () => {
  await buy('4001')
  await search('4001@example.com')
  await click('Merge')
  await seen.page.getByLabel('Into').fill('3001@example.com')
  await shows('did you mean "email:3001@example.com"')
  await seen.go('/grant?subject=4001@example.com')
  await seen.page.getByLabel('Entitlement').fill('por')
  await seen.page.getByLabel('End date').fill('2099-01-31T12:00')
  await click('Grant…')
  await shows('did you mean "email:4001@example.com"')
  await shows('did you mean "pro"')
  await shows('2099-01-31 12:00:00 +05:30')
  await confirm('4001@example.com')
  await search('4001@EXAMPLE.com')
  await expect
    .poll(() => seen.page.getByRole('table', { name: 'Matching customers' }).innerText())
    .toMatch(/4001@example.com\s+por\s+email:4001@example.com\s+pro/)
})

it('erases a customer in every letter case, and shows what an id still contains', async () => {
  await buy('5001', 'Erase.Me@Example.com')
  await buy('kept@example.com', 'kept@example.com')
  for (const [address, outcome] of [
    ['erase.me@example.com', 'found nothing left'],
    ['kept@example.com', 'orders.order_id: 1 row'],
  ]) {
    await search(`email:${address}`)
    await click('Erase')
    await confirm(`email:${address}`)
    await shows(outcome)
  }
  expect(
    await shop.rows(`select from payloads where encode(body, 'escape') ilike '%erase.me%'`),
  ).toEqual([])
})

it('exports a month of more than 10,000 payments, and fails a download that is cut short', async () => {
  // Each payment looks for an earlier one of its order. With the oldest last, that would read 50 million rows.
  await shop.rows(`insert into ledger_payments (source_id, payment_id, order_id, amount, currency, applied, decision_id, recorded_at)
    select 1, 'pi_' || n, '4001', 4900, 'USD', true, -n, '2020-01-15' from generate_series(10050, 1, -1) n;
    analyze ledger_payments`)
  const download = async () => {
    const started = seen.page.waitForEvent('download')
    await seen.page.getByRole('link', { name: 'payments.csv' }).first().click()
    return started
  }
  await seen.go('/sales')
  await seen.page.getByLabel('Until').fill('2020-02-01')
  await seen.page.locator('a[href*="paid_to=2020"]').waitFor()
  const rows = parse(await readFile(await (await download()).path()), { bom: true, columns: true })
  expect(rows).toHaveLength(10_050)
  expect(rows[0]).toMatchObject({
    customer: 'email:4001@example.com',
    amount: '4900',
    amount_decimal: '49.00',
  })
  // The last row cannot be formatted, so the export fails after it has begun.
  await shop.rows(
    `alter table ledger_payments alter currency drop not null; update ledger_payments set currency = null where decision_id = -10050`,
  )
  expect(await (await download()).failure()).not.toBeNull()
})

it.each([
  ['a page', '**/api/orders/1001'],
  ['the frame', '**/api/session'],
])('shows a message when %s cannot be rendered', async (_, route) => {
  await seen.page.route(route, (each) => each.fulfill({ json: { actor: 'ops' } }))
  await seen.page.goto(`${served.address}/console/orders/1001`)
  await shows('This page failed.')
  await seen.page.unrouteAll()
  expect(seen.faults.splice(0).join()).toContain('TypeError')
})
