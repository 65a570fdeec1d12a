import { parse } from 'csv-parse/sync'
import { expect, it, onTestFinished, vi } from 'vitest'
import { products, useStore } from '../billing/store.ts'
import { withCard } from '../billing/top-up/shop.ts'
import { barriersOf, overhangOf } from '../support/barriers.ts'
import { openBrowser, type Look } from '../support/browser.ts'
import { startApi } from '../support/console-api.ts'

const open = useStore()
const markup = '=1+1 <img src=x onerror="throw 1">'
const tag = (subject: string) => ({ metadata: { hookledger: `app:${subject}` } })

/** `npm run docs:screenshots` keeps a wide and a narrow picture of the page. */
async function picture(page, name: string) {
  const folder = process.env['HOOKLEDGER_SCREENSHOTS']
  if (!folder) return
  const size = page.viewportSize()
  const fullPage = (await page.getByRole('dialog').count()) === 0
  await page.screenshot({ path: `${folder}/${name}.png`, fullPage })
  await page.setViewportSize({ width: 390, height: 844 })
  await page.screenshot({ path: `${folder}/${name}-narrow.png`, fullPage })
  await page.setViewportSize(size)
}

/** A subscriber with a partly refunded pack and a hold, a team, a pack buyer and a free user. */
async function openShop(billing = {}) {
  const free = { unless: ['pro', 'seats'], credits: { tokens: { amount: 20, every: 'month' } } }
  const store = await open({ billing: { free, ...billing } })
  const subscription = store.subscribe('solo')
  const pack = store.buy('pack', {}, { email: 'ada@example.com' })
  store.subscribe('team', { ...tag('org:acme'), quantity: 3 })
  store.buy('pack', tag(markup), { email: 'bob@example.com' })
  store.stripe.refund({ paymentIntent: pack.paymentIntent, amount: 400 })
  await store.deliver()
  await store.billing.spend({ subject: 'ada', credit: 'tokens', amount: 100, key: markup })
  await store.billing.reserve({ subject: 'ada', credit: 'tokens', amount: 50, key: 'job-2' })
  await store.billing.spend({ subject: 'free', credit: 'tokens', amount: 5, key: 'job-3' })
  const served = await openBrowser(store.hookledger)
  onTestFinished(() => served.close())
  const look = async (
    path: string,
    { settles = true, ...how }: Look & { settles?: boolean } = {},
  ) => {
    const seen = await served.look({ as: 'operator', width: 1360, ...how })
    await (settles ? seen.go(path) : seen.page.goto(`${served.address}/console${path}`))
    const text = async (name: string) =>
      (await seen.page.getByRole('region', { name, exact: true }).innerText()).replace(/\s+/g, ' ')
    const rows = async (name: string) =>
      Promise.all(
        (await seen.page.getByRole('table', { name }).locator('tbody tr').all()).map((row) =>
          row.locator('td').allInnerTexts(),
        ),
      )
    return { ...seen, text, rows, dialog: seen.page.getByRole('dialog') }
  }
  return { store, subscription, pack, look, api: await startApi(store.hookledger) }
}

