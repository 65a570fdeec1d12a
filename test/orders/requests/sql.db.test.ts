// @module-tag slow
/** Requests through the SQL functions, and the checks of `retries` that they share with the calls. */
import { expect, it } from 'vitest'
import { useOwnShop } from '../own-scene.ts'
import { carts, openWith, providers } from './scene.ts'

const openShop = useOwnShop()

async function open() {
  const account = await providers['stripe']()
  const shop = await openWith(openShop, { pay: account }, { before: carts(4) })
  account.start()
  await shop.deliverAll()
  const call = async (text: string) => (await shop.column(`select hookledger.request_${text}`))[0]
  return { shop, account, call }
}

it('refunds, captures and cancels once per key, and stores nothing for bad input', async () => {
  const { shop, account, call } = await open()
  for (const order of [2, 3]) account.start({ order, outcome: 'authorized' })
  await shop.deliverAll()
  for (const outcome of ['added', 'existed'])
    for (const text of [`refund('1', 'a', 500)`, `capture('2', 'a')`, `cancel('3', 'a')`])
      expect(await call(text)).toBe(outcome)
  expect(await shop.ask('refund', { key: 'a', amount: 500 })).toBe('existed')
  const bad = {
    HKL_ORDER_UNKNOWN: [`'4', 'b'`, `'nothing', 'b'`],
    HKL_ORDER_REQUEST_CHANGED: [`'1', 'a'`, `'1', 'a', 501`, `'2', 'a'`],
    HKL_ORDER_REQUEST_INVALID: [
      ...[`null, 'b'`, `'1', null`, `'1', ''`, `'1', repeat('é', 128)`, `'1', 'hookledger:b'`],
      ...[`'1', 'b', null`, `'1', 'b', (select 1 where false)`, `'1', 'b', -1`],
      ...[`'1', 'b', 0`, `'1', 'b', 1, ''`, `'1', 'b', retries => 'a'`, `'1', 'b', retries => 'b'`],
    ],
  }
  for (const [code, lists] of Object.entries(bad))
    for (const list of lists) await expect(call(`refund(${list})`), list).rejects.toThrow(code)
  await expect(call(`capture('2', 'b', null)`)).rejects.toThrow('or be omitted')
  await expect(shop.hookledger.orders.refund(shop.pool, { id: 1, key: 'b' })).rejects.toMatchObject(
    { code: 'HKL_CLIENT_UNSUPPORTED' },
  )
  expect(await shop.column('select key from order_requests')).toEqual(['a', 'a', 'a'])
  await shop.send()
  expect([1, 2, 3].map(account.books)).toMatchObject([
    { refunds: [500] },
    { captures: [4900] },
    { captures: [], reserved: 0 },
  ])
})

it('keeps a payment that arrives during the transaction from being fulfilled', async () => {
  const { shop, account } = await open()
  const debit = account.start({ order: 2, outcome: 'processing' })
  await shop.deliverAll()
  await shop.inTransaction(async (tx) => {
    await tx.query(`select request_refund('2', 'withdrawn')`)
    account.settle(debit)
    await shop.deliverAll()
  })
  await shop.rows('update inbox_delayed set due_at = now()')
  await shop
    .send()
    .then(() => shop.hurry())
    .then(shop.send)
  expect(account.books(2).refunds).toEqual([4900])
  expect(await shop.column(`select id from shop.calls where hook = 'fulfill'`)).toEqual(['1'])
})

it('allows one live retry of a failed request, whoever asks and whichever try it names', async () => {
  const { shop, account, call } = await open()
  const invalid = { code: 'HKL_ORDER_REQUEST_INVALID' }
  for (const request of [{ key: 'a' }, { key: 'b', retries: 'a' }]) {
    account.refuse('no funds')
    await shop.ask('refund', { amount: 500, ...request }).then(shop.send)
  }
  await expect(shop.ask('capture', { retries: 'a' })).rejects.toMatchObject(invalid)
  await expect(shop.ask('refund', { id: 2, retries: 'a' })).rejects.toMatchObject(invalid)
  const retry = { id: 1, key: 'c', amount: 500, retries: 'a' }
  const [rival] = await shop.inTransaction(async (tx) => {
    await shop.hookledger.orders.refund(tx, retry)
    const waiting = call(`refund('1', 'd', 500, retries => 'b')`).catch(String)
    const blocked = `select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`
    await expect.poll(() => shop.rows(blocked)).toHaveLength(1)
    return [waiting]
  })
  expect(await rival).toContain('already made up by "c"')
  await shop.send()
  expect(await shop.ask('refund', retry)).toBe('existed')
  await expect(shop.ask('refund', { ...retry, key: 'e' })).rejects.toMatchObject(invalid)
  expect(account.books().refunds).toEqual([500])
})
