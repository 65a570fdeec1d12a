// @module-tag long
// @module-tag isolated
/** Subscriptions that no source can read, and their repair. */
import { readFileSync } from 'node:fs'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { partsOf } from '../../../src/hookledger.ts'
import { endSubscriptions } from '../../../src/billing/repairs/end-subscriptions.ts'
import { audit } from '../../../src/operator/audit/audit.ts'
import { Rejection } from '../../../src/testing/simulators/simulated-account.ts'
import { everyProvider, MovingShop, subject } from '../../across/advice/moving-shop.ts'
import { day, hour } from '../../across/advice/shop.ts'
import { findProblem, useTable } from '../../across/advice/table.ts'

const { open } = useTable(MovingShop)
const kind = 'source_removed'
const repair = (shop) => shop.cli(`billing sync --apply --problem ${kind}`)
const accessEnd = async (shop) => (await shop.billing.overview(subject)).entitlements[0].validUntil
const failedChecks = async (shop) =>
  (await audit(partsOf(shop.hookledger).database())).checks.filter(({ holds }) => !holds)

async function started(app, terms) {
  const shop = await open(app)
  await shop.start(terms)
  return shop
}

test.each(everyProvider)('a removed source on %s ends nothing until the repair', async (from) => {
  const shop = await started({ from })
  await shop.retire()
  expect(await shop.problems()).toEqual([kind])
  expect((await shop.cli(`billing sync --problem ${kind}`)).stdout).toContain(shop.first.end)
  expect(await accessEnd(shop)).toBeNull()

  await repair(shop)
  expect([await shop.problems(), await accessEnd(shop)]).toEqual([[], shop.first.end])
  expect(await shop.billing.account(subject)).toMatchObject({
    status: 'ending',
    can: { resume: false },
  })
  expect(await shop.billing.statement({ subject })).toMatchObject({ next: null })
  expect((await repair(shop)).stdout).toContain('No subscription needs an end')
  expect((await shop.cli(`explain ${shop.first.order}`)).stdout).toContain('set to end on')

  await shop.passEnd(2)
  expect([await shop.seats(), await shop.problems()]).toEqual([0, []])
  expect(await shop.billing.statement({ subject })).toMatchObject({ next: null })
  await shop.checkout()
  expect([await shop.seats(), await shop.problems(), await failedChecks(shop)]).toEqual([1, [], []])
})

test.each(everyProvider)('a restored source on %s undoes the repair', async (from) => {
  const shop = await started({ from })
  await shop.retire()
  await repair(shop)
  await shop.deploy({ sources: { old: 'old', next: 'next' } })
  expect([await shop.problems(), await accessEnd(shop)]).toEqual([[], null])
  expect(await shop.billing.account(subject)).toMatchObject({
    status: 'active',
    can: { cancel: true },
  })
})

test.each([
  ['with the option account', {}],
  ['without it', { account: undefined }],
])('an account that changes in place %s counts once it is confirmed', async (_, source) => {
  const shop = await started({ from: 'stripe', source }, { adds: false })
  await shop.deploy({ sources: { old: 'next' } })
  await shop.pass(day)
  expect(await shop.problems()).toEqual(['account_changed'])
  await repair(shop)
  expect(await accessEnd(shop)).toBeNull()

  const question = await findProblem(shop, 'account_changed')
  question.says(/the 1 subscription .+ Cancel /)
  expect((await question.dismiss()).stdout).toMatch(/the 1 subscription .+ Cancel /)
  await shop.pass(hour)
  expect(await shop.problems()).toEqual([kind])
  expect((await shop.causes()).map(({ name }) => name)).toEqual([kind])
  expect((await shop.cli('status')).stdout).toContain('No source can read the 1 subscription')

  // The advice has the owner cancel it, and the old endpoint may still report that.
  shop.old.cancel(shop.first.subscription)
  await shop.receive(
    shop.old.take().map(({ body }) => JSON.parse(body)),
    'old',
  )
  await shop.work()
  expect(await accessEnd(shop)).toBeNull()

  await repair(shop)
  await shop.pass(2 * day)
  expect([await shop.problems(), await accessEnd(shop)]).toEqual([[], shop.first.end])
  expect(await shop.billing.statement({ subject })).toMatchObject({ next: null })
  await shop.checkout()
  expect(shop.next.charges()).toBe(0)
  await shop.passEnd(2)
  expect([await shop.seats(), shop.next.charges(), await shop.problems()]).toEqual([1, 1, []])
  expect(await failedChecks(shop)).toEqual([])
})

