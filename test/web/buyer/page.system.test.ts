/** The page that the packed CLI writes, with the packed client, in Chromium. Screenshots go to .build/billing-page. */
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { build } from 'esbuild'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { listen } from '../../across/cases/case-stripe.ts'
import { barriersOf, overhangOf } from '../../support/barriers.ts'
import { launchBrowser } from '../../support/browser.ts'
import { installPacked, pinned, root } from '../../support/packed.ts'
import { offers, products, useShop } from './shop.ts'

const open = useShop()
const add = ['node_modules/.bin/hookledger', 'add', 'billing-page']
const html = `<!doctype html><html lang="en" style="color-scheme: light dark; font-family: system-ui"><meta charset="utf-8">
  <title>Billing</title><body style="margin: 0"><div id="app"></div><script type="module" src="/app.js"></script>`
let project, browser, script

async function bundle(contents) {
  const stdin = { contents, loader: 'tsx', resolveDir: project.dir }
  const options = { bundle: true, minify: true, write: false, format: 'esm', jsx: 'automatic' }
  return (await build({ stdin, ...options })).outputFiles[0].text
}

beforeAll(async () => {
  project = await installPacked(['pg', 'react', 'react-dom', '@types/react'].map(pinned))
  project.write('package.json', { type: 'module', dependencies: { next: '16' } })
  await project.run([add[0], 'init'])
  await project.run(add)
  script = await bundle(`import { createRoot } from 'react-dom/client'
    import Page from './app/billing/page'
    import { Billing } from './app/billing/billing'
    const products = {
      base: { description: 'For side projects.' },
      plus: { description: 'For teams that ship every week.', recommended: true },
      scale: { description: 'For heavy use, with metered events.' },
    }
    const pages = {
      '?described': <main style={{ maxWidth: '60rem', margin: '0 auto', padding: '1rem' }}><h1>Billing</h1>
        <Billing products={products} labels={{ exports: 'CSV exports' }} /></main>,
      '?public': <main style={{ maxWidth: '76rem', margin: '0 auto', padding: '1rem' }}><h1>Billing</h1>
        <Billing labels={{ exports: 'CSV exports' }} products={{ ...products, enterprise: { features: ['Single sign-on'], contactUrl: '/sales' } }} /></main>,
    }
    createRoot(document.getElementById('app')).render(pages[location.search] ?? <Page />)`)
  browser = await launchBrowser()
}, 400_000)
afterAll(() => Promise.all([browser?.close(), project?.remove()]))

async function serve(options = {}, billing = {}) {
  const server = await listen((request, response) =>
    shop.buyer.node(request, response, () => {
      const [type, text] = request.url === '/app.js' ? ['javascript', script] : ['html', html]
      response.writeHead(200, { 'content-type': `text/${type}` }).end(text)
    }),
  )
  const shop = await open({ pageUrl: `${server.url}/billing`, ...options }, billing)
  const page = await browser.newPage({ viewport: { width: 360, height: 700 } })
  const thrown = []
  page.on('pageerror', (error) => thrown.push(error))
  onTestFinished(async () => {
    await page.close()
    await server[Symbol.asyncDispose]()
    expect(thrown).toEqual([])
  })
  const see = (text) => expect.poll(() => page.locator('main').innerText()).toMatch(text)
  async function visit(who, text, search = '') {
    await page.context().addCookies([{ name: 'who', value: who, url: server.url }])
    await page.goto(`${server.url}/billing${search}`, { waitUntil: 'networkidle' })
    await see(text)
  }
  async function inspect(name) {
    for (const colorScheme of ['dark', 'light']) {
      await page.emulateMedia({ colorScheme })
      expect.soft([await barriersOf(page), await overhangOf(page)], name).toEqual([[], 0])
      const path = join(root, `.build/billing-page/${name}-${colorScheme}.png`)
      await page.screenshot({ path, fullPage: !name.includes('dialog') })
    }
  }
  const edit = (path, change) =>
    page.route(`**/${path}`, async (route) => {
      const json = await (await route.fetch()).json()
      change(json)
      await route.fulfill({ json })
    })
  return {
    ...shop,
    page,
    edit,
    see,
    visit,
    inspect,
    /** Waits until the focus is on this text, and the text is on the screen. */
    focusShows: (text) =>
      expect
        .poll(() =>
          page.evaluate(`{
            const focused = document.activeElement
            const { top, bottom } = focused.getBoundingClientRect()
            focused !== document.body && top >= 0 && bottom <= innerHeight ? focused.innerText : ''
          }`),
        )
        .toMatch(text),
    button: (name) => page.getByRole('button', { name }),
  }
}

