// @module-tag slow
/** Counts and the owner's answers, where a source is renamed or shares its accounts with another. */
import { stripe } from 'hookledger'
import { describe, expect, it } from 'vitest'
import { confirmSales, findSale, saleOf } from '../../../src/operator/takings/confirm.ts'
import { markDelivered } from '../../../src/monitoring/manual-deliveries/delivered.ts'
import { listLines } from '../../../src/operator/takings/lines.ts'
import { listSkipped, markGroup } from '../../../src/operator/takings/skipped.ts'
import { takingsHeadline } from '../../../src/monitoring/payments/headline.ts'
import { club } from '../../orders/sales/scene.ts'
import { useTakingsShop } from './scene.ts'

const open = useTakingsShop()
const by = { reason: 'checked', actor: 'ada' }
const declining = { creates: () => false }
const mark = (shop, group, answer) => markGroup(shop.parts, group, answer, by)

async function reconcile(shop) {
  await shop.hookledger.reconcile({ deep: true })
  await shop.work()
  await shop.rows(`update skipped_sales set seen_at = now() - interval '1 hour'`)
  await shop.settle()
}

async function openDeclining() {
  const shop = await open(declining)
  await shop.asOwner(`update migrations set applied_at = now() - interval '2 hours'`)
  return shop
}

describe.each([
  ['renamed with its account', (access) => ({ cards: stripe({ ...access, account: 'stripe' }) })],
  ['renamed', (access) => ({ cards: stripe(access) })],
  ['repeated', (access) => ({ stripe: stripe(access), cards: stripe(access) })],
])('a source that is %s', (how, sourcesOf) => {
  it.each(['delivered', 'other_app'])('does not offer a sale that is marked %s', async (answer) => {
    const shop = await openDeclining()
    const { id } = shop.buy()
    await shop.deliver().then(() => reconcile(shop))
    if (answer === 'delivered') await markDelivered(shop.parts, [id], by)
    else await mark(shop, 'stripe:price_ebook', answer)
    await shop.deploy({}, { sources: sourcesOf(shop.access) })
    const offered = [{ sale: id, source: 'cards', account: null }]
    expect(await confirmSales(shop.parts, offered, by)).toMatchObject([{ result: 'not_offered' }])
    await reconcile(shop)
    expect(await confirmSales(shop.parts, offered, by)).toMatchObject([{ result: 'not_offered' }])
    expect(await shop.summary()).toBe('')
  })

  it('offers each declined sale once', async () => {
    const shop = await openDeclining()
    const sales = [shop.buy().id, shop.buy().id]
    await shop.deliver().then(() => reconcile(shop))
    await shop.deploy(declining, { sources: sourcesOf(shop.access) })
    await reconcile(shop)
    await shop.deploy({}, { sources: sourcesOf(shop.access) })
    const filter = { outcome: 'declined', unbounded: true, limit: 50 }
    const { items } = await listLines(shop.parts.database(), filter)
    const results = await confirmSales(shop.parts, items.map(saleOf), by)
    expect(results.map(({ sale, result }) => `${sale} ${result}`).sort()).toEqual(
      sales.map((sale) => `${sale} fulfilled`).sort(),
    )
    expect(await shop.rows('select from shop.delivered')).toHaveLength(2)
  })

  it('offers a declined sale by its id', async () => {
    const shop = await openDeclining()
    const { id } = shop.buy()
    await shop.deliver().then(() => reconcile(shop))
    await shop.deploy({}, { sources: sourcesOf(shop.access) })
    await reconcile(shop)
    const offered = [await findSale(shop.parts, id)]
    expect(await confirmSales(shop.parts, offered, by)).toMatchObject([{ result: 'fulfilled' }])
    expect(await shop.rows('select from shop.delivered')).toHaveLength(1)
  })

  if (how === 'repeated') return

  it('keeps its answers and its open questions', async () => {
    const shop = await openDeclining()
    shop.stripe.createPrice({ id: 'price_new', unitAmount: 1900 })
    const { id } = shop.buy()
    for (const session of [{ lines: club }, { lines: [{ price: 'price_new' }] }]) shop.buy(session)
    await shop.deliver().then(() => reconcile(shop))
    await markDelivered(shop.parts, [id], by)
    await mark(shop, 'stripe:price_club', 'other_app')
    await shop.deploy(declining, { sources: sourcesOf(shop.access) })
    await reconcile(shop)
    const groups = await listSkipped(shop.parts.database(), shop.parts.config)
    expect(groups.map(({ group, state, count }) => `${group} ${state} ${count}`)).toEqual([
      'cards:price_new open 1',
      'cards:price_club other_app 1',
    ])
    expect(await mark(shop, 'cards:price_club', 'unanswered')).toBe(true)
  })
})

it('goes on after a sale whose source is gone', async () => {
  const shop = await openDeclining()
  const offered = ['gone', 'stripe'].map((source) => ({
    sale: shop.buy().id,
    source,
    account: null,
  }))
  await shop.deliver().then(() => reconcile(shop))
  await shop.deploy({})
  expect(await confirmSales(shop.parts, offered, by)).toMatchObject([
    { result: 'not_offered', detail: 'orders has no source "gone"' },
    { result: 'fulfilled' },
  ])
})

it.each([
  ['only the second', 'stripe', undefined],
  ['each', 'stripe', ['acct_ann']],
  ['each, on accounts of their own,', undefined, ['acct_ann']],
])('counts a merchant once if %s of two sources admits it', async (_, account, connect) => {
  const shop = await open()
  const sources = {
    stripe: stripe({ ...shop.access, connect }),
    merchants: stripe({ ...shop.access, account, connect: ['acct_ann'] }),
  }
  await shop.deploy({ accounts: true }, { sources })
  shop.buy()
  await shop.deliver()
  shop.buy({ metadata: { seller: 'acct_ann' } }, {}, shop.stripe.forAccount('acct_ann'))
  await shop.deliver(undefined, { source: 'merchants' })
  for (const name of Object.keys(sources)) await shop.hookledger.reconcile({ sources: [name] })
  expect(takingsHeadline(await shop.stored())).toBe('Stripe took 2 payments: 2 were served.')
})
