// @module-tag slow
// @module-tag isolated
/** The answers on each provider, and the ids that name a sale there. */
import * as release from 'hookledger'
import * as sources from 'hookledger/providers'
import { describe, expect, it } from 'vitest'
import { day, hour, minute } from '../../across/advice/shop.ts'
import { useTable } from '../../across/advice/table.ts'
import { tills } from '../../across/lives/owner/tills.ts'
import { booked, broken, fix, give, hookOf } from './apps.ts'

const { open } = useTable()

async function openOn(provider, { billing = true, handler = false, ...app }) {
  const shop = await open({ kind: 'handlers' })
  const till = await tills[provider]()
  const product = (name) => ({ ids: { shop: till.priceOf(name) }, credits: { tokens: 500 } })
  const handle = async ({ db }) => {
    await shop.app.handler?.()
    await db.query(`insert into shop.served values ('handler')`)
  }
  await shop.deploy({
    ...app,
    handler: handler ? broken : undefined,
    options: {
      sources: { shop: till.source({ ...release, ...sources }) },
      handlers: handler ? [release.handle('shop', till.paidType, handle)] : [],
      ...(billing && {
        billing: {
          products: { book: product('book'), plan: product('plan') },
          subject: ({ reference }) => reference,
          ...hookOf(shop),
        },
      }),
    },
  })
  // Only the till's provider sends webhooks.
  shop.stripe.createCustomer = () => {}
  async function deliver() {
    for (const { headers, body } of till.takeWebhooks())
      await shop.hookledger.ingest({ source: 'shop', headers, rawBody: Buffer.from(body) })
    await shop.work()
    await shop.skip(2000)
  }
  return { shop, till, deliver }
}

async function expectLasting(shop, money) {
  await fix(shop)
  expect(await shop.money(), 'at once').toEqual(money)
  await shop.pass(day + hour)
  await shop.pass(7 * day)
  const problems = (await shop.findings()).filter(({ kind }) => kind !== 'source_silent')
  expect([await shop.money(), problems], 'eight days later').toEqual([money, []])
}

describe.each(['stripe', 'polar', 'paddle', 'lemon'])('billing on %s', (provider) => {
  it.each([
    ['book', ['--rest --given tokens=200'], { tokens: 500 }],
    ['plan', ['--myself', '--rest --given tokens=200'], { tokens: 500 }],
    ['book', ['--myself'], { tokens: 200 }],
    ['book', ['--myself', '--undo'], { tokens: 700, served: 1 }],
    ['plan', ['--rest --given tokens=200', '--undo'], { tokens: 700, served: 1 }],
  ])('a %s whose hook fails is answered with %j', async (product, answers, ada) => {
    const { shop, till, deliver } = await openOn(provider, { serve: broken })
    till.sell(product, 'ada')
    await deliver()
    await give(shop, 200)
    const [{ order_id: printed }] = await shop.findings('dead_event')
    for (const flags of answers) {
      await shop.cli(`payments delivered ${printed} ${flags}`)
      expect(await booked(shop)).toBe(1)
      await shop.deploy({ serve: undefined })
    }
    await expectLasting(shop, { ada })
  })

  it('goes on without a handler whose work was done by hand', async () => {
    const { shop, till, deliver } = await openOn(provider, { handler: true })
    const { ids } = till.sell('book', 'ada')
    await deliver()
    await shop.serveByHand('handler')
    await shop.cli(`payments delivered ${ids[0]} --handler`)
    const money = { ada: { tokens: 500, served: 1 }, handler: { served: 1 } }
    expect(await shop.money()).toEqual(money)
    await expectLasting(shop, money)
  })

  it('refuses the id of a subscription', async () => {
    const { shop, till, deliver } = await openOn(provider, { serve: broken })
    const { subscription } = till.sell('plan', 'ada')
    await deliver()
    expect(
      (await shop.cli(`payments delivered ${subscription}`, { mayFail: true })).stderr,
    ).toContain('nothing was changed')
    expect(await shop.rows('select from hookledger.hand_deliveries')).toEqual([])
  })
})

it.each([true, false])(
  'takes the id of a checkout on Polar, also if its webhook has come is %s',
  async (hasCome) => {
    const { shop, till, deliver } = await openOn('polar', { serve: broken })
    const { checkout_id: checkout } = till.account.get('orders', till.sell('book', 'ada').ids[0])
    if (hasCome) await deliver()
    await give(shop, 500)
    await shop.cli(`payments delivered ${checkout} --myself${hasCome ? '' : ' --unknown'}`)
    await shop.deploy({ serve: undefined })
    await deliver()
    await expectLasting(shop, { ada: { tokens: 500 } })
  },
)

it('refuses the first invoice of a subscription on Lemon Squeezy, because its order is the sale', async () => {
  const { shop, till, deliver } = await openOn('lemon', { serve: broken })
  till.sell('plan', 'ada')
  await deliver()
  const [{ id }] = await shop.rows(`select hookledger.copy_body(event_key) #>> '{data,id}' as id
    from hookledger.inbox_events where event_type = 'subscription_payment_success'`)
  expect((await shop.cli(`payments delivered invoice-${id}`, { mayFail: true })).stderr).toContain(
    'name that order',
  )
})

it('runs the handler beside billing when the answer that skipped its late webhook is taken back', async () => {
  const { shop, till, deliver } = await openOn('lemon', { handler: true })
  await shop.deploy({ handler: undefined })
  till.sell('book', 'ada')
  for (const wait of [13, 70, 13]) await shop.pass(wait * minute)
  const [{ evidence }] = await shop.findings('sale_unhandled')
  await shop.cli(`payments delivered ${evidence.sale} --myself`)
  await deliver()
  expect(await shop.money()).toEqual({})
  for (const _ of [1, 2]) await shop.cli(`payments delivered order-${evidence.sale} --undo`)
  await shop.pass(day + hour)
  expect(await shop.rows(`select from shop.served where buyer = 'handler'`)).toHaveLength(1)
})

describe.each(Object.keys(tills))('handlers on %s', (provider) => {
  it.each([
    ['stays settled', [''], {}],
    ['runs once after --undo', ['', ' --undo', ' --undo'], { handler: { served: 1 } }],
  ])('a failing event %s', async (_, answers, money) => {
    const { shop, till, deliver } = await openOn(provider, { billing: false, handler: true })
    till.subscribe?.(['*'])
    const { ids } = till.sell('book')
    await deliver()
    expect(await shop.findings('dead_event')).toHaveLength(1)
    for (const flags of answers) {
      await shop.cli(`payments delivered ${ids[0]}${flags}`)
      await shop.deploy({ handler: undefined })
    }
    await expectLasting(shop, money)
  })
})
