// @module-tag isolated
/** Support works off ten sales that a trigger breaks, and every page counts the same buyers after each button. */
import { parse } from 'csv-parse/sync'
import { expect, it, onTestFinished } from 'vitest'
import { hour } from '../across/advice/shop.ts'
import { useTable } from '../across/advice/table.ts'
import { broken, openBilling } from '../monitoring/manual-deliveries/apps.ts'
import { barriersOf, overhangOf } from '../support/barriers.ts'
import { openBrowser } from '../support/browser.ts'

const { open } = useTable()
const billed = ['ada', 'bob', 'cyd', 'dan', 'eve', 'fay']
const carts = ['1211', '1212', '1213', '1214']
const jargon =
  /inTransaction|afterCommit|fulfill fails|SQLSTATE|P0001|TypeError|\bhook\b|dead_event|paid_there|never opened|hookledger \w+/

const withOrders = (shop) => ({
  orders: {
    app: 'shop',
    rows: 'select * from shop.carts',
    fulfill: (context) => shop.serve(context, context.order.id),
  },
})

async function buyCart(shop, id, state = 'open') {
  await shop.rows('insert into shop.carts (id, state) values ($1, $2)', [id, state])
  const paymentIntentMetadata = { hookledger_order: `shop:${id}` }
  return shop.buy(id, 'book', {
    metadata: { hookledger_order: `shop:${id}` },
    paymentIntentMetadata,
  })
}

async function openDesk(shop) {
  const served = await openBrowser(shop.hookledger)
  onTestFinished(() => served.close())
  const seen = await served.look()
  const { page, go } = seen
  // The shop has a clock of its own, from which a reminder must count.
  await page.clock.setSystemTime(Date.now())
  const api = await shop.api()
  const dialog = page.getByRole('dialog')
  const main = () => page.locator('main').innerText()
  const banner = page.locator('.banner', { hasText: 'Paid, but not served' })
  const pageOf = (id) => `/orders/${encodeURIComponent(id)}`

  async function press(name, within = page, fill = async () => {}) {
    await within.getByRole('button', { name, exact: true }).click()
    await dialog.getByLabel('Reason').fill('ticket 7')
    await fill()
    await dialog.locator('button[type=submit]').click()
    await page
      .locator('body:not(:has(dialog)), dialog [role=alert]:not([data-tone=warn])')
      .waitFor()
    expect(await dialog.allInnerTexts()).toEqual([])
    await shop.work()
  }

  /** Compares the overview, `status` and the pages of one sale with the list, and ends on the list. */
  async function agree(count, { order_id: order, subject }, isWaiting) {
    for (const path of [pageOf(order), ...(subject ? [`/subjects/${subject}`] : [])]) {
      await go(path)
      expect(await banner.count(), path).toBe(Number(isWaiting))
      if (!isWaiting) continue
      expect(
        await page.locator('.banner:is([data-tone=bad], [data-tone=warn])').count(),
        path,
      ).toBe(1)
      expect(await main(), path).not.toMatch(jargon)
      expect(await main(), path).not.toMatch(/Fulfilled\s+Yes|Payments\s+None/)
    }
    expect(JSON.parse((await shop.cli('status --json')).stdout).unserved_sales).toBe(count)
    await go('/')
    const link = page.getByRole('link', { name: /^Who is waiting/ })
    expect(await link.allInnerTexts()).toEqual(
      count ? [`Who is waiting: ${count} sale${count === 1 ? '' : 's'}`] : [],
    )
    expect(await page.locator('.verdict').innerText()).not.toMatch(jargon)
    await (count ? link.click() : go('/unserved'))
    await page.getByText('Each paid sale stays here').waitFor()
    await seen.settled()
    expect(await page.locator('tbody tr').count()).toBe(count)
    expect(await main()).not.toMatch(jargon)
  }

  /** Each page has this error, but only under "Details". */
  async function hides(error, paths) {
    for (const path of paths) {
      await go(path)
      for (const cause of await page.locator('.cause-title').all()) await cause.click()
      expect(await main(), path).not.toMatch(jargon)
      for (const summary of await page.locator('summary:visible', { hasText: 'Details' }).all())
        await summary.click()
      expect(await main(), path).toContain(error)
    }
  }

  const sales = (await api.get('/unserved')).items
  return {
    ...seen,
    ...{ api, dialog, main, banner, pageOf, press, agree, hides, sales },
    saleOf: (name) => sales.find(({ subject, id }) => subject === name || id === name),
    rowOf: ({ id }) => page.locator('tbody tr', { has: page.locator(`a[href$="${pageOf(id)}"]`) }),
  }
}

