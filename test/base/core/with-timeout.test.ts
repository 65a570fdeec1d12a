import { setTimeout as sleep } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, it } from 'vitest'
import { withTimeout } from '../../../src/base/core/with-timeout.ts'

it('times out after a garbage collection', async () => {
  const signal = withTimeout(new AbortController().signal, 50)
  await sleep(1)
  setFlagsFromString('--expose-gc')
  runInNewContext('gc')()
  await sleep(50)
  expect(signal.reason).toMatchObject({ name: 'TimeoutError' })
})

it('aborts with the given signal', () => {
  const controller = new AbortController()
  const signal = withTimeout(controller.signal, 60_000)
  controller.abort('stopped')
  expect(signal.reason).toBe('stopped')
})
