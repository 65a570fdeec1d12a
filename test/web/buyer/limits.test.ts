import { expect, it } from 'vitest'
import { createRateLimit } from '../../../src/web/buyer/limits.ts'

it('gives each subject 30 requests at once, and then 20 a minute however often it asks', () => {
  let now = 0
  const count = createRateLimit(() => now)
  function admitted(subject: string, seconds = 1) {
    let passed = 0
    for (let second = 0; second < seconds; second++, now += 1000)
      for (let request = 0; request < 40; request++)
        try {
          count(subject)
          passed++
        } catch (error) {
          expect(error.code).toBe('HKL_BUYER_RATE_LIMITED')
        }
    return passed
  }
  expect([admitted('ada'), admitted('ada', 60), admitted('ada', 60)]).toEqual([30, 20, 20])
  expect(admitted('bob')).toBe(30)
  now += 3_600_000
  expect(admitted('ada')).toBe(30)
})