it('writes files that compile, never overwrites one, and needs a client of under 5 KB', async () => {
  const compilerOptions = {
    strict: true,
    noUncheckedIndexedAccess: true,
    noEmit: true,
    skipLibCheck: true,
    jsx: 'react-jsx',
    module: 'preserve',
    types: ['node'],
  }
  project.write('tsconfig.json', { compilerOptions })
  expect(
    await project.run([process.execPath, join(root, 'node_modules/typescript-7/bin/tsc')]),
  ).toBe('')
  project.write('app/billing/page.tsx', 'mine')
  expect(JSON.parse(await project.run([...add, '--json'])).written).toEqual([])
  expect(project.read('app/billing/page.tsx')).toBe('mine')
  expect(gzipSync(await bundle(`export * from 'hookledger/client'`)).length).toBeLessThan(5000)
})

it('explains every status on a phone, in light and dark', async () => {
  const { enter, visit, inspect, page, see } = await serve()
  for (const [status, text] of Object.entries({
    confirming: /first payment is not confirmed/,
    paused: /subscription is paused/,
    lapsed: /payment of \$60\.00 failed\. It was declined\. Your access has ended/,
    past_due:
      /payment of \$60\.00 failed\. It was declined\. Pay by .*once your open invoice is paid/s,
    ending: /plan ends on .*Resume plan/s,
    trialing: /trial ends on .* next charge is \$60\.00/,
    active: /next charge is \$60\.00/,
    granted: /access without a subscription/,
    ended: /plan ended on .*Invoices/s,
    none: /Start 14-day free trial/,
  })) {
    await enter[status](`team:${status}_1`)
    await visit(`team:${status}_1`, text)
    await inspect(status)
  }
  await visit('team:active_1/member', /Only a manager/)
  expect(await page.getByRole('button').count()).toBe(0)
  expect(await page.locator('main').innerText(), 'a member gets no list prices').not.toContain('$')
  await visit('', /Recommended.*Start 14-day free trial/s, '?described')
  await inspect('visitor')
  await page.setViewportSize({ width: 1280, height: 800 })
  await page.getByLabel('Yearly').check()
  await see(/\$25 \/ seat \/ month.*Save 16%/s)
  await inspect('desktop-visitor')
  await visit('team:active_1', /Downgrade to Base.*Upgrade to Scale.*Invoices/s, '?described')
  await inspect('desktop')
  await page.getByLabel('Yearly').check()
  await see(/Switch to yearly/)
}, 400_000)

it('leads a visitor to a plan, and explains credits and a partial refund', async () => {
  const plus = { ...products.plus, credits: { tokens: { amount: 3000, expires: 'renewal' } } }
  const free = { unless: ['exports'], credits: { tokens: { amount: 100, every: 'month' } } }
  const { visit, see, page, button, inspect, subscribe, stripe, store } = await serve(
    {},
    { products: { ...products, plus }, free },
  )
  const inspectBoth = async (name) => {
    for (const width of [360, 1280]) {
      await page.setViewportSize({ width, height: 800 })
      await inspect(`${name}-${width}`)
    }
  }
  await visit('', /Save 16%.*Start for free.*\$10 \/ month.*Contact us/s, '?public')
  await inspectBoth('public')
  await page.getByLabel('Seats').fill('1.5')
  await see(/Enter a whole number from 1 to 50/)
  expect(await page.locator('main').innerText()).not.toContain('1.5 seats')
  await page.getByRole('link', { name: 'free trial' }).click()
  expect(await page.getByLabel('Seats').evaluate((field) => field.matches(':focus'))).toBe(true)
  await page.getByLabel('Seats').fill('4')
  await page.getByLabel('Servers').fill('2')
  await page.getByLabel('Yearly').check()
  const link = await page.getByRole('link', { name: 'free trial' }).getAttribute('href')
  await visit('ada', /\$1,200\.00 for 4 seats/, new URL(link).search)
  expect(await page.getByLabel('Servers').inputValue()).toBe('2')
  await visit('eve', /100 of 100 tokens left\s+Resets on/)
  await button('Buy Pack').click()
  await button(/^Pay$/).click()
  await see(/600 of 600 tokens left\s+100 of them reset on/)
  stripe.refund({ ...store.paymentOf(await subscribe('ada')), amount: 750 })
  await store.deliver()
  await visit('ada', /Resets on.*Paid, \$7\.50 refunded/s, '?public')
  await inspectBoth('subscriber')
  await button('Upgrade to Scale').click()
  await see(/Extra tokens now\s+About \d/)
  await inspect('upgrade-dialog')
  await button('Go back').click()
  await button('Downgrade to Free').click()
  await see(/Cancel your plan\?/)
}, 400_000)