describe.each(['paddle', 'polar', 'lemonSqueezy'])('a new key on %s', (from) => {
  const onOneSource = (source) => started({ from, to: from, source }, { adds: false })

  test.each([undefined, 'shop'])('ends in the repair, with the account %s', async (account) => {
    const shop = await onOneSource({ account })
    await shop.deploy({ sources: { old: 'next' } })
    await shop.pass(day)
    expect((await shop.causes()).map(({ name }) => name)).toEqual(['account_changed'])
    await repair(shop)
    expect(await accessEnd(shop)).toBeNull()

    const question = await findProblem(shop, 'account_changed')
    question.says(/the 1 subscription .+ Cancel /)
    await question.dismiss()
    await shop.pass(day)
    expect(await shop.problems()).toEqual([kind])
    await repair(shop)
    await shop.deploy({ source: { account, apiKey: 'rotated' } })
    await shop.pass(day)
    expect([await shop.problems(), await shop.causes()]).toEqual([[], []])
    expect(await accessEnd(shop)).toBe(shop.first.end)
  })

  test('is no question if it is rotated right after a confirmed change', async () => {
    const shop = await onOneSource()
    await shop.deploy({ sources: { old: 'next' } })
    await shop.pass(hour)
    await (await findProblem(shop, 'account_changed')).dismiss()
    await shop.pass(hour)
    await shop.deploy({ source: { apiKey: 'rotated' } })
    await shop.pass(day)
    expect(await shop.problems()).toEqual([kind])
  })

  test('is no problem if it is the same account’s, or is taken back', async () => {
    const shop = await onOneSource()
    await shop.deploy({ source: { apiKey: 'rotated' } })
    expect(await shop.problems()).toEqual([])
    await shop.deploy({ sources: { old: 'next' }, source: {} })
    expect(await shop.problems()).toContain('account_changed')
    await shop.deploy({ sources: { old: 'old' } })
    await shop.pass(day)
    expect([await shop.problems(), await accessEnd(shop)]).toEqual([[], null])
  })

  test.each([401, 404])('is not called another account’s during errors %i', async (status) => {
    const shop = await onOneSource()
    const refusal = vi.spyOn(shop.old.api, 'respond').mockImplementation(() => {
      throw new Rejection(status, {})
    })
    await shop.deploy({ source: { apiKey: 'rotated' } })
    await shop.pass(day)
    expect(await shop.problems()).toEqual(['key_refused'])
    refusal.mockRestore()
    await shop.pass(day)
    expect([await shop.problems(), await accessEnd(shop)]).toEqual([[], null])
  })

  test('is noticed if it was swapped before the upgrade that records keys', async () => {
    const shop = await onOneSource()
    await shop.deploy({ sources: { old: 'next' } })
    const migration = readFileSync('migrations/0102_keys_and_offers.sql', 'utf8')
    const [update] = /^update \S+ schema \S+source_accounts[^;]+/m.exec(migration)
    await shop.rows(`update ${shop.schema}.source_accounts set key_digest = null`)
    await shop.rows(update.replace('/* schema */', `${shop.schema}.`))
    await shop.deploy()
    expect(await shop.problems()).toContain('account_changed')
  })
})

