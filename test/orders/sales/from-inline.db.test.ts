// @module-tag slow
/** An app replaces its inline handler with `fulfill` or billing, and both kinds of process receive webhooks for a while. */
import { createInline, handle } from 'hookledger/inline'
import { describe, expect, it, onTestFinished } from 'vitest'
import { createTableSql } from '../../../src/engine/inbox/inline-table.ts'
import { signStripe } from '../../../src/testing/simulators/sign.ts'
import { club, signingSecret, useSalesShop } from './scene.ts'
import { shopConfig } from './shop.ts'

const openShop = useSalesShop()
const inlineTable = 'shop.inline_events'
const completed = 'checkout.session.completed'

async function openBoth(type = completed, more = {}) {
  const shop = await openShop()
  await shop.rows(createTableSql(inlineTable))
  onTestFinished(() => shop.rows(`drop table ${inlineTable}`))
  await shop.deploy({}, { inlineTable, ...more })
  const inline = createInline({
    database: shop.pool,
    environment: 'test',
    table: inlineTable,
    sources: shopConfig(shop.access).sources,
    handlers: [
      handle('stripe', type, async ({ event, db }) => {
        await db.query('insert into shop.delivered (id) values ($1)', [event.data.object.id])
      }),
    ],
  })
  async function toInline(events = shop.events) {
    for (const body of events.map((event) => JSON.stringify(event))) {
      const request = {
        source: 'stripe',
        headers: signStripe(body, signingSecret),
        rawBody: Buffer.from(body),
      }
      expect((await inline.ingest(request)).status).toBe(200)
    }
  }
  return { shop, toInline }
}

const ways = {
  'the same events': (shop) => shop.deliver([...shop.events]),
  'its other events': (shop) => shop.deliver(shop.events.filter(({ type }) => type !== completed)),
  reconciliation: (shop) => shop.reconcile(),
  confirm: (shop, id) => shop.hookledger.orders.confirm({ id, source: 'stripe', payment: id }),
}

it.each(Object.keys(ways))(
  'holds a sale that was served inline, and comes through %s',
  async (way) => {
    const { shop, toInline } = await openBoth()
    const { id } = shop.buy()
    await toInline()
    await ways[way](shop, id)
    expect(await shop.summary()).toBe('held delivered payment_held')
  },
)

it.each(Object.keys(ways))('runs no inline handler after a fulfillment through %s', async (way) => {
  const { shop, toInline } = await openBoth()
  await ways[way](shop, shop.buy().id)
  await toInline()
  await shop.reconcile()
  expect(await shop.summary()).toBe('paid delivered')
})

it.each([
  ['charge.succeeded', (shop) => shop.buy()],
  ['invoice.payment_succeeded', (shop) => shop.buy({ lines: club })],
  [completed, (shop) => shop.buy({ coupon: 'FREE' })],
])('holds only the sale whose %s was handled inline', async (type, buy) => {
  const { shop, toInline } = await openBoth(type)
  buy(shop)
  const unserved = shop.events.splice(0)
  buy(shop)
  await toInline()
  await shop.deliver([...unserved, ...shop.events])
  expect(await shop.summary()).toBe('held paid delivered delivered payment_held')
})

it('serves each buyer once if both processes get every event at the same time', async () => {
  const { shop, toInline } = await openBoth()
  const ids = Array.from({ length: 12 }, () => shop.buy().id)
  await shop.store([...shop.events])
  await Promise.all([shop.work(), toInline(shop.events.toReversed())])
  expect((await shop.column('select id from shop.delivered')).sort()).toEqual(ids.sort())
})

it('still runs a handler that has stayed, and holds nothing for it', async () => {
  let runs = 0
  const { shop } = await openBoth(completed, {
    handlers: [handle('stripe', completed, async () => void runs++)],
  })
  await ways.confirm(shop, shop.buy().id)
  shop.buy()
  await shop.deliver()
  expect([await shop.summary(), runs]).toEqual(['paid paid delivered delivered', 2])
})

it('leaves the event of a fulfilled sale to the new handler of its type', async () => {
  let runs = 0
  const { shop, toInline } = await openBoth(completed, {
    handlers: [handle('stripe', completed, async () => void runs++)],
  })
  await shop.rows(`update handler_history set began_at = began_at - interval '1 minute'`)
  await ways.confirm(shop, shop.buy().id)
  await toInline()
  await shop.reconcile()
  expect([await shop.summary(), runs]).toEqual(['paid delivered', 1])
})

