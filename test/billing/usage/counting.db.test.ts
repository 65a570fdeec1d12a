// @module-tag slow
import { createHookledger } from 'hookledger'
import { lemonSqueezy, paddle } from 'hookledger/providers'
import { describe, expect, test } from 'vitest'
import { partsOf } from '../../../src/hookledger.ts'
import { appTransaction } from '../../support/app-transaction.ts'
import { day, useUsageShop } from './shop.ts'

const open = useUsageShop()
const by = { reason: 'test', actor: 'test' }

describe('report', () => {
  test('counts a key once, also in a later period, and refuses another amount', async () => {
    const shop = await open()
    const subscription = await shop.subscribe()
    const counted = { ok: true, used: 5, billable: true, replayed: false }
    expect(await shop.report(5, { key: 'a' })).toEqual(counted)
    expect(await shop.report(5, { key: 'a', max: 0 })).toEqual({ ...counted, replayed: true })
    expect(await shop.report(7, { key: 'a', meter: 'minutes' })).toMatchObject({ used: 7 })
    expect(await shop.usage()).toEqual({ used: 5, billable: true, ...shop.periodOf(subscription) })

    await shop.skipToEnd(subscription, 1000)
    expect(await shop.report(5, { key: 'a' })).toEqual({ ...counted, used: 0, replayed: true })
    await expect(shop.report(6, { key: 'a' })).rejects.toMatchObject({ code: 'HKL_CREDIT_KEY' })
  })

  test('concurrent calls, alone and in transactions, stop exactly at max', async () => {
    const shop = await open()
    const inTransaction = async (key: string, end: string) => {
      const tx = await shop.store.bench.pool.connect()
      await tx.query('begin')
      const result = await shop.report(3, { key, max: 40, tx })
      await tx.query(end)
      tx.release()
      return result.ok && end === 'commit'
    }
    const kept = await Promise.all(
      Array.from({ length: 36 }, async (_, n) =>
        n % 3 === 0
          ? inTransaction(`k${n}`, n % 2 ? 'rollback' : 'commit')
          : (await shop.report(3, { key: `k${n}`, max: 40 })).ok,
      ),
    )
    expect(kept.filter(Boolean)).toHaveLength(13)
    const refusedKey = `k${kept.indexOf(false)}`
    expect(await shop.report(1, { key: refusedKey, max: 40 })).toMatchObject({ ok: true, used: 40 })
    expect(await shop.report(1000)).toMatchObject({ ok: true, used: 1040 })
    expect(await shop.store.failedChecks()).toEqual([])
  })

  test('calls that are sent together return what each would have alone', async () => {
    const shop = await open()
    const calls = [
      [1, 'old'],
      [4, 'a', 5],
      [1, 'b', 5],
      [4, 'a', 5],
      [2, 'a'],
      [2, 'b'],
      [1, 'old', 0],
      [Number.MAX_SAFE_INTEGER, 'c'],
      [3, '{"odd", \\ NULL}', 10],
    ] as const
    const run = (subject: string, [amount, key, max]: readonly [number, string, number?]) =>
      shop.report(amount, { subject, key, max }).catch(({ code }) => code)
    const alone = []
    for (const call of calls) alone.push(await run('alone', call))
    expect(alone.map((each) => each.used ?? each).join()).toBe(
      '1,5,5,5,HKL_CREDIT_KEY,7,7,HKL_CREDIT_INVALID,10',
    )
    expect(await Promise.all(calls.map((call) => run('together', call)))).toEqual(alone)
  })

  test('a group of several subjects counts as its calls would alone, in every state', async () => {
    const shop = await open()
    const { bench, hookledger } = shop.store
    const states = {
      free: (subject) => shop.report(1, { subject, meter: 'minutes' }),
      paying: (subject) => shop.subscribe(subject),
      trial: (subject) => shop.subscribe(subject, { trialDays: 60 }),
      full: (subject) => shop.report(8, { subject }),
      async lapsed(subject) {
        const { id } = await shop.subscribe(subject)
        const lapse = `update usage_items set runs_until = now() where order_id like $1`
        await bench.rows(lapse, [`%${id}`])
      },
      unlinked: (subject) => shop.subscribe(subject, {}, false),
      twice: async (subject) => [await shop.subscribe(subject), await shop.subscribe(subject)],
      async rival(subject) {
        const { customer } = await shop.subscribe(subject)
        await shop.subscribe(`${subject}-rival`, { customer: String(customer) }, false)
      },
      async former(subject) {
        const into = `${subject}-new`
        for (const each of [subject, into]) await shop.report(2, { subject: each })
        await appTransaction(bench.pool, (tx) =>
          hookledger.mergeSubjects(tx, { from: subject, into, ...by }),
        )
      },
      async merged(subject) {
        await shop.report(2, { subject: `${subject}-guest`, key: `${subject}-0-a` })
        const merge = { from: `${subject}-guest`, into: subject, ...by }
        await appTransaction(bench.pool, (tx) => hookledger.mergeSubjects(tx, merge))
      },
    }
    for (const side of ['alone', 'group'])
      for (const [name, enter] of Object.entries(states)) await enter(`${side} ${name}`)
    const own = {
      0: [
        [2, 'a'],
        [3, 'b'],
      ],
      1: [
        [1, 'a', 8],
        [2, 'b', 8],
        [1, 'c', 8],
        [4, 'd'],
      ],
      2: [
        [1, 'a'],
        [1, 'a'],
        [5, 'b'],
      ],
      3: [
        [1, 'a'],
        [Number.MAX_SAFE_INTEGER, 'b'],
      ],
    }
    /** Like the library, it repeats alone a call that got no row. */
    async function send(calls) {
      const rows = await bench.rows(
        `select * from run_usage_calls('events', $1, $2, $3, $4)`,
        [0, 1, 2, 3].map((column) => calls.map((call) => call[column] ?? null)),
      )
      const results = []
      for (const [at, call] of calls.entries()) {
        const row = rows.find(({ place }) => place === at + 1) ?? (await send([call]))[0]
        results.push({ ...row, place: undefined })
      }
      return results
    }
    const stored = (side) =>
      bench.rows(
        `select substr(subject, 7), total, billable, withheld, days::text, standing, last_at is null as quiet,
          exists (select from usage_due d where d.period_id = p.period_id) as due
        from usage_periods p join credit_accounts using (account_id) where subject like $1 order by 1, period_id`,
        [`${side}%`],
      )
    // Round 2 is repeated, and the last round follows the period's end, before its renewal.
    for (const round of [0, 1, 2, 2, 3, 4]) {
      if (round === 4) await shop.skip(32 * day)
      const callsOf = (side) =>
        own[round % 4].flatMap(([amount, key, max]) =>
          Object.keys(states).map((name) => [
            `${side} ${name}`,
            amount,
            `${side} ${name}-${round}-${key}`,
            max,
          ]),
        )
      await bench.rows('delete from usage_due')
      const alone = []
      for (const [subject, amount, key, max = null] of callsOf('alone')) {
        const general = `select * from report_usage($1, 'events', $2, $3, $4)`
        alone.push(...(await bench.rows(general, [subject, [amount], [key], [max]])))
      }
      expect(await send(callsOf('group'))).toEqual(alone)
      expect(await stored('group')).toEqual(await stored('alone'))
    }
    expect(await shop.store.failedChecks()).not.toContain('usage_total_differs')
  })

  test('a group sees a report or merge that commits between its start and its locks', async () => {
    const shop = await open()
    const { bench, hookledger } = shop.store
    const subjects = ['same key', 'at cap', 'merged', 'untouched']
    for (const subject of [...subjects, 'heir']) await shop.report(1, { subject })
    await bench.rows(`
      create function pause() returns trigger language plpgsql as
        $$ begin perform pg_advisory_xact_lock(1) where current_setting('test.pauses', true) = 'on'; return null; end $$;
      create trigger pause before update on credit_accounts execute function pause()`)
    const gate = await bench.pool.connect()
    await gate.query('select pg_advisory_lock(1)')
    const group = bench.rows(
      `select place, outcome, used::int from run_usage_calls('events', $1, '{2,2,2,2}', '{k,k,k,k}', '{9,9,9,9}')
      where (select set_config('test.pauses', 'on', true)) is not null order by 1`,
      [subjects],
    )
    await expect
      .poll(() =>
        bench.rows(
          `select from pg_stat_activity where datname = current_database() and wait_event = 'advisory'`,
        ),
      )
      .toHaveLength(1)
    await shop.report(2, { subject: 'same key', key: 'k' })
    await shop.report(8, { subject: 'at cap' })
    await appTransaction(bench.pool, (tx) =>
      hookledger.mergeSubjects(tx, { from: 'merged', into: 'heir', ...by }),
    )
    gate.release(true)
    expect(await group).toEqual([
      { place: 1, outcome: 'replayed', used: 3 },
      { place: 2, outcome: 'refused', used: 9 },
      { place: 4, outcome: 'done', used: 3 },
    ])
  })

  test('bad input throws and records nothing', async () => {
    const shop = await open()
    const bad = {
      HKL_CREDIT_INVALID: [
        ...[0, -1, 1.5, NaN, Infinity, 2 ** 53, '1', 1n, undefined].map((amount) => ({ amount })),
        ...['', 'a\0', 'k'.repeat(256), 7, undefined].map((key) => ({ key })),
        ...[-1, 0.5, NaN, '9', null].map((max) => ({ max })),
        ...['', undefined].map((subject) => ({ subject })),
      ],
      HKL_CONFIG_UNKNOWN_NAME: [{ meter: 'event' }, { meter: undefined }, { meter: ['events'] }],
      HKL_BILLING_INVALID: [{ Max: 0 }, { limit: 0 }, { cap: 0 }, { trx: {} }],
      HKL_SUBJECT_INVALID: [{ subject: 'user:undefined' }],
    }
    for (const [code, requests] of Object.entries(bad))
      for (const request of requests)
        await expect(shop.report(1, request as never)).rejects.toMatchObject({ code })
    await expect(shop.billing.usage('ada', 'event')).rejects.toThrow('did you mean "events"?')
    await expect(shop.billing.report(undefined as never)).rejects.toThrow('unknown meter')
    expect(await shop.usage()).toMatchObject({ used: 0 })
    expect(await shop.store.column('select subject from credit_accounts')).toEqual([])
  })

  test.each([
    ['paddle', paddle],
    ['lemonsqueezy', lemonSqueezy],
  ])('%s refuses a meter at startup', (name, source) => {
    const hookledger = createHookledger({
      sources: { shop: source({ signingSecrets: ['secret_0123456789abcdef'], apiKey: 'key' }) },
      billing: { products: { calls: { ids: { shop: '1' }, meter: 'calls' } } },
    })
    expect(() => partsOf(hookledger).config).toThrow(
      new RegExp(`billing.products.calls.meter: .*${name}`),
    )
  })
})