describe('on Paddle', () => {
  /** Ada has paid at the first account. Bea pays at the second, before its key is checked. */
  async function swapped() {
    const shop = await started({ from: 'paddle', to: 'paddle' }, { adds: false, days: 1 })
    await shop.deploy({ sources: { old: 'next' } })
    // The two simulated accounts count their ids alike.
    for (let n = 0; n < 30; n++) shop.next.api.add('customers', { email: `${n}@example.com` })
    await shop.checkout({ subject: 'bea', params: { customer_email: 'bea@example.com' } })
    expect(await shop.problems()).toContain('account_changed')
    return shop
  }

  test('the former key is a question again once the new account has a subscriber', async () => {
    const shop = await swapped()
    await (await findProblem(shop, 'account_changed')).dismiss()
    await shop.pass(day + hour)
    await repair(shop)
    await shop.deploy({ sources: { old: 'old' } })
    await shop.pass(day + hour)
    expect(await shop.problems()).toContain('account_changed')
    expect((await repair(shop)).stdout).toContain('No subscription needs an end')
  })

  test('a key that finds its subscription again is no longer doubted', async () => {
    const shop = await started({ from: 'paddle' }, { adds: false, days: 1 })
    const respond = shop.old.api.respond.bind(shop.old.api)
    const missing = vi
      .spyOn(shop.old.api, 'respond')
      .mockImplementation((to) =>
        /subscriptions\/./.test(to.url.pathname) ? undefined : respond(to),
      )
    await shop.deploy({ source: { apiKey: 'rotated' } })
    expect(await shop.problems()).toContain('account_changed')
    missing.mockRestore()
    expect(await shop.problems()).toEqual([])
  })
})

test('a Paddle source that ran beside its new name with the same key is not removed', async () => {
  const shop = await started({ from: 'paddle' }, { adds: false })
  await shop.deploy({ sources: { old: 'old', renamed: 'old' } })
  await shop.pass(hour)
  await shop.deploy({ sources: { renamed: 'old' } })
  await shop.pass(hour)
  expect(await shop.problems()).not.toContain(kind)
})

test('of two Lemon Squeezy stores with one key, a removed one is reported at once', async () => {
  const shop = await started({
    from: 'lemonSqueezy',
    to: 'lemonSqueezy',
    source: { apiKey: 'one' },
  })
  await shop.retire()
  expect(await shop.problems()).toEqual([kind])
})

test('the upgrade page’s step ends what a Stripe key left behind before keys were recorded', async () => {
  const shop = await started({ from: 'stripe', source: { account: undefined } }, { adds: false })
  await shop.rows(`update ${shop.schema}.source_accounts set key_digest = null`)
  await shop.deploy({ sources: { old: 'next' } })
  await shop.checkout({ subject: 'bea', price: '1004' })
  await shop.pass(day)
  await shop.passEnd(10)
  expect([await shop.problems(), await shop.seats()]).toEqual([['fetch_overdue'], 1])

  const page = readFileSync('docs/operations/upgrades/0.12.0.md', 'utf8')
  const [step] = /^update hookledger\.source_accounts[^;]+/m.exec(page)
  // A date that is too late covers Bea's subscription too, but Stripe still finds that.
  const filled = step.replace('SOURCE', 'old').replace('DATE', shop.first.end)
  await shop.rows(filled.replace('hookledger.', `${shop.schema}.`))
  await shop.pass(day)
  expect(await shop.problems()).toEqual([kind])
  expect((await findProblem(shop, kind)).evidence).toMatchObject({ subscriptions: 1 })
  await repair(shop)
  await shop.pass(day)
  expect([await shop.problems(), await shop.causes(), await shop.seats()]).toEqual([[], [], 0])
  expect((await shop.billing.access('bea')).entitlements).toEqual({ seats: 1 })
})

test('a key of another account that is not confirmed stays a question, also after an earlier move', async () => {
  const shop = await started({ from: 'stripe', source: { account: undefined } }, { adds: false })
  await shop.deploy({ sources: { old: 'next' } })
  await shop.problems()
  await (await findProblem(shop, 'account_changed')).dismiss()
  await shop.pass(day + hour)
  await repair(shop)
  await shop.deploy({ sources: { old: 'old' } })
  await shop.pass(day + hour)
  expect([await shop.problems(), await accessEnd(shop)]).toEqual([[], null])
})

test.each([
  ['with the option account', {}],
  ['without it', { account: undefined }],
])('a source that is renamed %s is no problem', async (_, source) => {
  const shop = await started({ from: 'stripe', source }, { adds: false })
  await shop.deploy({ sources: { renamed: 'old' } })
  await shop.pass(day)
  expect(await shop.problems()).toEqual([])
  await shop.passEnd(10)
  await repair(shop)
  expect([await shop.problems(), await accessEnd(shop)]).toEqual([[], null])
})