it('costs no request once the move is over', async () => {
  const { shop } = await openBoth()
  await shop.rows(`update workflow_versions set first_registered_at = now() - interval '2 hours'`)
  await ways.confirm(shop, shop.buy().id)
  expect([await shop.summary(), shop.requests()]).toEqual(['paid delivered', 1])
})

describe('with billing', () => {
  const billing = {
    subject: ({ reference }) => reference,
    products: { ebook: { ids: { stripe: 'price_ebook' }, credits: { tokens: 500 } } },
    inTransaction: {
      paid: ({ db, fact }) => db.query('insert into shop.delivered (id) values ($1)', [fact.id]),
    },
  }

  it('withholds the hook of a renewal from before the cutover that needs no fetch', async () => {
    const products = { club: { ids: { stripe: 'price_club' }, credits: { tokens: 500 } } }
    const { shop, toInline } = await openBoth('invoice.paid', {
      orders: undefined,
      billing: { ...billing, products },
    })
    const { subscription } = shop.buy({
      clientReferenceId: 'ada',
      mode: 'subscription',
      lines: club,
    })
    await shop.deliver()
    await shop.rows(
      `update workflow_versions set first_registered_at = first_registered_at + interval '40 days'`,
    )
    shop.stripe.renewSubscription(subscription)
    await toInline().then(() => shop.deliver())
    expect(await shop.rows('select from shop.delivered')).toHaveLength(2)
    expect(await shop.column('select kind from findings')).toEqual(['hook_withheld'])
  })

  it.each([
    ['was served inline and is recovered', -10, true, 'reconciliation', '1 hook_withheld'],
    ['was served before the cutover and is resent', 10, true, 'the same events', '1 hook_withheld'],
    ['was not served inline', -10, false, 'reconciliation', '1'],
  ])('welcomes a subscriber once who %s', async (_, cutoverMinutes, isInline, way, expected) => {
    const products = { club: { ids: { stripe: 'price_club' }, entitlements: ['club'] } }
    const inTransaction = { subscribed: billing.inTransaction.paid }
    const { shop, toInline } = await openBoth(completed, {
      orders: undefined,
      billing: { ...billing, products, inTransaction },
    })
    await shop.rows(
      `update workflow_versions set first_registered_at = first_registered_at + interval '${cutoverMinutes} minutes'`,
    )
    const { subscription } = shop.buy({ clientReferenceId: 'ada', lines: club })
    if (isInline) await toInline()
    await ways[way](shop)
    shop.stripe.renewSubscription(subscription)
    await shop.deliver().then(() => shop.reconcile())
    const seen = await shop.column(`select count(*)::text from shop.delivered
      union all select kind from findings where state = 'open' and kind <> 'event_missing'`)
    expect(seen.join(' ')).toBe(expected)
    expect(await shop.column('select entitlement from entitlements where active')).toEqual(['club'])
  })

  it.each([
    ['was served inline and is recovered', -10, true, 'reconciliation', '1 hook_withheld'],
    ['was served before the cutover and is resent', 10, true, 'the same events', '1 hook_withheld'],
    ['is recovered after the last inline event', -10, false, 'reconciliation', '1'],
    ['also goes to an old handler that stays on', -10, true, 'the same events', '2'],
  ])('grants the credits of a sale that %s', async (_, cutoverMinutes, isInline, way, expected) => {
    const { shop, toInline } = await openBoth(completed, { orders: undefined, billing })
    await shop.rows(
      `update workflow_versions set first_registered_at = first_registered_at + interval '${cutoverMinutes} minutes'`,
    )
    shop.buy({ clientReferenceId: 'ada' })
    if (isInline) await toInline()
    await ways[way](shop)
    await shop.reconcile()
    const seen = await shop.column(`select count(*)::text from shop.delivered
      union all select kind from findings where state = 'open' and kind <> 'event_missing'`)
    expect(seen.join(' ')).toBe(expected)
    expect(await shop.hookledger.billing.balance('ada', 'tokens')).toBe(500)
  })
})
