// @module-tag isolated
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, onTestFinished, test } from 'vitest'
import { MovingShop } from '../../across/advice/moving-shop.ts'
import { day, signingSecret } from '../../across/advice/shop.ts'
import { useTable } from '../../across/advice/table.ts'
import { compiled } from '../../support/compiled.ts'

const { open } = useTable(MovingShop)

test('the repair of a removed source can be killed within and between batches, and repeated', async () => {
  const shop = await open({ from: 'paddle' })
  const [start, end] = [0, 20 * day].map((ms) => new Date(Date.now() + ms).toISOString())
  for (let n = 0; n < 105; n++) {
    const metadata = shop.billing.tag(`user:${n}`)
    shop.old.importSubscription({ price: '1002', start, end, metadata })
  }
  await shop.deliver()
  await shop.retire()
  const source = { signingSecrets: [signingSecret], apiKey: 'sk_test_next', account: 'acct_next' }
  const input = {
    database: shop.url,
    source: { ...source, apiBase: shop.apiBase },
    billing: shop.app.options.billing,
  }
  const program = [compiled('test/billing/moves/killed-repair.ts'), JSON.stringify(input)]
  const startRepair = () => spawn(process.execPath, program, { stdio: 'inherit' })
  const count = async (from) => (await shop.rows(`select from ${shop.schema}.${from}`)).length
  const ended = async () => [
    await count(`entitlements where valid_until = '${end}'`),
    await count(`ledger_decisions where reason like 'set to end on %'`),
  ]

  // A batch's last write is its entry in the audit log.
  const holder = await shop.world.pool.connect()
  onTestFinished(() => holder.release())
  await holder.query(`begin; lock table ${shop.schema}.operator_acts in share mode`)
  const blocked = startRepair()
  onTestFinished(() => void blocked.kill('SIGKILL'))
  const waits = `select from pg_locks join pg_stat_activity using (pid) where datname = current_database() and
    not granted and relation = '${shop.schema}.operator_acts'::regclass`
  await expect.poll(() => shop.rows(waits)).not.toEqual([])
  blocked.kill('SIGKILL')
  await once(blocked, 'exit')
  await holder.query('commit')
  expect(await ended()).toEqual([0, 0])

  expect(await once(startRepair(), 'exit')).toEqual([null, 'SIGKILL'])
  expect(await ended()).toEqual([100, 100])
  expect(await shop.problems()).toEqual(['source_removed'])

  await shop.cli('billing sync --apply --problem source_removed')
  expect([await ended(), await shop.problems()]).toEqual([[105, 105], []])
})
