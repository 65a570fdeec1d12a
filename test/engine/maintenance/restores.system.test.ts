// @module-tag isolated
/** Restores on the same server, with no fence file and no process that kept running. */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { run } from '../../cli/memory-world.ts'
import { useSalesShop } from '../../orders/sales/scene.ts'
import { backUp } from '../../support/back-up.ts'

const openShop = useSalesShop()
const config = join(import.meta.dirname, '../../../examples/shop/hookledger.config.ts')
const declare = (shop, ...flags) =>
  run(['restored', ...flags, '--config', config], { variables: { DATABASE_URL: shop.url } })

async function onBranch(shop, branch) {
  await shop.rows(`alter database ${shop.database.name} set neon.timeline_id = '${branch}'`)
  const idle = await Promise.all(
    Array.from({ length: shop.pool.totalCount }, () => shop.pool.connect()),
  )
  for (const client of idle) client.release(true)
}

/** Each takes a backup, and returns the function that restores it. */
const backups = {
  async pg_restore(shop) {
    const [bin] = await shop.column(`select setting from pg_config where name = 'BINDIR'`)
    const input = execFileSync(`${bin}/pg_dump`, ['-Fc', shop.url], { maxBuffer: 2 ** 26 })
    return async () => {
      await shop.rows('drop schema hookledger, shop cascade')
      execFileSync(`${bin}/pg_restore`, ['--dbname', shop.url], { input })
    }
  },
  async Neon(shop) {
    const restore = await backUp(shop)
    onTestFinished(() => onBranch(shop, ''))
    return () => restore().then(() => onBranch(shop, 'b'.repeat(32)))
  },
  async 'a declaration'(shop) {
    const restore = await backUp(shop)
    return async () => {
      await restore()
      expect(await declare(shop, '--to', '10m', '--reason', 'snapshot')).toMatchObject({ code: 0 })
      expect(await shop.column(`select evidence ->> 'commits' from findings`)).toEqual(['lost'])
      expect(await shop.column('select act, reason from operator_acts')).toEqual([
        'restored snapshot',
      ])
    }
  },
}

it.each(Object.keys(backups))('holds the lost sale after %s', async (name) => {
  const shop = await openShop()
  await shop.parts.restoreCheck.run()
  const restore = await backups[name](shop)
  shop.buy()
  await shop.deliver([...shop.events])
  expect(await shop.summary()).toBe('paid delivered')
  await shop.hookledger.stop()
  await restore()
  await shop.deploy()
  await shop.deliver()
  expect(await shop.summary()).toBe('held database_went_back payment_held')
})

it.each([
  ['a vacuum full', 'vacuum full installation, incarnations'],
  ['an identity that an earlier release recorded', 'update incarnations set storage = null'],
])('holds nothing after %s', async (_, sql) => {
  const shop = await openShop()
  await shop.parts.restoreCheck.run()
  shop.buy()
  await shop.rows(sql)
  await shop.deploy()
  await shop.parts.restoreCheck.run()
  await shop.deliver()
  expect(await shop.summary()).toBe('paid delivered')
  expect(await shop.column('select storage is not null from incarnations')).toEqual(['true'])
})

it.each([
  [['--reason', 'r'], '--to is missing'],
  [['--to', '10m'], '--reason is missing'],
  [['--to', '2026-02-30', '--reason', 'r'], '--to must be a time'],
  [['--to', 'in 1h', '--reason', 'r'], 'no backup can be from'],
  [['--to', '2d', '--reason', 'r'], 'no backup can be from'],
])('refuses the declaration %j, and changes nothing', async (flags, message) => {
  const shop = await openShop()
  expect(await declare(shop, ...flags)).toMatchObject({
    code: 2,
    stderr: expect.stringContaining(message),
  })
  expect(await shop.rows('select from incarnations union all select from operator_acts')).toEqual(
    [],
  )
})
