// @module-tag slow
// @module-tag isolated
/** A paid buyer whom no code took is a question, until the owner has answered it. */
import { handle } from 'hookledger'
import { expect, it } from 'vitest'
import { applyErasure } from '../../../src/library/calls/erase.ts'
import { salesOfGroup } from '../../../src/operator/takings/skipped.ts'
import { startApi } from '../../support/console-api.ts'
import { useSite } from './site.ts'

const open = useSite()
const group = 'stripe:price_ebook'
const declined = { metadata: { declined: 'yes' } }
const untagged = { paymentIntentMetadata: {}, metadata: {} }
const api = (site, work) => site.invoke(async (hookledger) => work(await startApi(hookledger)))
const groups = async (site) => (await api(site, (each) => each.get('/takings/skipped'))).groups

/** The lists are read hourly. The next run judges their new lines, and the call after it notifies. */
async function readLists(site) {
  for (const minutes of [130, 11, 1]) await site.keepRunning(minutes)
}

it('asks once about a declined price, within 15 minutes, until its sales are served or refunded', async () => {
  const site = await open('cron', { creates: () => false })
  const product = site.stripe.createProduct({ name: 'Workbook <b>' }).id
  const lines = [
    { price: site.stripe.createPrice({ id: 'price_new', unitAmount: 1900, product }).id },
  ]
  const [first] = [await site.sell(true, { lines }), await site.sell(true, { lines })]
  await site.keepRunning(11)
  await site.tick()
  const { causes } = await site.expectFirst(
    'buyers_skipped',
    /^2 buyers paid for Workbook <b>, and your code skipped them/,
    /^2 buyers paid, and your code skipped them.+price_new/,
  )
  expect(causes).toMatchObject([
    { name: 'stripe:price_new', money: [{ amount: '3800', currency: 'USD' }] },
  ])
  await site.invoke(async (hookledger) => {
    const viewer = await startApi(hookledger, { identity: 'viewer' })
    for (const path of ['/overview', '/takings/skipped']) {
      const shown = JSON.stringify(await viewer.get(path))
      expect([shown.includes('2 buyers paid'), shown.includes('Workbook')]).toEqual([true, false])
    }
  })
  for (let sales = 0; sales < 2; sales++) await site.sell(true, { lines })
  site.stripe.refund({ paymentIntent: first.payment_intent })
  await site.deliver()
  await site.keepRunning(130)
  const [{ sales, count }] = await groups(site)
  expect([count, site.notifications.length, await site.rows('select kind from findings')]).toEqual([
    3,
    1,
    [],
  ])
  expect(await salesOfGroup(site.bench.db, 'stripe:price_new')).toMatchObject(
    sales.map((sale) => ({ sale })),
  )
  delete site.broken.creates
  await api(site, (each) => each.post('/takings/confirm', { sales, reason: 'a new price' }))
  await site.expectOver()
  expect(await site.rows('select from shop.delivered')).toHaveLength(3)
  expect((await site.cli('status', '--verbose')).stdout).toMatch(
    /^Everyone who paid before .+ UTC is served[^]+30 days, before refunds: 57.00 USD\n[^]+pending/,
  )
})

it('counts a marked price as explained, until the mark is taken back', async () => {
  const site = await open('cron')
  await site.sell(true, declined)
  await site.keepRunning(11)
  expect((await site.cli('payments', 'mark', 'stripe:typo')).stderr).toContain('there is no group')
  for (let times = 0; times < 2; times++)
    expect((await site.cli('payments', 'mark', group)).code).toBe(0)
  await site.sell(true, declined)
  await site.keepRunning(130)
  expect(await site.overview()).toMatchObject({
    summary: { tone: 'good' },
    takings: { headline: expect.stringContaining('2 belong to another app') },
  })
  expect(await site.rows('select distinct outcome from takings')).toEqual([{ outcome: 'declined' }])
  await api(site, (each) => each.post('/takings/mark', { group, as: 'unanswered', reason: 'ours' }))
  expect((await site.cli('payments', 'skipped')).stdout).toMatch(
    /stripe:price_ebook +open +2 +98.00 USD/,
  )
  expect(await site.rows(`select from operator_acts where act = 'takings mark'`)).toHaveLength(2)
  site.broken.options = { reconcile: { askAboutSkipped: false } }
  expect(await site.causes()).toEqual([])
})

