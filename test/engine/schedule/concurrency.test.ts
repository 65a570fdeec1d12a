import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { Concurrency } from '../../../src/engine/schedule/concurrency.ts'

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] }))
afterEach(() => void vi.useRealTimers())

/** Starts four batches that end when they are told to. Returns those that are running. */
async function start({ isNear, busyShare }) {
  performance.eventLoopUtilization = () => ({
    active: performance.now() * busyShare,
    idle: performance.now() * (1 - busyShare),
  })
  await vi.advanceTimersByTimeAsync(1000)
  const concurrency = new Concurrency(() => isNear, 200)
  const started = []
  for (let batch = 0; batch < 4; batch++)
    void concurrency.run(() => new Promise((end) => started.push(end)))
  await vi.advanceTimersByTimeAsync(1)
  return started
}

it('runs two batches in a busy process, and the next as soon as one ends', async () => {
  const started = await start({ isNear: true, busyShare: 0.9 })
  expect(started).toHaveLength(2)
  started[0]()
  await vi.advanceTimersByTimeAsync(1)
  expect(started).toHaveLength(3)
})

it('does not let slow batches hold up others', async () => {
  const started = await start({ isNear: true, busyShare: 0.9 })
  await vi.advanceTimersByTimeAsync(250)
  expect(started).toHaveLength(4)
})

it.each([
  { isNear: false, busyShare: 0.9 },
  { isNear: true, busyShare: 0.3 },
])('runs all while they wait (%o)', async (conditions) => {
  expect(await start(conditions)).toHaveLength(4)
})