it('agrees on who is waiting before and after each button', { timeout: 600_000 }, async () => {
  const shop = await openBilling(open, { options: withOrders })
  await shop.rows(`create function shop.refuse() returns trigger language plpgsql as $$ begin raise 'out of order'; end $$;
    create trigger refuse before insert on shop.served for each row execute function shop.refuse()`)
  const mend = () => shop.rows('drop function if exists shop.refuse cascade')
  onTestFinished(mend)
  const paid = {}
  for (const buyer of billed)
    paid[buyer] = await shop.buy(buyer, 'pack', {}, { email: `${buyer}@example.com` })
  for (const id of carts) await buyCart(shop, id)
  await shop.pass(2 * hour)
  await shop.pass(2 * hour)
  const desk = await openDesk(shop)
  const { page, go, api, dialog, main, banner, pageOf, press, agree, saleOf, rowOf } = desk
  const [ada, bob, cyd, dan, , , cart, otherCart] = [...billed, ...carts].map(saleOf)

  await agree(10, ada, true)
  expect(await rowOf(ada).innerText()).toMatch(/ada\s+pack\s+10\.00\sUSD[^]+failed to deliver/)
  expect(await barriersOf(page)).toEqual([])
  const folder = process.env['HOOKLEDGER_SCREENSHOTS']
  if (folder) await page.screenshot({ path: `${folder}/unserved.png`, fullPage: true })
  const csv = parse(await api.get('/export/unserved.csv'), { columns: true, bom: true })
  expect(csv.find(({ id }) => id === ada.id)).toMatchObject({
    buyer: 'ada',
    amount_decimal: '10.00',
  })

  // A reminder covers the whole sale, which stays listed with its date.
  await press('Remind me', rowOf(bob))
  const [day] = /\d+ \w+ \d{4}/.exec(await page.getByRole('status').innerText())
  await agree(10, bob, true)
  expect(await rowOf(bob).innerText()).toContain(`Reminder on ${day}`)
  expect((await shop.findings()).filter(({ id }) => bob.problems.includes(id))).toEqual([])
  for (const path of [pageOf(bob.id), '/subjects/bob', '/findings?state=dismissed']) {
    await go(path)
    expect(await main(), path).toContain(`Reminder on ${day}`)
  }
  await go('/findings')
  expect(await main()).toContain('The app fails for')
  expect(await main()).not.toMatch(jargon)
  await go(`/findings/${cyd.finding_id}`)
  expect(await page.locator('h1').innerText()).not.toMatch(jargon)
  expect(await page.getByRole('button', { name: 'Dismiss' }).count()).toBe(0)
  const paths = ['/', '/inbox', '/inbox/failures', `/findings/${cyd.finding_id}`]
  await desk.hides('SQLSTATE P0001: out of order', [...paths, `/events/${cyd.event.id}`])
  await go('/')
  await page.locator('.cause-purchase', { hasText: /^ada · pack · 10\.00/ }).waitFor()
  await go('/payments')
  await page.getByRole('row', { name: /^eve pack 10\.00/ }).waitFor()

  // An answer that is taken back while the code still fails leaves the buyer waiting again.
  for (const sale of [cart, cyd]) {
    await go('/unserved')
    await press('Already delivered', rowOf(sale), async () => {
      if (sale === cyd) await dialog.getByLabel('I give all of it myself').check()
    })
    await agree(9, sale, false)
    await go(sale === cyd ? '/subjects/cyd' : pageOf(sale.id))
    await press('Undo this answer')
    await agree(10, sale, true)
  }
  await go('/audit-log')
  const logged = page.locator('tbody tr', { hasText: paid.cyd.id })
  expect(await logged.locator('[data-head=Action]').allInnerTexts()).toEqual([
    'Answer undone',
    'Already delivered',
  ])
  await logged.first().getByRole('link').click()
  await banner.waitFor()

  await go('/subjects/ada')
  if (folder) await page.screenshot({ path: `${folder}/unserved-buyer.png`, fullPage: true })
  await press('Give credits', page, async () => {
    await dialog.getByLabel('Amount').fill('7')
    const give = dialog.locator('button[type=submit]')
    await give.click()
    await dialog.getByLabel('Yes, for that').check()
    expect([await give.isDisabled(), await shop.money()]).toEqual([true, {}])
    await dialog.getByLabel('No, for something else').check()
  })
  await agree(10, ada, true)
  await go('/subjects/ada')
  await press('Already delivered', banner, () => dialog.getByLabel('How many tokens').fill('0'))
  await agree(9, ada, false)
  await go('/subjects/ada')
  await press('Take credits back', page, () => dialog.getByLabel('Amount').fill('2'))
  await page.getByRole('row', { name: /Taken back ticket 7 −2 tokens/ }).waitFor()
  await go('/payments')
  await page.getByRole('button', { name: 'Undo a delivery by hand' }).click()
  await dialog.getByText(/ada.*10\.00 USD/).waitFor()

  await go('/unserved')
  await rowOf(dan).getByRole('button', { name: 'Already refunded' }).click()
  await dialog.getByText('Refund the payment in its dashboard first').waitFor()
  shop.stripe.refund({ paymentIntent: paid.dan.paymentIntent })
  await go('/unserved')
  await press('Already refunded', rowOf(dan))
  await agree(8, dan, false)

  // A cause leads to its buyers.
  await go('/')
  await page.locator('.cause a[href*="/unserved?error="]').first().click()
  await page.getByText('These sales fail with one error').waitFor()
  await rowOf(saleOf('eve')).or(rowOf(otherCart)).first().waitFor()

  await mend()
  await go('/unserved')
  await press('Replay', rowOf(otherCart))
  await agree(7, otherCart, false)
  await shop.cli('replay --failed')
  await shop.deliver()
  await agree(0, bob, false)
  const served = { served: 1, tokens: 500 }
  expect(await shop.money()).toEqual({
    ...Object.fromEntries(carts.map((id) => [id, { served: 1 }])),
    ...{ ada: { tokens: 505 }, bob: served, cyd: served, eve: served, fay: served },
    stripe: { refunded: 1000 },
  })
})