test('a subscription that is resumed after a rename does not end on its former date', async () => {
  const shop = await started({ from: 'stripe', source: { account: undefined } }, { adds: false })
  await shop.cancelOld()
  await shop.deploy({ sources: { renamed: 'old' } })
  shop.old.api.cancelAtPeriodEnd(shop.first.subscription, false)
  await shop.deliver()
  expect(await shop.billing.account(subject)).toMatchObject({ status: 'active' })
})

test('what looks like a rename is reported once a renewal is missing', async () => {
  const shop = await started({ from: 'stripe', source: { account: undefined } }, { adds: false })
  await shop.retire()
  await shop.passEnd(5)
  expect(await shop.problems()).toContain(kind)
})

test('of two sources without the option account, a removed one is reported at once', async () => {
  const shop = await started({ from: 'stripe', source: { account: undefined } })
  await shop.retire()
  expect(await shop.problems()).toEqual([kind])
})

test.each([
  ['lemonSqueezy', 'stripe'],
  ['stripe', 'stripe'],
])('a closed API on %s has its own alarm until the source is retired for %s', async (from, to) => {
  const shop = await started({ from, to }, { interval: 'year' })
  if (from === 'stripe') await shop.deploy({ sources: { old: 'old', next: 'next' }, closed: 'old' })
  else await shop.old.api.close()
  await shop.pass(day + hour)
  await shop.pass(day + hour)
  expect(await shop.problems()).not.toContain(kind)
  expect(await shop.causes()).not.toEqual([])
  await shop.retire()
  await shop.pass(day)
  expect(await shop.problems()).toEqual([kind])
  await repair(shop)
  expect([await shop.problems(), await shop.causes(), await accessEnd(shop)]).toEqual([
    [],
    [],
    shop.first.end,
  ])
})

test('a scheduled end takes effect without its last webhook', async () => {
  const shop = await started({ from: 'lemonSqueezy' })
  await shop.billing.cancel({ subject, key: 'cancel' })
  await shop.deliver()
  await shop.retire()
  const erase = () => shop.hookledger.erase({ subject, reason: 'asked', actor: 'ada' })
  await expect(erase()).rejects.toMatchObject({ code: 'HKL_BILLING_SUBSCRIBED' })
  await shop.passEnd(3)
  expect(await shop.problems()).toEqual([])
  expect(await shop.billing.account(subject)).toMatchObject({
    status: 'ended',
    plan: null,
    accessUntil: shop.first.end,
    can: { checkout: true },
  })
  expect(await shop.billing.overview(subject)).toMatchObject({
    plan: null,
    subscriptions: [{ state: 'ended' }],
  })
  await erase()
})

test('the repair waits for an order’s lock, keeps its finished batches, and continues', async () => {
  const shop = await open({ from: 'paddle' })
  const [start, end] = [0, 20 * day].map((ms) => new Date(Date.now() + ms).toISOString())
  for (let n = 0; n < 105; n++)
    shop.old.importSubscription({
      price: '1002',
      start,
      end,
      metadata: shop.billing.tag(`user:${n}`),
    })
  await shop.deliver()
  await shop.retire()
  const ended = async () =>
    (await shop.rows(`select from ${shop.schema}.entitlements where valid_until is not null`))
      .length
  const by = { apply: { reason: 'moved', actor: 'owner' }, problem: kind }
  const onProgress = () => {
    throw new Error('killed')
  }
  await expect(endSubscriptions(partsOf(shop.hookledger), { ...by, onProgress })).rejects.toThrow(
    'killed',
  )
  expect(await ended()).toBe(100)

  const holder = await shop.world.pool.connect()
  onTestFinished(() => holder.release())
  await holder.query(`begin; select from ${shop.schema}.orders for no key update`)
  const runs = Promise.all([1, 2].map(() => endSubscriptions(partsOf(shop.hookledger), by)))
  const waits = `select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`
  await expect.poll(() => shop.rows(waits)).not.toEqual([])
  await holder.query('commit')
  expect((await runs).flatMap(({ ending }) => ending)).toHaveLength(5)
  expect([await ended(), await shop.problems()]).toEqual([105, []])
})
