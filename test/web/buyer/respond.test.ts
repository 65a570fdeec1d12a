import { expect, it } from 'vitest'
import { HookledgerError } from '../../../src/base/core/errors.ts'
import { respondToError } from '../../../src/web/buyer/responses.ts'

it.each([
  ['HKL_BILLING_PROMOTION_CODE', 422, 0],
  ['HKL_BILLING_SUBSCRIBED', 409, 0],
  ['HKL_BILLING_NO_CUSTOMER', 409, 0],
  ['HKL_BILLING_INVALID', 400, 1],
  ['HKL_BILLING_UNAVAILABLE', 503, 1],
])('responds to %s with %i, and logs %i lines', async (code, status, lines) => {
  const logged = []
  const response = respondToError(new HookledgerError(code, 'private'), (each) => logged.push(each))
  expect([response.status, await response.json(), logged.length]).toEqual([status, { code }, lines])
})
