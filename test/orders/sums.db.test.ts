// @module-tag slow
/** An order's sums agree with the provider's, or a finding is open. */
import { describe, expect, it } from 'vitest'
import { RecordsError } from '../../src/engine/workflow/provider-reads/records.ts'
import { repeatedSources } from '../../src/monitoring/health/setup/repeated-sources.ts'
import { dismissFinding } from '../../src/recovery/reconciliation/findings/actions.ts'
import { dispute, paid, refund, useOwnShop } from './own-scene.ts'
import { eur, Provider, shopOrders } from './own-shop.ts'
import { openWith, providers } from './requests/scene.ts'

const openShop = useOwnShop()
const reasons = (shop) =>
  shop.column(`select evidence ->> 'reason' from findings where state = 'open'`)
const openKinds = (shop) => shop.column(`select kind from findings where state = 'open'`)
const amount = async (shop, member) => Number((await shop.hookledger.orders.get(1))[member].amount)
const rewrite = (shop, sql) =>
  shop.rows(`begin; set local session_replication_role = replica; ${sql}; commit`)
const asOlder = `update fulfillment_effects set data = data - '{known,createdMs,refunds,sameSources}'::text[]`

describe('a failed refund', () => {
  it('is owed without those that were dismissed', async () => {
    const shop = await openShop()
    await shop.play(paid())
    for (const cents of [1500, 500, 700]) {
      await shop.play(refund(cents), refund(cents, 'failed'))
      expect(await reasons(shop)).toEqual([`${cents / 100}.00 EUR did not reach the buyer`])
      const [id] = await shop.column('select finding_id from findings')
      await dismissFinding(shop.parts.database(), id, new Date('2200-01-01'), {
        actor: 'ada',
        reason: 'paid',
      })
    }
    expect(await shop.reconcile().then(shop.summary)).toBe('paid fulfilled')
  })

  it.each([
    ['0.8.0 has made up in parts', [refund(400), refund(500)], asOlder, []],
    [
      '0.7.0 has stored',
      [],
      `${asOlder}; delete from fulfillment_effects where effect_type = 'failedRefund'`,
      ['9.00 EUR did not reach the buyer'],
    ],
  ])('is judged from what %s', async (_, later, sql, expected) => {
    const shop = await openShop()
    await shop.play(paid(), refund(900), refund(900, 'failed'), ...later)
    await rewrite(
      shop,
      `${sql}; delete from findings; update fulfillment_effects set data = data || '{"problems": ""}' where effect_type = 'change'`,
    )
    await shop.reconcile()
    expect(await reasons(shop)).toEqual(expected)
  })

  it('is not owed if an earlier release has stored its cancellation', async () => {
    const provider = new Provider()
    const pay = provider.source()
    // The payment is too old to be listed.
    pay.payments.list = async () => ({ payments: [], next: null })
    const shop = await openShop({ provider, sources: { pay } })
    const [failed] = refund(900, 'failed').refunds
    await shop.play(paid(), refund(900), { id: 'p1', refunds: [{ ...failed, canceled: true }] })
    await rewrite(shop, `update ledger_payments set recorded_at = now() - interval '60 days'`)
    await shop.reconcile()
    await rewrite(
      shop,
      `${asOlder}; delete from fulfillment_effects where effect_type = 'canceledRefund'; delete from shop.calls`,
    )
    await shop.reconcile()
    expect(
      await shop.column('select kind from findings union all select hook from shop.calls'),
    ).toEqual([])
  })

  it('is not owed beyond its payment together with another', async () => {
    const shop = await openShop()
    await shop.play(paid(), refund(3000, 'failed'), refund(4900, 'failed'))
    expect(await reasons(shop)).toEqual(['49.00 EUR did not reach the buyer'])
  })

  it.each([
    ['a part', 900, 'paid fulfilled refund_failed'],
    ['the whole payment', 4900, 'paid fulfilled'],
  ])('of %s is judged again when a held order is accepted', async (_, cents, summary) => {
    const shop = await openShop()
    await shop.play(`status = 'canceled'`, paid(), refund(cents, 'failed'))
    await shop.repair('payment_held', { choice: 'accept' })
    expect(await shop.reconcile().then(shop.summary)).toBe(summary)
  })

  it.each(Object.keys(providers))('is owed if %s reports it before its payment', async (name) => {
    const account = await providers[name]()
    const shop = await openWith(openShop, { pay: account })
    account.failRefund(account.refund(account.start({ cents: 4900 }), 900))
    account.webhooks.reverse()
    await shop.deliverAll().then(shop.reconcile)
    expect(await shop.summary()).toBe('paid fulfilled refund_failed')
  })

  it('has the rest stored as the amount of its retry', async () => {
    const account = await providers.stripe()
    const shop = await openWith(openShop, { pay: account })
    account.pay()
    await shop.deliverAll()
    await shop.ask('refund', { key: 'a', amount: 1500 }).then(shop.send)
    account.failRefund(account.double.all('refund')[0].id)
    await shop.deliverAll()
    await shop.ask('refund', { key: 'b', amount: 500, retries: 'a' })
    for (const result of ['added', 'existed'])
      expect(await shop.ask('refund', { key: 'c', retries: 'a' })).toBe(result)
    expect(await shop.column('select amount from order_requests order by key')).toEqual([
      '1500',
      '500',
      '1000',
    ])
  })
})

