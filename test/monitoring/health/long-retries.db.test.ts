// @module-tag slow
// @module-tag isolated
/** The long retries of the default settings must not delay the alarm. */
import { expect, it } from 'vitest'
import { defaultLimits } from '../../../src/base/core/limits.ts'
import { useSite } from './site.ts'

const open = useSite()

it('retries for about three days', () => {
  expect(defaultLimits.slowRetryMs).toBe(3 * 86_400_000)
})

it.each(['worker', 'cron'])(
  'announces a failing event within 15 minutes, with a %s',
  async (host) => {
    const site = await open(host, {
      shop: 'handlers',
      fulfill: () => Promise.reject(new Error('no such account')),
    })
    await site.sell()
    for (const minutes of [7, 7]) await site.keepRunning(minutes)
    await expect.poll(() => site.notifications, { timeout: 30_000 }).not.toEqual([])
    expect(site.notifications).toMatchObject([
      { status: 'firing', text: expect.stringContaining('fails for 1 event') },
    ])
    expect(await site.rows('select from inbox_dead')).toEqual([])
  },
  180_000,
)
