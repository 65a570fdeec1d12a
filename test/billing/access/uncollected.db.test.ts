// @module-tag slow
// @module-tag isolated
/** Periods and upgrades on Stripe that nobody has paid. */
import Stripe from 'stripe'
import { describe, expect, test } from 'vitest'
import { day, hour, products, Shop } from '../../across/advice/shop.ts'
import { findProblem, useTable } from '../../across/advice/table.ts'

const { open } = useTable(Shop)
const latestOf = (shop, { id }) => shop.stripe.find('subscription', id).latest_invoice

async function problems(shop, ms) {
  await shop.pass(ms)
  await shop.pass(hour)
  return (await shop.findings()).map(({ kind }) => kind).filter((kind) => kind !== 'beyond_reach')
}

describe('a renewal that stays a draft', () => {
  const app = { kind: 'billing', stripe: { draftHour: true } }

  /** Goes to the next renewal, and keeps Stripe from finalizing its invoice. */
  async function holdRenewal(shop, subscription) {
    const { hostname: host, port } = new URL(shop.apiBase)
    const api = new Stripe('sk_test_advice', { host, port, protocol: 'http' })
    const [item] = shop.stripe.find('subscription', subscription.id).items.data
    await shop.pass(item.current_period_end * 1000 + 60_000 - Date.now())
    const id = latestOf(shop, subscription)
    await api.invoices.update(id, { auto_advance: false })
    return { id, pay: () => api.invoices.finalizeInvoice(id).then(() => api.invoices.pay(id)) }
  }

  test.each([
    ['has paid before', {}],
    ['has never paid', { trialDays: 7 }],
  ])('is reported after five days for a subscriber who %s', async (_, input) => {
    const shop = await open(app)
    const draft = await holdRenewal(shop, shop.subscribe('ada', 'solo', input))
    expect(await problems(shop, 4 * day)).toEqual([])
    expect(await problems(shop, 1.5 * day)).toEqual(['access_unpaid'])
    const problem = await findProblem(shop, 'access_unpaid')
    problem.says(/^Finalize/)
    expect(problem.evidence.paid_for).toContain(draft.id)
    await draft.pay()
    expect(await problems(shop, hour)).toEqual([])
  })

  test('stays reported through the next one', async () => {
    const shop = await open(app)
    const subscription = shop.subscribe('ada')
    await holdRenewal(shop, subscription)
    await holdRenewal(shop, subscription)
    expect(await problems(shop, 2 * day)).toEqual(['access_unpaid'])
  })

  test('is not reported while collection is paused', async () => {
    const shop = await open(app)
    shop.stripe.pauseCollection(shop.subscribe('ada').id, 'keep_as_draft')
    expect(await problems(shop, 38 * day)).toEqual([])
  })
})

test('a pause after a failed payment is an unpaid subscription', async () => {
  const told = []
  const inTransaction = { pastDue: ({ subject }) => void told.push(subject) }
  const shop = await open({ kind: 'billing', billing: { products, inTransaction } })
  const subscription = shop.subscribe('ada')
  await shop.deliver()
  await shop.cli(`subject link ${subscription.customer} ada --source stripe --reason test`)
  shop.stripe.setCard(subscription.customer, 'declines')
  await shop.skip(31 * day + hour)
  shop.stripe.giveUpPayment(subscription.id, 'paused')
  expect(await problems(shop, 2 * day)).toEqual([])
  expect(told).toEqual(['ada'])
  expect(await shop.billing.account('ada')).toMatchObject({ status: 'lapsed', can: { pay: true } })
  expect((await shop.billing.statement({ subject: 'ada' })).owed).toMatchObject({ amount: 2000 })

  shop.stripe.setCard(subscription.customer, 'works')
  shop.stripe.payInvoice(latestOf(shop, subscription))
  expect(await problems(shop, hour)).toEqual([])
  expect([await shop.billing.has('ada', 'pro'), told]).toEqual([true, ['ada']])
})

test('paying a renewal does not grant an upgrade that was never paid', async () => {
  const shop = await open({ kind: 'billing' })
  const subscription = shop.subscribe('ada', 'team')
  await shop.deliver()
  await shop.cli(`subject link ${subscription.customer} ada --source stripe --reason test`)
  shop.stripe.setCard(subscription.customer, 'declines')
  const { status } = await shop.billing.change({ subject: 'ada', quantity: 3, key: 'up' })
  const upgrade = latestOf(shop, subscription)
  shop.stripe.renewSubscription(subscription.id, { early: true, outcome: 'failed' })
  await shop.deliver()
  expect([status, (await shop.billing.account('ada')).status]).toEqual([
    'needs_payment',
    'past_due',
  ])

  shop.stripe.setCard(subscription.customer, 'works')
  shop.stripe.payInvoice(latestOf(shop, subscription))
  await shop.deliver()
  expect((await shop.billing.access('ada')).entitlements.seats).toBe(1)
  expect(shop.stripe.find('invoice', upgrade).status).toBe('void')
})