it('answers a ticket on the first screen, and gives credits once', async () => {
  const { store, subscription, look, api } = await openShop()
  const { page, text, rows, dialog, faults, go } = await look('/subjects/ada')
  const renewal = new Date(subscription.items.data[0].current_period_end * 1000)
  const day = renewal.toLocaleDateString('en-GB', { dateStyle: 'medium', timeZone: 'UTC' })
  expect(await page.locator('.page-lead').innerText()).toMatch(/^ada@example.com$/i)
  expect(await text('Plan')).toBe(
    `Plan solo active 20.00 USD per month Renews ${day} Move subscription`,
  )
  expect(await text('Credits')).toContain('1 150 tokens Available now 50 more on hold')
  expect((await rows('Payments')).map((row) => row.slice(0, 2)).sort()).toEqual([
    ['pack', '4.00 refunded'],
    ['solo', 'paid'],
  ])
  expect(await page.getByRole('region', { name: 'Orders' }).isVisible()).toBe(false)

  await page.getByRole('button', { name: 'Give credits' }).click()
  await dialog.getByLabel('Amount').fill('500')
  await dialog.getByText(/goes from 1.150 to 1.650/).waitFor()
  await picture(page, 'give-credits')
  await dialog.getByLabel('Reason').fill(markup)
  // The first response is lost, so the operator presses the button again.
  await page.route('**/credits/grant', async (route) => route.fetch().then(() => route.abort()), {
    times: 1,
  })
  await dialog.locator('button[type=submit]').click()
  await dialog.getByRole('alert').waitFor()
  await dialog.locator('button[type=submit]').click()
  await page.getByText('Already given').waitFor()
  expect(await store.billing.balance('ada', 'tokens')).toBe(1650)
  expect((await rows('Credit history'))[0].slice(0, 3)).toEqual(['Granted', markup, '+500 tokens'])
  expect(
    await store.bench.rows(`select actor, reason from operator_acts where act = 'credit grant'`),
  ).toEqual([{ actor: 'operator@example.com', reason: markup }])
  const csv = parse(await api.get('/export/credits.csv', { customer: 'ada' }), {
    columns: true,
    bom: true,
  })
  expect(csv[0].reason).toBe(`'${markup}`)

  await go('/grant?subject=ada')
  await page.getByLabel('Entitlement').fill('tokens')
  await page.getByLabel('Never ends').check()
  await page.getByRole('button', { name: 'Grant…' }).click()
  await dialog.getByText(/"tokens" is a credit.*hookledger credits grant/).waitFor()
  await go('/subjects/ada')
  expect(await page.getByRole('button', { name: /Refund|Cancel/ }).count()).toBe(0)
  const refused = await api.ask('POST', '/subjects/ada/cancel', {
    body: { key: 'k', reason: 'asked' },
  })
  expect([refused.status, refused.text]).toEqual([403, expect.stringContaining('operatorActions')])
  expect(faults).toEqual([expect.stringContaining('ERR_FAILED')])
})

it('takes credits back and moves a subscription, each after its preview', async () => {
  const { store, look } = await openShop()
  const { page, dialog, faults } = await look('/subjects/ada')
  const submit = async (reason: string) => {
    await dialog.getByLabel('Reason').fill(reason)
    await dialog.locator('button[type=submit]').click()
  }
  await page.getByRole('button', { name: 'Take credits back' }).click()
  await dialog.getByLabel('Amount').fill('9000')
  await dialog.getByText(/only 1150 tokens/i).waitFor()
  await dialog.getByLabel('Amount').fill('150')
  await dialog.getByText(/loses 150 tokens and keeps 1.000/).waitFor()
  await picture(page, 'take-back')
  await submit('a typo')
  await page.getByText('Credits taken back').waitFor()
  await page.getByRole('button', { name: 'Move subscription' }).click()
  await dialog.getByLabel('New subject').fill('team:7')
  await dialog.getByText(/team:7 gets it, with its invoices and 750 tokens/).waitFor()
  await picture(page, 'move-subscription')
  await submit('bought for the team')
  await page.getByText('now belongs to team:7').waitFor()
  expect(await store.holdings('team:7')).toEqual({ pro: 1, tokens: 750 })
  expect(
    await store.column(
      `select act from operator_acts where actor = 'operator@example.com' and reason like '% t%' order by act_id`,
    ),
  ).toEqual(['credit take-back', 'subscription move'])
  expect(faults).toEqual([expect.stringContaining('400')])
})

