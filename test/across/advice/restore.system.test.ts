// @module-tag slow
// @module-tag isolated
/** The advice after `pg_restore`, and the held sales that its dismissal releases. */
import { execFileSync } from 'node:child_process'
import { PassThrough } from 'node:stream'
import { expect, it, vi } from 'vitest'
import { minute } from './shop.ts'
import { findProblem, useTable } from './table.ts'

const { row, open } = useTable()
const sales = { kind: 'sales' }
const once = { served: 1 }

/** These buyers pay after the dump, which is then restored. Their parcels have left. */
async function restore(shop, ...buyers) {
  await shop.pass(11 * minute)
  const dump = execFileSync('pg_dump', ['-n', 'hookledger', shop.url], { maxBuffer: 1 << 28 })
  await shop.skip(minute)
  const lost = []
  for (const buyer of buyers) lost.push((await shop.buy(buyer)).id)
  await shop.deliver()
  await shop.hookledger.stop()
  const { pool } = shop.world
  while (pool.idleCount > 0) (await pool.connect()).release(true)
  await shop.rows('drop schema hookledger cascade')
  execFileSync('psql', ['-Xq1', '-v', 'ON_ERROR_STOP=1', shop.url], { input: dump })
  await shop.skip(5 * minute)
  await shop.deploy()
  for (let runs = 0; runs < 2; runs++) await shop.pass(11 * minute)
  return lost
}

row('database_went_back', 'answer each hold, and then dismiss it', {
  app: sales,
  cause: (shop) => restore(shop, 'ada'),
  async follow(problem, shop) {
    await (await findProblem(shop, 'payment_held')).repair('--choice delivered')
    expect((await problem.dismiss()).stdout).not.toContain('releases')
  },
  money: { ada: once },
})

it('names the sales that a dismissal releases, and asks a person first', async () => {
  const shop = await open(sales)
  const [ada, bob, eve] = await restore(shop, 'ada', 'bob', 'eve')
  const holds = await shop.findings('payment_held')
  const holdOf = (order) => holds.find(({ order_id: id }) => id === order).id
  await shop.cli(`repair apply ${holdOf(ada)} --choice delivered --reason checked`)
  await shop.cli(`problems dismiss ${holdOf(bob)} --until 30d --reason later`)
  const [{ id }] = await shop.findings('database_went_back')
  const api = await shop.api()
  const releases = [{ order_id: eve, finding_id: holdOf(eve), kept: '49.00 USD' }]
  expect((await api.get(`/findings/${id}`)).releases).toEqual(releases)
  const bulk = { bulk_id: crypto.randomUUID(), act: 'dismiss', reason: 'moved', details: {} }
  const plan = await api.post('/bulk', { ...bulk, filter: { kind: 'database_went_back' } })
  expect(plan.details.releases).toEqual([eve])
  // The holds cannot be settled, and the restore alone would release them.
  await expect(
    api.post('/bulk', { ...bulk, bulk_id: crypto.randomUUID(), filter: {} }),
  ).rejects.toThrow('unserved sales')

  const line = `problems dismiss ${id} --until 30d --reason moved`
  const keyboard = Object.assign(new PassThrough(), { isTTY: true })
  const stdin = vi.spyOn(process, 'stdin', 'get').mockReturnValue(keyboard)
  const screen = vi.spyOn(process.stderr, 'write').mockReturnValue(true)
  keyboard.write('\n')
  const declined = await shop.cli(line, { tty: true, mayFail: true })
  const asked = screen.mock.calls.join()
  for (const spy of [stdin, screen]) spy.mockRestore()
  expect(asked).toMatch(RegExp(`releases 1 held sale[^]+${eve}[^]+Dismiss it\\?`))
  expect(declined.stderr).toContain('nothing was changed')
  for (const script of [line, `${line} --json`])
    expect((await shop.cli(script, { mayFail: true })).code).toBe(2)
  const dismiss = (confirm) =>
    api.ask('POST', `/findings/${id}/dismiss`, { body: { reason: 'moved', confirm } })
  for (const confirm of [undefined, '2'])
    expect((await dismiss(confirm)).code).toBe('HKL_API_CONFIRM')
  expect(await shop.findings('database_went_back')).toHaveLength(1)

  const { code, stdout } = await shop.cli(`${line} --yes`)
  expect([code, stdout]).toEqual([0, expect.stringMatching(`releases 1 held sale[^]+${eve}`)])
  await shop.pass(11 * minute)
  expect(await shop.money()).toEqual({ ada: once, bob: once, eve: { served: 2 } })
})
