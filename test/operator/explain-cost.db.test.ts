// @module-tag slow
/** A subject's orders are read together, and each gets the record that it has by itself. */
import { describe, expect, it } from 'vitest'
import { explain } from '../../src/operator/explain/explain.ts'
import { search } from '../../src/operator/explain/search.ts'
import { batchedReads } from '../../src/operator/shared/batched-reads.ts'
import { useStore } from '../billing/store.ts'
import { useSalesShop } from '../orders/sales/scene.ts'
import { statementCounter } from '../support/statements.ts'

const reader = { actor: 'test', roles: ['admin'] }

/** `sell` makes one sale of each kind. */
async function expectConstant(site, pool, id: string, sell: () => void) {
  const { billing, orders } = site.parts.config
  const ask = (asked: string) =>
    explain(site.parts.database(), asked, undefined, billing?.catalogue, orders, reader)
  const counted = statementCounter(pool)
  const grow = async () => {
    sell()
    sell()
    await site.deliver()
    await ask(id)
    return counted(() => ask(id))
  }
  const [few, many] = [await grow(), await grow()]
  expect(many.result.records).toHaveLength(2 * few.result.records.length)
  expect(many.statements).toBe(few.statements)
  // The first record also has the events that belong to no order.
  for (const record of many.result.records.slice(1))
    expect([record]).toEqual((await ask(record.order.order_id)).records)
}

describe('billing', () => {
  const open = useStore()

  it('explains twice the orders in as many statements', async () => {
    const store = await open()
    await expectConstant(store, store.bench.pool, 'ada', () => {
      store.buy('bundle')
      store.buy('workshop')
      store.stripe.refund({ paymentIntent: store.buy('pack').paymentIntent })
      store.subscribe('solo')
    })
  })

  it('keeps the values, rows and errors of batched reads apart', async () => {
    const db = batchedReads((await open()).bench.db)
    const text =
      'select $1 as name, unnest($2::text[]) as item, $3::boolean as flag order by 2 desc'
    const read = (...values) => db.query({ text, values })
    const odd = '{"a\\b", $1}'
    expect(
      await Promise.all([
        read(odd, [odd, 'NULL'], true),
        read('b', [], null),
        read(null, [''], false),
      ]),
    ).toEqual([await read(odd, [odd, 'NULL'], true), [], [{ name: null, item: '', flag: false }]])
    const results = await Promise.allSettled([
      db.query({ text: 'select 1 / 0' }),
      read('a', ['a'], true),
    ])
    expect(results.map(({ status }) => status)).toEqual(['rejected', 'fulfilled'])
  })

  it('searches for an address without the list of takings', async () => {
    const store = await open()
    store.subscribe('solo')
    await store.deliver()
    const { db } = store.bench
    const texts = []
    const watched = Object.assign(Object.create(null), {
      schema: db.schema,
      transaction: (...given) => (texts.push('transaction'), db.transaction(...given)),
      query: (statement) => (texts.push(statement.text), db.query(statement)),
    })
    expect((await search(watched, 'ada@example.com')).items[0]).toMatchObject({ id: 'ada' })
    expect(texts.join()).not.toMatch(/takings_verdicts|^transaction|,transaction/)
  })
})

describe('orders', () => {
  const open = useSalesShop()

  it('explains twice the orders in as many statements', async () => {
    const shop = await open()
    await expectConstant(shop, shop.pool, 'buyer@example.com', () => {
      shop.buy()
      shop.stripe.refund({ paymentIntent: shop.buy().payment_intent })
    })
  })
})
