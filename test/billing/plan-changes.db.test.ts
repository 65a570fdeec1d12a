// @module-tag slow
// @module-tag isolated
/** The options of `change` and `checkout` on Stripe, and the rules of the queue. */
import { describe, expect, it } from 'vitest'
import { stripeActions } from '../../src/providers/stripe/billing/actions.ts'
import { later } from './later.ts'
import { useStore } from './store.ts'
import { plans, stripeDriver, wait } from './stripe-states.ts'

const open = useStore()
const subject = 'ada'
const successUrl = 'https://example.com/thanks'
const updates = { method: 'POST', path: /^\/v1\/subscriptions\// } as const
const failure = (status, headers = { 'retry-after': '30' }) => ({
  status,
  headers,
  body: { error: { message: 'no' } },
})
const products = {
  ...plans,
  max: { ...plans.max, with: ['support'] },
  metered: {
    ids: { stripe: 'price_metered' },
    group: 'plan',
    with: ['calls'],
    entitlements: ['api'],
  },
  servers: {
    ids: { stripe: ['price_server', 'price_server_yearly'] },
    entitlements: { servers: 1 },
  },
  support: { ids: { stripe: 'price_support' }, entitlements: ['support'] },
  calls: { ids: { stripe: 'price_calls' }, entitlements: ['api'] },
}

async function shop(options = {}) {
  const store = await open({ billing: { products, afterCommit: {} }, ...options })
  const { stripe, billing } = store
  const driver = stripeDriver(store)
  for (const [name, unitAmount] of Object.entries({ server: 500, support: 700, metered: 2000 }))
    stripe.createPrice({ id: `price_${name}`, unitAmount, interval: 'month' })
  stripe.createPrice({ id: 'price_server_yearly', unitAmount: 5000, interval: 'year' })
  stripe.createPrice({ id: 'price_calls', unitAmount: 2, interval: 'month', metered: true })
  const current = () => stripe.all('subscription').at(-1)
  let keys = 0
  return {
    ...{ store, stripe, billing, driver, current },
    change: (request) => billing.change({ subject, key: `key-${keys++}`, ...request }),
    items: () =>
      Object.fromEntries(
        current().items.data.map(({ price, quantity = 0 }) => [price.id.slice(6), quantity]),
      ),
    totals: () => stripe.all('invoice').map(({ total }) => total),
    shown: async () => (await billing.overview(subject)).subscriptions[0],
    async subscribe(price, input = {}) {
      await store.link(store.subscribe(price, input).customer, subject)
      await store.deliver()
    },
    async enter(state) {
      await driver.states[state](subject)
      await driver.settle()
    },
    async queued(act) {
      const fault = stripe.fault({ match: { method: 'POST' }, respond: failure(429) })
      expect(await act()).toMatchObject({ status: 'pending' })
      fault.remove()
    },
  }
}

const done = { status: 'done' }

it.each([
  ['now', [3000, 3000, 6000], 6000],
  ['next_invoice', [3000, 9000], 3000],
  ['none', [3000, 6000], 3000],
])("bills a seat with prorate: '%s'", async (prorate, invoices, tokens) => {
  const { store, billing, subscribe, change, totals } = await shop()
  await subscribe('pro')
  const request = { subject, quantity: 2, prorate }
  expect((await billing.quote(request)).dueNow).toBe(tokens - 3000)
  expect(await change(request)).toMatchObject(done)
  expect(await store.holdings()).toEqual({ pro: 2, tokens })
  wait(store, 32)
  expect(totals()).toEqual(invoices)
})

it('counts prorations that wait for the next invoice as money kept or credited', async () => {
  const { store, stripe, subscribe, change, current } = await shop()
  await subscribe('pro', { quantity: 4 })
  const prorate = 'next_invoice'
  for (const quantity of [20, 4]) expect(await change({ quantity, prorate })).toMatchObject(done)
  stripe.refund({ ...store.paymentOf(current()), amount: 8000 })
  expect(await change({ quantity: 3, prorate })).toMatchObject(done)
  for (const prorate of ['next_invoice', 'now'])
    expect(await change({ quantity: 2, prorate })).toMatchObject({ code: 'unpaid' })
})

describe("a change at the period's end", () => {
  const when = 'period_end'

  it('keeps the discount with its end, the tax settings and the tag, and can be replaced', async () => {
    const { store, stripe, subscribe, change, current, totals, shown } = await shop()
    stripe.createCoupon({ id: 'TWO', percentOff: 50, months: 2 })
    const settings = { automatic_tax: { enabled: true }, description: 'Order 7' }
    await subscribe('pro', { discounts: [{ coupon: 'TWO' }], settings })
    const { discounts, metadata } = current()
    for (const quantity of [3, 2, 2]) {
      expect(await change({ product: 'basic', quantity, when })).toMatchObject(done)
      const { scheduled, periodEnd: at, items } = await shown()
      expect(scheduled).toEqual({ at, items: [{ product: 'basic', quantity }] })
      expect(items).toEqual([{ product: 'pro', quantity: 1 }])
    }
    expect(
      stripe.all('event').filter(({ type }) => type === 'subscription_schedule.updated'),
    ).toHaveLength(2)
    wait(store, 32)
    expect(current()).toMatchObject({ ...settings, discounts, metadata })
    await store.deliver()
    expect(await shown()).toMatchObject({ scheduled: null, items: [{ product: 'basic' }] })
    wait(store, 31)
    expect(totals()).toEqual([1500, 1000, 2000])
  })

  it('survives a seat sync, and is withdrawn by the present plan', async () => {
    const { subscribe, change, current, shown } = await shop()
    await subscribe('pro', { quantity: 3 })
    await change({ product: 'basic', quantity: 1, when })
    for (const _ of [1, 2]) {
      expect(await change({ quantity: 3 })).toMatchObject(done)
      expect((await shown()).scheduled.items).toEqual([{ product: 'basic', quantity: 3 }])
    }
    expect(await change({ product: 'pro' })).toMatchObject(done)
    expect([(await shown()).scheduled, current().schedule]).toEqual([null, null])
  })

  it('expires if the period renews first, and leaves a foreign schedule alone', async () => {
    const { store, stripe, subscribe, change, queued, current } = await shop()
    await subscribe('pro')
    const request = { key: 'late', product: 'basic', when }
    await queued(() => change(request))
    wait(store, 32)
    await later(store)
    expect(await change(request)).toMatchObject({ status: 'refused', code: 'expired' })
    const { id, current_phase: phase } = stripe.createSchedule(current().id)
    const items = [{ price: 'price_pro' }]
    stripe.updateSchedule(id, {
      phases: [{ items, start: phase.start_date }, { items }, { items }],
    })
    for (const each of [{ when }, {}])
      await expect(change({ product: 'basic', ...each })).rejects.toMatchObject({
        code: 'HKL_BILLING_UNSUPPORTED',
      })
  })
})

describe('add-ons', () => {
  it('are sold, changed and replaced beside the plan, and unlisted items stay', async () => {
    const { store, stripe, billing, change, items, current, shown } = await shop()
    const { id } = await billing.checkout({
      subject,
      product: 'max',
      addOns: { servers: 2 },
      successUrl,
    })
    stripe.completeSession(id)
    await expect(billing.checkout({ subject, product: 'pro', successUrl })).rejects.toThrow(
      'just subscribed',
    )
    expect(await store.settled()).toEqual({ max: 1, support: 1, servers: 2, tokens: 6000 })
    expect(await billing.quote({ subject, addOns: { servers: 3 } })).toMatchObject({
      dueNow: 500,
    })
    for (const [request, expected] of [
      [{ addOns: { servers: 3 } }, { max: 1, support: 1, server: 3 }],
      [
        { product: 'pro', quantity: 2 },
        { pro: 2, server: 3 },
      ],
      [{ product: 'yearly' }, { yearly: 2, server_yearly: 3 }],
      [{ addOns: { servers: 0 } }, { yearly: 2 }],
    ]) {
      expect(await change(request)).toMatchObject(done)
      expect(items()).toEqual(expected)
    }
    stripe.cancelSubscription(current().id)
    const { customer } = store.subscribe('server', {
      more: [{ price: 'price_gold' }, { price: 'price_pro' }],
    })
    await store.link(customer, subject)
    await store.deliver()
    await change({ product: 'max' })
    expect(items()).toEqual({ server: 1, gold: 1, max: 1, support: 1 })
    expect(await shown()).toMatchObject({ price: 'max' })
  })

  it('follow a pending change only if they do not undo it', async () => {
    const { store, subscribe, change, queued, items } = await shop()
    await subscribe('pro')
    await queued(() => change({ addOns: { servers: 2 } }))
    const requests = [
      { key: 'a', quantity: 2 },
      { key: 'b', addOns: { servers: 4 } },
    ]
    for (const request of requests) await change(request)
    await later(store)
    expect(await Promise.all(requests.map(change))).toMatchObject([{ code: 'superseded' }, done])
    expect(items()).toEqual({ pro: 1, server: 4 })
  })

  it('never let a change discard usage', async () => {
    const { store, stripe, billing, change, current, items } = await shop()
    stripe.configure({ billingMode: 'classic' })
    stripe.completeSession((await billing.checkout({ subject, product: 'metered', successUrl })).id)
    await store.deliver()
    expect(items()).toEqual({ metered: 1, calls: 0 })
    expect(await change({ product: 'pro' })).toMatchObject({
      code: 'would_lose',
      detail: expect.stringContaining('period_end'),
    })
    stripe.setCard(current().customer, 'declines')
    expect(await change({ quantity: 2 })).toMatchObject({ status: 'refused', code: 'declined' })
    expect(current().pending_update).toBeNull()
  })
})

it('bills a pending proration when it cancels now', async () => {
  const { billing, subscribe, change, totals } = await shop()
  await subscribe('pro')
  await change({ quantity: 2, prorate: 'next_invoice' })
  expect(await billing.cancel({ subject, key: 'a', when: 'now' })).toMatchObject(done)
  expect(totals()).toEqual([3000, 3000])
})

it('adds a coupon once, beside the existing discount', async () => {
  const { stripe, subscribe, change, current, totals } = await shop()
  stripe.createCoupon({ id: 'TWO', percentOff: 10, months: 2 })
  stripe.createCoupon({ id: 'ONCE', amountOff: 100, duration: 'once' })
  await subscribe('pro', { discounts: [{ coupon: 'HALF' }] })
  const [first] = current().discounts
  expect(await change({ coupon: 'TWO' })).toMatchObject(done)
  const { discounts } = current()
  expect(await change({ coupon: 'TWO' })).toMatchObject(done)
  expect([current().discounts, discounts[0], discounts.length, totals()]).toEqual([
    discounts,
    first,
    2,
    [1500],
  ])
  expect(await change({ quantity: 2, coupon: 'ONCE' })).toEqual({
    ...done,
    operation: expect.any(String),
  })
  expect(await change({ coupon: 'NONE' })).toMatchObject({ status: 'refused', code: 'provider' })
})

it('keeps a price whose lookup key has moved', async () => {
  const { stripe, subscribe, change, items, totals } = await shop()
  await subscribe('pro')
  stripe.updatePrice('price_pro', { lookup_key: null })
  stripe.createPrice({ id: 'price_dearer', lookupKey: 'pro', unitAmount: 4500, interval: 'month' })
  for (const request of [{ product: 'pro' }, { price: 'pro' }, { product: 'pro', quantity: 2 }])
    await change(request)
  expect([items(), totals()]).toEqual([{ pro: 2 }, [3000, 3000]])
})

it('bills a new interval in full after a refund, also in flexible billing mode', async () => {
  const { store, stripe, subscribe, change, current, totals } = await shop()
  stripe.configure({ billingMode: 'flexible' })
  await subscribe('yearly')
  stripe.refund(store.paymentOf(current()))
  expect(await change({ product: 'basic' })).toMatchObject(done)
  expect(totals()).toEqual([80_000, 1000])
})

it('throws for bad input before anything is recorded, and names the field', async () => {
  const { store, billing, subscribe, current } = await shop()
  await subscribe('max', { more: [{ price: 'price_support' }] })
  const order = `stripe:sale:${current().latest_invoice}`
  const sale = { product: 'pro', subject: 'bob', successUrl }
  for (const [call, request, field] of [
    ['change', { quantity: 2, prorate: 'later' }, 'prorate'],
    ['change', { quantity: 2, prorate: 'none', when: 'period_end' }, 'prorate'],
    ['change', { product: 'yearly', prorate: 'none' }, 'prorate'],
    ['change', { endTrial: true, when: 'period_end' }, 'endTrial'],
    ['change', { quantity: 2, resume: 'yes' }, 'resume'],
    ['change', { coupon: '' }, 'coupon'],
    ['change', { addOns: ['servers'] }, 'addOns'],
    ['change', { addOns: { server: 1 } }, 'addOns'],
    ['change', { addOns: { servers: -1 } }, 'addOns'],
    ['change', { addOns: { servers: 1.5 } }, 'addOns'],
    ['change', { addOns: { calls: 1 } }, 'metered'],
    ['change', { addOns: { basic: 1 } }, 'group'],
    ['change', { addOns: { support: 0 } }, 'always comes'],
    ['change', { product: 'pro', qantity: 2 }, '"quantity"'],
    ['quote', { product: 'pro', addons: {} }, '"addOns"'],
    ['quote', { product: 'pro', atPeriodEnd: true }, "when: 'period_end'"],
    ['cancel', { wehn: 'now' }, '"when"'],
    ['resume', { subscriptionId: 'sub_1' }, '"subscription"'],
    ['refund', { order, reason: 'asked', actor: 'grace', amout: 10 }, '"amount"'],
    ['checkout', { ...sale, add_ons: { servers: 1 } }, '"addOns"'],
    ['checkout', { ...sale, product: 'yearly', addOns: { support: 1 } }, 'interval'],
    ['checkout', { ...sale, params: { line_items: [{ price: 'price_gold' }] } }, 'line_items'],
  ])
    await expect(
      billing[call]({
        ...(call !== 'refund' && { subject }),
        ...(call !== 'checkout' && { key: 'k' }),
        ...request,
      }),
      JSON.stringify(request),
    ).rejects.toThrow(field)
  expect(await store.column(`select 1 from outbox_operations`)).toEqual([])
})

it("keeps a refusal as its key's result, and shows it in the preview", async () => {
  const { stripe, billing, enter, change, current } = await shop()
  await enter('past due')
  const request = { subject, key: 'a', product: 'basic' }
  const refusal = { code: 'unpaid', detail: expect.stringContaining('billing.portal') }
  expect(await billing.quote(request)).toMatchObject({ dueNow: 0, currency: 'USD', refusal })
  expect(await change(request)).toMatchObject(refusal)
  stripe.payInvoice(current().latest_invoice)
  expect([await change(request), await change({ product: 'basic' })]).toMatchObject([refusal, done])
})

it('still cancels if the key may not stop the retries, and says so', async () => {
  const { store, stripe, billing, enter, current } = await shop()
  await enter('past due on a change')
  stripe.fault({ match: { method: 'POST', path: /^\/v1\/invoices\// }, respond: failure(403) })
  expect(await billing.cancel({ subject, key: 'a' })).toMatchObject(done)
  expect([current().cancel_at_period_end, await store.findings()]).toEqual([true, ['key_refused']])
})

describe('the queue', () => {
  it.each([
    ['period_end', 'superseded', 'done', 'active'],
    ['now', 'done', 'superseded', 'canceled'],
  ])(
    'has a cancellation (%s) and a resumption for 70 minutes',
    async (when, first, second, status) => {
      const { store, stripe, billing, subscribe, current } = await shop()
      await subscribe('pro')
      const both = async () => [
        await billing.cancel({ subject, key: 'a', when }),
        await billing.resume({ subject, key: 'b' }),
      ]
      const fault = stripe.fault({
        match: {
          path: /^\/v1\/(subscriptions\/|invoiceitems)/,
          method: when === 'now' ? 'DELETE' : 'POST',
        },
        respond: failure(429),
      })
      expect(await both()).toMatchObject([{ status: 'pending' }, { status: 'pending' }])
      fault.remove()
      await later(store, 70)
      expect((await both()).map((each) => each.code ?? each.status)).toEqual([first, second])
      expect(current()).toMatchObject({ status, cancel_at_period_end: false })
    },
  )

  it('charges no change before a cancellation now', async () => {
    const { store, billing, subscribe, change, queued, totals, current } = await shop()
    await subscribe('pro')
    await queued(() => change({ key: 'a', quantity: 5 }))
    await billing.cancel({ subject, key: 'b', when: 'now' })
    await later(store)
    expect(await change({ key: 'a', quantity: 5 })).toMatchObject({ code: 'superseded' })
    expect([current().status, totals()]).toEqual(['canceled', [3000]])
  })
})

describe('an accepted call', () => {
  it.each([
    ['with', stripeActions, { status: 'done', applied: { quantity: 1 } }, 'action_differs'],
    [
      'without',
      { ...stripeActions, wasAccepted: undefined },
      { status: 'pending' },
      'operation_uncertain',
    ],
  ])(
    'is not sent again after a lost response and an undo, %s events',
    async (_, actions, result, kind) => {
      const { store, stripe, subscribe, change, current, totals } = await shop({
        adapter: { actions },
      })
      await subscribe('pro')
      stripe.fault({ match: updates, phase: 'answer', respond: failure(500), once: true })
      await change({ key: 'a', quantity: 2 })
      stripe.changeSubscription(current().id, { quantity: 1 })
      await later(store, 11)
      await later(store, 11)
      expect(await change({ key: 'a', quantity: 2 })).toMatchObject(result)
      expect([totals(), await store.findings()]).toEqual([[3000, 3000], [kind]])
    },
  )

  it('is done with what the provider made of it', async () => {
    const update = (api, current, command, key) =>
      stripeActions.update(api, current, { ...command, to: { ...command.to, quantity: 3 } }, key)
    const { store, subscribe, change } = await shop({
      adapter: { actions: { ...stripeActions, update } },
    })
    await subscribe('basic')
    expect(await change({ product: 'pro' })).toMatchObject({
      ...done,
      applied: { price: 'price_pro', quantity: 3 },
    })
    expect(await store.findings()).toEqual(['action_differs'])
  })

  it('is remembered when the next fetch fails', async () => {
    const actions = { ...stripeActions, wasAccepted: undefined }
    const { store, stripe, billing, subscribe, current } = await shop({ adapter: { actions } })
    await subscribe('pro')
    const stop = stripe.onEvent(() => stripe.fault({ respond: failure(503), once: true }))
    expect(await billing.cancel({ subject, key: 'a' })).toMatchObject({ status: 'pending' })
    stop()
    stripe.cancelAtPeriodEnd(current().id, false)
    await later(store, 11)
    expect(await billing.cancel({ subject, key: 'a' })).toMatchObject(done)
    expect([current().cancel_at, await store.findings()]).toEqual([null, ['action_differs']])
  })
})