describe('periods', () => {
  test('without a subscription, usage counts per UTC month and is never due', async () => {
    const shop = await open()
    expect(await shop.report(5)).toMatchObject({ used: 5, billable: false })
    const { periodStart, periodEnd } = await shop.usage()
    expect(periodStart).toBe(`${new Date().toISOString().slice(0, 7)}-01T00:00:00.000Z`)
    await shop.skip(Date.parse(periodEnd) - shop.store.clockMs + 1000)
    expect(await shop.report(2)).toMatchObject({ used: 2, billable: false })
    expect(await shop.usage()).toMatchObject({ periodStart: periodEnd })
    expect(await shop.store.column('select period_id from usage_due')).toEqual([])
  })

  test('a trial is not billable, and the period after it is, before its renewal arrives', async () => {
    const shop = await open()
    const subscription = await shop.subscribe('ada', { trialDays: 7 })
    expect(await shop.report(5)).toMatchObject({ used: 5, billable: false })
    const trial = shop.periodOf(subscription)
    await shop.skipToEnd(subscription, 1000)
    expect(await shop.report(2)).toMatchObject({ used: 2, billable: true })
    expect(await shop.usage()).toMatchObject({ periodStart: trial.periodEnd })
    for (let renewals = 0; renewals < 2; renewals++) {
      shop.runStripe()
      await shop.store.deliver()
      const used = renewals === 0 ? 2 : 0
      expect(await shop.usage()).toEqual({ used, billable: true, ...shop.periodOf(subscription) })
      await shop.skipToEnd(subscription, 1000)
    }
  })

  test('a subscription that is set to end starts no new period', async () => {
    const shop = await open()
    const subscription = await shop.subscribe()
    shop.stripe.cancelAtPeriodEnd(subscription.id, true)
    await shop.store.deliver()
    expect(await shop.report(5)).toMatchObject({ billable: true })
    await shop.skipToEnd(subscription, 1000)
    expect(await shop.report(2)).toMatchObject({ used: 2, billable: false })
  })

  test('a trial does not hide the usage of a second subscription', async () => {
    const shop = await open()
    await shop.subscribe('ada', { trialDays: 7 })
    await shop.subscribe()
    expect(await shop.report(5)).toMatchObject({ used: 5, billable: false })
    expect(await shop.store.column('select sum(withheld)::integer from usage_totals')).toEqual([5])
  })

  test('a second subscription stops withholding usage at its scheduled end', async () => {
    const shop = await open()
    const first = await shop.subscribe()
    shop.stripe.cancelAtPeriodEnd(first.id, true)
    await shop.subscribe('ada', { customer: String(first.customer) })
    expect(await shop.usage()).toMatchObject({ billable: false })
    await shop.skipToEnd(first, 1000)
    expect(await shop.report(5)).toMatchObject({ billable: true })
  })

  test('a subscription whose end an older worker decided withholds nothing', async () => {
    const shop = await open()
    const { id, customer } = await shop.subscribe()
    const { bench } = shop.store
    const [item] = await shop.store.column('select to_jsonb(i)::text from usage_items i')
    shop.stripe.cancelSubscription(id)
    await shop.store.deliver()
    // Such a worker ends the order and leaves its item.
    await bench.rows(
      'insert into usage_items select * from jsonb_populate_record(null::usage_items, $1)',
      [item],
    )
    expect(await shop.usage()).toMatchObject({ billable: false })
    await shop.subscribe('ada', { customer: String(customer) })
    expect(await shop.report(5)).toMatchObject({ billable: true })
  })

  test('usage is billable while the provider goes on invoicing', async () => {
    const shop = await open()
    const { stripe } = shop
    const fail = (id: string) => stripe.renewSubscription(id, { outcome: 'failed', early: true })
    const states: Record<string, [billable: boolean, (id: string) => unknown]> = {
      past_due: [true, fail],
      unpaid: [true, (id) => [fail(id), stripe.giveUpPayment(id, 'unpaid')]],
      refunded: [
        true,
        (id) => stripe.refund(shop.store.paymentOf(stripe.find('subscription', id)!)),
      ],
      paused: [false, (id) => stripe.pauseSubscription(id)],
      canceled: [false, (id) => stripe.cancelSubscription(id)],
    }
    for (const [subject, [billable, enter]] of Object.entries(states)) {
      const { id } = await shop.subscribe(subject)
      await shop.report(5, { subject })
      enter(id)
      await shop.store.deliver()
      expect([subject, (await shop.report(1, { subject })).billable]).toEqual([subject, billable])
    }
    expect(await shop.usage('refunded')).toMatchObject({ used: 6 })
  })

  test('a monthly meter on a yearly plan has its own dates', async () => {
    const shop = await open()
    const subscription = await shop.subscribe('ada', { price: 'price_annual' })
    const { items } = shop.stripe.find('subscription', subscription.id)!
    const [plan, metered] = items.data
    const periodEnd = plan!.current_period_start + (30 * day) / 1000
    const data = [plan, { ...metered, current_period_end: periodEnd }]
    const { usage } = shop.store.parts.config.sources.get('stripe')!.source.billing!
    expect(usage!.items({ ...subscription, items: { ...items, data } }).items).toMatchObject([
      { price: 'price_events', periodEnd: new Date(periodEnd * 1000).toISOString() },
    ])
  })

  test('merged subjects share their keys, their month and their subscription', async () => {
    const shop = await open()
    const merge = (from: string, into: string) =>
      appTransaction(shop.store.bench.pool, (tx) =>
        shop.store.hookledger.mergeSubjects(tx, { from, into, ...by }),
      )
    await shop.report(5, { subject: 'guest', key: 'both' })
    await shop.report(3, { key: 'both' })
    await merge('guest', 'ada')
    for (const amount of [5, 3])
      expect(await shop.report(amount, { key: 'both' })).toMatchObject({ used: 8, replayed: true })
    expect(await shop.report(3, { subject: 'guest', max: 10 })).toMatchObject({ ok: false })
    expect(await shop.report(2, { subject: 'guest', max: 10 })).toMatchObject({ used: 10 })

    await shop.subscribe('buyer')
    await shop.report(4, { subject: 'buyer' })
    await merge('buyer', 'ada')
    expect(await shop.report(1)).toMatchObject({ used: 5, billable: true })
    expect(await shop.store.failedChecks()).toEqual([])
  })
})
