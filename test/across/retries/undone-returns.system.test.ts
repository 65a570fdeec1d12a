// @module-tag isolated
/** A sale that a retry has withheld raises no false alarm, and is not forgotten if its money is kept after all. */
import { beforeAll, expect, it } from 'vitest'
import { loadRelease } from '../lives/owner/release.ts'
import { shopOptions } from './config.ts'
import { day, hour, minute, useShop } from './shop.ts'

const open = useShop()
let release
beforeAll(async () => void (release = await loadRelease()), 600_000)

async function command(shop, line) {
  const ran = await release.run(shop.instance(release), line)
  expect(ran).toMatchObject({ code: 0 })
  return ran.stdout
}

async function dismiss(shop, flags) {
  const [id] = await shop.column(`select finding_id from findings where kind = 'dead_event'`)
  await command(shop, `problems dismiss ${id} ${flags}--reason refunded`)
}

it.each([
  ['a plain dismissal', '', true],
  ['--refunded', '--refunded ', true],
  ['--done', '--done ', false],
])('knows after %s whether a failed refund leaves a buyer unserved', async (_, flags, isOwed) => {
  const shop = await open('handler')
  const { id, paymentIntent } = await shop.failSale()
  const refund = shop.stripe.refund({ paymentIntent })
  await shop.deliver()
  await shop.repair()
  if (flags !== '--refunded ') await shop.wait(10 * minute, 5 * minute)
  await dismiss(shop, flags)
  await shop.wait(2 * hour, 2 * hour)
  expect(await shop.problems()).toEqual([])

  shop.stripe.failRefund(refund.id)
  await shop.deliver()
  await shop.wait(4 * hour, 2 * hour)
  expect([await shop.served(), await shop.problems()]).toEqual([[], isOwed ? ['dead_event'] : []])
  expect((await command(shop, 'payments unserved')).includes(id)).toBe(isOwed)
  if (!isOwed) return
  const [key] = await shop.column('select event_key from inbox_dead')
  await command(shop, `replay event:${key} --reason owed`)
  await shop.cron()
  expect([await shop.served(), await shop.problems()]).toEqual([['paid'], []])
})

it('says that a handler is due if its dispute is won after the retries have ended', async () => {
  const shop = await open('handler')
  const { paymentIntent } = await shop.failSale()
  const dispute = shop.stripe.openDispute({ paymentIntent })
  await shop.deliver()
  await shop.repair()
  await shop.wait(4 * day, day)
  shop.stripe.closeDispute(dispute.id, 'won')
  await shop.deliver()
  await shop.wait(2 * hour, 2 * hour)
  expect(
    await shop.column(`select evidence ->> 'reason' from findings where state = 'open'`),
  ).toEqual([expect.stringContaining('its dispute was won')])
})

it.each(['problems dismiss', 'payments delivered'])(
  'keeps the answer of %s that follows a plain dismissal',
  async (answer) => {
    const shop = await open('handler')
    const { id, paymentIntent } = await shop.failSale()
    const dispute = shop.stripe.openDispute({ paymentIntent })
    await shop.deliver()
    await shop.wait(10 * minute, 5 * minute)
    await dismiss(shop, '')
    if (answer === 'problems dismiss') await dismiss(shop, '--done ')
    else await command(shop, `payments delivered ${id}`)
    shop.stripe.closeDispute(dispute.id, 'won')
    await shop.deliver()
    await shop.wait(2 * hour, 2 * hour)
    expect(await shop.problems()).toEqual([])
    expect(await command(shop, 'payments unserved')).not.toContain(id)
  },
)

it('lets only a retry by id send a withheld call', async () => {
  const shop = await open('outbox')
  const { paymentIntent } = await shop.failSale()
  shop.stripe.refund({ paymentIntent })
  await shop.deliver()
  await shop.repair()
  const [id] = await shop.column('select operation_id from outbox_operations')
  // The first one may come from an operator who does not know of the refund.
  for (const target of [id, '--destination mail', id]) {
    expect(await shop.served()).toEqual([])
    await command(shop, `outbox retry ${target} --reason fixed`)
    await shop.wait(2 * minute)
  }
  expect([await shop.served(), await shop.problems()]).toEqual([['paid'], []])
})

it.each(['outbox', 'fulfill'])('repeats no uncertain call of %s after a refund', async (kind) => {
  const shop = await open(kind)
  const call = async () => void (await shop.pool.query(`insert into shop.served values ('paid')`))
  const { orders } = shopOptions(release, shop)
  const fulfill = ({ order, outbox }) => outbox.add({ to: 'mail', key: order.id, body: {} })
  shop.options = {
    destinations: { mail: release.custom({ contract: { idempotency: 'key' }, call }) },
    ...(orders && { orders: { ...orders, fulfill, changed() {} } }),
  }
  shop.app = shop.instance(release)
  await shop.break()
  const { paymentIntent } = shop.buy()
  await shop.deliver()
  shop.stripe.refund({ paymentIntent })
  await shop.deliver()
  await shop.repair()
  await shop.wait(5 * minute)
  const [id] = await shop.column('select operation_id from outbox_operations')
  for (const target of ['--destination mail', id]) {
    expect([await shop.served(), await shop.problems()]).toEqual([[], ['operation_uncertain']])
    await command(shop, `outbox retry ${target} --reason fixed`)
    await shop.wait(2 * minute)
  }
  expect([await shop.served(), await shop.problems()]).toEqual([['paid'], []])
})

