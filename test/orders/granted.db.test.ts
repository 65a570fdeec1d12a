import { expect, it } from 'vitest'
import { custom, NotDone } from 'hookledger'
import { defaultAuditLimits, runCheck } from '../../src/operator/audit/audit.ts'
import { appOrderChecks } from '../../src/orders/schema/audit.ts'
import { attempt, dispute, paid, refund, useOwnShop } from './own-scene.ts'
import { rowsQuery } from './own-shop.ts'

const openShop = useOwnShop()
/** The hooks never touch the access, which each test keeps in the column `buyer`. */
const rows = rowsQuery.replace(
  'buyer as subject',
  `buyer::boolean as access, now() - interval '1 day' as created_at`,
)
const columns = { granted: 'access' }
const [grant, revoke] = [`buyer = 'true'`, `buyer = 'false'`]

async function open({ orders, ...setup } = {}) {
  const shop = await openShop({ ...setup, orders: { rows, columns, ...orders } })
  const problems = () =>
    shop.column(
      `select evidence ->> 'reason' from findings where kind = 'access_differs' and state = 'open'`,
    )
  const check = appOrderChecks(shop.parts.config.orders).find(
    ({ name }) => name === 'access_differs_unreported',
  )
  const result = () => runCheck(shop.parts.database(), check, defaultAuditLimits)
  const audited = async () => {
    const { examples, skipped } = await result()
    expect(skipped).toBeNull()
    return examples.map(({ detail }) => detail)
  }
  /** Lets an hour pass after a run, and returns what the audit and then the next run find. */
  async function later(reconcile = shop.reconcile) {
    await shop.send()
    await reconcile()
    await shop.rows(`update orders set updated_at = updated_at - interval '1 hour'`)
    await shop.rows(`update check_rotations set after_order = regexp_replace(after_order, '\\d{13}', '0', 'g')
      where name = 'granted-rows'`)
    const violations = await audited()
    await reconcile()
    return [violations, await problems()]
  }
  return { ...shop, problems, result, audited, later }
}

it.each([
  ['access is granted, but the order is unpaid', [grant], revoke],
  ['access is granted, but the order is refunded', [paid(), grant, refund()], revoke],
  ['access is granted, but the order is lost', [paid(), grant, dispute('lost')], 'buyer = null'],
  ['the order is paid, but its access is not granted', [paid(), revoke], grant],
])('reports once that %s, until that is corrected', async (reason, steps, correction) => {
  const shop = await open()
  await shop.play(...steps)
  const before = await shop.rows('table shop.carts')
  expect(await shop.later()).toEqual([[reason], [reason]])
  expect(await shop.later()).toEqual([[], [reason]])
  expect(await shop.column('select kind from findings')).toEqual(['access_differs'])
  expect(await shop.rows('table shop.carts')).toEqual(before)
  await shop.play(correction)
  await shop.reconcile()
  expect(await shop.problems()).toEqual([])
})

it.each([
  ['paid and granted', [paid(), grant], 'paid'],
  ['refunded and ended', [paid(), refund(), revoke], 'refunded'],
  ['paid, without an opinion', [paid()], 'paid'],
  ['refunded, without an opinion', [paid(), refund()], 'refunded'],
  ['external', [`status = 'external'`, grant], undefined],
  ['disputed and granted', [paid(), dispute('open'), `status = 'canceled'`, grant], 'disputed'],
  ['disputed and ended', [paid(), dispute('open'), revoke], 'disputed'],
  ['processing', [attempt('processing'), grant], 'processing'],
  ['partly paid', ['installments = true', paid(1000), grant], 'partly_paid'],
  ['held', [`status = 'canceled'`, paid(), grant], 'held'],
  ['being refunded', [paid(), refund(4900, 'pending'), revoke], 'paid'],
  ['already reported for its row', [`status = 'paid'`, grant], undefined],
])('raises no alarm for an order that is %s', async (_, steps, state) => {
  const shop = await open()
  await shop.play(...steps)
  expect(await shop.later()).toEqual([[], []])
  expect((await shop.column('select state from orders'))[0]).toBe(state)
})

it('raises no alarm for a row that was paid before the first start', async () => {
  const shop = await open({ before: `insert into shop.carts (id, status) values (1, 'paid')` })
  for (const step of [grant, revoke, `status = 'canceled', ${grant}`]) {
    await shop.play(step)
    expect(await shop.later()).toEqual([[], []])
  }
})

it('raises no alarm for a delivery by hand', async () => {
  const shop = await open()
  await shop.play(`status = 'canceled'`, paid())
  await shop.repair('payment_held', { choice: 'delivered' })
  await shop.play(`status = 'paid'`, revoke)
  expect(await shop.later()).toEqual([[], []])
  expect(await shop.summary()).toBe('paid')
})

it('raises no alarm while fulfill or its call fails', async () => {
  const failing = await open({ orders: { fulfill: () => Promise.reject(new Error('no stock')) } })
  await failing.play(paid(), grant)
  // A run counts as incomplete while the payment waits for its retry.
  expect(await failing.later(() => failing.hookledger.reconcile())).toEqual([[], []])
  await failing.hookledger.stop()

  const call = () => Promise.reject(new NotDone('down'))
  const warehouse = custom({ contract: { idempotency: 'key' }, call })
  const calling = await open({ destinations: { warehouse } })
  await calling.play(paid(), revoke)
  expect(await calling.later()).toEqual([[], []])
})

it('raises no alarm for an order or a row that has just changed', async () => {
  const shop = await open({ orders: { rows: rows.replace(` - interval '1 day'`, '') } })
  // The return page grants the access before the webhook arrives, and a job ends it after the refund.
  for (const steps of [[grant], [paid()], [refund()], [revoke]]) {
    await shop.play(...steps)
    await shop.send()
    await shop.reconcile()
    await shop.reconcile()
    expect([await shop.audited(), await shop.problems()]).toEqual([[], []])
  }
  expect(await shop.later()).toEqual([[], []])
})

it('does not fail the audit for an older row whose access has just changed', async () => {
  const shop = await open()
  await shop.play(paid(), grant)
  expect(await shop.later()).toEqual([[], []])
  await shop.play(revoke)
  const spared = { holds: true, skipped: expect.stringContaining('1 differing row may have just') }
  expect(await shop.result()).toMatchObject(spared)
  await shop.reconcile()
  expect(await shop.result()).toMatchObject(spared)
  expect((await shop.later())[0]).toEqual(['the order is paid, but its access is not granted'])
})

it('fulfills an order even if the column cannot be computed', async () => {
  const shop = await open()
  await shop.play(`buyer = 'neither'`, paid())
  expect(await shop.summary()).toBe('paid fulfilled')
})

it.each([
  ['missing', 'returns no column "missing"'],
  ['currency', 'orders.columns.granted must be a boolean, but "currency" is a text'],
])('refuses to start with the column %s', async (granted, message) => {
  await expect(open({ orders: { columns: { granted } } })).rejects.toThrow(message)
})
