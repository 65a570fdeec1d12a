// @module-tag slow
/** What billing makes of facts, whichever adapter reports them. */
import { describe, expect, it } from 'vitest'
import { advance } from './credits/store.ts'
import { at, bill, line, useFactsStore, usd } from './facts-store.ts'
import { products } from './store.ts'

const open = useFactsStore()
const once = { recurring: false, period: undefined }

describe('sales', () => {
  const basket = [
    line('lifetime', { ...once, total: 600 }),
    line('price_pack', { ...once, total: 400 }),
  ]

  it('takes a refund from the lines that it names, and restores them if it fails', async () => {
    const store = await open()
    await store.sell('a', basket)
    const pack = { lines: [{ line: 'price_pack', amount: 100 }] }
    expect(await store.refund('a', 're_1', 100, pack)).toEqual({ pro: 1, tokens: 375 })
    const license = { lines: [{ line: 'lifetime', amount: 600 }] }
    expect(await store.refund('a', 're_2', 600, license)).toEqual({ tokens: 375 })
    expect(await store.refund('a', 're_3', 100)).toEqual({ tokens: 250 })
    expect(await store.refund('a', 're_2', 600, { status: 'failed' })).toEqual({
      pro: 1,
      tokens: 334,
    })
    expect(await store.failedChecks()).toEqual([])
  })

  it('takes nothing for tax, even if partial refunds revoke', async () => {
    const store = await open({ partialRefund: 'revoke' })
    await store.sell('a', basket)
    expect(await store.refund('a', 're_1', 200, { tax: 200 })).toEqual({ pro: 1, tokens: 500 })
    expect(await store.refund('a', 're_2', 400)).toEqual({ tokens: 250 })
    expect(await store.refund('a', 're_3', 400, { via: 'out_of_band' })).toEqual({})
  })

  it('applies lines that are named after the refund', async () => {
    const store = await open()
    await store.sell('a', basket)
    expect(await store.refund('a', 're_1', 400)).toEqual({ pro: 1, tokens: 300 })
    const lines = [{ line: 'price_pack', amount: 400, isFull: true }]
    expect(await store.refund('a', 're_1', 400, { lines })).toEqual({ pro: 1 })
  })

  it('gives the same results after a product is renamed', async () => {
    const store = await open()
    await store.sell('trial', [
      line('solo', { trial: true, period: { start: at(-20), end: at(-10) } }),
    ])
    await store.sell('a', [line('solo')])
    const { solo, ...others } = products
    await store.redeploy({
      products: {
        ...others,
        starter: { ...solo, credits: { tokens: { amount: 2000, trial: 50 } } },
      },
    })
    await store.sell('again', [line('solo', { trial: true })], { subscription: 'sub_2' })
    const change = [line('solo', { share: -0.5 }), line('team', { share: 0.5 })]
    expect(await store.sell('b', change)).toEqual({ tokens: 50 + 500 + 2000 })
    await store.refund('a', 're_1', 1)
    expect(store.hooks.at(-1)).toMatchObject({ hook: 'refunded', items: [{ product: 'starter' }] })
  })

  it('grants trial credits once per group, and paid lines beside a trial in full', async () => {
    const plan = (id: string) => ({
      ids: { stripe: id },
      group: 'plan',
      credits: { tokens: { amount: 100, trial: 5 } },
    })
    const store = await open({ products: { a: plan('a'), b: plan('b') } })
    await store.sell('first', [line('a', { trial: true })], { reason: 'trial' })
    const later = { trial: true, period: { start: at(0), end: at(9) } }
    const lines = [line('b', later), line('a', { trial: false })]
    expect(await store.sell('second', lines, { reason: 'trial' })).toEqual({ tokens: 105 })
  })

  it('reports a status that it does not know, until the sale is paid', async () => {
    const store = await open()
    await store.state('a', { unknown: [{ field: 'status', value: 'held' }] })
    expect(await store.column(`select evidence ->> 'status' from findings`)).toEqual([
      'status held',
    ])
    expect(await store.sell('a', basket, { total: usd(1000) })).toEqual({ pro: 1, tokens: 500 })
    expect(await store.findings()).toEqual([])
  })
})