it('shows what a past-due customer owes, and marks an imported payment', async () => {
  const { store, subscription, look } = await openShop({ operatorActions: ['refund'] })
  store.stripe.renewSubscription(subscription.id, { early: true, outcome: 'failed' })
  await store.deliver()
  await store.bench.rows(`begin; set local session_replication_role = replica;
    update fulfillment_effects set data = data || '{"imported": true}' where data ->> 'subscription' = '${subscription.id}'; commit`)
  const { page, text, rows, dialog, go } = await look('/subjects/ada')
  expect(await text('Plan')).toMatch(
    /past due.* Payment failed for the invoice of .*20.00 USD.* Access ends /,
  )
  await picture(page, 'past-due')
  await page
    .getByRole('row', { name: /imported/ })
    .getByRole('button', { name: 'Refund' })
    .click()
  await dialog.getByText(/This sale was imported/).waitFor()

  await go('/subjects?status=past_due')
  expect((await rows('Customers')).map((row) => [row[0], row[3]])).toEqual([['ada', 'past due']])

  await page.setViewportSize({ width: 390, height: 844 })
  await go('/subjects/ada')
  const widths = await page
    .locator('.page-actions .button')
    .evaluateAll((all) => all.map((each) => each.offsetWidth))
  expect(new Set(widths).size).toBe(1)
})

it('lists customers, orders and sales, whose totals equal the exports', async () => {
  const { store, look, api } = await openShop()
  const { page, rows, text, go, faults } = await look('/subjects')
  expect((await rows('Customers')).map((row) => row.map((cell) => cell.toLowerCase()))).toEqual([
    [markup, 'bob@example.com', 'free plan', '—', '—', '520 tokens'],
    ['ada', 'ada@example.com', 'solo', 'active', 'pro', '1\u202f150 tokens'],
    ['free', '—', 'free plan', '—', '—', '15 tokens'],
    ['org:acme', 'ada@example.com', 'team', 'active', 'seats', '12\u202f000 tokens'],
  ])
  expect(await api.get('/export/customers.csv')).toContain(`"'=1+1 <img`)
  await picture(page, 'customers')

  await go('/entitlements')
  expect((await rows('Entitlements')).map((row) => row.slice(0, 4).join(' ')).sort()).toEqual([
    'ada pro 1 active',
    'org:acme seats 3 active',
  ])
  await picture(page, 'entitlements')

  await go('/orders')
  expect((await rows('Payments')).map((row) => `${row[1]} ${row[2]}`).sort()).toEqual([
    'pack 10.00 USD',
    'pack 10.00 USD',
    'solo 20.00 USD',

    'team 240.00 USD',
  ])

  await picture(page, 'orders')
  for (const kind of ['sale', 'subscription']) {
    const [id] = await store.column(
      `select order_id from orders where subject = 'org:acme' and workflow like '%${kind}'`,
    )
    await go(`/orders/${id}`)
    expect(await page.locator('h1').innerText()).toBe('team × 3')
    await picture(page, kind)
  }

  await go('/sales')
  await picture(page, 'sales-billing')
  expect(await text('USD')).toContain('Sales 280.00 USD Refunds 4.00 USD Net 276.00 USD')
  expect(await rows('Products in USD')).toContainEqual([
    'pack',
    '2',
    '20.00 USD',
    '4.00 USD',
    '16.00 USD',
  ])
  expect(await rows('Subscribers now')).toEqual([
    ['solo', '1', '0', '0'],
    ['team', '1', '0', '0'],
  ])
  expect(await rows('Outstanding credits')).toEqual([['tokens', '13\u202f715']])

  await go('/')
  expect(await page.locator('.verdict').innerText()).toMatch(
    /not everything was checked[^]*never been reconciled/,
  )
  expect(await page.locator('main').innerText()).toMatch(/Recorded problems\s+not checked/)
  await store.bench
    .rows(`insert into findings (finding_id, class, kind, severity, state, owner, evidence, due_at)
    values (gen_random_uuid(), 'contradiction', 'access_missing', 'high', 'open', 'operations', '{}', now())`)
  await expect
    .poll(() => page.locator('.cause').first().innerText())
    .toContain('Paid, but no access')

  for (const path of ['/subjects/ada', '/sales']) {
    await go(path)
    expect([path, await barriersOf(page)]).toEqual([path, []])
    for (const width of [390, 1360]) {
      await page.setViewportSize({ width, height: 900 })
      expect([path, await overhangOf(page)]).toEqual([path, 0])
    }
  }
  expect(faults).toEqual([])
})

