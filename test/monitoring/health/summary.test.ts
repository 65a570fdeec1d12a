import { expect, it } from 'vitest'
import { summaryOf } from '../../../src/monitoring/health/summary.ts'

const headline = (causes, takings = null) =>
  summaryOf({ causes, takings, isUnchecked: false }, false).headline
const findings = (count) => ({ kind: 'finding', code: 'finding_open', count })
const hook = { kind: 'event', code: 'hook_fails', count: 500 }

it.each([
  [[findings(1)], '1 problem needs your attention.'],
  [[findings(1), hook], '2 problems need your attention.'],
  [[{ ...hook, cases: 250 }], '250 problems of one kind need your attention.'],
  [[findings(3)], '3 problems of one kind need your attention.'],
  [
    [findings(14), { code: 'buyers_skipped', count: 2 }],
    '16 problems of 2 kinds need your attention.',
  ],
])('counts what needs an answer of its own in %j', (causes, text) => {
  expect(headline(causes)).toBe(text)
})

it('names the time up to which everyone is served, and its day unless that is today', () => {
  const served = (time) => headline([], { all_served: true, read_through: time })
  expect(served('2026-01-01T16:10:59Z')).toBe(
    'Everyone who paid before 2026-01-01 16:10 UTC is served.',
  )
  expect(served(new Date().toISOString())).toMatch(
    /^Everyone who paid before \d\d:\d\d UTC is served\.$/,
  )
})
