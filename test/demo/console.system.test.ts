// @module-tag core
/** A visitor finishes every problem of `npm start` in Chromium, beginning each time at the overview. */
import { expect, it, onTestFinished } from 'vitest'
import { Spawned, untilReady } from '../cli/spawned-dev.ts'
import { launchBrowser } from '../support/browser.ts'
import { builtConsole } from '../support/built-console.ts'
import { compiled } from '../support/compiled.ts'
import { makeTestDir, removeDataDir } from '../support/data-dirs.ts'

it('ends with a green overview', { timeout: 300_000 }, async () => {
  await builtConsole()
  const dataDir = makeTestDir()
  const dev = new Spawned(['dev', '--config', 'demo/hookledger.config.ts'], {
    HOOKLEDGER_DATA_DIR: dataDir,
    NODE_OPTIONS: `--import=${compiled('test/demo/join-small.ts')}`,
  })
  onTestFinished(async () => {
    dev.child.kill('SIGTERM')
    await dev.ended
    removeDataDir(dataDir)
  })
  const browser = await launchBrowser()
  onTestFinished(() => browser.close())
  const { url } = await untilReady(dev, dataDir)
  await dev.until(() => dev.stdout.endsWith('simulation finished\n'))
  expect(dev.stdout).toContain('8 problems need your attention.')
  const page = await browser.newPage()
  page.setDefaultTimeout(60_000)
  const dialog = page.getByRole('dialog')
  const press = (name) => page.getByRole('button', { name, exact: true }).first().click()
  const follow = (name) => page.locator('main').getByRole('link', { name }).first().click()
  const repair = async (choice) => {
    await press('Plan a repair')
    await dialog.locator('input[type=radio]').first().waitFor({ state: 'attached' })
    const others = dialog.getByText('Other options')
    if (await others.count()) await others.click()
    await dialog.getByRole('radio', { name: choice }).first().click()
    await dialog.getByLabel('to confirm').fill(await dialog.locator('.typed').innerText())
  }
  const answers = {
    printer: () => press('Replay'),
    async postal() {
      await press('Already delivered')
      await dialog.getByLabel('How many tokens').fill('0')
    },
    cleo: () => press('Deliver now'),
    dan: () => repair('Refund payment'),
    eva: () => repair('Refund payment'),
    finn: () => repair('Restore the order'),
    async gia() {
      await follow(/^stripe:sale/)
      await press('Refund')
    },
    async hugo() {
      await follow('user:hugo')
      await press('Cancel subscription')
      await dialog.getByLabel('Now.').check()
    },
  }

  for (const [name, answer] of Object.entries(answers)) {
    await page.goto(`${url}/console`)
    // A failing sale is found by the error in its link.
    const review = page
      .locator(`.cause a[href*=${name}]`)
      .or(page.locator('.cause', { hasText: `${name}@example.com` }).getByRole('link'))
    await review.click()
    await answer()
    await dialog.getByLabel('Reason').fill('the demo')
    await dialog.locator('button[type=submit]').click()
    await dialog.waitFor({ state: 'detached' })
  }
  await page.goto(`${url}/console`)
  await page.locator('.verdict[data-tone=good]').waitFor()
  expect(await page.locator('.verdict').innerText()).toMatch(/Everyone who paid .* is served/)
})
