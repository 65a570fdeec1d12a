// @module-tag long
/** The runbook after a restore, judged by what Stripe charged and counted. */
import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { backUp, backUpChecked } from '../support/backup.ts'
import { later } from './later.ts'
import { useStore } from './store.ts'
import { openShop, subject } from './top-up/shop.ts'
import { day, hour, useUsageShop } from './usage/shop.ts'

const backUpStore = (store) => backUpChecked(store.bench.pool, store.hookledger)

describe('a saved card', () => {
  const open = useStore()
  const pack = { subject, product: 'pack', key: 'job' }

  async function withRule(maxPerMonth: number) {
    const shop = await openShop(open)
    shop.store.clockMs = Date.now()
    await shop.set({ maxPerMonth })
    const restore = await backUpStore(shop.store)
    const known = shop.store.stripe.all('event').length
    /** Step 4: the events of the lost period arrive again. */
    const recover = () => shop.store.deliver(shop.store.stripe.all('event').slice(known))
    return { ...shop, restore, recover }
  }

  it.each([2, 25])('is not charged by a key that is repeated %i hours later', async (hours) => {
    const { store, statuses, balance } = await openShop(open)
    // Nothing notices this restore.
    const restore = await backUp(store.bench.pool)
    store.clockMs -= hours * hour
    await store.billing.buy(pack)
    store.clockMs += hours * hour
    await restore()
    expect(await store.billing.buy(pack)).toMatchObject({ status: 'done' })
    expect([statuses(), await balance()]).toEqual([['paid'], 1000])
  })

  it('is not charged by a key whose invoice is behind a hundred newer ones', async () => {
    const { store, customer, invoices } = await openShop(open)
    await store.bench.rows('delete from fence_marks')
    const restore = await backUpStore(store)
    store.clockMs -= 2 * day
    await store.billing.buy(pack)
    for (let n = 0; n < 101; n++)
      store.stripe.createInvoice({ customer, lines: [{ price: 'price_workshop' }] })
    await restore()
    await store.bench.rows(`update incarnations set known_until = now() - interval '3 days'`)
    expect(await store.billing.buy(pack)).toMatchObject({ status: 'done' })
    expect(invoices()).toHaveLength(102)
  })

  it.each(['before', 'after'])(
    'keeps its monthly limit if the spends are repeated %s the recovery',
    async (when) => {
      const { store, spend, settle, restore, recover, statuses, shown, reasons } = await withRule(1)
      await spend(400, { key: 'a' })
      await settle()
      await restore()
      if (when === 'after') await recover()
      await spend(400, { key: 'a' })
      await settle()
      await recover()
      await spend(500)
      await settle()
      expect([statuses(), await store.holdings()]).toEqual([['paid'], { tokens: 100 }])
      expect(await shown()).toMatchObject({ state: 'at_limit', boughtThisMonth: 1 })
      // The hook's record is lost with the rest, so it runs once more.
      expect(reasons()).toEqual(['at_limit', 'at_limit'])
      expect([await store.findings(), await store.failedChecks()]).toEqual([
        ['database_went_back'],
        [],
      ])
    },
  )

  it('is charged for the top-up that is due, and does not count buy', async () => {
    const { store, spend, settle, restore, recover, statuses, shown } = await withRule(2)
    await spend(400, { key: 'a' })
    await settle()
    await store.billing.buy(pack)
    await restore()
    await recover()
    await spend(400, { key: 'a' })
    await spend(1000)
    await settle()
    expect([statuses(), await store.holdings()]).toEqual([Array(3).fill('paid'), { tokens: 600 }])
    expect(await shown()).toMatchObject({ state: 'at_limit', boughtThisMonth: 2 })
  })

  it.each([
    ['succeeded', 'paid', 'on'],
    ['failed', 'void', 'stopped'],
  ])('waits until a lost debit has %s', async (outcome, status, state) => {
    const { store, customer, spend, settle, restore, invoices, statuses, shown } = await withRule(5)
    store.stripe.setCard(customer, 'debits')
    await spend(400)
    await settle()
    await restore()
    await spend(400)
    await settle()
    await spend(1)
    await settle()
    expect([statuses(), (await shown()).state]).toEqual([['open'], 'buying'])
    store.stripe.settleDebit(invoices()[0].id, outcome)
    await later(store)
    await settle()
    expect([statuses(), (await shown()).state]).toEqual([[status], state])
  })

  it.each(['kept', 'set again'])('stops for the refund of a lost top-up (rule %s)', async (how) => {
    const { set, ...shop } = await withRule(5)
    const { store, spend, settle, restore, recover, payment, statuses, shown } = shop
    await spend(400, { key: 'a' })
    await settle()
    store.stripe.refund(payment())
    await restore()
    await recover()
    if (how === 'set again') await set()
    await spend(400, { key: 'a' })
    await settle()
    expect([statuses(), (await shown()).reason]).toEqual([['paid'], 'refunded'])
  })

  it('drops a top-up that recovered credits have made needless', async () => {
    const { store, spend, settle, restore, statuses } = await withRule(5)
    store.buy('pack')
    const events = store.take()
    await restore()
    await spend(400)
    await store.bench.rows(
      `update outbox_operations set next_attempt_at = 'infinity', attempts = 1 where state = 'pending'`,
    )
    await store.deliver(events)
    await later(store)
    await settle()
    expect([statuses(), await store.holdings()]).toEqual([[], { tokens: 600 }])
  })
})