it('refunds and cancels once, after a preview, and not for a viewer', async () => {
  const { store, look } = await openShop({ operatorActions: ['refund', 'cancel'] })
  const viewer = await look('/subjects/ada', { as: 'viewer' })
  expect(await viewer.page.getByRole('button', { name: /Refund|Cancel|Give/ }).count()).toBe(0)
  await viewer.close()

  const { page, dialog, text, faults } = await look('/subjects/ada')
  await page.getByRole('row', { name: /^pack/ }).getByRole('button', { name: 'Refund' }).click()
  await dialog.getByText('6.00 USD is left to refund').waitFor()
  await dialog.getByLabel('Reason').fill(markup)
  for (const typed of ['6.01', '1,50', '0.001', '-1']) {
    await dialog.getByLabel('Amount in USD').fill(typed)
    expect(await dialog.locator('button[type=submit]').isDisabled()).toBe(true)
  }
  await dialog.getByLabel('Amount in USD').fill('2.5')
  await page.route('**/refund', async (route) => route.fetch().then(() => route.abort()), {
    times: 1,
  })
  await dialog.getByRole('button', { name: 'Refund 2.50 USD' }).click()
  await dialog.getByRole('alert').waitFor()
  await dialog.getByRole('button', { name: 'Refund 2.50 USD' }).click()
  await page.getByText('The provider accepted the refund.').waitFor()
  expect(
    store.stripe
      .all('refund')
      .map(({ amount }) => amount)
      .sort(),
  ).toEqual([250, 400])

  await page.route('**/cancel/preview', async (route) => {
    const response = await route.fetch()
    const losses = JSON.stringify([{ kind: 'usage', detail: markup }])
    await route.fulfill({ response, body: (await response.text()).replace('[]', losses) })
  })
  await page.getByRole('button', { name: 'Cancel subscription' }).click()
  await dialog.getByText('This loses').waitFor()
  await dialog.getByLabel('Reason').fill('ticket 7')
  await dialog.getByRole('button', { name: 'Stop renewing' }).click()
  await page.getByText('The provider accepted the cancellation.').waitFor()
  await store.deliver()
  await expect.poll(() => text('Plan')).toMatch(/solo active.* Ends \d/)
  await expect.poll(() => text('Payments')).toContain('6.50 refunded')
  expect(
    await store.bench.rows(
      `select act, actor, reason from operator_acts where act like 'billing %' order by act_id`,
    ),
  ).toEqual([
    { act: 'billing refund', actor: 'operator@example.com', reason: markup },
    { act: 'billing cancel', actor: 'operator@example.com', reason: 'ticket 7' },
  ])
  expect(faults).toEqual([expect.stringContaining('ERR_FAILED')])
})