describe('subscriptions', () => {
  const [solo, team] = [line('solo'), line('team', { quantity: 3 })]

  it('ends access when the first debit fails, whatever later fetches without bills say', async () => {
    const store = await open()
    expect(
      await store.mirror([solo], { bills: [bill('a', [solo], { status: 'pending' })] }),
    ).toEqual({ pro: 1 })
    const failed = bill('a', [solo], { status: 'failed' })
    expect(await store.mirror([solo], { bills: [failed] })).toEqual({})
    expect(await store.mirror([solo], { isSummary: true })).toEqual({})
    expect(
      await store.mirror([solo], { bills: [failed, bill('b', [solo], { reason: 'period' })] }),
    ).toEqual({ pro: 1 })
    expect(store.fetches).toEqual([false, false, true, true])
  })

  it('takes the lines and refunds of a bill from its recorded sale', async () => {
    const store = await open()
    await store.sell('a', [line('solo')])
    const upgrade = bill('b', [team], { status: 'failed', reason: 'change', createdAt: at(-5) })
    const paused = {
      status: 'paused',
      bills: [bill('a', [team], { isEstimate: true }), upgrade],
    } as const
    expect(await store.mirror([team], paused)).toEqual({ pro: 1, tokens: 1000 })
    expect(await store.mirror([team], { ...paused, returnsUnusedTime: true })).toEqual({
      tokens: 1000,
    })
    await store.refund('a', 're_1', 500)
    expect(await store.mirror([team], paused)).toEqual({ pro: 1, tokens: 500 })
    await store.refund('a', 're_2', 500)
    expect(await store.mirror([team], paused)).toEqual({})
  })

  it.each([
    [{ items: [] }, 'dead_event'],
    [{ endsAt: 'soon' }, 'dead_event'],
    [{ items: [{ ids: ['solo'], quantity: 0.5 }] }, 'dead_event'],
    [
      { status: 'paused', bills: [], unknown: [{ field: 'status', value: 'held' }] },
      'unknown_status',
    ],
    [
      { items: [{ ids: ['solo'], quantity: 0 }], unknown: [{ field: 'type', value: 'new' }] },
      'unknown_status',
    ],
  ] as const)('keeps access and opens a finding for %j', async (odd, kind) => {
    const store = await open()
    await store.mirror([solo])
    expect(await store.mirror([solo], odd)).toEqual({ pro: 1 })
    expect(await store.findings()).toEqual([kind])
  })

  it('grants a period that has no sale once', async () => {
    const store = await open()
    await store.mirror([solo], { unbilled: [solo] })
    expect(await store.mirror([solo], { unbilled: [solo] })).toEqual({ pro: 1, tokens: 1000 })
    expect(await store.failedChecks()).toEqual([])
  })

  it('calls pastDue for each failure, and trialEnding once while the trial runs on the clock', async () => {
    const store = await open()
    const ending = { status: 'trialing', isTrialEnding: true, trialEnd: at(3) } as const
    const late = { status: 'past_due', unpaidSince: at(0), bills: [] } as const
    for (const step of [ending, ending, late, late, {}, late]) await store.mirror([solo], step)
    await advance(store.bench.db, 4)
    expect(await store.holdings()).toEqual({})
    await store.mirror([solo], { ...ending, id: 'sub_2' })
    expect(store.hooks.filter(({ hook }) => hook !== 'subscribed')).toMatchObject([
      { hook: 'trialEnding', fact: { id: 'sub', trialEnd: at(3) } },
      { hook: 'pastDue', fact: { graceUntil: at(3) }, items: [{ product: 'solo', quantity: 1 }] },
      { hook: 'pastDue' },
    ])
  })
})