it('offers no sale again that was served by hand, unless that is taken back', async () => {
  const site = await open('cron', { creates: () => false })
  const sales = [(await site.sell()).id]
  await site.keepRunning(11)
  delete site.broken.creates
  const offerAfter = (...answers) =>
    api(site, async ({ post }) => {
      for (const as of answers) await post('/takings/mark', { group, as, reason: 'checked' })
      return (await post('/takings/confirm', { sales, reason: 'checked' })).results[0].result
    })
  const answer = (undo) =>
    api(site, ({ post }) => post('/takings/delivered', { sales, undo, reason: 'checked' }))
  await answer(false)
  expect(await offerAfter('other_app', 'unanswered')).toBe('not_offered')
  await answer(true)
  expect(await offerAfter('other_app')).toBe('not_offered')
  expect(await offerAfter('unanswered')).toBe('fulfilled')
})

it('holds a skipped sale whose answer a restore may have lost, and ends with its repair', async () => {
  const site = await open('cron', { creates: () => false })
  const sales = [(await site.sell()).id]
  await site.keepRunning(11)
  // The backup has the question, but not that the owner has since served the buyer.
  await site.rows(
    `update incarnations set lost = true, known_until = now() + interval '2 seconds', noticed_at = now() + interval '3 seconds'`,
  )
  delete site.broken.creates
  await api(site, ({ post }) => post('/takings/confirm', { sales, reason: 'a new price' }))
  const { causes } = await site.overview()
  expect(causes).toMatchObject([{ title: 'A payment is held after a restore' }])
  await site.repair(causes[0], 'keep')
  await site.expectOver()
  expect([await groups(site), await site.rows('select from shop.delivered')]).toEqual([[], []])
})

it('ends when a release that asks no questions has served the sale', async () => {
  const site = await open('cron', { creates: () => false })
  const { id } = await site.sell()
  await site.keepRunning(11)
  delete site.broken.creates
  // Like release 0.8.0, this call knows nothing of the question.
  await site.invoke((hookledger) =>
    hookledger.orders.confirm({ id, payment: id, source: 'stripe' }),
  )
  expect(await groups(site)).toMatchObject([{ state: 'open' }])
  await site.keepRunning(11)
  expect([await groups(site), await site.causes()]).toEqual([[], []])
})

it('forgets a product that names an erased buyer, and keeps the question', async () => {
  const site = await open('cron', { creates: () => false })
  const product = site.stripe.createProduct({ name: 'Portrait of Ada' }).id
  const lines = [{ price: site.stripe.createPrice({ unitAmount: 1900, product }).id }]
  const subject = 'ada@example.com'
  for (let sales = 0; sales < 2; sales++) await site.sell(true, { lines, customerEmail: subject })
  await site.keepRunning(11)
  await site.tick()
  await applyErasure(site.bench.db, { subject, confirm: subject, reason: 'asked', actor: 'bob' })
  expect(await groups(site)).toMatchObject([{ state: 'open', count: 2, product: null }])
  expect(await site.rows(`select place from erasure_scan('{${subject}}')`)).toEqual([])
  expect(
    JSON.stringify([
      await site.causes(),
      await site.rows('table announced_causes'),
      site.notifications,
    ]),
  ).not.toContain('Ada')
})

it('names a dropped tag, and claims nothing once untagged payments are marked', async () => {
  const site = await open('cron', { shop: 'rows' })
  await site.sell(true, untagged)
  await readLists(site)
  await site.expectFirst('buyers_skipped', /^1 buyer paid, and no code served them.+no tag/)
  await site.cli('payments', 'delivered', (await groups(site))[0].sales.join())
  await site.expectOver()
  await site.sell(true, untagged)
  await readLists(site)
  expect(await groups(site)).toMatchObject([{ state: 'open', count: 1, may_confirm: false }])
  await site.cli('payments', 'mark', 'stripe:unclaimed')
  expect(await site.overview()).toMatchObject({ causes: [], takings: { all_served: false } })
})

