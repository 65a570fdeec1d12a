// @module-tag isolated
/** An answer meets a worker that is running the sale's code again, also one of release 0.12.0. */
import { describe, expect, it } from 'vitest'
import { day, hour, minute } from '../../across/advice/shop.ts'
import { useTable } from '../../across/advice/table.ts'
import { loadRelease } from '../../across/lives/owner/release.ts'
import { alarms, broken, fix, openBilling, withHandler } from './apps.ts'

const { open } = useTable()
const limits = { partitionsAheadDays: 1, maxAttempts: 10, firstRetryMs: 30_000 }
const retrying = { serve: broken, options: { limits } }
const beside = { handler: broken, options: (shop) => ({ ...withHandler(shop), limits }) }

/** The money is that of a buyer whose owner has answered, but given nothing. */
const answers = [
  ['an order', () => open({ kind: 'rows', ...retrying }), '', {}],
  ['a handler', () => open({ kind: 'handlers', ...retrying }), '', {}],
  ['all of a sale', () => openBilling(open, retrying), ' --myself', {}],
  [
    'the rest',
    () => openBilling(open, retrying),
    ' --rest --given tokens=0',
    { ada: { tokens: 500 } },
  ],
  [
    'a handler beside billing',
    () => openBilling(open, beside),
    ' --handler',
    { ada: { tokens: 500, served: 1 } },
  ],
]

describe.each([undefined, '0.12.0'])('with a worker of release %s', (version) => {
  const workerOf = async (shop) => {
    const worker = shop.instance(version && (await loadRelease(version)))
    return () => worker.runOnce({ budgetMs: 120_000, checks: false }).finally(() => worker.stop())
  }

  describe.each(['fails', 'succeeds'])('whose retry %s', (end) => {
    it.each(answers)(
      'an answer for %s holds, or says that it came too late',
      async (_, opening, flags, money) => {
        const shop = await opening()
        const { id } = await shop.buy('ada', shop.app.kind === 'rows' ? 'book' : 'pack')
        await shop.deliver()
        await shop.skip(minute)
        let release
        const held = new Promise((resolve) => (release = resolve))
        const failing = shop.app.handler ? 'handler' : 'serve'
        const began = new Promise((resolve) => {
          shop.app[failing] = () => (resolve(true), held.then(end === 'fails' ? broken : () => {}))
        })
        const working = (await workerOf(shop))()
        await began
        const answering = shop.cli(`payments delivered ${id}${flags}`, { mayFail: true })
        const isWaiting = `select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'
          union all select from hookledger.hand_deliveries`
        await expect.poll(() => shop.rows(isWaiting)).not.toEqual([])
        release()
        const [{ code, stderr }] = await Promise.all([answering, working])
        if (end === 'fails') await shop.markRow('ada')
        await fix(shop)
        await shop.pass(day + hour)
        if (end === 'fails')
          return expect([code, await shop.money(), await alarms(shop)], stderr).toEqual([
            0,
            money,
            [],
          ])
        expect([code, stderr]).toEqual([
          1,
          expect.stringMatching(/served twice|served the buyer again/),
        ])
        expect(
          (await shop.rows('select buyer from shop.served group by 1 having count(*) > 1')).length,
        ).toBe(0)
      },
    )
  })
})
