// @module-tag slow
// @module-tag isolated
/** "Give the rest" and its unfinished review, through retention, an erasure, the exports and a restore. */
import { execFileSync } from 'node:child_process'
import { describe, expect, it } from 'vitest'
import { day, hour, minute } from '../../across/advice/shop.ts'
import { findProblem, useTable } from '../../across/advice/table.ts'
import { alarms, broken, fix, give, openBilling } from './apps.ts'

const { open } = useTable()
const options = { limits: { partitionsAheadDays: 1, maxAttempts: 1, payloadRetentionDays: 7 } }
const buyer = 'user:ada-lovelace'
const rest = '--rest --given tokens=200'
const reviews = (shop) => shop.rows('select from hookledger.sale_reviews')

/** The buyer has got 200 of the pack's 500 tokens by hand. */
async function advanced() {
  const shop = await openBilling(open, { serve: broken, options })
  const { id } = await shop.buy(buyer, 'pack')
  await shop.pass(11 * minute)
  await give(shop, 200, 'ticket', buyer)
  return { shop, answer: (flags) => shop.cli(`payments delivered ${id} ${flags}`) }
}

/** The last of these answers meets a provider that is down, so its review stays. `fault.remove` ends that. */
async function unfinished(first, last) {
  const { shop, answer } = await advanced()
  await answer(first)
  await fix(shop)
  const fault = shop.stripe.fault({
    respond: { status: 401, body: { error: { type: 'invalid_request_error' } } },
  })
  await answer(last)
  expect(await reviews(shop)).toHaveLength(1)
  return { shop, fault }
}

async function expectEnd(shop, money) {
  await shop.pass(11 * minute)
  await shop.pass(day + hour)
  await shop.pass(2 * hour)
  const found = [await shop.money(), await alarms(shop), await reviews(shop)]
  expect(found).toEqual([money, [], []])
}

const dump = (shop) =>
  execFileSync('pg_dump', ['-n', 'hookledger', shop.url], { maxBuffer: 1 << 28, encoding: 'utf8' })

/** The app does not start by itself. */
async function restore(shop, input) {
  await shop.hookledger.stop()
  const { pool } = shop.world
  while (pool.idleCount > 0) (await pool.connect()).release(true)
  await shop.rows('drop schema hookledger cascade')
  execFileSync('psql', ['-Xq1', '-v', 'ON_ERROR_STOP=1', shop.url], { input })
  await shop.skip(5 * minute)
}

async function recover(shop) {
  await shop.deploy()
  for (let runs = 0; runs < 2; runs++) await shop.pass(11 * minute)
  await (await findProblem(shop, 'database_went_back')).dismiss()
}

async function prune(shop) {
  await shop.skip(20 * day)
  const { partitions_dropped: dropped } = JSON.parse((await shop.cli('prune --json')).stdout)
  expect(dropped).toBeGreaterThan(0)
}

/** It also erases the keys of the buyer's spends, so no undo can return an advance, which nobody could spend. */
const erase = (shop) => shop.cli(`erase ${buyer} --apply --confirm ${buyer} --reason asked`)

describe.each([
  ['the rest', ['--myself', rest], { tokens: 500 }],
  ['an undo', [rest, '--undo'], { tokens: 700, served: 1 }],
])('the unfinished review of %s', (_, answers, result) => {
  it('outlasts retention', async () => {
    const { shop, fault } = await unfinished(...answers)
    await prune(shop)
    fault.remove()
    await shop.cli('reconcile')
    await expectEnd(shop, { [buyer]: result })
  })

  it('is finished once after a restore', async () => {
    const { shop, fault } = await unfinished(...answers)
    const backup = dump(shop)
    fault.remove()
    await restore(shop, backup)
    await recover(shop)
    await expectEnd(shop, { [buyer]: result })
  })

  it('does not bring an erased buyer back', async () => {
    const { shop, fault } = await unfinished(...answers)
    await erase(shop)
    fault.remove()
    await shop.pass(11 * minute)
    await shop.pass(11 * minute)
    const money = await shop.money()
    expect(Object.values(money)).toEqual([{ ...result, tokens: 500 }])
    expect(dump(shop)).not.toContain(buyer)
    expect(money).not.toHaveProperty([buyer])
    await expectEnd(shop, money)
  })
})

it('returns the advance on an undo after retention', async () => {
  const { shop, answer } = await advanced()
  await answer(rest)
  await fix(shop)
  await prune(shop)
  await expectEnd(shop, { [buyer]: { tokens: 500 } })
  await answer('--undo')
  await expectEnd(shop, { [buyer]: { tokens: 700, served: 1 } })
})

it('runs paid for the pseudonym on an undo after an erasure', async () => {
  const { shop, answer } = await advanced()
  await answer(rest)
  await fix(shop)
  await erase(shop)
  await answer('--undo')
  const money = await shop.money()
  expect(Object.values(money)).toEqual([{ tokens: 500, served: 1 }])
  expect(dump(shop)).not.toContain(buyer)
  await expectEnd(shop, money)
})

it('exports the payment once, and credits that add up to the balance', async () => {
  const { shop, answer } = await advanced()
  await answer(rest)
  const amounts = async (list) => {
    const [head, ...rows] = (await shop.cli(`export ${list}`)).stdout.trim().split(/\r?\n/)
    return rows.map((row) => Number(row.split(',')[head.split(',').indexOf('amount')]))
  }
  expect([await amounts('payments'), await amounts('credits')]).toEqual([[1000], [-200, 500, 200]])
})

it.each([
  ['kept', true],
  ['lost', false],
])('gives the rest once after a restore that has %s the answer', async (_, isKept) => {
  const { shop, answer } = await advanced()
  if (isKept) await answer(rest)
  const backup = dump(shop)
  await answer(rest)
  await fix(shop)
  await restore(shop, backup)
  if (!isKept) await answer(rest)
  await recover(shop)
  await expectEnd(shop, { [buyer]: { tokens: 500 } })
})

it('gives all of the sale after a restore that has also lost the advance', async () => {
  const shop = await openBilling(open, { serve: broken })
  const backup = dump(shop)
  const { id } = await shop.buy(buyer, 'pack')
  await shop.deliver()
  await give(shop, 200, 'ticket', buyer)
  await shop.cli(`payments delivered ${id} ${rest}`)
  await fix(shop)
  await restore(shop, backup)
  await shop.cli(`payments delivered ${id} --rest --given tokens=0`)
  await recover(shop)
  await expectEnd(shop, { [buyer]: { tokens: 500 } })
})