describe('a partially won dispute', () => {
  it('is no excess on Stripe, also if an earlier release has stored it as lost', async () => {
    const account = await providers.stripe()
    const shop = await openWith(openShop, { pay: account })
    const payment = account.start({ cents: 4900 })
    account.refund(payment, 2000)
    account.double.closeDispute(account.openDispute(payment), 'partially_won')
    await shop.deliverAll().then(shop.reconcile)
    await rewrite(
      shop,
      `delete from fulfillment_effects where effect_type = 'reinstatement'; delete from shop.calls`,
    )
    expect(await shop.reconcile().then(shop.summary)).toBe('lost')
    expect(
      await shop.column(
        `select kind from findings where kind = 'refund_excess' union all select hook from shop.calls`,
      ),
    ).toEqual([])
  })

  it.each([
    ['the dashboard', 'partially_won', 'refund_failed'],
    ['the dashboard', 'lost', undefined],
    ['a request', 'partially_won', 'request_failed'],
    ['a request', 'lost', undefined],
  ])('leaves a failed refund of %s owed, unlike a whole loss: %s', async (maker, verdict, kind) => {
    const account = await providers.stripe()
    const shop = await openWith(openShop, { pay: account })
    const payment = account.start({ cents: 4900 })
    await shop.deliverAll()
    if (maker === 'a request') await shop.ask('refund', { key: 'a', amount: 2000 }).then(shop.send)
    else account.refund(payment, 2000)
    account.double.closeDispute(account.openDispute(payment, 4900), verdict)
    await shop.deliverAll()
    account.failRefund(account.double.all('refund')[0].id)
    await shop.deliverAll().then(shop.reconcile)
    expect(await openKinds(shop)).toEqual(kind ? [kind] : [])
  })

  it('is judged alike by the rules of requests and by the check of their sums', async () => {
    const account = await providers.stripe()
    const shop = await openWith(openShop, { pay: account })
    const payment = account.start({ cents: 4900 })
    await shop.deliverAll()
    await shop.ask('refund', { key: 'a', amount: 2000 }).then(shop.send)
    account.double.closeDispute(account.openDispute(payment, 4900), 'partially_won')
    account.failRefund(account.double.all('refund')[0].id)
    await shop.deliverAll()
    expect(await openKinds(shop)).toEqual(['request_failed'])
    await rewrite(shop, 'delete from findings')
    await shop.reconcile()
    expect(await reasons(shop)).toEqual(['20.00 EUR was requested and has not gone back'])
  })

  it('reports a failed request when what the bank has returned is recorded last', async () => {
    const account = await providers.stripe()
    const shop = await openWith(openShop, { pay: account })
    const payment = account.start({ cents: 4900 })
    await shop.deliverAll()
    await shop.ask('refund', { key: 'a', amount: 2000 }).then(shop.send)
    const [requested] = account.double.all('refund')
    account.refund(payment, 2000)
    account.double.closeDispute(account.openDispute(payment, 4900), 'partially_won')
    account.failRefund(requested.id)
    await shop.deliverAll()
    await rewrite(
      shop,
      `delete from fulfillment_effects where effect_type = 'reinstatement'; delete from findings`,
    )
    await shop.reconcile()
    expect(await openKinds(shop)).toEqual(['request_failed'])
  })

  it('reports a failed refund when the bank returns it after its verdict, without a webhook', async () => {
    const provider = new Provider()
    const shop = await openShop({ provider, sources: { pay: provider.source(['list']) } })
    await shop.play(paid(), refund(2000), dispute('open', 4900), refund(2000, 'failed'))
    await shop.play(dispute('lost', 4900))
    await shop.reconcile()
    expect(await reasons(shop)).toEqual([])
    shop.provider.change({
      id: 'p1',
      disputes: [{ ...dispute('lost', 4900).disputes[0], restored: eur(2000) }],
    })
    await shop.reconcile()
    expect(await reasons(shop)).toEqual(['20.00 EUR did not reach the buyer'])
  })

  it('is looked for without ending the check of the rows when the calls are used up', async () => {
    const provider = new Provider()
    const shop = await openShop({
      provider,
      sources: { pay: provider.source(['list']) },
      before: 'insert into shop.carts (id) values (1), (2), (3)',
      reconcile: { callsPerSecond: 10_000, lagMs: 0, callsPerPass: 1 },
    })
    for (const id of ['1', '2']) {
      const returns = [refund(2000), refund(2000, 'failed'), dispute('lost', 4900)]
      await shop.play(paid(4900, id, id), ...returns.map((each) => ({ ...each, id })))
    }
    await shop.play(paid(4900, '3', 3), `status = 'pending' where id = 3`)
    await shop.hookledger.reconcile()
    expect([provider.fetches, await openKinds(shop)]).toEqual([1, ['row_differs']])
  })

  it('is looked for in the other orders by the next run when the calls are used up', async () => {
    const provider = new Provider()
    const shop = await openShop({
      provider,
      sources: { pay: provider.source(['list']) },
      before: 'insert into shop.carts (id) values (1), (2), (3)',
      reconcile: { callsPerSecond: 10_000, lagMs: 0, callsPerPass: 2 },
    })
    const lost = dispute('lost', 4900)
    for (const id of ['1', '2', '3']) {
      const returns = [refund(2000), refund(2000, 'failed'), lost]
      await shop.play(paid(4900, id, id), ...returns.map((each) => ({ ...each, id })))
    }
    provider.change({ id: '3', disputes: [{ ...lost.disputes[0], restored: eur(2000) }] })
    expect(await shop.hookledger.reconcile()).toMatchObject({
      complete: false,
      runs: [{ error: expect.stringContaining('the limit of 2 calls was reached') }],
    })
    expect(await reasons(shop)).toEqual([])
    await rewrite(shop, `update ledger_decisions set decided_at = now() - interval '10 minutes'`)
    await shop.reconcile()
    expect(await reasons(shop)).toEqual(['20.00 EUR did not reach the buyer'])
  })

  it('is left to the scheduled runs by a deep run that has too few calls, which is not repeated', async () => {
    const provider = new Provider()
    const shop = await openShop({
      provider,
      sources: { pay: provider.source(['list']) },
      before: 'insert into shop.carts (id) values (1), (2), (3)',
      reconcile: { callsPerSecond: 10_000, lagMs: 0, callsPerPass: 1 },
    })
    for (const id of ['1', '2', '3']) {
      const returns = [refund(2000), refund(2000, 'failed'), dispute('lost', 4900)]
      await shop.play(paid(4900, id, id), ...returns.map((each) => ({ ...each, id })))
    }
    for (const _ of [1, 2, 3]) {
      await shop.rows(`update reconciliation_runs set started_at = started_at - interval '1 hour'`)
      await shop.hookledger.runOnce({ budgetMs: 60_000 })
    }
    expect(
      await shop.column(`select how || ' ' || state from reconciliation_runs order by started_at`),
    ).toEqual(['deep incomplete', 'scheduled incomplete', 'scheduled complete'])
    expect(provider.fetches).toBe(3)
  })

  it.each([
    ['2', /^the time budget ran out.*fetching the payment 1:/],
    ['1', /^the time budget ran out[^;]*$/],
  ])('counts only the fetches that fail before the time ends in fetch %s', async (last, error) => {
    const provider = new Provider()
    const source = provider.source(['list'])
    const stop = new AbortController()
    source.payments.fetch = async (id) => {
      if (id === last) stop.abort()
      throw new Error('down')
    }
    const before = 'insert into shop.carts (id) values (1), (2)'
    const shop = await openShop({ provider, sources: { pay: source }, before })
    for (const id of ['1', '2']) {
      const returns = [refund(2000), refund(2000, 'failed'), dispute('lost', 4900)]
      await shop.play(paid(4900, id, id), ...returns.map((each) => ({ ...each, id })))
    }
    const reconciler = await shop.parts.reconciler({ decides: true })
    const time = { signal: stop.signal, listUntil: Infinity }
    const { runs } = await reconciler.run({ how: 'deep', actor: 'ada', ...time })
    expect(runs[0].error).toMatch(error)
  })

  it('does not keep a restore open if its fetch always fails', async () => {
    const shop = await openShop()
    await shop.play(paid(), refund(2000), refund(2000, 'failed'), dispute('lost', 4900))
    await shop.reconcile()
    await shop.rows(`insert into findings (finding_id, kind, class, severity, owner, evidence, due_at)
      values (gen_random_uuid(), 'database_went_back', 'contradiction', 'high', 'test', jsonb_build_object('noticed_at', now()), now())`)
    shop.provider.held.get = () => {
      throw new Error('down')
    }
    for (const _ of [1, 2]) expect((await shop.hookledger.reconcile()).complete).toBe(false)
    expect(
      await shop.column(
        `select evidence ->> 'provider_events' from findings where kind = 'database_went_back'`,
      ),
    ).toEqual(['recovered'])
  })

  it.each([
    [new Error('down'), 'fetching the payment p1: payments.fetch failed (Error)'],
    [new RecordsError('refused', 'another account has it'), null],
  ])('is looked for by a run whose fetch fails with %s', async (error, reason) => {
    const provider = new Provider()
    const shop = await openShop({ provider, sources: { pay: provider.source(['list']) } })
    await shop.play(paid(), refund(2000), refund(2000, 'failed'), dispute('lost', 4900))
    provider.held.get = () => {
      throw error
    }
    expect(await shop.hookledger.reconcile()).toMatchObject({
      complete: reason === null,
      runs: [{ error: reason && `some checks are left for a later run: ${reason}` }],
    })
    expect(provider.fetches).toBe(1)
  })

  it.each([
    [2000, []],
    [500, ['refunds and a lost dispute exceed the payment by 15.00 EUR']],
  ])('counts %i that the bank returns after its verdict', async (cents, expected) => {
    const shop = await openShop()
    await shop.play(paid(), refund(2000), dispute('lost', 4900))
    expect(await shop.summary()).toBe('lost fulfilled refund_excess')
    shop.provider.change({
      id: 'p1',
      disputes: [{ ...dispute('lost', 4900).disputes[0], restored: eur(cents) }],
    })
    await shop.reconcile()
    expect(await reasons(shop)).toEqual(expected)
  })
})

