// @module-tag slow
/** In a backlog, an order's rare surroundings are read only when a cheaper statement shows that it has some. */
import { expect, it } from 'vitest'
import { markDelivered } from '../../src/monitoring/manual-deliveries/delivered.ts'
import { untilLocked } from '../support/probe.ts'
import { paid, refund, useOwnShop } from './own-scene.ts'
import { carts, openWith, providers } from './requests/scene.ts'

const open = useOwnShop()
const before = 'insert into shop.carts (id) values (1), (2)'
type Shop = Awaited<ReturnType<typeof open>>

/** Decides an ordinary order while this event of order 1 is ready behind it. */
async function queueBehindAnother(shop: Shop, payment: Parameters<Shop['deliver']>[0]) {
  await shop.deliver(paid(4900, 'other', 2))
  await shop.deliver(payment)
  const [first] = await shop.column('select event_key from inbox_ready order by 1')
  await shop.parts.workOff([BigInt(first!)])
}

it('does not ship an order that a person has served since the backlog began', async () => {
  const shop = await open({ before })
  await queueBehindAnother(shop, paid())
  await markDelivered(shop.parts, ['1'], { reason: 'checked', actor: 'ada' })
  await shop.decide()
  expect(await shop.summary()).toBe('paid paid fulfilled row_differs')
})

it('asks again about a kept payment that has become enough', async () => {
  const shop = await open({ before })
  await shop.play(paid(3900))
  await shop.repair('payment_held', { choice: 'keep' })
  await queueBehindAnother(shop, paid(1000, 'p2'))
  await shop.decide()
  expect(await shop.summary()).toBe('held paid fulfilled payment_held')
})

it('ends the request that a refund fulfills', async () => {
  const shop = await open({ before })
  await shop.play(paid())
  const tx = await shop.pool.connect()
  await tx.query('begin')
  await shop.hookledger.orders.refund(tx, { id: 1, key: 'return' })
  await tx.query('commit').finally(() => tx.release())
  await queueBehindAnother(shop, refund())
  await shop.decide()
  expect(await shop.column('select key from order_requests where due_at is not null')).toEqual([])
})

it('captures an order whose row and request commit between the two reads', async () => {
  const account = await providers['stripe']()
  const shop = await openWith(open, { pay: account }, { before: carts(2) })
  const queue = async (order: number, outcome: 'paid' | 'authorized') => {
    const earlier = await shop.column('select event_key from inbox_ready')
    account.start({ order, outcome })
    for (const webhook of account.webhooks.splice(0)) await shop.post('pay', webhook)
    const keys = await shop.column('select event_key from inbox_ready order by 1')
    return keys.slice(earlier.length).map(BigInt)
  }
  const [ordinary, rowless] = [await queue(1, 'paid'), await queue(3, 'authorized')]
  // The wait for the row of order 3 is over.
  await shop.rows(`update inbox_events set received_at = received_at - interval '10 seconds'`)
  await shop.parts.workOff(ordinary)
  await markDelivered(shop.parts, ['2'], { reason: 'checked', actor: 'ada' })
  const [deciding] = await shop.inTransaction(async (tx) => {
    // Only the second read uses this table.
    await tx.query('lock table repairs; insert into shop.carts (id) values (3)')
    await shop.hookledger.orders.capture(tx, { id: 3, key: 'a' })
    const deciding = shop.parts.workOff(rowless.slice(-1))
    await untilLocked(shop)
    return [deciding]
  })
  await deciding
  await shop.decide().then(shop.send)
  expect(await shop.statuses(3)).toEqual(['done'])
  expect(account.books(3).captures).toEqual([4900])
})

it('deletes the ready row without a multixact, which would slow every later claim', async () => {
  let transaction: unknown
  const fulfill = async ({ db }) => {
    const { rows } = await db.query('select pg_current_xact_id()::xid::text as id')
    transaction = rows[0].id
  }
  const shop = await open({ orders: { fulfill } })
  await shop.deliver(paid())
  const earlier = await shop.pool.connect()
  try {
    await earlier.query('begin isolation level repeatable read; select')
    await shop.decide()
    const { rows } = await earlier.query('select xmax::text from inbox_ready')
    expect(rows).toEqual([{ xmax: transaction }])
  } finally {
    earlier.release(true)
  }
})