it('shows neither a refused nor a queued action as a success', async () => {
  const { store, look } = await openShop({ operatorActions: ['refund', 'cancel'] })
  const { page, dialog, text, rows, go, faults } = await look('/subjects/ada')
  const submit = dialog.locator('button[type=submit]')
  const expectAlert = async (name: string, message: RegExp) => {
    await submit.click()
    await dialog.getByRole('alert').getByText(message).waitFor()
    expect(await page.getByText('The provider accepted').count()).toBe(0)
    await picture(page, name)
  }
  const respondWith = (status: number, code: string, headers = {}) => {
    const body = { error: { type: 'invalid_request_error', code, message: 'No.' } }
    return store.stripe.fault({ match: { method: 'POST' }, respond: { status, body, headers } })
  }
  const buttons = {
    refund: page.getByRole('row', { name: /^pack/ }).getByRole('button', { name: 'Refund' }),
    cancel: page.getByRole('button', { name: 'Cancel subscription' }),
  }
  for (const [name, button] of Object.entries(buttons)) {
    await button.click()
    await dialog.getByLabel('Reason').fill('ticket 7')
    await expect.poll(() => submit.isEnabled()).toBe(true)
    await picture(page, name)
    const refusal = respondWith(400, name === 'refund' ? 'charge_disputed' : 'parameter_invalid')
    await expectAlert(`${name}-refused`, /did not happen/)
    refusal.remove()
    const limit = respondWith(429, 'rate_limit', { 'retry-after': '600' })
    await expectAlert(`${name}-queued`, /has not confirmed/)
    limit.remove()
    expect(await dialog.locator('input:enabled').count()).toBe(0)
    await dialog.getByRole('button', { name: 'Check again' }).click()
    await dialog.getByRole('button', { name: 'Close' }).click()
  }
  expect(
    await store.column('select name from outbox_operations where finished_at is null order by 1'),
  ).toEqual(['cancel', 'refund'])
  await page.getByText(/not confirmed the cancellation, which is still queued/).waitFor()
  await page.getByText(/not confirmed the refund, which is still queued/).waitFor()
  expect(await text('Plan')).toContain('Renews')
  expect(await text('Payments')).toContain('4.00 refunded')
  expect(await text('Operations')).toContain('refused')
  await picture(page, 'customer-queued')

  await go('/outbox')
  expect((await rows('Operations')).filter((row) => row[2] === 'refused')).toHaveLength(2)
  const [refused] = await store.column(
    `select operation_id from outbox_operations where name = 'refund' and receipt ->> 'status' = 'refused'`,
  )
  await go(`/operations/${refused}`)
  await page.getByText('Refused, so it changed nothing').waitFor()
  expect((await rows('Attempts')).map((row) => row[2])).toEqual(['refused'])
  await picture(page, 'operation-refused')
  expect(faults).toEqual([])
})

it('shows a trial while the provider does not respond, and its list price afterwards', async () => {
  const { store, look } = await openShop()
  store.subscribe('solo', { ...tag('new'), trialDays: 7 })
  await store.deliver()
  const respond = store.stripe.handleRequest.bind(store.stripe)
  const waiting: Parameters<typeof respond>[] = []
  const silent = vi
    .spyOn(store.stripe, 'handleRequest')
    .mockImplementation(async (...request) => void waiting.push(request))
  await store.bench.rows(`begin; set local session_replication_role = replica;
    update fulfillment_effects set data = data #- '{lines,0,unitAmount}' where effect_type = 'sale'; commit`)
  const { text, faults } = await look('/subjects/new', { settles: false })
  await expect
    .poll(() => text('Plan'))
    .toMatch(/trialing Billed per month Renews .*when the trial ends/)
  await expect.poll(() => waiting.length).toBeGreaterThan(0)
  silent.mockRestore()
  for (const request of waiting) await respond(...request)
  await expect.poll(() => text('Plan')).toContain('20.00 USD per month (list price)')
  expect(faults).toEqual([])
})

// `npm run docs:screenshots` keeps this picture for the manual.
it('fits a plan, a balance and the payments on the first screen', async () => {
  const pro = { ...products.solo, credits: { tokens: 1000 } }
  const billing = { products: { pro, pack: products.pack }, operatorActions: ['refund', 'cancel'] }
  const store = await open({ billing })
  const subject = 'user:42'
  store.subscribe('solo', tag(subject))
  const { paymentIntent } = store.buy('pack', tag(subject), { email: 'ada@example.com' })
  store.buy('pack', tag(subject), { email: 'ada@example.com' })
  store.stripe.refund({ paymentIntent })
  await store.deliver()
  const tokens = { subject, credit: 'tokens' }
  await store.billing.spend({ ...tokens, amount: 240, key: 'render-1841' })
  await store.billing.grantCredits({
    ...tokens,
    amount: 200,
    key: 't-512',
    reason: 'Ticket 512: a render failed',
    actor: 'grace',
  })
  await store.billing.reserve({ ...tokens, amount: 80, key: 'render-1842' })
  const served = await openBrowser(store.hookledger)
  onTestFinished(() => served.close())
  const { page, go, faults } = await served.look({
    as: { actor: 'grace', roles: ['operator'] },
    height: 1040,
  })
  await go(`/subjects/${subject}`)
  const { y, height } = await page.getByRole('region', { name: 'Payments' }).boundingBox()
  expect(y + height).toBeLessThan(720)
  expect(faults).toEqual([])
  const folder = process.env['HOOKLEDGER_SCREENSHOTS']
  if (folder) await page.screenshot({ path: `${folder}/customer.png` })
})