describe('the total', () => {
  it.each([
    ['a refund', ['total = 4000', refund(900)], 1900],
    ['a pending refund', ['total = 4000', refund(900, 'pending')], 1900],
    ['a refund that precedes the fall', [refund(900), 'total = 4000'], 1900],
    ['a fall without a refund', ['total = 4000'], 1000],
    ['a refund without a fall', [refund(900)], 1000],
  ])('says what is due after %s', async (_, steps, due) => {
    const shop = await openShop()
    await shop.play(paid(), ...steps)
    await shop.reconcile()
    await shop.play('total = 5900')
    expect(await amount(shop, 'due')).toBe(due)
    await shop.play(paid(due, 'p2'))
    expect([await shop.summary(), await amount(shop, 'due')]).toEqual(['paid fulfilled', 0])
  })

  it('holds no earlier payment while an exchange waits for its own', async () => {
    const shop = await openShop()
    await shop.play(paid(), 'total = 5900', paid(1000, 'p2'))
    await shop.play('total = 5000', refund(900, 'pending'), 'total = 6000', refund(900))
    expect([await shop.summary(), await amount(shop, 'due')]).toEqual(['paid fulfilled', 1000])
  })

  it('stays exceeded when it grows, and that is paid too', async () => {
    const shop = await openShop()
    await shop.play(paid(), refund(1500), paid(1000, 'p2'), 'total = 5500', paid(600, 'p3'))
    expect(await shop.summary()).toBe('paid fulfilled paid_twice')
    await shop.play(refund(1000, 'succeeded', 'p2'))
    expect(await shop.summary()).toBe('paid fulfilled')
  })

  it('is reported when its row closes, although the owner has denied an earlier deposit', async () => {
    const shop = await openShop({
      before: 'insert into shop.carts (id, installments) values (1, true)',
    })
    await shop.play(paid(3000))
    await shop.repair('payment_held', { choice: 'keep' })
    expect(await shop.reconcile().then(shop.summary)).toBe('partly_paid')
    await shop.play(`status = 'canceled'`)
    expect(await shop.reconcile().then(shop.summary)).toBe('held payment_held')
  })

  it('is exceeded by two held payments after accept, until the repair refunds one', async () => {
    const shop = await openShop()
    await shop.play(`status = 'canceled'`, paid(), paid(4900, 'p2'))
    await shop.repair('payment_held', { choice: 'accept' })
    expect(await shop.summary()).toBe('paid fulfilled paid_twice')
    await shop.repair('paid_twice', { choice: 'refund:p2' }).then(shop.send)
    await shop.play(refund(4900, 'succeeded', 'p2'))
    expect([await shop.summary(), shop.provider.refunds]).toMatchObject([
      'paid fulfilled',
      [{ amount: { amount: 4900n } }],
    ])
  })

  it.each([
    ['2020-01-01', 'partly_paid payment_held'],
    ['2020-01-03', 'partly_paid'],
  ])(
    'is judged by a notBefore of %s if the first start noted no open rows',
    async (day, summary) => {
      const rows = shopOrders.rows.replace('select', `select timestamptz '${day}' as placed,`)
      const shop = await openShop({ orders: { rows, columns: { notBefore: 'placed' } } })
      await shop.rows(`update earlier_paid_rows set recorded_at = '2020-01-02'`)
      await shop.play('installments = true', paid(3000))
      expect(await shop.summary()).toBe(summary)
    },
  )

  it('is reported as short until a deposit from before the first start is confirmed', async () => {
    const shop = await openShop({
      before: 'insert into shop.carts (id, installments) values (1, true)',
    })
    await shop.play(paid(3000, 'p2'))
    expect(await shop.summary()).toBe('partly_paid payment_held')
    shop.provider.change({ ...paid(1900), paidAt: new Date('2020-01-01') })
    await shop.hookledger.orders.confirm({ id: 1, source: 'pay', payment: 'p1', timeoutMs: 60_000 })
    expect(await shop.summary()).toBe('paid fulfilled')
  })
})