it('counts a failing sale once, although reconciliation reports its payment too', async () => {
  const shop = await open({ kind: 'rows', serve: broken })
  for (const id of ['1', '2', '3']) await shop.buy(id)
  await shop.pass(25 * hour)
  await shop.pass(2 * hour)
  const { page, go, api, dialog, main, press, agree, hides, saleOf } = await openDesk(shop)
  const { items } = await api.get('/findings?kind=paid_there')
  const problemOf = (id) => `/findings/${items.find(({ order_id }) => order_id === id).finding_id}`
  async function counts(sales) {
    await go('/findings?state=open')
    expect(await page.locator('.cause-count').allInnerTexts()).toEqual([String(sales)])
    expect(await page.locator('.verdict-answer').innerText()).toMatch(RegExp(`^${sales} problem`))
    expect(await page.locator('tbody tr').count()).toBe(sales)
    await go('/')
    expect(await main()).toMatch(RegExp(`Recorded problems\\s+${sales} open`))
  }
  await agree(3, saleOf('1'), true)
  await counts(3)
  await go('/findings?state=open&repeats=true')
  expect(await page.locator('tbody tr').count()).toBe((await shop.findings()).length)
  await hides('fulfill fails for 1 sale', [problemOf('1')])

  // A repair fails as the event does, and changes nothing.
  await go(problemOf('1'))
  expect(await main()).toMatch(/What to do: Fix the error.+by hand, record that first/)
  await page.getByRole('button', { name: 'Plan a repair' }).click()
  await dialog.getByLabel('Reason').fill('ticket 7')
  await dialog.getByLabel(/to confirm/).fill('1')
  await dialog.locator('button[type=submit]').click()
  await dialog.getByText('The app has failed, so nothing was applied').waitFor()
  expect(await dialog.innerText()).not.toMatch(jargon)
  await go(problemOf('1'))
  await press('Replay')
  await counts(3)
  await go(problemOf('1'))
  await press('Remind me')
  await counts(2)
  await agree(3, saleOf('1'), true)

  await shop.serveByHand('2')
  await go(problemOf('2'))
  await press('Already delivered')
  await agree(2, saleOf('2'), false)
  await counts(1)

  await shop.deploy({ serve: undefined })
  await shop.cli('replay --failed')
  await shop.pass(hour)
  const served = { served: 1 }
  expect(await shop.money()).toEqual({ 1: served, 2: served, 3: served })
  expect(await shop.causes()).toEqual([])
  const after = await shop.api()
  expect((await after.get('/findings?state=open&repeats=false')).items).toEqual([])
  expect((await after.get('/overview')).unserved.count).toBe(0)
})