describe('usage', () => {
  const open = useUsageShop()
  type Shop = Awaited<ReturnType<typeof open>>
  const total = (shop: Shop) => shop.sent().reduce((a, b) => a + b, 0)

  async function send(shop: Shop, reports: Record<string, number>) {
    for (const [key, amount] of Object.entries(reports)) await shop.report(amount, { key })
    await shop.skip(1.1 * hour)
    await shop.store.work()
    await shop.work()
  }

  /** 7 units are in the backup, and two batches of 100 are lost. */
  async function withLoss() {
    const shop = await open()
    const subscription = await shop.subscribe()
    await send(shop, { kept: 7 })
    const restore = await backUpStore(shop.store)
    await send(shop, { a: 100 })
    await send(shop, { b: 100 })
    return { shop, subscription, restore }
  }

  it.each([
    ['after new units', [{ c: 30 }, { a: 100, b: 100 }], 0],
    ['with new units', [{ c: 30, a: 100, b: 100 }], 0],
    ['from where a lost batch began', [{ a: 100 }, { b: 100, c: 30 }], 0],
    ['when Stripe has forgotten the ids', [{ a: 100, b: 100 }, { c: 30 }], 26],
  ])('is billed once if it is repeated %s', async (_, rounds, hours) => {
    const { shop, subscription, restore } = await withLoss()
    await restore()
    await shop.skip(hours * hour)
    expect(await shop.reconciled()).toEqual([])
    for (const reports of rounds) await send(shop, reports)
    await shop.closePeriod(subscription)
    await shop.skip(3 * hour)
    shop.runStripe()
    await shop.store.deliver()
    expect([total(shop), shop.invoiced()]).toEqual([237, 237])
    expect(await shop.reconciled()).toMatchObject([{ kind: 'usage_deducted' }])
  })

  it.each(['lost', 'kept'])(
    'agrees with the meter if units of the period’s first partial minute were %s',
    async (first) => {
      const shop = await open()
      await shop.skip(61_000 - (shop.store.clockMs % 60_000))
      await shop.subscribe()
      if (first === 'kept') await shop.report(7)
      const restore = await backUpStore(shop.store)
      if (first === 'kept') await shop.skip(hour / 6)
      await send(shop, { a: 100 })
      await restore()
      await send(shop, {})
      await send(shop, { a: 100, c: 30 })
      await shop.skip(4 * day)
      // The test has moved only billing's clock.
      await shop.store.bench.rows(
        `update incarnations set noticed_at = noticed_at - interval '4 days'`,
      )
      expect(total(shop)).toBe(first === 'kept' ? 137 : 130)
      expect(await shop.reconciled()).toMatchObject([{ kind: 'usage_deducted' }])
    },
  )

  it('is billed once if its period has ended in the meantime', async () => {
    const { shop, subscription, restore } = await withLoss()
    await shop.closePeriod(subscription)
    await restore()
    await send(shop, { a: 100, b: 100, c: 30 })
    expect(shop.sent()).toEqual([7, 100, 100, 30])
  })

  it('is billed once if the subscription itself was lost', async () => {
    const shop = await open()
    const restore = await backUpStore(shop.store)
    const { customer } = await shop.subscribe()
    await send(shop, { a: 100 })
    await restore()
    await shop.skip(25 * hour)
    await shop.store.link(String(customer), 'ada')
    await shop.store.deliver(shop.stripe.all('event'))
    await send(shop, { a: 100, c: 30 })
    expect(shop.sent()).toEqual([100, 30])
  })

  it('is sent whole for a later subscription, if the one with the lost units has ended', async () => {
    const { shop, subscription, restore } = await withLoss()
    shop.stripe.cancelSubscription(subscription.id)
    await restore()
    await shop.store.deliver()
    await send(shop, { a: 100, b: 100 })
    await shop.skip(4 * day)
    await shop.subscribe('ada', { customer: subscription.customer as string })
    await send(shop, { c: 30 })
    expect(shop.sent()).toEqual([7, 100, 100, 30])
  })

  it('waits while the meter cannot be read, and sends the rest once after a lost response', async () => {
    const { shop, restore } = await withLoss()
    await restore()
    const down = shop.stripe.fault({ match: { path: /event_summaries/ }, respond: { status: 500 } })
    await send(shop, { a: 100, b: 100, c: 30 })
    expect(total(shop)).toBe(207)
    down.remove()
    shop.stripe.fault({ match: { path: /meter_events/ }, phase: 'answer', reset: true, once: true })
    await shop.retryNow()
    await shop.retryNow()
    await send(shop, { d: 5 })
    expect([shop.sent(), await deducted(shop)]).toEqual([[7, 100, 100, 30, 5], [200]])
  })

  const deducted = async ({ store }: Shop) => {
    const [, query] = /```sql\n([^`]+)```/.exec(readFileSync('docs/operations/restore.md', 'utf8'))!
    return (await store.bench.rows(query)).map((row) => Number(row.deducted))
  }
  const dismissAll = ({ store }: Shop) =>
    store.bench.rows(`update findings set state = 'dismissed', dismissed_evidence = evidence,
      dismissed_until = now() + interval '1 year'`)

  it('reports new usage that is deducted for reports that are never repeated', async () => {
    const { shop, restore } = await withLoss()
    await restore()
    for (const [key, units] of [
      ['c', '130'],
      ['d', '70'],
    ]) {
      await dismissAll(shop)
      await send(shop, { [key]: 130 })
      expect(await shop.reconciled()).toMatchObject([
        { kind: 'usage_deducted', evidence: { meter: 'events', units } },
      ])
    }
    await dismissAll(shop)
    await send(shop, { e: 5 })
    expect([total(shop), await deducted(shop)]).toEqual([272, [130, 70]])
    expect(await shop.reconciled()).toEqual([])
  })

  it('does not report units that the backup had not sent yet', async () => {
    const shop = await open()
    await shop.subscribe()
    await shop.report(7)
    const restore = await backUpStore(shop.store)
    await send(shop, { a: 100 })
    await restore()
    await send(shop, { c: 130 })
    expect([total(shop), await deducted(shop)]).toEqual([137, [100]])
  })

  it('does not report unsent units of the backup after an earlier move', async () => {
    const shop = await open()
    await shop.subscribe()
    await (
      await backUpStore(shop.store)
    )()
    await shop.report(7)
    const restore = await backUpStore(shop.store)
    await send(shop, {})
    await restore()
    await send(shop, { c: 130 })
    expect([shop.sent(), await deducted(shop), await shop.reconciled()]).toEqual([[7, 130], [], []])
  })

  it("reports units that a later move has kept and that pay for a restore's loss", async () => {
    const { shop, restore } = await withLoss()
    await restore()
    await shop.report(50)
    await (
      await backUpStore(shop.store)
    )()
    // The test has moved only billing's clock.
    await shop.store.bench.rows(`update incarnations set known_until = billing_time()
      where noticed_at = (select max(noticed_at) from incarnations)`)
    await send(shop, {})
    expect([total(shop), await deducted(shop)]).toEqual([207, [50]])
  })

  it.each([0, 5])(
    'does not take its own first attempt for lost usage, %i minutes after a move',
    async (minutes) => {
      const shop = await open()
      await shop.subscribe()
      await (
        await backUpStore(shop.store)
      )()
      // The first case dates the move ahead, so that the report cannot fall into a later minute.
      await shop.store.bench.rows(
        `update incarnations set noticed_at = noticed_at - $1 * interval '1 min'`,
        [minutes || -1],
      )
      shop.stripe.fault({
        match: { path: /meter_events/ },
        phase: 'answer',
        reset: true,
        once: true,
      })
      await shop.report(30)
      await shop.store.bench.rows('update usage_due set due_at = now()')
      await shop.work()
      await shop.retryNow()
      const sends = await shop.store.column(
        `select attempts from outbox_operations where name ~ '^usage' and state = 'sent'`,
      )
      expect([shop.sent(), sends, await shop.reconciled()]).toEqual([[30], [2], []])
    },
  )

  it('is sent whole after a move that lost nothing', async () => {
    const { shop } = await withLoss()
    await (
      await backUpStore(shop.store)
    )()
    await send(shop, { c: 30 })
    expect([shop.sent(), await shop.reconciled()]).toEqual([[7, 100, 100, 30], []])
  })
})