it.each([
  ['groups by price what billing leaves alone', true, ['1 price_monthly', '1 price_once']],
  ['does not repeat the finding about an unknown price', false, []],
])('%s', async (_, sharedAccount, expected) => {
  const site = await open('cron', { shop: 'billing', billing: { sharedAccount } })
  site.stripe.createPrice({ id: 'price_once', unitAmount: 100 })
  site.stripe.createPrice({ id: 'price_monthly', unitAmount: 200, interval: 'month' })
  await site.sell(true, { metadata: {}, lines: [{ price: 'price_once' }] })
  await site.sell(true, { metadata: {}, mode: 'subscription', lines: [{ price: 'price_monthly' }] })
  await readLists(site)
  expect((await groups(site)).map(({ price, count }) => `${count} ${price}`).sort()).toEqual(
    expected,
  )
})

it('asks once about the payments that only a handler processed', async () => {
  const handlers = [handle('stripe', 'payment_intent.succeeded', async () => {})]
  const site = await open('cron', { shop: 'rows', options: { handlers } })
  await site.sell(true, untagged)
  await readLists(site)
  await site.expectFirst('buyers_skipped', /^1 buyer paid, and only a handler ran for them/)
  await site.cli('payments', 'mark', 'stripe:unclaimed', '--as', 'handler')
  await site.expectOver()
  await site.sell(true, untagged)
  await readLists(site)
  expect([await groups(site), await site.causes()]).toMatchObject([
    [{ state: 'processed', count: 2 }],
    [],
  ])
  await site.cli('payments', 'mark', 'stripe:unclaimed', '--as', 'unanswered')
  expect(await groups(site)).toMatchObject([{ state: 'open', count: 2 }])
})

it('marks only the sales that its advice named', async () => {
  const site = await open('cron', { shop: 'rows' })
  await site.sell(true, untagged)
  await readLists(site)
  const [{ action }] = (await site.overview()).causes
  const [, seen] = /hookledger payments delivered (\w+)/.exec(action)
  await site.sell(true, untagged)
  await readLists(site)
  expect((await site.cli('payments', 'delivered', `${seen},pi_typo`)).stderr).toContain(
    'there is no sale or order "pi_typo"',
  )
  expect((await site.cli('payments', 'delivered', seen)).stdout).toContain(
    `1 sale marked as delivered by hand:\n  ${seen}`,
  )
  expect((await site.cli('payments', 'delivered')).stdout).toContain(seen)
  const [{ sales }] = await groups(site)
  expect(sales).toEqual([expect.not.stringContaining(seen)])
  expect((await site.cli('payments', 'delivered', sales[0])).stdout).toContain(sales[0])
  expect((await site.overview()).takings).toMatchObject({ all_served: true })
  await api(site, ({ post }) => post('/takings/delivered', { sales, undo: true, reason: 'unseen' }))
  expect(await groups(site)).toMatchObject([{ state: 'open', sales }])
})

it.each([
  ['an upgrade', 'update migrations set applied_at = now()', 'earlier'],
  ['an install', `update installation set created_at = now() + interval '1 second'`, 'open'],
])('lists what %s finds without an alarm', async (_, begin, afterNextSale) => {
  const site = await open('cron')
  await site.sell(true, declined)
  await site.rows(`begin; set local session_replication_role = replica; ${begin};
    update creates_answers set paid = paid || jsonb_build_object('at', now() - interval '1 hour'); commit`)
  await site.keepRunning(11)
  expect([await groups(site), site.notifications]).toMatchObject([
    [{ group, state: 'earlier' }],
    [],
  ])
  await site.sell(true, declined)
  await site.keepRunning(11)
  expect(await groups(site)).toMatchObject([{ count: 2, state: afterNextSale }])
})

it('stays silent for 35 days on a shared account whose owner has answered', async () => {
  const site = await open('cron')
  await site.sell(true, declined)
  await site.keepRunning(11)
  await site.cli('payments', 'mark', group)
  await site.expectOver()
  site.notifications.length = 0
  for (let day = 1; day <= 35; day++)
    await site.expectQuietDay(day, ['invocations', 'reconciliation_runs'], day % 2 ? declined : {})
  expect(await site.rows('select from shop.delivered')).toHaveLength(17)
})