it('revokes after an uncertain grant in a sequence', async () => {
  const shop = await open('fulfill')
  const send = ({ order, outbox }) =>
    outbox.add({ to: 'licenses', key: `${order.id}:${order.state}`, body: {} })
  const call = async () => void (await shop.pool.query(`insert into shop.served values ('call')`))
  shop.options = {
    destinations: {
      licenses: release.custom({ contract: { idempotency: 'key', sequence: 'order' }, call }),
    },
    orders: {
      ...shopOptions(release, shop).orders,
      fulfill: send,
      changed: (context) => context.order.state === 'refunded' && send(context),
    },
  }
  shop.app = shop.instance(release)
  await shop.break()
  const { paymentIntent } = shop.buy()
  await shop.deliver()
  shop.stripe.refund({ paymentIntent })
  await shop.deliver()
  await shop.repair()
  await shop.wait(5 * minute)
  expect([await shop.served(), await shop.problems()]).toEqual([['call', 'call'], []])
})

it.each(['the rest', 'an earlier attempt'])(
  'withholds a sale during a pending refund after news of %s',
  async (news) => {
    const shop = await open('inTransaction')
    const { paymentIntent } = await shop.failSale()
    const refund = (amount, status = 'pending') =>
      shop.stripe.refund({ paymentIntent, amount, status })
    if (news !== 'the rest') shop.stripe.failRefund(refund(4900).id)
    const earlier = shop.events.splice(0)
    const { id } = refund(news === 'the rest' ? 4000 : 4900)
    if (news === 'the rest') refund(900, 'succeeded')
    await shop.deliver()
    await shop.repair()
    await shop.wait(10 * minute, 5 * minute)
    await shop.deliver(earlier)
    await command(shop, 'billing sync --apply --reason catalogue')
    await shop.cron()
    expect(await shop.served()).not.toContain('paid')

    shop.stripe.failRefund(id)
    await shop.deliver()
    expect((await shop.served()).filter((hook) => hook === 'paid')).toEqual(['paid'])
  },
)

it.each(['the refund of the rest fails', 'a dispute is won'])(
  'reports the partial refund of a withheld sale once %s',
  async (end) => {
    const shop = await open('inTransaction')
    await shop.break()
    const { paymentIntent } = shop.buy()
    await shop.deliver()
    shop.stripe.refund({ paymentIntent, amount: 2450 })
    const isDispute = end === 'a dispute is won'
    const { id } = shop.stripe[isDispute ? 'openDispute' : 'refund']({ paymentIntent })
    await shop.deliver()
    await shop.repair()
    await shop.wait(4 * minute, 2 * minute)
    expect(await shop.served()).toEqual([])

    if (isDispute) shop.stripe.closeDispute(id, 'won')
    else shop.stripe.failRefund(id)
    await shop.deliver()
    expect([await shop.served(), await shop.credits()]).toEqual([['paid', 'refunded'], 250])
  },
)

it.each([0, 900])('withholds a sale during a pending refund of all but %i', async (first) => {
  const shop = await open('inTransaction')
  const { paymentIntent } = await shop.failSale()
  if (first > 0) shop.stripe.refund({ paymentIntent, amount: first })
  const { id } = shop.stripe.refund({ paymentIntent, amount: 4900 - first, status: 'pending' })
  await shop.deliver()
  await shop.repair()
  await shop.wait(10 * minute, 5 * minute)
  expect(await shop.served()).not.toContain('paid')
  await command(shop, 'billing sync --apply --reason catalogue')
  await shop.cron()
  expect(await shop.served()).not.toContain('paid')

  shop.stripe.failRefund(id)
  await shop.deliver()
  expect(await shop.served()).toContain('paid')
})

it.each(['suspend', 'keep'])(
  'withholds a sale during a dispute with %s',
  async (openDispute) => {
    const shop = await open('inTransaction', { reconcile: {} })
    shop.options.billing = { ...shopOptions(release, shop).billing, openDispute }
    shop.app = shop.instance()
    await command(shop, 'reconcile')
    const { paymentIntent } = await shop.failSale()
    const dispute = shop.stripe.openDispute({ paymentIntent })
    await shop.deliver()
    await shop.repair()
    for (let runs = 0; runs < 2; runs++) {
      await shop.wait(2 * hour, hour)
      await command(shop, 'reconcile')
    }
    expect.soft(await shop.problems()).toEqual([])
    await command(shop, 'billing sync --apply --reason catalogue')
    await shop.cron()
    expect(await shop.served()).toEqual([])

    shop.stripe.closeDispute(dispute.id, 'won')
    await shop.deliver()
    await shop.wait(10 * minute, 5 * minute)
    expect([await shop.served(), await shop.credits()]).toEqual([['paid'], 500])
  },
  120_000,
)
