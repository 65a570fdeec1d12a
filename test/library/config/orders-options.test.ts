import { expect, it } from 'vitest'
import { resolveOrders } from '../../../src/library/config/orders.ts'

const payments = { types: ['paid'], read: () => null }
const sources = new Map([
  [
    'pay',
    {
      name: 'pay',
      account: 'main',
      source: { provider: 'pay', payments, allowsAccount: () => false },
    },
  ],
])
const run = async () => {}
const resolve = (options) =>
  resolveOrders(
    { orders: { app: 'shop', rows: 'select * from orders', fulfill: run, ...options } },
    sources,
    'hookledger.',
    () => null,
  )
const createsFrom = new Date('2026-01-01T00:00:00Z')
const versioned = {
  aliases: ['old'],
  columns: { number: 'number' },
  autoCapture: true,
  accounts: true,
  creates: run,
  createsFrom,
  fetchSale: true,
  acceptPaidRows: true,
}

// These are the versions that 0.12.0 computes. Stored decisions carry them.
const versions = [
  [{}, 'cc7775ab331a2524'],
  [
    { autoCapture: false, accounts: false, fetchSale: false, acceptPaidRows: false },
    'cc7775ab331a2524',
  ],
  [{ changed: run, resend: run, idOf: run, keepBuyers: true, createsFrom }, 'cc7775ab331a2524'],
  [{ aliases: [], columns: {} }, 'd1c3001b03fddf68'],
  [{ autoCapture: true }, '54a33383d2471ef2'],
  [{ accounts: true }, '9c7fa2d32a1f91d2'],
  [{ fetchSale: true }, '60abb505bab1da47'],
  [{ acceptPaidRows: true }, '0c570dace5a5de29'],
  [{ rows: undefined, creates: run, createsFrom }, '865660ae402370e5'],
  [versioned, '81b89f7770206edb'],
]

it.each(versions)('keeps the version of the options %j', (options, version) =>
  expect(resolve(options).workflow.version).toBe(version),
)

it.each([
  [{ keepBuyers: 'yes' }, 'orders.keepBuyers must be true or false'],
  [{ resend: true }, 'orders.resend must be a function'],
  [{ fulfill: undefined }, 'orders.fulfill must be a function'],
  [{ fulfil: run }, 'fulfill'],
])('refuses %j', (options, message) => expect(() => resolve(options)).toThrow(message))
