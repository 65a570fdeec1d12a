/** Waits for a condition. The test's timeout is the only limit, so a slow machine cannot fail a wait. */
import { setTimeout as sleep } from 'node:timers/promises'
import { inspect } from 'node:util'
import { TestRunner } from 'vitest'

/** Returns the first result of `look` that `holds`. If the test times out, its error shows the last one. */
export async function until<T>(
  look: () => T | Promise<T>,
  holds: (seen: T) => unknown = Boolean,
): Promise<T> {
  // Programs that share helpers with the tests run without Vitest.
  const signal = TestRunner?.getCurrentTest()?.context.signal
  let seen: T | undefined
  const explain = (): void => {
    if (signal?.reason instanceof Error)
      signal.reason.message += `\nIt was waiting for ${look}, which last gave ${inspect(seen).slice(0, 1000)}`
  }
  signal?.addEventListener('abort', explain)
  try {
    while (!holds((seen = await look()))) await sleep(20, undefined, { signal })
    return seen
  } finally {
    signal?.removeEventListener('abort', explain)
  }
}
