// @module-tag slow
// @module-tag isolated
/** Faults in billing's own rules leave a consistent ledger, so only a comparison with the catalogue finds them. */
import { expect, it, vi } from 'vitest'
import { products, useStore } from '../store.ts'

vi.mock('../../../src/billing/rules/catalogue.ts', async (original) => {
  const real = await original()
  const sumEntitlements = (items) =>
    real.sumEntitlements(items.map((item) => ({ ...item, quantity: 1 })))
  return { ...real, sumEntitlements }
})
vi.mock('../../../src/billing/rules/credits/line-lots.ts', async (original) => {
  const real = await original()
  const expiresAt = new Date(Date.now() + 3 * 86_400_000).toISOString()
  const lotsOfLine = (line) =>
    real.lotsOfLine(line).map((lot) => (lot.expiresAt ? { ...lot, expiresAt } : lot))
  return { ...real, lotsOfLine }
})
vi.mock('../../../src/billing/rules/sale/record.ts', async (original) => {
  const real = await original()
  const standingOfSale = (catalogue, record) => ({
    ...real.standingOfSale(catalogue, record),
    frozen: record.disputes.size > 0,
  })
  return { ...real, standingOfSale }
})

const open = useStore()
const solo = { ...products.solo, credits: { tokens: { amount: 2000, expires: 'period' } } }

function winDispute(store) {
  const { id } = store.stripe.openDispute({ paymentIntent: store.buy('pack').paymentIntent })
  store.stripe.closeDispute(id, 'won')
}

it.each([
  [
    'entitlements ignore the quantity',
    (store) => store.subscribe('team', { quantity: 5 }),
    /^entitlement_missing seats × 5$/,
  ],
  [
    "a month's credits expire after three days",
    (store) => store.subscribe('solo'),
    /^credits_unusable 2000 tokens until /,
  ],
  [
    'a monthly part of a year expires after three days',
    (store) => store.subscribe('annual'),
    /^credits_unusable 10 tokens until /,
  ],
  ['a won dispute leaves a pack frozen', winDispute, /^credits_unusable 500 tokens$/],
])('reports that %s', async (_, buy, reported) => {
  const store = await open({ billing: { products: { ...products, solo } } })
  buy(store)
  await store.deliver()
  await store.reconcile()
  expect(
    await store.column(
      `select concat(kind, ' ', evidence ->> 'paid_for') from findings where state = 'open'`,
    ),
  ).toEqual([expect.stringMatching(reported)])
})
