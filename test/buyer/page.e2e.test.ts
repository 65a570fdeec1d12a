/** The page that the packed CLI writes, with the packed client, in Chromium. Screenshots go to .build/billing-page. */
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { build } from 'esbuild'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { listen } from '../cases/case-stripe.ts'
import { barriersOf, overhangOf } from '../support/barriers.ts'
import { launchBrowser } from '../support/browser.ts'
import { installPacked, pinned, root } from '../support/packed.ts'
import { useShop } from './shop.ts'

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
    createRoot(document.getElementById('app')).render(<Page />)`)
  browser = await launchBrowser()
}, 400_000)
afterAll(() => Promise.all([browser?.close(), project?.remove()]))

async function serve() {
  const server = await listen((request, response) =>
    shop.buyer.node(request, response, () => {
      const [type, text] = request.url === '/app.js' ? ['javascript', script] : ['html', html]
      response.writeHead(200, { 'content-type': `text/${type}` }).end(text)
    }),
  )
  const shop = await open({ pageUrl: `${server.url}/billing` })
  const page = await browser.newPage({ viewport: { width: 390, height: 800 } })
  const thrown = []
  page.on('pageerror', (error) => thrown.push(error))
  onTestFinished(async () => {
    await page.close()
    await server[Symbol.asyncDispose]()
    expect(thrown).toEqual([])
  })
  const see = (text) => expect.poll(() => page.locator('main').innerText()).toMatch(text)
  async function visit(who, text) {
    await page.context().addCookies([{ name: 'who', value: who, url: server.url }])
    await page.goto(`${server.url}/billing`, { waitUntil: 'networkidle' })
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
  return {
    ...shop,
    page,
    see,
    visit,
    inspect,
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
  const { enter, visit, inspect, page } = await serve()
  for (const [status, text] of Object.entries({
    confirming: /first payment is not confirmed/,
    paused: /subscription is paused/,
    lapsed: /payment of \$60\.00 failed\. Your access has ended/,
    past_due: /payment of \$60\.00 failed\. Pay by /,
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
  await visit('', /Sign in to start/)
  await inspect('visitor')
  await page.setViewportSize({ width: 1000, height: 800 })
  await visit('team:active_1', /Invoices/)
  await inspect('desktop')
}, 400_000)

it('charges once for a double click and a lost response, and works by keyboard', async () => {
  const { subscribe, visit, page, see, button, inspect, charges } = await serve()
  await subscribe('ada')
  await visit('ada', /2 seats/)
  const seats = page.getByRole('spinbutton', { name: 'Seats' })
  await seats.press('ArrowUp')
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
  for (const key of ['Tab', 'Tab', 'Enter']) await page.keyboard.press(key)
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
  const { subscribe, visit, see, button, billing, charges } = await serve()
  await subscribe('ada')
  await visit('ada', /2 seats/)
  await button('Switch to Scale').click()
  await see(/Due today/)
  await billing.cancel({ subject: 'ada', key: 'other tab' })
  await button('Confirm and pay').click()
  await see(/Your plan ends on.*Please review it again/s)
  expect(charges('ada')).toEqual([6000])
})

it('states agreed terms, limits per seat and a charge without a preview correctly', async () => {
  const { subscribe, negotiate, visit, see, button, page } = await serve()
  const edit = (path, change) =>
    page.route(`**/${path}`, async (route) => {
      const json = await (await route.fetch()).json()
      change(json)
      await route.fulfill({ json })
    })
  await edit('offers', ({ offers }) =>
    Object.assign(offers[1], { entitlements: { boards: 5, sites: 2 }, flat: ['sites'] }),
  )
  await subscribe('ada', { price: 'plus_retired_monthly', quantity: 80 })
  await visit('ada', /keep your earlier one.*5 boards per seat\n2 sites\n.*Current plan/s)
  expect(await page.getByText('in total').count()).toBe(0)
  // Polar and Lemon Squeezy give neither the amount nor the new period's end.
  await edit('quote', (quote) =>
    Object.assign(quote, { dueNow: null, next: { ...quote.next, at: null } }),
  )
  await page.getByLabel('Yearly').check()
  await button('Switch to Plus').click()
  await see(/80 seats, yearly.*The full new price.*\$24,000/s)

  await subscribe('bob', {}, negotiate)
  await visit('bob', /9 seats/)
  await page.getByRole('spinbutton', { name: 'Seats' }).fill('3')
  await button('Review change').click()
  await see(/scheduled change still applies/)
})

it('renders the account during an outage', async () => {
  const { subscribe, outage, visit } = await serve()
  await subscribe('ada')
  outage()
  await visit('ada', /Plus \(2 seats, monthly\).*Renews on.*6,000 tokens.*could not be loaded/s)
})
