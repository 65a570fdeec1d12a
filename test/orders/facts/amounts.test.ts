import { expect, it } from 'vitest'
import { amountsOf } from '../../../src/orders/rules/facts/amounts.ts'
import { OrderFacts } from '../../../src/orders/rules/facts/order-facts.ts'
import { refundsOf } from '../../../src/orders/rules/facts/refunds.ts'

const untouched = {
  amount: 100n,
  refunds: [],
  pendingRefunds: [],
  disputes: [],
  requested: null,
  hasUnplannedRefundOrCancel: false,
  repairedUpTo: 0n,
}
const dispute = (status, amount = null, refunded = 0n) => ({
  disputes: [{ status, amount, refunded }],
})

it.each([
  // What has happened to a payment of 100, and then: kept, pending, leaving and left.
  ['nothing', {}, [100, 0, 0, 100]],
  ['two refunds', { refunds: [10n, 20n] }, [70, 0, 0, 70]],
  ['a refund with return postage', { refunds: [105n] }, [0, 0, 0, 0]],
  ['a pending refund from the dashboard', { pendingRefunds: [20n] }, [100, 20, 0, 80]],
  ['a request', { requested: 30n }, [100, 0, 30, 70]],
  [
    'a request whose refund is pending',
    { requested: 0n, pendingRefunds: [30n] },
    [100, 30, 30, 70],
  ],
  ['all three stages', { refunds: [10n], pendingRefunds: [20n], requested: 30n }, [90, 20, 50, 40]],
  ['a request for more than is kept', { refunds: [90n], requested: 30n }, [10, 0, 10, 0]],
  ['an unplanned request', { refunds: [10n], hasUnplannedRefundOrCancel: true }, [90, 0, 90, 90]],
  ['a repair', { refunds: [10n], repairedUpTo: 40n }, [90, 0, 30, 60]],
  [
    'a repair whose refund is pending',
    { repairedUpTo: 40n, pendingRefunds: [40n] },
    [100, 40, 40, 60],
  ],
  ['a repair that is complete', { repairedUpTo: 40n, refunds: [40n] }, [60, 0, 0, 60]],
  ['an open dispute', dispute('open', 30n), [100, 0, 0, 0]],
  ['a won dispute', dispute('won', 30n), [100, 0, 0, 100]],
  ['a partly lost dispute', { ...dispute('lost', 30n), refunds: [10n] }, [60, 0, 0, 60]],
  ['a lost dispute without an amount', dispute('lost'), [0, 0, 0, 0]],
  ['a loss whose refund has not arrived', dispute('lost', 0n, 30n), [70, 0, 0, 70]],
  ['a loss with its refund', { ...dispute('lost', 0n, 30n), refunds: [30n] }, [70, 0, 0, 70]],
])('derives the amounts after %s', (_, history, expected) => {
  const { kept, pending, leaving, left } = amountsOf({ ...untouched, ...history })
  expect([kept, pending, leaving, left].map(Number)).toEqual(expected)
})

it("reads the facts of 0.5.0 in today's form", () => {
  const key = { source: 1, payment: 'p' }
  const stored = (type, reference, data, more = {}) => ({
    type,
    reference,
    data: { ...key, ...data },
    amount: null,
    reversed: false,
    ...more,
  })
  const facts = new OrderFacts(
    [{ id: 'p', sourceId: 1, amount: 100n, currency: 'EUR', applied: true }],
    [
      stored('refund', 'r1', {}, { amount: 10n }),
      stored('pendingRefund', 'no.1', { refund: 'r2', amount: '20' }),
      stored('refund', 'r2', {}, { reversed: true }),
      stored('dispute', 'd:1', { dispute: 'd', status: 'won', number: 1 }),
      stored('fulfillment', '', { total: 'erased:1' }),
    ],
  )
  expect(refundsOf(facts, key)).toEqual([
    { id: 'r2', status: 'failed', amount: { amount: 20n, currency: 'EUR' }, key: null },
    { id: 'r1', status: 'succeeded', amount: { amount: 10n, currency: 'EUR' }, key: null },
  ])
  expect(facts.captures).toMatchObject([{ kept: 90n, left: 90n }])
  expect(facts.disputes(key)).toMatchObject([{ amount: null, hasFinalSums: true }])
  expect(facts.fulfillment.total).toBeNull()
})
