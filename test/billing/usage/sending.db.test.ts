// @module-tag slow
import { describe, expect, test, onTestFinished } from 'vitest'
import { meterProblems, sendingProblems } from '../../../src/billing/calls/check-meters.ts'
import { usageSealer } from '../../../src/billing/calls/usage-sending.ts'
import { syncBilling } from '../../../src/billing/import/sync.ts'
import { explain } from '../../../src/operator/explain/explain.ts'
import { exportCsv } from '../../../src/operator/ledger/export.ts'
import { gauges } from '../../../src/operator/status/gauges.ts'
import { day, hour, minute, products, useUsageShop } from './shop.ts'
import { setDeadlines } from '../../support/deadlines.ts'

const open = useUsageShop()
const by = { reason: 'test', actor: 'test' }
const events = { path: '/v1/billing/meter_events' }

describe('batches', () => {
  test('go out hourly, and within a minute near the end, in time for the invoice', async () => {
    const shop = await open()
    const subscription = await shop.subscribe()
    await shop.subscribe('trial', { trialDays: 60 })
    for (const subject of ['ada', 'ada', 'trial', 'free']) await shop.report(6, { subject })
    await shop.skip(55 * minute)
    await shop.work()
    expect(shop.sent()).toEqual([])
    await shop.skip(5 * minute)
    await shop.work()
    expect(shop.sent()).toEqual([12])

    await shop.skipToEnd(subscription, -8 * minute)
    await shop.report(3)
    await shop.skip(minute)
    await shop.work()
    expect(shop.sent()).toEqual([12, 3])
    await shop.report(4)
    await shop.closePeriod(subscription)
    await shop.report(100)
    expect(shop.invoiced()).toBe(19)
    await shop.skip(3 * hour)
    await shop.work()
    expect(await shop.reconciled()).toEqual([])
    expect(await shop.store.column('select period_id from usage_due')).toEqual([])
    expect((await explain(shop.store.bench.db, 'ada'))?.usage).toMatchObject([
      { used: '100', sent: '100', invoiced: null, is_current: true },
      { used: '19', sent: '19', invoiced: '19', is_current: false },
    ])
  })

  test('a worker sends them, and an open transaction neither delays nor loses units', async () => {
    const shop = await open()
    await shop.subscribe()
    await shop.report(5)
    const tx = await shop.store.bench.pool.connect()
    await tx.query('begin')
    await shop.report(7, { tx })
    await shop.skip(hour)
    await shop.store.hookledger.start()
    await expect.poll(() => shop.sent()).toEqual([5])
    await tx.query('commit').finally(() => tx.release())
    await shop.skip(hour)
    await expect.poll(() => shop.sent()).toEqual([5, 7])
  })

  test('a configuration without meters has no step for them', async () => {
    const { store } = await open({ billing: {} })
    expect(usageSealer(store.parts)).toBeUndefined()
  })

  test('survive a dropped response, an error and a missing permission on every request', async () => {
    const shop = await open()
    await shop.subscribe()
    const error = (status: number) => ({ status, body: { error: { type: 'api_error' } } })
    const faults = [
      { match: { path: /prices/ }, reset: true },
      { match: { path: /billing\/meters\// }, respond: error(403) },
      { match: events, phase: 'answer', reset: true },
      { match: events, phase: 'done', respond: error(500) },
      { match: events, respond: error(429) },
      { match: events, respond: error(403) },
    ] as const
    for (const [index, fault] of faults.entries()) {
      // A new process has not read the meter yet.
      await shop.store.deploy({ billing: { products } })
      await shop.report(index + 1)
      await shop.skip(hour)
      const planted = shop.stripe.fault({ ...fault, once: true })
      await shop.work()
      await shop.retryNow()
      expect(planted.hits).toBe(1)
    }
    expect(shop.sent()).toEqual([1, 2, 3, 4, 5, 6])
    expect(await shop.store.column('select distinct sent::integer from usage_totals')).toEqual([21])
  })

  test('one that is uncertain for 22 hours is never sent again', async () => {
    const shop = await open()
    await shop.subscribe()
    await shop.report(5)
    await shop.skip(hour)
    const fault = shop.stripe.fault({ match: events, phase: 'answer', reset: true })
    await shop.work()
    await shop.store.bench.rows(`update outbox_operations
      set first_attempt_at = now() - interval '22 hours' where state = 'uncertain'`)
    const { hits } = fault
    await shop.retryNow()
    expect([fault.hits, shop.sent()]).toEqual([hits, [5]])
    expect(await shop.usageFindings()).toMatchObject([{ kind: 'operation_uncertain' }])
  })
})

describe('commands', () => {
  test('a plan change and a cancellation bill all earlier usage', async () => {
    const shop = await open()
    await shop.subscribe()
    await shop.report(15)
    const change = await shop.billing.change({ subject: 'ada', key: 'a', product: 'team' })
    expect([change.status, shop.sent()]).toEqual(['done', [15]])
    await shop.report(7)
    const cancel = await shop.billing.cancel({ subject: 'ada', key: 'b', when: 'now' })
    expect([cancel.status, shop.invoiced()]).toEqual(['done', 22])
    await shop.store.deliver()
    await shop.skip(3 * hour)
    expect(await shop.reconciled()).toEqual([])
    expect(await shop.store.column('select invoiced::integer from usage_checks')).toEqual([22])
  })

  test('a cancellation waits for a batch that fails, but not into the renewal', async () => {
    onTestFinished(setDeadlines({ action: 3000 }))
    const shop = await open()
    const subscription = await shop.subscribe()
    const status = () => shop.stripe.find('subscription', subscription.id)?.status
    await shop.report(15)
    shop.stripe.fault({ match: events, respond: { status: 400 } })
    const cancel = await shop.billing.cancel({ subject: 'ada', key: 'a', when: 'now' })
    expect([cancel.status, status()]).toEqual(['pending', 'active'])
    await shop.skipToEnd(subscription, -5 * minute)
    await shop.retryNow()
    // An attempt that `cancel` began just before its deadline can take the operation from that run.
    await expect.poll(status).toBe('canceled')
  })
})

describe('reconciliation', () => {
  test('reports a batch that came after the invoice, with both figures', async () => {
    const shop = await open()
    const subscription = await shop.subscribe()
    await shop.report(12)
    await shop.skip(hour)
    await shop.work()
    await shop.report(30)
    await shop.skipToEnd(subscription, 3 * hour)
    const { db } = shop.store.bench
    expect(await sendingProblems(db)).toEqual([
      expect.stringContaining('call runOnce at least every'),
      expect.stringContaining('was not sent within an hour'),
    ])
    const figures = (await gauges(db)).filter(({ name }) => name.startsWith('usage_'))
    expect(figures.map(({ values }) => values[0]?.value)).toEqual([
      1,
      expect.toSatisfy((seconds) => seconds > 27 * 86_400),
    ])
    shop.runStripe()
    await shop.store.deliver()
    await shop.work()
    expect([shop.sent(), shop.invoiced()]).toEqual([[12, 30], 12])
    expect(await shop.reconciled()).toMatchObject([
      { kind: 'usage_late', evidence: { units: '30' } },
      { kind: 'usage_mismatch', evidence: { reported: '42', provider: '12' } },
    ])
    expect((await explain(db, 'ada'))?.problems.map(({ cause }) => cause)).toContain(
      'The app reported 42 events, but the provider’s invoice has 12.',
    )
    await shop.store.bench.rows(`update findings set state = 'dismissed', closed_at = now(),
      dismissed_until = 'infinity', dismissed_evidence = evidence`)
    expect(await sendingProblems(db)).toEqual([])
  })

  test('a meter that is added in mid-period opens by sync, and excuses the old job', async () => {
    const unmetered = {
      ...products,
      events: { ids: products.events.ids },
      minutes: { ids: products.minutes.ids },
    }
    const shop = await open({ billing: { products: unmetered } })
    const subscription = await shop.subscribe()
    const payload = { stripe_customer_id: String(subscription.customer), units: '100' }
    shop.stripe.createMeterEvent({ eventName: 'app_events', payload })
    await shop.skip(10 * day)
    await shop.store.deploy({ billing: { products } })
    await syncBilling(shop.store.parts, { apply: by })
    await shop.store.deliver()
    expect(await shop.report(5)).toMatchObject({ billable: true })
    await shop.closePeriod(subscription)
    await shop.skip(3 * hour)
    expect([await shop.reconciled(), shop.invoiced()]).toEqual([[], 105])
  })

  test('reports the usage of a removed meter, and sends it once the meter returns', async () => {
    const shop = await open()
    const subscription = await shop.subscribe()
    await shop.report(30)
    await shop.store.deploy({ billing: { products: { annual: products.annual } } })
    await shop.skipToEnd(subscription, 3 * hour)
    await shop.work()
    expect(await shop.reconciled()).toMatchObject([
      { kind: 'usage_late', evidence: { units: '30' } },
    ])
    shop.stripe.cancelSubscription(subscription.id)
    await shop.store.deliver()

    // Going back to the first catalogue would need `migrate --retire`, so this is a third one.
    await shop.store.deploy({
      billing: { products: { solo: products.solo, events: products.events } },
    })
    await shop.subscribe('ada', { customer: String(subscription.customer) })
    expect(await shop.report(4)).toMatchObject({ used: 4, billable: true })
    await shop.skip(hour)
    await shop.work()
    expect(shop.sent().sort()).toEqual([30, 4])
  })

  test('closes usage_late if the invoice waited for the batch', async () => {
    const shop = await open()
    const subscription = await shop.subscribe()
    await shop.report(30)
    await shop.skipToEnd(subscription, 3 * hour)
    await shop.work()
    expect(await shop.reconciled()).toMatchObject([{ kind: 'usage_late' }])
    shop.runStripe()
    await shop.store.deliver()
    await shop.skip(4 * hour)
    expect(await shop.reconciled()).toEqual([])
  })

  test('finds an old job that still reports, and usage that a cancellation discarded', async () => {
    const shop = await open()
    const ada = await shop.subscribe()
    const bob = await shop.subscribe('bob')
    await shop.skip(2 * minute)
    for (const subject of ['ada', 'bob']) await shop.report(5, { subject })
    const payload = { stripe_customer_id: String(ada.customer), units: '5' }
    shop.stripe.createMeterEvent({ eventName: 'app_events', payload })
    await shop.skip(hour)
    await shop.work()
    shop.stripe.cancelSubscription(bob.id)
    await shop.store.deliver()
    await shop.skip(25 * hour)
    const summary = { reported: '5', provider: '10', compared_with: 'meter summary' }
    expect(await shop.reconciled()).toMatchObject([{ evidence: summary }])
    await shop.skip(4 * day)
    expect(await shop.reconciled()).toMatchObject([
      { evidence: summary },
      { evidence: { reported: '5', provider: '0', order: `stripe:subscription:${bob.id}` } },
    ])
  })

  test('usage on two subscriptions, or on a shared or unlinked customer, counts and is withheld', async () => {
    const shop = await open()
    await shop.subscribe()
    await shop.report(2)
    const second = await shop.subscribe()
    expect(await shop.report(5)).toMatchObject({ used: 7, billable: false })
    const { customer } = await shop.subscribe('bob')
    await shop.subscribe('eve', { customer: String(customer) }, false)
    expect(await shop.report(9, { subject: 'bob' })).toMatchObject({ billable: false })
    const gift = await shop.subscribe('kim', {}, false)
    expect(await shop.report(8, { subject: 'kim' })).toMatchObject({ billable: false })
    await shop.store.link(String(gift.customer), 'kim')
    expect(await shop.usage('kim')).toMatchObject({ used: 8, billable: true })
    shop.stripe.cancelSubscription(second.id)
    await shop.store.deliver()
    expect(await shop.report(1)).toMatchObject({ used: 8, billable: true })
    await shop.skip(hour)
    await shop.work()
    expect(shop.sent()).toEqual([3])
    const found = await shop.reconciled()
    expect(found.map(({ kind, evidence }) => `${kind} ${evidence['units']}`).sort()).toEqual([
      'usage_withheld 5',
      'usage_withheld 8',
      'usage_withheld 9',
    ])
  })
})

describe('operators', () => {
  test('doctor refuses meters that would miscount, and nothing is sent to them', async () => {
    const shop = await open()
    expect(await meterProblems(shop.store.parts.config)).toEqual([])
    const meters = { counted: { formula: 'count' }, hourly: { window: 'hour' } } as const
    for (const [key, more] of Object.entries(meters)) {
      const meter = shop.stripe.createMeter({ eventName: key, ...more }).id
      shop.stripe.createPrice({ id: `price_${key}`, unitAmount: 1, interval: 'month', meter })
    }
    const product = (id: string, meter: string) => ({ ids: { stripe: id }, meter })
    const wrong = {
      counted: product('price_counted', 'events'),
      hourly: product('price_hourly', 'hourly'),
      flat: product('gold', 'flat'),
      twin: product('price_events', 'twin'),
    }
    await shop.store.deploy({ billing: { products: { ...products, ...wrong } } })
    expect(await meterProblems(shop.store.parts.config)).toEqual([
      expect.stringMatching(/counted.meter: .* aggregates by count/),
      expect.stringMatching(/hourly.meter: .* pre-aggregated by hour/),
      expect.stringMatching(/flat.meter: "gold" has no meter/),
      expect.stringMatching(/twin.meter: .* shares the provider's meter with "events"/),
    ])
    await shop.subscribe('ada', { more: [{ price: 'price_counted' }] })
    await shop.report(5)
    await shop.skip(hour)
    await shop.work()
    expect(shop.sent()).toEqual([])
    expect(
      await shop.store.column(`select last_error from outbox where state = 'pending'`),
    ).toEqual([expect.stringContaining('aggregates by count')])
  })

  test('erasure waits for unsent usage, and then replaces its keys', async () => {
    const shop = await open()
    const { hookledger } = shop.store
    const { id } = await shop.subscribe()
    await shop.report(5, { key: 'ada@example.com:1' })
    shop.stripe.cancelSubscription(id)
    await shop.store.deliver()
    expect(await hookledger.erase({ subject: 'ada', ...by })).toEqual({ status: 'pending' })
    await shop.work()
    expect(shop.sent()).toEqual([5])
    expect(await hookledger.erase({ subject: 'ada', ...by })).toEqual({ status: 'done' })
    expect(await shop.store.column('select key from usage_records')).toEqual([
      expect.stringMatching(/^erased:/),
    ])
    expect(await shop.store.failedChecks()).toEqual([])
  })

  test('retention keeps daily totals and audit, which finds changed rows', async () => {
    const shop = await open()
    const { bench } = shop.store
    await shop.subscribe()
    for (const amount of [3, 4]) {
      await shop.report(amount, { key: `old-${amount}` })
      await shop.skip(day)
      await shop.work()
    }
    const exported = async () => {
      let csv = ''
      await exportCsv(bench.db, 'usage', { customer: 'ada' }, async (text) => void (csv += text))
      return csv
    }
    const before = await exported()
    expect(before).toMatch(/events,[\d-]{10},4,stripe:.*,7,7,,ada\r\nevents,[\d-]{10},3,/)
    await shop.skip(36 * day)
    const steps = []
    for (let step = 0; step < 3; step++)
      steps.push(...(await shop.store.column('select roll_up_credits(35, 1)')))
    expect([steps, await exported()]).toEqual([[1, 1, 0], before])
    expect(await shop.store.failedChecks()).toEqual([])

    await bench.rows('update usage_periods set total = total + 1, billable = billable + 1')
    expect((await shop.store.failedChecks()).map(({ check }) => check)).toEqual([
      'usage_total_differs',
      'usage_batches_differ',
    ])
  })
})
