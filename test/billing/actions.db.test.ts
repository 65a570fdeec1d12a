// @module-tag slow
/** Actions on Stripe. The adapter conformance suite covers the other providers. */
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { refundableOf } from '../../src/billing/calls/refunds.ts'
import { mergeSubjects } from '../../src/library/calls/subjects/subjects.ts'
import { explainText } from '../../src/cli/format/explain-text.ts'
import { explain } from '../../src/operator/explain/explain.ts'
import { destinationStatus } from '../../src/operator/outbox/destinations.ts'
import { resendOperation } from '../../src/operator/outbox/controls.ts'
import { stripeActions } from '../../src/providers/stripe/billing/actions.ts'
import { later } from './later.ts'
import { products, useStore, type Store } from './store.ts'

const open = useStore()
const subject = 'ada'
const by = { reason: 'asked for it', actor: 'grace' }
const updates = { method: 'POST', path: /^\/v1\/subscriptions\// } as const
const refunds = { method: 'POST', path: '/v1/refunds' } as const
const failure = (status: number, headers = {}) => ({
  status,
  headers,
  body: { error: { type: 'api_error', message: 'no' } },
})

async function subscribed(options?: Parameters<typeof open>[0], input = {}) {
  const store = await open(options)
  const { id, customer } = store.subscribe('team', { quantity: 2, ...input })
  await store.link(customer as string, subject)
  await store.deliver()
  const current = () => store.stripe.find('subscription', id)!
  return { store, id, customer: customer as string, current, billing: store.billing }
}

async function bought() {
  const store = await open()
  const sale = store.buy('pack')
  await store.deliver()
  return { store, ...sale, billing: store.billing }
}

/** Records an action and leaves it to a worker, as a long wait for the rate limit does. */
async function queued<T>(store: Store, act: () => Promise<T>, match: object = updates) {
  const fault = store.stripe.fault({ match, respond: failure(429, { 'retry-after': '30' }) })
  const action = await act()
  fault.remove()
  expect(action).toMatchObject({ status: 'pending' })
  return action
}

describe('a subscription', () => {
  it('is upgraded once per key, at the previewed price and without a webhook', async () => {
    const { store, billing } = await subscribed()
    expect(await destinationStatus(store.bench.db)).toMatchObject([
      { destination: 'billing-hooks' },
    ])
    const request = { subject, quantity: 5 }
    expect(await billing.quote(request)).toMatchObject({ dueNow: 24_000, currency: 'USD' })
    expect(store.queued).toEqual([])
    const change = () => billing.change({ ...request, key: 'k' })
    const [first, second] = await Promise.all([change(), change()])
    expect([first.status, second, await change()]).toEqual(['done', first, first])
    expect(await store.holdings()).toEqual({ seats: 5, tokens: 20_000 })
    expect(store.stripe.all('invoice').map(({ total }) => total)).toEqual([16_000, 24_000])
    for (const other of [
      billing.change({ subject, quantity: 6, key: 'k' }),
      billing.change({ ...request, subject: 'bob', key: 'k' }),
      billing.cancel({ subject, key: 'k' }),
    ].map((each) => each.catch(({ code }) => code)))
      expect(await other).toBe('HKL_OUTBOX_CHANGED')
    expect(await billing.change({ ...request, key: 'reached' })).toMatchObject({ status: 'done' })
    expect(store.stripe.all('invoice')).toHaveLength(2)
    expect(await store.settled()).toEqual({ seats: 5, tokens: 20_000 })
    expect([await store.findings(), await store.failedChecks()]).toEqual([[], []])
  })

  it('keeps its quantity and interval in another product', async () => {
    const solo = { ...products.solo, ids: { stripe: ['annual', 'solo'] } }
    const { billing, current } = await subscribed({
      billing: { products: { team: products.team, solo } },
    })
    await billing.change({ subject, product: 'solo', key: 'a' })
    expect(current().items.data).toMatchObject([{ price: { id: 'price_solo' }, quantity: 2 }])
    await billing.change({ subject, price: 'annual', key: 'b' })
    expect(current().items.data).toMatchObject([{ price: { id: 'price_annual' }, quantity: 2 }])
  })

  it.each([
    ['payInvoice', { status: 'done' }, 5],
    ['voidInvoice', { status: 'refused', code: 'expired' }, 2],
  ] as const)('keeps its plan while the card fails, until %s', async (verb, ending, seats) => {
    const { store, billing, customer, current } = await subscribed()
    store.stripe.setCard(customer, 'declines')
    const change = (key = 'k') => billing.change({ subject, quantity: 5, key })
    const { operation, ...action } = await change()
    expect(action).toEqual({ status: 'needs_payment', url: expect.stringMatching(/^http/) })
    expect(await change('again')).toMatchObject(action)
    expect(await store.settled()).toEqual({ seats: 2, tokens: 8000 })
    store.stripe[verb](current().latest_invoice as string)
    expect(await change()).toEqual({ operation, ...ending })
    expect(await store.settled()).toEqual({ seats, tokens: seats * 4000 })
    expect(await store.findings()).toEqual([])
  })

  it('is canceled, resumed and ended, also after a merge', async () => {
    const { store, billing } = await subscribed()
    const shown = async () => (await billing.overview(subject)).subscriptions[0]
    const { operation } = await billing.cancel({ subject, key: 'a' })
    expect((await shown())?.endsAt).toEqual(expect.any(String))
    await store.bench.db.transaction((tx) =>
      mergeSubjects(store.bench.db, tx, { from: subject, into: 'org', ...by }),
    )
    await billing.resume({ subject: 'org', key: 'b' })
    expect(await billing.cancel({ subject: 'org', key: 'a' })).toEqual({
      operation,
      status: 'done',
    })
    expect((await shown())?.endsAt).toBeNull()
    await billing.cancel({ subject, key: 'c', when: 'now', ...by })
    expect((await shown())?.state).toBe('ended')
    expect(
      await store.column(
        `select act || ' by ' || actor from operator_acts where act like 'billing%' order by act_id`,
      ),
    ).toEqual(['billing cancel by app', 'billing resume by app', 'billing cancel by grace'])
  })

  it('records nothing for a request that cannot be carried out', async () => {
    const { store, billing, id } = await subscribed()
    const gift = store.subscribe('solo', { metadata: { hookledger: 'app:bob' } })
    const several = store.subscribe('solo', { metadata: {}, more: [{ price: 'price_team' }] })
    await store.link(several.customer as string, 'eve')
    store.subscribe('solo')
    await store.deliver()
    const ours = { subject, subscription: id }
    for (const [call, request, code] of [
      ['change', { subject: 'eve', quantity: 3 }, 'BILLING_UNSUPPORTED'],
      ['change', { subject: 'bob', product: 'team' }, 'BILLING_NO_CUSTOMER'],
      ['resume', { subject: 'bob' }, 'BILLING_NO_CUSTOMER'],
      ['change', { ...ours, product: 'solo' }, 'BILLING_SUBSCRIBED'],
      ['change', { ...ours, product: 'pack' }, 'BILLING_INVALID'],
      ['change', { ...ours, product: 'taem' }, 'CONFIG_UNKNOWN_NAME'],
      ['change', { ...ours, product: 'team', price: 'solo' }, 'CONFIG_UNKNOWN_NAME'],
      ['change', { ...ours, quantity: 1.5 }, 'BILLING_INVALID'],
      ['change', ours, 'BILLING_INVALID'],
      ['cancel', { subject }, 'BILLING_INVALID'],
      ['cancel', { subject: 'nobody' }, 'BILLING_INVALID'],
      ['cancel', { subject, subscription: gift.id }, 'BILLING_INVALID'],
      ['cancel', { ...ours, when: 'soon' }, 'BILLING_INVALID'],
      ['cancel', { ...ours, key: '' }, 'BILLING_INVALID'],
      ['refund', { order: `stripe:subscription:${id}`, ...by }, 'BILLING_INVALID'],
    ] as const)
      await expect(
        billing[call]({ key: 'k', ...request }),
        JSON.stringify(request),
      ).rejects.toMatchObject({ code: `HKL_${code}` })
    expect(
      await store.column(`select 1 from outbox_operations where destination like 'billing:%'`),
    ).toEqual([])
  })

  it('does not fulfill an earlier invoice when a change bills nothing', async () => {
    const store = await open()
    await store.link(store.subscribe('team').customer as string, subject)
    await store.deliver(store.take(/^customer.subscription/))
    const action = await store.billing.change({ subject, quantity: 1, key: 'a' })
    expect([action.status, await store.holdings()]).toEqual(['done', { seats: 1 }])
  })

  it('has its schedule released for a cancellation, and is not changed under one', async () => {
    const { store, billing, id, current } = await subscribed()
    const respond = (path: string, body: object) =>
      store.stripe.fault({ match: { path }, respond: { status: 200, body }, once: true })
    const scheduled = () =>
      respond(`/v1/subscriptions/${id}`, { ...current(), schedule: 'sub_sched_1' })
    scheduled()
    await expect(billing.change({ subject, quantity: 3, key: 'a' })).rejects.toThrow('schedule')
    scheduled()
    scheduled()
    const release = respond('/v1/subscription_schedules/sub_sched_1/release', { id: 'sub_sched_1' })
    expect(await billing.cancel({ subject, key: 'b' })).toMatchObject({ status: 'done' })
    expect([release.hits, current().cancel_at_period_end]).toEqual([1, true])
  })

  it('is not blocked by a refusal', async () => {
    const { store, billing } = await subscribed()
    store.stripe.fault({ match: updates, respond: failure(403), once: true })
    expect(await billing.cancel({ subject, key: 'a' })).toMatchObject({
      status: 'refused',
      code: 'provider',
      detail: expect.stringContaining('permission'),
    })
    expect(await billing.cancel({ subject, key: 'b' })).toMatchObject({ status: 'done' })
    expect(await store.findings()).toEqual([])
  })

  it('gets a call that was lost again after ten minutes, and later ones in sequence', async () => {
    const { store, billing, current } = await subscribed()
    const lost = store.stripe.fault({
      match: updates,
      phase: 'during',
      respond: failure(500, { 'retry-after': '30' }),
      once: true,
    })
    expect(await billing.cancel({ subject, key: 'a' })).toMatchObject({ status: 'pending' })
    const change = () => billing.change({ subject, key: 'b', quantity: 3, prorate: 'none' })
    expect(await change()).toMatchObject({ status: 'pending' })
    await later(store, 9)
    expect([lost.hits, store.queued]).toEqual([1, []])
    await later(store, 2)
    expect(store.take().map(({ data }) => data.object.items.data[0].quantity)).toEqual([2, 3])
    expect(await change()).toMatchObject({ status: 'done', endsAt: expect.any(String) })
    expect(current().cancel_at_period_end).toBe(true)
  })

  it.each([
    ['superseded', 0, 3],
    ['expired', 61, 2],
  ])('refuses a change as %s, and still cancels', async (code, minutes, quantity) => {
    const { store, billing, id, current } = await subscribed()
    const change = () => billing.change({ subject, quantity: 5, key: 'a' })
    await queued(store, change)
    await billing.cancel({ subject, key: 'b' })
    store.stripe.changeSubscription(id, { quantity })
    await later(store, minutes)
    expect(await change()).toMatchObject({ status: 'refused', code })
    expect(current()).toMatchObject({ cancel_at_period_end: true, items: { data: [{ quantity }] } })
    expect(await store.findings()).toEqual([])
  })

  it.each([
    [{ quantity: 2 }, { status: 'done' }, 2],
    [{ quantity: 7 }, { status: 'done' }, 7],
    [{ product: 'solo' }, { status: 'refused', code: 'superseded' }, 5],
  ])('follows a pending change to 5 seats with %j', async (next, ending, quantity) => {
    const { store, billing, current } = await subscribed()
    await queued(store, () => billing.change({ subject, quantity: 5, key: 'a' }))
    const change = () => billing.change({ subject, ...next, key: 'b' })
    expect(await change()).toMatchObject({ status: 'pending' })
    await later(store)
    expect(await change()).toMatchObject(ending)
    expect(current().items.data).toMatchObject([{ price: { id: 'price_team' }, quantity }])
  })

  it('is resumed after a pending change and a pending cancellation', async () => {
    const { store, billing, current } = await subscribed()
    await queued(store, () => billing.change({ subject, quantity: 5, key: 'a' }))
    await billing.cancel({ subject, key: 'b' })
    await billing.resume({ subject, key: 'c' })
    await later(store)
    expect(await billing.resume({ subject, key: 'c' })).toMatchObject({ status: 'done' })
    expect(current().cancel_at_period_end).toBe(false)
  })

  it('explains what each action asked for and how it ended', async () => {
    const { store, billing, customer } = await subscribed()
    store.stripe.fault({ match: updates, respond: failure(403), once: true })
    await billing.cancel({ subject, key: 'a', ...by })
    store.stripe.setCard(customer, 'declines')
    await billing.change({ subject, quantity: 5, key: 'b' })
    await queued(store, () => billing.cancel({ subject, key: 'c' }))
    const plain = new Proxy({}, { get: () => (text) => text })
    const text = explainText(await explain(store.bench.db, subject), plain)
    for (const line of [
      /grace ran billing cancel .*\n.*because asked for it\n.*when period_end/,
      /cancel to \S+ call 1, refused \(.*HTTP 403/,
      /app ran billing change .*\n.*\n.*when now, price price_team, quantity 5/,
      /operation +change to \S+ +the first charge of in_\w+ failed/,
      /cancel to \S+ is pending after .*HTTP 429/,
    ])
      expect(text).toMatch(line)
  })

  it('reports a cancellation that lands after a renewal', async () => {
    const { store, billing, id, current } = await subscribed()
    await queued(store, () => billing.cancel({ subject, key: 'a' }))
    store.stripe.renewSubscription(id)
    await later(store)
    expect(current().cancel_at_period_end).toBe(true)
    expect(await store.findings()).toEqual(['late_cancellation'])
  })
})

describe('a refund', () => {
  it('is made by only one of two operators', async () => {
    const { store, order, billing } = await bought()
    const both = await Promise.allSettled(
      ['a', 'b'].map((key) => billing.refund({ order, key, amount: 600, ...by })),
    )
    expect(both.map((each) => each.value?.status ?? each.reason.code).sort()).toEqual([
      'HKL_BILLING_INVALID',
      'done',
    ])
    expect(await store.holdings()).toEqual({ tokens: 200 })
    const { operation } = await billing.refund({ order, key: 'rest', ...by })
    expect(store.stripe.all('refund').map(({ amount }) => amount)).toEqual([600, 400])
    expect([await store.settled(), await store.failedChecks()]).toEqual([{}, []])
    const sent = { operation_id: operation, destination: 'billing:stripe:refunds' }
    await expect(resendOperation(store.bench.db, new Map(), sent, by)).rejects.toThrow('twice')
  })

  it('counts refunds in progress and those whose webhook is late', async () => {
    const { store, order, paymentIntent, billing } = await bought()
    await queued(store, () => billing.refund({ order, key: 'a', amount: 300, ...by }), refunds)
    expect(await refundableOf(store.parts, order)).toEqual({
      amount: 700,
      currency: 'USD',
      isDisputed: false,
    })
    store.stripe.refund({ paymentIntent, amount: 200, status: 'pending' })
    await expect(billing.refund({ order, key: 'b', amount: 501, ...by })).rejects.toThrow(
      'only 500',
    )
  })

  it('is refused during a dispute', async () => {
    const { store, order, paymentIntent, billing } = await bought()
    store.stripe.openDispute({ paymentIntent })
    await expect(billing.refund({ order, key: 'a', ...by })).rejects.toThrow('in dispute')
  })

  it.each(['before', 'done', 'answer'] as const)('is made once after a 500 (%s)', async (phase) => {
    const { store, order, billing } = await bought()
    store.stripe.fault({ match: refunds, phase, respond: failure(500), once: true })
    expect(await billing.refund({ order, key: 'a', amount: 300, ...by })).toMatchObject({
      status: 'done',
    })
    expect(store.stripe.all('refund')).toHaveLength(1)
  })

  it('is never repeated in part by a provider without idempotency keys', async () => {
    const store = await open({
      adapter: { actions: { ...stripeActions, hasIdempotencyKeys: false } },
    })
    const [part, whole] = [store.buy('pack'), store.buy('pack')]
    await store.deliver()
    const lost = store.stripe.fault({
      match: refunds,
      respond: failure(500, { 'retry-after': '30' }),
    })
    const refund = () => store.billing.refund({ order: part.order, key: 'a', amount: 300, ...by })
    const { operation } = await refund()
    await store.billing.refund({ order: whole.order, key: 'b', ...by })
    lost.remove()
    const made = () => store.stripe.all('refund').map(({ amount }) => amount)
    await later(store, 9)
    expect([made(), await store.findings()]).toEqual([[], []])
    await later(store, 2)
    expect([made(), await store.findings()]).toEqual([[1000], ['operation_uncertain']])
    expect(await refund()).toEqual({ operation, status: 'pending' })
    await (await store.parts.outboxActs()).resolve(operation, { as: 'not_done' }, by)
    expect(await refund()).toEqual({ operation, status: 'done' })
    expect([made(), await store.findings()]).toEqual([[1000, 300], []])
  })

  it('delays an erasure until it is made, and leaves no trace of the subject', async () => {
    const store = await open()
    const name = 'user:ada-4711'
    const { order } = store.buy('pack', { metadata: { hookledger: `app:${name}` } })
    await store.deliver()
    const request = { order, key: `${name}-1`, reason: `${name} asked`, actor: 'grace' }
    await queued(store, () => store.billing.refund(request), refunds)
    expect(await store.hookledger.erase({ subject: name, ...by })).toEqual({ status: 'pending' })
    await later(store)
    await store.deliver()
    expect(await store.hookledger.erase({ subject: name, ...by })).toEqual({ status: 'done' })
    const rows = await store.column(
      'select a::text from operator_acts a union all select o::text from outbox_operations o',
    )
    expect(rows.join()).not.toContain(name)
    expect(await store.billing.refund(request)).toMatchObject({ status: 'done' })
  })
})

it('refuses an action inside a transaction', async () => {
  const errors: unknown[] = []
  const paid = ({ order }) =>
    store.billing.refund({ order, key: 'a', ...by }).catch(({ message }) => errors.push(message))
  const store = await open({ billing: { inTransaction: { paid } } })
  store.buy('pack')
  await store.deliver()
  expect(errors).toEqual([expect.stringContaining('afterCommit')])
})

it('caches prices for five minutes, and through an outage', async () => {
  const calls = { ids: { stripe: ['price_calls', 'unknown'] }, entitlements: ['api'], trialDays: 7 }
  const { pack, annual } = products
  const { stripe, billing } = await open({ billing: { products: { pack, annual, calls } } })
  stripe.createPrice({ id: 'price_calls', unitAmount: 2, interval: 'month', metered: true })
  const prices = await billing.prices()
  const name = (id) => stripe.find('product', stripe.find('price', id).product).name
  const tiered = [[{ upTo: null, unitAmount: 2, flatAmount: 0 }], 'graduated']
  expect(prices.map(Object.values)).toEqual([
    ['pack', 'stripe', 'price_pack', 1000, 'USD', null, null, name('price_pack'), null],
    ['annual', 'stripe', 'annual', 12_000, 'USD', 'year', 1, name('price_annual'), null],
    ['calls', 'stripe', 'price_calls', null, 'USD', 'month', 1, name('price_calls'), 7, ...tiered],
  ])
  const outage = stripe.fault({ respond: failure(503) })
  expect([await billing.prices(), outage.hits]).toEqual([prices, 0])
  const clock = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 301_000)
  onTestFinished(() => clock.mockRestore())
  expect(await billing.prices()).toEqual(prices)
  expect(outage.hits).toBeGreaterThan(0)
})