it('keeps the error of a failing call under Details', async () => {
  const shop = await openBilling(open, {}, { afterCommit: { paid: broken } })
  await shop.buy('ada', 'pack')
  for (let calls = 0; calls < 11; calls++) await shop.pass(hour)
  const { go, api, main, pageOf, hides } = await openDesk(shop)
  const [call] = (await api.get('/operations?state=unfinished')).items
  const [problem] = await shop.findings()
  await hides('TypeError', ['/', `/operations/${call.operation_id}`])
  await hides('afterCommit', [`/findings/${problem.id}`])
  for (const path of ['/outbox', '/findings', '/subjects/ada', pageOf(call.order_id)]) {
    await go(path)
    expect(await main(), path).not.toMatch(jargon)
  }
})

it('keeps a held sale waiting while it is put off, and filters by cause', async () => {
  const shop = await openBilling(open, { options: withOrders })
  await buyCart(shop, '1216', 'closed')
  await shop.buy('guest', 'pack', { metadata: {} })
  await shop.pass(hour)
  const { page, go, become, main, dialog, press, agree, saleOf, rowOf, sales } =
    await openDesk(shop)
  const [held, guest] = [saleOf('1216'), sales.find(({ cause }) => cause === 'no_user')]
  await go('/unserved')
  await press('Remind me', rowOf(held))
  await agree(2, held, true)
  await page.getByLabel('Cause').selectOption('held')
  await rowOf(guest).waitFor({ state: 'detached' })
  await page.setViewportSize({ width: 360, height: 800 })
  expect(await overhangOf(page)).toBe(0)

  await go('/unserved')
  await press('Link to a user', rowOf(guest), () =>
    dialog.getByLabel('Customer in your app').fill('gus'),
  )
  await agree(1, guest, false)

  await become('viewer')
  await go('/search?q=%231216')
  await page.getByText('Paid, but not served').waitFor()
  expect(await main()).not.toMatch(/What to do|Remind me/)
  await become('operator')
  await go('/orders/1216')
  await page.getByRole('link', { name: 'Resolve the hold' }).click()
  await press('Deliver now')
  await agree(0, held, false)
  expect(await shop.money()).toMatchObject({ 1216: { served: 1 }, gus: { tokens: 500 } })
  await go('/audit-log')
  expect(await page.locator('tbody tr', { hasText: 'repair' }).count()).toBe(1)
})
