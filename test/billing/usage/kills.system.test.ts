// @module-tag crash
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, test } from 'vitest'
import { compiled } from '../../support/compiled.ts'
import { products, useUsageShop } from './shop.ts'

const open = useUsageShop()

test('a process that dies around any request bills its usage once', async () => {
  const shop = await open()
  const { bench, url: apiBase } = shop.store
  let kills = 0
  for (let isSent = false; !isSent; kills++) {
    const subject = `team-${kills}`
    const { customer } = await shop.subscribe(subject)
    const step = { nth: 1 + Math.floor(kills / 2), when: kills % 2 ? 'after' : 'before' }
    const input = { database: bench.database.url, apiBase, products, subject, ...step }
    const app = spawn(
      process.execPath,
      [compiled('test/billing/usage/killed-app.ts'), JSON.stringify(input)],
      { stdio: 'inherit' },
    )
    expect(await once(app, 'exit')).toEqual([null, 'SIGKILL'])
    // The last case dies after Stripe has canceled. Later requests only read.
    isSent = shop.invoiced(customer) > 0

    await bench.rows(`update outbox_operations set leased_until = now(),
      first_attempt_at = first_attempt_at - interval '11 minutes' where state = 'sending'`)
    expect(await shop.report(17, { subject, key: 'job' })).toMatchObject({ replayed: true })
    const cancel = () => shop.billing.cancel({ subject, key: `cancel-${subject}`, when: 'now' })
    await expect.poll(cancel).toMatchObject({ status: 'done' })
    expect([step, shop.invoiced(customer)]).toEqual([step, 17])
    await shop.store.deliver()
  }
  expect(kills).toBeGreaterThanOrEqual(10)
  expect(shop.sent()).toEqual(Array.from({ length: kills }, () => 17))
  expect(await shop.store.failedChecks()).toEqual([])
}, 300_000)