it("names the server's seats, and sells another product beside the plan", async () => {
  const { visit, see, button, subscribe } = await serve({
    offers: [{ product: 'base', quantity: () => 7 }, offers[1], { product: 'servers' }],
  })
  await visit('ada', /\$70\.00 for 7 seats/)
  await subscribe('ada')
  await visit('ada', /in addition to your plan/)
  await button('Add Servers').click()
  await button(/^Pay$/).click()
  await see(/Plus \(2 seats.*further subscriptions.*Subscribed/s)
})

it('charges once for a double click and a lost response, and works by keyboard', async () => {
  const { subscribe, visit, page, see, button, inspect, charges } = await serve()
  await subscribe('ada')
  await visit('ada', /2 seats/)
  const seats = page.getByRole('spinbutton', { name: 'Seats' })
  await seats.press('ArrowUp')
  // Enter does nothing until the buyer's prices have loaded, which is when this button appears.
  await button('Review change').waitFor()
  await seats.press('Enter')
  const shown = await button('Confirm and pay').innerText()
  await inspect('change-dialog')
  await page.route('**/change', (route) => route.fetch().then(() => route.abort()), { times: 1 })
  await button('Confirm and pay').dblclick()
  await see(/next charge is \$90\.00/)
  expect(charges('ada')).toEqual([6000, Number(shown.replace(/\D/g, ''))])

  await button('Cancel plan').press('Enter')
  await see(/Your access ends/)
  await inspect('cancel-dialog')
  for (const key of ['Tab', 'Tab', 'Tab', 'Enter']) await page.keyboard.press(key)
  await see(/Your plan ends on/)
})

it('confirms a checkout without its webhook, and shows a name as text', async () => {
  const { visit, see, button, page } = await serve()
  await page.route('**/offers', async (route) => {
    const json = await (await route.fetch()).json()
    json.offers[0].name = `<b>${'W'.repeat(60)}</b>`
    await route.fulfill({ json })
  })
  await visit('ada', /<b>W+<\/b>/)
  expect(await overhangOf(page)).toBe(0)
  await button('Start 14-day').click()
  await button(/^Pay$/).click()
  await see(/Thank you.*Your trial ends/s)
})

it('charges nothing, and says why, if the plan changed while the dialog was open', async () => {
  const { subscribe, visit, see, button, billing, charges, page, focusShows, inspect } =
    await serve()
  await subscribe('ada')
  await visit('ada', /2 seats/)
  await button('Upgrade to Scale').click()
  await see(/Due today/)
  await billing.cancel({ subject: 'ada', key: 'other tab' })
  await button('Confirm and pay').click()
  await see(/Your plan ends on.*Please review it again/s)
  await focusShows(/Due today.*withdraws your cancellation/s)
  await inspect('outdated-dialog')
  await page.keyboard.press('Escape')
  await focusShows(/Please review it again/)

  // Without a quote there are no new terms to show.
  await button('Resume plan').click()
  await billing.resume({ subject: 'ada', key: 'third tab' })
  await button(/^Confirm$/).click()
  await page.getByRole('dialog').waitFor({ state: 'detached' })
  await focusShows(/Please review it again/)
  expect(charges('ada')).toEqual([6000])

  // The title still holds, although the other tab has added a server.
  await page.getByLabel('Seats').fill('5')
  await button('Review change').click()
  await see(/Due today/)
  await billing.change({ subject: 'ada', key: 'fourth tab', addOns: { servers: 1 } })
  await button('Confirm and pay').click()
  await focusShows(/because it reduces an add-on.*Due today\s+\$0\.00/s)
  await button(/^Confirm$/).click()
  await see(/Your plan changes to Plus \(5 seats, monthly\)/)

  // New terms are never for another team.
  await subscribe('bob')
  await button('Upgrade to Scale').click()
  await see(/Due today/)
  await page.context().addCookies([{ name: 'who', value: 'bob', url: new URL(page.url()).origin }])
  await button(/^Confirm/).click()
  await page.getByRole('dialog').waitFor({ state: 'detached' })
  await see(/Current plan.*Invoices/s)
  expect(charges('bob')).toEqual([6000])
})

it('confirms five actions in a row by keyboard, and says why an upgrade waits', async () => {
  const { subscribe, visit, see, button, page, focusShows, inspect } = await serve()
  const refused = []
  page.on('response', (response) => response.status() === 429 && refused.push(response.url()))
  async function agree(opener, terms, done) {
    await button(opener).press('Enter')
    await see(terms)
    await page.getByRole('dialog').getByRole('button').last().press('Enter')
    await focusShows(done)
    await see(/Current plan.*Invoices\s+Date/s)
  }
  await subscribe('ada', { price: 'plus_yearly' })
  await visit('ada', /Upgrade to Scale/)
  await agree('Upgrade to Scale', /shorter billing period.*Due today/s, /change is confirmed/)
  await inspect('confirmed')
  await agree('Keep my plan', /Nothing is due/, /withdrawn the change/)
  await agree('Cancel plan', /Your access ends/, /cancellation is confirmed/)
  await agree('Resume plan', /Nothing is due/, /resumed your plan/)
  await page.getByLabel('Seats').fill('3')
  await agree('Review change', /Confirm and pay/, /change is confirmed/)
  await page.getByRole('switch').press('Space')
  await button(/^Confirm$/).press('Enter')
  await focusShows(/turned on top-up/)
  expect(refused).toEqual([])

  // What the limit has refused loads by itself afterwards.
  const limited = { status: 429, json: { code: 'HKL_BUYER_RATE_LIMITED' } }
  await page.route('**/invoices', (route) => route.fulfill(limited), { times: 1 })
  await visit('ada', /Invoices\s+Date/)
})

it('sells again after an unpaid checkout, but not while a payment may be under way', async () => {
  const { visit, see, button, page, stripe, outage } = await serve()
  async function start(name) {
    await button(name).click()
    await button('Decline').waitFor()
    return page.url().split('/').at(-1)
  }
  const comeBack = (text) => visit('ada', text, '?checkout=returned')
  await visit('ada', /Buy Pack/)
  const first = await start('Start 14-day')
  await comeBack(/Buy Pack/)
  await page.getByLabel('Seats').fill('2')
  const second = await start('Start 14-day')
  expect(stripe.find('checkout.session', first).status).toBe('expired')

  // The buyer pays in another tab, and no webhook has arrived.
  await comeBack(/Buy Pack/)
  await expect.poll(() => button('Choose Base').isEnabled()).toBe(true)
  stripe.completeSession(second)
  await button('Choose Base').click()
  await see(/You already have a plan/)

  stripe.completeSession(await start('Buy Pack'), { outcome: 'unpaid' })
  await comeBack(/We are confirming your purchase/)
  expect(await button('Buy Pack').isDisabled()).toBe(true)
  outage()
  await comeBack(/We are confirming your purchase/)
  expect(await button('Buy Pack').isDisabled()).toBe(true)
})

it('states agreed terms, limits per seat and a charge without a preview correctly', async () => {
  const { subscribe, negotiate, visit, see, button, page, edit } = await serve()
  await edit('statement', ({ offers: { offers } }) =>
    Object.assign(offers[1], { entitlements: { boards: 5, sites: 2 }, flat: ['sites'] }),
  )
  await subscribe('ada', { price: 'plus_retired_monthly', quantity: 80 })
  await visit(
    'ada',
    /\$25 .*your earlier price.*5 boards per seat\n2 sites\n.*\$2,000\.00 for 80 seats.*Current plan/s,
  )
  // Polar and Lemon Squeezy give neither the amount nor the new period's end.
  await edit('quote', (quote) =>
    Object.assign(quote, { dueNow: null, next: { ...quote.next, at: null } }),
  )
  await page.getByLabel('Yearly').check()
  await button('Switch to yearly').click()
  await see(/80 seats, yearly.*give up your earlier price.*The full new price.*\$24,000/s)

  await edit('statement', (statement) => (statement.next.amount = null))
  await visit('ada', /Renews on [^.]+\. Your plan costs \$2,000\.00 \(tax may be added\)\./)

  await subscribe('bob', {}, negotiate)
  await visit('bob', /Renews on [^.]+\.\n.*9 seats/s)
  await page.getByRole('spinbutton', { name: 'Seats' }).fill('3')
  await button('Review change').click()
  await see(/scheduled change still applies/)
})

it('names the last charge, the card and a purchase, and takes a promotion code', async () => {
  const { billing, stripe, store, visit, see, button, page, inspect } = await serve({
    promotionCodes: true,
  })
  const bought = { subject: 'ada', successUrl: 'https://app.example', skipTrial: true }
  for (const product of ['plus', 'pack'])
    stripe.completeSession((await billing.checkout({ ...bought, product })).id)
  await store.deliver()
  await billing.change({ subject: 'ada', key: 'a', quantity: 3, prorate: 'next_invoice' })
  await store.deliver()
  await visit('ada', /Visa ending in 4242.*now \$9\.00.*Purchases.*Pack\s+\$9\.00/s)
  await button('Upgrade to Scale').click()
  await page.getByLabel('Promotion code').fill('NONE')
  await button('Apply').click()
  await see(/code is not valid/)
  await inspect('code-dialog')
  await button('Go back').click()
  await button('Cancel plan').click()
  await see(/Still charged on .*\s+\$60\.00/)
  await page.getByRole('dialog').getByRole('button', { name: 'Cancel plan' }).click()
  await see(/Your plan ends on .* Your last charge is \$60\.00/)
  await button('Resume plan').click()
  await see(/Nothing is due today\. Your next charge is \$150\.00/)
})

it('names a retired plan, and leads from a decline to a new card', async () => {
  const { subscribe, enter, stripe, priceOf, charges, visit, see, button, page, edit } =
    await serve()
  const portalFlow = async (opener) => {
    await opener.click()
    await page.waitForURL('**/p/session/*')
    return stripe.find('billing_portal.session', page.url().split('/').at(-1)).flow?.type
  }
  const id = stripe.find('price', priceOf('secret_monthly')).product
  stripe.forget(id)
  stripe.createProduct({ id, name: 'Founders' })
  const { customer } = await subscribe('ada', { price: 'secret_monthly', quantity: 1 })
  stripe.setCard(customer, 'declines')
  const upgrade = async () => {
    await visit('ada', /Founders \(monthly\).*next charge is \$90\.00.*no longer on offer/s)
    await button('Switch to Scale').click()
    await button('Confirm and pay').click()
  }
  await upgrade()
  const update = page.getByRole('dialog').getByRole('button', { name: 'Update payment method' })
  expect(await portalFlow(update)).toBe('payment_method_update')
  const { card } = stripe.saveCardInPortal(customer)
  await upgrade()
  await see(new RegExp(`next charge is \\$199\\.00.*ending in ${card.last4}`, 's'))
  expect(charges('ada').filter(Boolean)).toHaveLength(2)

  // The button leads to the invoice even if the statement, which has its link, has not arrived.
  await enter.past_due('bob')
  await visit('bob', /payment of \$60\.00 failed/)
  await page.route('**/statement', () => {}, { times: 1 })
  await Promise.all([page.waitForRequest('**/statement'), page.reload()])
  await button('Pay now').click()
  await page.waitForURL('**/i/in_*')

  // Only Stripe's invoices have a page of their own.
  await edit('statement', ({ owed }) => (owed.url = null))
  await visit('bob', /payment of \$60\.00 failed/)
  expect(await portalFlow(button('Pay now'))).toBe('payment_method_update')
}, 400_000)

it('renders the account during an outage, without amounts', async () => {
  const { subscribe, outage, visit, page, ask } = await serve()
  await subscribe('ada')
  await ask('', 'offers')
  outage()
  await visit(
    'ada',
    /Plus \(2 seats, monthly\).*Renews on.*6,000 tokens.*prices could not be loaded/s,
  )
  expect(await page.locator('main').innerText()).not.toContain('$')
})