it('shows why a top-up stopped, and removes it', async () => {
  const { store, look } = await openShop()
  const buyer = await withCard(store, 'cy')
  store.stripe.setCard(buyer.customer, 'declines')
  await buyer.set()
  await buyer.spend(400)
  await store.deliver()
  const { page, text, rows, dialog } = await look('/subjects/cy')
  expect(await text('Automatic top-up')).toMatch(
    /pack below 200 tokens stopped The card was declined.*0 of at most 5 .* by buyer/,
  )
  expect(await rows('Purchases with the saved card')).toEqual([
    ['pack', 'Top-up', 'declined', expect.any(String)],
  ])
  await picture(page, 'customer-top-up')
  await page.getByRole('button', { name: 'Remove top-up' }).click()
  await dialog.getByLabel('Reason').fill('asked by email')
  await dialog.getByRole('button', { name: 'Remove top-up' }).click()
  await expect.poll(() => text('Automatic top-up')).toContain('Off.')
  expect(await buyer.shown()).toBeUndefined()
})

it('summarizes a payment, and offers its refund only while something is left', async () => {
  const { store, pack, look } = await openShop({ operatorActions: ['refund'] })
  const { page, text, dialog, go, faults } = await look(`/orders/${pack.order}`, {
    as: 'admin',
    width: 1280,
  })
  expect(await text('Purchase')).toMatch(/Buyer ada .*Items 1 × pack/)
  expect(await text('Money and delivery')).toMatch(/Paid 10.00 USD.*Refunded 4.00 USD.*500 tokens/)
  expect(await page.locator('main').innerText()).not.toContain('foreign')
  await picture(page, 'payment')
  const refund = page.getByRole('button', { name: 'Refund', exact: true })
  await refund.click()
  await dialog.getByLabel('Reason').fill('ticket 7')
  await dialog.getByRole('button', { name: 'Refund 6.00 USD' }).click()
  await page.getByText('The provider accepted the refund.').waitFor()
  await store.deliver()
  await go(`/orders/${pack.order}`)
  expect(await refund.count()).toBe(0)
  await page.getByText('Details: ids').click()
  await page.getByRole('region', { name: 'Entitlements' }).first().waitFor()
  expect(faults).toEqual([])
})

it('filters customers by plan and status, with counts that equal the lists', async () => {
  const { store, look } = await openShop()
  store.subscribe('solo', { ...tag('new'), trialDays: 7 })
  await store.billing.cancel({ subject: 'ada', key: 'bye' })
  await store.deliver()
  const { page, rows, go } = await look('/subjects')
  const choices = (name) => () =>
    page.getByLabel(name, { exact: true }).locator('option').allInnerTexts()
  await expect.poll(choices('Plan')).toEqual(['any', 'solo (2)', 'team (1)'])
  for (const [query, subjects] of Object.entries({
    'status=canceling': ['ada'],
    'status=active&plan=team': ['org:acme'],
    'status=canceling&plan=team': [],
    'plan=solo': ['ada', 'new'],
  })) {
    await go(`/subjects?${query}`)
    expect(
      (await rows('Customers')).map(([subject]) => subject),
      query,
    ).toEqual(subjects)
  }
  await expect
    .poll(choices('Status'))
    .toEqual(['any', 'active (1)', 'canceling (1)', 'trialing (1)'])
})
