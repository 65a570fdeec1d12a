// @module-tag long
// @module-tag isolated
/** Follows the runbook after a restore with the commands that it prints, and checks what Stripe charged and counted. */
import { readFileSync } from 'node:fs'
import { expect, onTestFinished, test, vi } from 'vitest'
import { run } from '../cli/memory-world.ts'
import { backUpChecked } from '../support/backup.ts'
import { products as usual } from './store.ts'
import { withCard } from './top-up/shop.ts'
import { products as metered, useUsageShop } from './usage/shop.ts'

const open = useUsageShop()
const billing = { products: { ...metered, pack: usual.pack }, afterCommit: {} }
const runbook = readFileSync('docs/operations/restore.md', 'utf8').split('\n## ')

test('every step is safe for purchases, top-ups and usage', async () => {
  const shop = await open({ billing })
  const { store, stripe } = shop
  vi.stubEnv('BILLING_TEST_API_BASE', store.url)
  vi.stubEnv('BILLING_TEST_CATALOGUE', JSON.stringify(billing))
  onTestFinished(() => void vi.unstubAllEnvs())
  /** Runs the commands of the line that starts so, and returns the last one's output. */
  const follow = async (start: string, id = '') => {
    const step = runbook.find((each) => each.startsWith(start))!
    let printed: string | undefined
    for (const [, command] of step.matchAll(/^npx hookledger (.+)/gm)) {
      const { code, stdout, stderr } = await run(
        [...command.replace('ID', id).split(' '), '--config', 'test/billing/runbook.config.ts'],
        { variables: { DATABASE_URL: store.bench.database.url, USER: 'grace' } },
      )
      expect([command, code, stderr]).toEqual([command, 0, ''])
      printed = stdout
    }
    return printed
  }
  const work = async () => {
    await store.bench.rows('update usage_due set due_at = now()')
    await shop.work()
    // `deliver` would wait for the paused purchases.
    await store.receive(store.take())
    await shop.work()
  }
  const finding = async (kind: string) =>
    (await store.bench.rows(`select finding_id as id, * from findings where kind = $1`, [kind]))[0]
  const atStripe = () => ({
    invoices: stripe.all('invoice').map(({ status }) => status),
    units: shop.sent().reduce((sum, each) => sum + each, 0),
  })

  const [ada, bob] = [await withCard(store, 'ada'), await withCard(store, 'bob')]
  await ada.set({ maxPerMonth: 1 })
  await bob.set()
  await shop.subscribe('ada', { customer: ada.customer }, false)
  await shop.report(7)
  await work()
  const restore = await backUpChecked(store.bench.pool, store.hookledger)

  // Bob removes his rule, Ada's rule buys its one top-up, and Eve is a new subscriber.
  const removeRule = () =>
    store.billing.removeTopUp({ subject: 'bob', credit: 'tokens', actor: 'bob' })
  const buy = (subject: string) => store.billing.buy({ subject, product: 'pack', key: subject })
  const jobs = async () => {
    await ada.spend(400, { key: 'job' })
    await bob.spend(400, { key: 'job' })
    await shop.report(100, { key: 'job' })
    await shop.report(50, { subject: 'eve', key: 'job' })
    await work()
    return (await Promise.all(['ada', 'eve'].map(buy))).map(({ status }) => status)
  }
  await removeRule()
  const request = { subject: 'eve', product: 'solo', successUrl: 'https://a.test' }
  stripe.completeSession((await store.billing.checkout(request)).id)
  await store.deliver()
  expect(await jobs()).toEqual(['done', 'done'])
  await work()
  const charged = atStripe()
  expect(charged).toEqual({ invoices: Array(5).fill('paid'), units: 157 })

  await restore()
  await follow('1. ')
  // The app is running again, and Bob's rule is back.
  await bob.spend(350, { key: 'new' })
  await shop.report(30, { key: 'new' })
  await work()
  const { id } = await finding('database_went_back')
  expect(await follow('2. ', id)).toMatch(/known_until[^]*noticed_at|noticed_at[^]*known_until/)
  await expect
    .poll(async () => {
      await follow('3. ')
      return (await finding('database_went_back')).evidence.provider_events
    })
    .toBe('recovered')
  await follow('5. ')
  await removeRule()
  expect(await jobs()).toEqual(['pending', 'pending'])
  await follow('6. ')
  await work()
  expect(await jobs()).toEqual(['done', 'done'])
  await follow('8. ', id)
  const deducted = await finding('usage_deducted')
  expect(await follow('9. ')).toContain(deducted.id.slice(0, 6))
  await follow('8. ', deducted.id)
  await follow('3. ')

  // Ada's lost top-up has used her limit for the month.
  await ada.spend(1000)
  await work()
  expect(atStripe()).toEqual({ ...charged, units: 187 })
  expect(await Promise.all(['ada', 'bob', 'eve'].map((each) => store.holdings(each)))).toEqual([
    { pro: 1, tokens: 100 },
    { tokens: 150 },
    { pro: 1, tokens: 500 },
  ])
  expect((await finding('database_went_back')).state).toBe('closed')
  expect([await store.findings(), await store.failedChecks()]).toEqual([[], []])
})