describe.each(Object.entries(providers))('two sources on one account of %s', (provider, create) => {
  async function open() {
    const account = await create()
    const shop = await openWith(openShop, { pay: account, cards: account })
    const deliver = async (...names) => {
      const webhooks = account.webhooks.splice(0)
      for (const name of names) {
        for (const webhook of webhooks) await shop.post(name, webhook)
        await shop.decide()
      }
    }
    await shop.play('installments = true')
    return { account, shop, deliver }
  }

  it('count a payment once, and take its refund from either', async () => {
    const { account, shop, deliver } = await open()
    account.start({ cents: 2450 })
    await deliver('pay', 'cards')
    expect(await shop.summary()).toBe('partly_paid')
    const balance = account.start({ cents: 2450 })
    await deliver('cards')
    account.refund(balance, 900)
    await deliver('pay')
    expect(await amount(shop, 'kept')).toBe(4000)
    await shop.ask('refund', { amount: 500 }).then(shop.send)
    await deliver('cards', 'pay').then(shop.reconcile)
    expect([await shop.summary(), await shop.statuses(), await amount(shop, 'kept')]).toEqual([
      'paid fulfilled',
      ['done'],
      3500,
    ])
    expect(await repeatedSources(shop.parts.database(), shop.parts.config)).toEqual([
      expect.stringContaining('read one account'),
    ])
  })

  it.each([
    [4900, 'paid fulfilled'],
    [2450, 'paid fulfilled row_differs'],
  ])('count the stored copy of a payment of %i once', async (cents, summary) => {
    const { account, shop, deliver } = await open()
    const payment = account.start({ cents })
    account.refund(payment, 1)
    await shop.play('total = 4898')
    const webhooks = [...account.webhooks]
    await deliver('pay')
    // While the first source has another provider, the second records the payment again.
    await rewrite(
      shop,
      `update sources set provider = 'other' where (provider, provider_account) = ('${provider}', 'pay')`,
    )
    account.webhooks.push(...webhooks)
    await deliver('cards')
    await rewrite(
      shop,
      `update sources set provider = '${provider}' where provider = 'other'; ${asOlder}`,
    )
    expect(await amount(shop, 'kept')).toBe(2 * (cents - 1))
    await shop.reconcile()
    expect(await amount(shop, 'kept')).toBe(cents - 1)
    account.refund(payment, 900)
    await deliver('cards', 'pay').then(shop.reconcile)
    expect([await shop.summary(), await amount(shop, 'kept')]).toEqual([summary, cents - 901])
  })
})

it.each(Object.entries(providers))(
  'refunds through a source of %s that was renamed beside another account',
  async (provider, create) => {
    const [other, account] = [await create(), await create()]
    const shop = await openWith(openShop, { other, pay: account })
    account.start({ cents: 4900 })
    const second = account.start({ cents: 4900 })
    await shop.deliverAll()
    await rewrite(
      shop,
      `update sources set provider_account = 'former' where (provider, provider_account) = ('${provider}', 'pay')`,
    )
    await shop.repair('paid_twice', { choice: `refund:${second}` }).then(shop.send)
    account.drop('after')
    await shop.ask('refund', { amount: 500 }).then(shop.send)
    await shop.expireKeys()
    for (let round = 0; round < 3; round++) await shop.hurry().then(shop.send)
    expect([await shop.summary(), await shop.statuses(), await amount(shop, 'kept')]).toEqual([
      'paid fulfilled',
      ['done', 'done'],
      4400,
    ])
  },
)
