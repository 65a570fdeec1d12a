// @module-tag long
// @module-tag crash
import * as fc from 'fast-check'
import { describe, expect, it, onTestFinished } from 'vitest'
import { campaign, noTotals, playScripts } from '../../support/outbox-scripts.ts'
import { isFull } from '../../support/size.ts'

const seeds = Array.from({ length: 50 }, (_, at) => 7000 + at)

/** Freezes the process at random, for longer than a call or a key's window, and less than the margin. */
async function pauseAtRandom(seed) {
  const pause = fc.tuple(fc.integer({ min: 100, max: 2000 }), fc.integer({ min: 50, max: 900 }))
  const pauses = await fc.sample(fc.noBias(pause), { seed, numRuns: 100 })
  let timer
  const next = () => {
    const [afterMs, forMs] = pauses.pop() ?? []
    if (afterMs === undefined) return
    timer = setTimeout(() => {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, forMs)
      next()
    }, afterMs)
  }
  next()
  onTestFinished(() => clearTimeout(timer))
}

describe.runIf(isFull)('operations against destinations that behave at random', () => {
  it.each(seeds)('keep every promise while their process pauses (seed %i)', async (seed) => {
    const totals = noTotals()
    await pauseAtRandom(seed)
    await fc.assert(
      fc.asyncProperty(campaign, (drawn) => playScripts(drawn, 24, totals)),
      { numRuns: 1, seed, endOnFailure: true },
    )
    expect(totals.states.get('sent')).toBeGreaterThan(0)
  })
})
