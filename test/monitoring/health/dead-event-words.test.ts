import { expect, it } from 'vitest'
import { deadEventWords } from '../../../src/monitoring/health/causes/hooks.ts'

// An event that has crashed its workers is stored without its order.
it.each(['42', null])('advises recording a sale that was served by hand, for order %s', (order) => {
  expect(deadEventWords({ error: 'boom', errorCode: 'unknown' }, null, order).action).toContain(
    'payments delivered SALE',
  )
})
