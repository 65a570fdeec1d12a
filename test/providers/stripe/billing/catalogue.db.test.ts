// @module-tag slow
/** `doctor` reads a catalogue from the lists of prices, and finds what it would find id by id. */
import { expect, test } from 'vitest'
import { catalogueProblems } from '../../../../src/billing/calls/check-ids.ts'
import { useStore } from '../../../billing/store.ts'

const open = useStore()
const credits = { tokens: { amount: 1, every: 'month' } }
const productsOf = (ids: string[]) =>
  Object.fromEntries(ids.map((id, n) => [`product${n}`, { ids: { stripe: id }, credits }]))

async function check(store, ids: string[], adapter = {}) {
  await store.deploy({ billing: { products: productsOf(ids) }, adapter })
  const requests = () => store.stripe.log.entries('api_call').length
  const [before, notes] = [requests(), []]
  const problems = await catalogueProblems(store.parts.config, notes)
  return { lines: [...problems, ...notes], requests: requests() - before }
}

/** Returns a price id, a lookup key and a product id in turn. */
function addPrices({ stripe }, count: number, name: string): string[] {
  return Array.from({ length: count }, (_, n) => {
    const lookupKey = `${name}_${n}`
    const { id, product } = stripe.createPrice({ unitAmount: 100, interval: 'month', lookupKey })
    return [id, lookupKey, product][n % 3]
  })
}

function addOthers({ stripe }, count: number): void {
  const product = stripe.createProduct({ name: 'Other' }).id
  for (let n = 0; n < count; n++) stripe.createPrice({ product, unitAmount: 100 })
}

test('100 products cost 30 requests among 2,000 prices, and one more each beyond that', async () => {
  const store = await open()
  const ids = addPrices(store, 100, 'plan').map((id, n) => (n % 3 === 2 ? `plan_${n}` : id))
  store.clockMs += 1000
  addOthers(store, 2000 - store.stripe.all('price').length)
  const within = await check(store, ids)
  expect(within.lines).toEqual([])
  expect(within.requests).toBeLessThanOrEqual(30)
  addOthers(store, 200)
  const beyond = await check(store, ids)
  expect(beyond.lines).toEqual([])
  expect(beyond.requests).toBeLessThanOrEqual(100)
})

test.each([
  ['a small account', 0, undefined],
  ['an account beyond the lists', 1300, undefined],
  ['a key that may not read products', 0, { '*': 'read', products: 'none' }],
])('the lists change no result for %s', async (_, others, permissions) => {
  const store = await open()
  const { stripe } = store
  const [price, key, product] = addPrices(store, 3, 'sold')
  const [oldPrice, oldKey] = addPrices(store, 2, 'old')
  for (const each of stripe.all('price').filter((each) => each.lookup_key?.startsWith('old')))
    stripe.updatePrice(each.id, { active: false })
  // A lookup key wins over the price that has it as its id.
  stripe.createPrice({ id: 'price_shadowed', unitAmount: 100, interval: 'month' })
  stripe.createPrice({ unitAmount: 100, lookupKey: 'price_shadowed' })
  const retired = stripe.createPrice({ unitAmount: 100, interval: 'month' })
  const archive = { method: 'POST', body: 'active=false' }
  const headers = {
    authorization: 'Bearer sk_test_store',
    'content-type': 'application/x-www-form-urlencoded',
  }
  expect(
    (await fetch(`${store.url}/v1/products/${retired.product}`, { ...archive, headers })).status,
  ).toBe(200)
  store.clockMs += 1000
  addOthers(store, others)
  if (permissions) stripe.setKey('sk_test_store', { permissions })
  const ids = [price, key, oldPrice, 'price_shadowed', 'lifetime', retired.id]
  if (!permissions) ids.push(product, retired.product, oldKey, 'price_typo')
  const { lines } = await check(store, ids)
  expect(lines).toEqual((await check(store, ids, { readCatalogue: undefined })).lines)
  expect(lines).toHaveLength(permissions ? 4 : 7)
})
