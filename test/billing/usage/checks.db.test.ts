// @module-tag slow
/** When a period that was cut short is compared with the provider again. */
import { expect, test } from 'vitest'
import { day, hour, products, useUsageShop } from './shop.ts'

const open = useUsageShop()

test('a period that ends during its comparison is compared with its invoice', async () => {
  const shop = await open()
  const { stripe, store } = shop
  const { id } = await shop.subscribe()
  await shop.report(1000)
  await shop.skip(hour)
  await shop.work()
  await shop.skip(2 * day)
  const handle = stripe.handleRequest
  stripe.handleRequest = async (request, response) => {
    if (request.url.includes('event_summaries')) {
      stripe.cancelSubscription(id)
      await store.deliver()
    }
    return handle(request, response)
  }
  expect(await shop.reconciled()).toEqual([])
  stripe.handleRequest = handle
  await shop.skip(5 * day)
  expect(await shop.reconciled()).toMatchObject([
    { kind: 'usage_mismatch', evidence: { reported: '1000', provider: '0' } },
  ])
})

test('a comparison is recorded on a server that rounds floats to 15 digits', async () => {
  const shop = await open()
  const { store } = shop
  const url = new URL(store.bench.database.url)
  url.searchParams.set('options', '-c extra_float_digits=0')
  await store.deploy({ database: url.href, billing: { products } })
  const subscription = await shop.subscribe()
  await shop.report(50)
  await shop.closePeriod(subscription)
  // A removed meter ends its period at the database's time, which has microseconds.
  await store.bench.rows(
    `update usage_periods set ends_at = ends_at - interval '123 microseconds' where billable > 0`,
  )
  await shop.skip(3 * hour)
  expect(await shop.reconciled()).toEqual([])
  expect(await store.column('select invoiced::int from usage_checks where due_at is null')).toEqual(
    [50],
  )
})
