// @module-tag long
/** An action on Stripe loses nothing that it does not name. */
import { readFileSync } from 'node:fs'
import ts from 'typescript'
import { describe, expect, it } from 'vitest'
import { recordedAction } from '../../src/billing/calls/action-operations.ts'
import { planCancel } from '../../src/billing/calls/actions.ts'
import { stripeActions } from '../../src/providers/stripe/billing/actions.ts'
import { products, useLossShop } from './loss-shop.ts'

const open = useLossShop()
const when = 'period_end'
/** Without `losses`. */
const done = { status: 'done', operation: expect.any(String) }
const lost = (kind, text = '') => ({ losses: [{ kind, detail: expect.stringContaining(text) }] })
const wouldLose = (kind, text) => ({ status: 'refused', code: 'would_lose', ...lost(kind, text) })
const withUpdate = (update) => ({ adapter: { actions: { ...stripeActions, update } } })
const severities = (store) =>
  store.column(`select kind || ' ' || severity from findings where state = 'open' order by 1`)

describe('a yearly plan with monthly usage', () => {
  it('can be lowered and switched in its second month, and keeps its year when canceled', async () => {
    const { store, buyer } = await open()
    const ada = await buyer('ada', { quantity: 3 })
    expect(await ada.change({ price: 'annual' })).toEqual(done)
    await ada.use(60)
    await ada.days(35)
    expect(await ada.change({ quantity: 2 })).toEqual(done)
    expect(await ada.change({ product: 'scale' })).toEqual(done)
    expect(await ada.cancel({ feedback: 'too_expensive' })).toEqual(done)
    expect(ada.current().cancellation_details.feedback).toBe('too_expensive')
    await ada.days(325)
    expect(await ada.seats()).toBe(2)
    await ada.days(10)
    expect([await ada.seats(), await store.findings()]).toEqual([0, []])
  })

  it('keeps its year if a usage invoice has failed, and reports the cents quietly', async () => {
    const { store, buyer } = await open()
    const ada = await buyer()
    await ada.change({ price: 'annual' })
    await ada.use(60)
    ada.card('declines')
    await ada.days(32)
    expect(await ada.cancel()).toEqual({ ...done, ...lost('usage', '60 units (1.00 USD)') })
    await ada.days(60)
    expect([await ada.seats(), await severities(store)]).toEqual([1, ['money_forfeited low']])
  })

  it("has the portal's early end reported and moved, and is not bought while set to cancel", async () => {
    const { store, stripe, buyer } = await open()
    const ada = await buyer()
    await ada.cancel()
    expect(await ada.change({ price: 'annual' })).toMatchObject(wouldLose('paid_time'))
    expect(await ada.change({ price: 'annual', resume: true })).toEqual(done)
    stripe.cancelAtPeriodEnd(ada.id)
    await ada.days(1)
    await store.reconcile()
    expect(await store.findings()).toEqual(['paid_time_cut'])
    expect(await ada.cancel()).toEqual(done)
    await store.deliver()
    await store.reconcile()
    expect(await store.findings()).toEqual([])
  })

  it('is reported once it has ended early, unless the app asked for that', async () => {
    const { store, stripe, buyer } = await open()
    const all = [await buyer('portal'), await buyer('dunning'), await buyer('now')]
    for (const each of all) await each.change({ price: 'annual' })
    const [portal, dunning, now] = all
    stripe.cancelAtPeriodEnd(portal.id)
    for (const each of [dunning, now]) {
      await each.use(60)
      each.card('declines')
    }
    await now.days(32)
    await now.cancel({ when: 'now' })
    await now.days(20)
    await store.reconcile()
    expect(
      await store.column(
        `select evidence ->> 'subject' from findings where kind = 'paid_time_cut' and state = 'open' order by 1`,
      ),
    ).toEqual(['dunning', 'portal'])
  })

  it('takes the yearly metered price in classic billing mode', async () => {
    const { store, stripe, buyer } = await open()
    stripe.configure({ billingMode: 'classic' })
    const [ada, bob] = [await buyer(), await buyer('bob')]
    await ada.use(60)
    expect(await ada.change({ price: 'annual' })).toMatchObject(wouldLose('usage', '60 unbilled'))
    expect([
      await ada.change({ price: 'annual', when }),
      await bob.change({ price: 'annual' }),
    ]).toEqual([done, done])
    await ada.days(32)
    expect([ada.invoices().at(-1).total, await store.findings()]).toEqual([12_100, []])
  })
})

it('ends a monthly plan with its own period, beside a yearly item', async () => {
  const { stripe, buyer } = await open()
  const ada = await buyer('ada', { seats: 1 })
  stripe.changeSubscription(ada.id, { items: [{ price: 'price_events_yearly' }] })
  expect(await ada.cancel()).toEqual(done)
  expect(ada.current().cancel_at).toBe(ada.current().items.data[0].current_period_end)
})

describe('a schedule', () => {
  it('from the Dashboard survives seats and a resumption, and goes only with allowLoss', async () => {
    const { store, buyer } = await open()
    const [ada, bob, eve] = [
      await buyer('ada', { seats: 20 }),
      await buyer('bob', { seats: 20 }),
      await buyer('eve', { seats: 1 }),
    ]
    ada.negotiate(50)
    for (const quantity of [20, 21, 22]) expect(await ada.change({ quantity })).toEqual(done)
    eve.negotiate(2, { endBehavior: 'cancel' })
    expect(await eve.resume()).toEqual(done)
    bob.negotiate(20)
    for (const request of [
      { quantity: 21 },
      { product: 'gold' },
      { quantity: 5, when },
      { coupon: 'TENTH' },
    ]) {
      expect(await bob.quote(request)).toMatchObject({
        refusal: { code: 'would_lose' },
        ...lost('schedule'),
      })
      expect(await bob.change(request)).toMatchObject(wouldLose('schedule', 'discounts'))
    }
    expect(await bob.change({ quantity: 21, allowLoss: ['schedule'] })).toEqual({
      ...done,
      ...lost('schedule'),
    })
    expect(
      await store.column(`select details from operator_acts where details ? 'allowLoss'`),
    ).toMatchObject([lost('schedule')])
    await ada.days(32)
    expect([ada, bob, eve].map((each) => each.invoices().at(-1).total)).toEqual([
      200_000, 168_000, 8000,
    ])
    expect(await store.findings()).toEqual([])
  })

  it.each([false, true])(
    'of our own outlasts a declined change (made by 0.4.0: %s)',
    async (isOld) => {
      const { store, buyer } = await open()
      const ada = await buyer('ada', { quantity: 3 })
      await ada.change({ product: 'team', quantity: 1, when })
      await ada.change({ quantity: 3 })
      if (isOld)
        await store.bench.rows(
          `set local session_replication_role = replica; update outbox_operations set receipt = receipt - 'scheduled'`,
        )
      const { schedule } = ada.current()
      ada.card('declines')
      expect(await ada.change({ quantity: 5 })).toMatchObject({ code: 'declined' })
      expect(ada.current().schedule).toBe(schedule)
      ada.card(isOld ? 'works' : 'authenticates')
      const waiting = {
        status: 'needs_payment',
        url: expect.any(String),
        ...lost('schedule', 'price_team x 3'),
      }
      expect(await ada.change({ quantity: 5 })).toEqual({ ...done, ...(!isOld && waiting) })
      expect([ada.current().schedule, await store.findings()]).toEqual([null, []])
    },
  )

  it('is offered for withdrawal only while it is our own', async () => {
    const { store, stripe, buyer } = await open()
    const ada = await buyer('ada', { seats: 3 })
    const account = () => store.deliver().then(() => store.billing.account('ada'))
    await ada.change({ quantity: 2, when })
    expect(await account()).toMatchObject({ can: { keep: true } })
    stripe.releaseSchedule(ada.current().schedule)
    ada.negotiate(50)
    expect(await account()).toMatchObject({
      scheduled: { items: [{ quantity: 50 }] },
      can: { keep: false },
    })
  })

  it('whose settings Stripe rejects is not left behind', async () => {
    const { stripe, buyer } = await open()
    const ada = await buyer('ada', { seats: 3 })
    const error = { type: 'invalid_request_error', message: 'automatic_tax is not supported' }
    stripe.fault({
      match: { method: 'POST', path: /schedules\/[^/]+$/ },
      respond: { status: 400, body: { error } },
    })
    expect(await ada.change({ quantity: 2, when })).toMatchObject({
      code: 'provider',
      detail: expect.stringContaining('automatic_tax'),
    })
    expect(ada.current().schedule).toBeNull()
  })

  it('omits a discount that ends by the renewal', async () => {
    const { store, buyer } = await open()
    const ada = await buyer('ada', { seats: 3, discounts: [{ coupon: 'MONTH' }] })
    for (const quantity of [2, 1]) expect(await ada.change({ quantity, when })).toEqual(done)
    await ada.days(32)
    expect([ada.invoices().at(-1).total, await store.findings()]).toEqual([8000, []])
  })
})

it("carries a customer's endless discount over, and does not restart a limited one", async () => {
  const { store, stripe, buyer } = await open()
  const [ada, bob] = [await buyer('ada', { seats: 1 }), await buyer('bob', { seats: 1 })]
  stripe.discountCustomer(ada.customer, 'HALF')
  stripe.discountCustomer(bob.customer, 'MONTH')
  expect(await ada.change({ coupon: 'TENTH' })).toEqual(done)
  expect(await bob.change({ coupon: 'TENTH' })).toMatchObject(wouldLose('discount', 'MONTH'))
  await ada.days(32)
  expect([ada.invoices().at(-1).total, await store.findings()]).toEqual([3600, []])
})

describe('a cancellation', () => {
  it.each([
    [when, 'works', 0, 'active', 'paid', 1],
    [when, 'declines', 0, 'canceled', 'open', 1],
    ['now', 'works', 0, 'canceled', 'draft', 0],
    ['now', 'works', 510, 'canceled', 'paid', 1],
    ['now', 'declines', 510, 'canceled', 'open', 1],
  ])(
    '(%s) in the draft hour, with a card that %s and %i units',
    async (when, card, units, state, status, attempt_count) => {
      const { store, buyer } = await open()
      const ada = await buyer()
      if (units > 0) await ada.use(units)
      ada.card(card)
      await ada.toDraft()
      const { dueNow } = await store.billing.quote({ subject: 'ada', cancel: true, when })
      expect(dueNow).toBeNull()
      const isLost = units > 0 && status === 'open'
      expect(await ada.cancel({ when })).toEqual({
        ...done,
        ...(isLost && lost('usage', '10.00 USD')),
      })
      await ada.days(9)
      expect([ada.current().status, ada.invoices()[1]]).toMatchObject([
        state,
        { status, attempt_count, ...(units > 0 && { amount_due: 1000 }) },
      ])
      expect(await severities(store)).toEqual(isLost ? ['money_forfeited medium'] : [])
    },
  )

  it('that abandons a renewal has its deferred upgrade reported, but not a scheduled one', async () => {
    const { store, buyer } = await open()
    const [ada, bob] = [await buyer('ada', { seats: 1 }), await buyer('bob')]
    await ada.change({ quantity: 2, prorate: 'next_invoice' })
    await bob.change({ quantity: 2, when })
    await bob.use(11)
    await ada.days(1)
    await bob.toDraft()
    for (const each of [ada, bob]) each.card('declines')
    expect(await ada.cancel({ when: 'now' })).toMatchObject(lost('proration', 'unpaid invoice'))
    await bob.cancel({ when: 'now' })
    await store.deliver()
    await store.reconcile()
    expect(
      await store.column(
        `select evidence ->> 'subject' from findings where evidence ? 'lost_proration'`,
      ),
    ).toEqual(['ada'])
  })

  it('announces the usage on a failed renewal, and keeps it as the result of its key', async () => {
    const { store, buyer } = await open()
    const ada = await buyer()
    await ada.use(20_010)
    ada.card('declines')
    await ada.days(32)
    const loss = lost('usage', '400.00 USD')
    expect((await planCancel(store.parts, { subject: 'ada' }, when)).reading).toMatchObject(loss)
    expect(await ada.cancel({ key: 'a' })).toEqual({ ...done, ...loss })
    expect(await recordedAction(store.parts, { subject: 'ada', key: 'a' })).toEqual({
      ...done,
      ...loss,
    })
    await expect(recordedAction(store.parts, { subject: 'bob', key: 'a' })).rejects.toMatchObject({
      code: 'HKL_OUTBOX_CHANGED',
    })
  })

  it('collects a final invoice that Stripe would leave, and its proration is no missing access', async () => {
    const { store, stripe, buyer } = await open()
    stripe.configure({ holdsFinalInvoices: true })
    const ada = await buyer('ada', { seats: 1 })
    await ada.change({ quantity: 2, prorate: 'next_invoice' })
    ada.card('authenticates')
    expect(await ada.change({ quantity: 3 })).toMatchObject({
      code: 'declined',
      detail: expect.stringMatching(/3-D Secure.*next_invoice/),
    })
    ada.card('works')
    expect(await ada.cancel({ when: 'now' })).toEqual(done)
    await ada.days(1)
    await store.reconcile()
    expect([ada.invoices().at(-1).amount_paid, await store.findings()]).toEqual([8000, []])
  })

  it('that the buyer withdraws in the portal is no finding', async () => {
    const { store, stripe, buyer } = await open()
    const ada = await buyer('ada', { seats: 1 })
    await ada.cancel()
    stripe.cancelAtPeriodEnd(ada.id, false)
    await ada.days(34)
    await store.reconcile()
    expect(await severities(store)).toEqual([])
  })
})

it.each([
  [
    'paid_time',
    {},
    (it) => it.change({ price: 'annual' }),
    'cancel',
    {},
    (stripe, { id }) => stripe.cancelAtPeriodEnd(id),
  ],
  [
    'usage',
    {},
    (it) => it.use(60),
    'cancel',
    { when: 'now' },
    (stripe, { id }) => stripe.cancelSubscription(id),
  ],
  [
    'proration',
    { seats: 1 },
    (it) => it.change({ quantity: 2, prorate: 'next_invoice' }),
    'cancel',
    { when: 'now' },
    (stripe, { id }) => stripe.cancelSubscription(id),
  ],
  [
    'schedule',
    { seats: 1 },
    (it) => it.negotiate(50),
    'change',
    { quantity: 2 },
    (stripe, { id }) =>
      stripe.releaseSchedule(stripe.changeSubscription(id, { quantity: 2 }).schedule),
  ],
  [
    'discount',
    { seats: 1, discounts: [{ coupon: 'HALF' }] },
    () => {},
    'change',
    { quantity: 2 },
    (stripe, { id }) => stripe.changeSubscription(id, { quantity: 2, discounts: [] }),
  ],
])(
  'reports it if Stripe loses %s unannounced',
  async (kind, input, prepare, method, request, lose) => {
    let { update } = stripeActions
    const { store, stripe, buyer } = await open(withUpdate((...all) => update(...all)))
    const ada = await buyer('ada', input)
    await prepare(ada)
    update = async () => lose(stripe, ada)
    expect(await ada[method](request)).toEqual({ ...done, ...lost(kind) })
    expect(await store.findings()).toEqual(['action_differs'])
  },
)

describe('racing changes', () => {
  /** Holds the first call after it has read the subscription. */
  async function held() {
    let release, reached
    const gates = [new Promise((resolve) => (release = resolve))]
    const isHeld = new Promise((resolve) => (reached = resolve))
    const price = async (...all) => (reached(), await gates.pop(), stripeActions.price(...all))
    const opened = await open({ adapter: { actions: { ...stripeActions, price } } })
    return { ...opened, release, isHeld, ada: await opened.buyer('ada', { seats: 1 }) }
  }

  it('from one process keep their order', async () => {
    const { ada, release, isHeld } = await held()
    const calls = [2, 3, 4].map((quantity) => ada.change({ quantity }))
    await isHeld
    await ada.quote({ quantity: 9 })
    release()
    expect([await Promise.all(calls), await ada.seats()]).toEqual([[done, done, done], 4])
  })

  it.each([
    [6, 7, { code: 'superseded' }],
    [7, 6, done],
  ])('end at the highest version if %i is overtaken by %i', async (slow, fast, result) => {
    const { store, ada, release, isHeld } = await held()
    const first = ada.change({ quantity: slow, version: slow })
    await isHeld
    await store.deploy({ billing: store.parts.config.billing.options })
    expect(
      await store.billing.change({ subject: 'ada', key: 'fast', quantity: fast, version: fast }),
    ).toEqual(done)
    release()
    expect([await first, await ada.seats()]).toMatchObject([result, 7])
  })
})

it('lowers an inherited quantity to maxQuantity, and records nothing for bad input', async () => {
  const { store, buyer } = await open()
  const ada = await buyer('ada', { seats: 5 })
  const checkout = (request) =>
    store.billing.checkout({ subject: 'bob', successUrl: 'https://a.test', ...request })
  for (const [call, request, text] of [
    [ada.change, { product: 'gold', quantity: 2 }, 'maxQuantity'],
    [checkout, { product: 'gold', quantity: 2 }, 'maxQuantity'],
    [checkout, { product: 'scale' }, 'billing.change'],
    ...['usage', ['credits'], null, true].map((allowLoss) => [
      ada.change,
      { quantity: 2, allowLoss },
      'allowLoss',
    ]),
    ...['1', 1.5, NaN, null].map((version) => [ada.change, { quantity: 2, version }, 'version']),
    ...[5, { reason: 'bored' }, { text: 'a' }, 'x'.repeat(501)].map((feedback) => [
      ada.cancel,
      { feedback },
      'feedback',
    ]),
  ])
    await expect(call(request)).rejects.toMatchObject({
      code: 'HKL_BILLING_INVALID',
      message: expect.stringContaining(text),
    })
  expect(await store.column('select 1 from outbox_operations')).toEqual([])
  expect([await ada.change({ product: 'gold' }), await ada.seats()]).toEqual([done, 1])
})

it("the guide's seat recipe applies the latest count after a payment and a resumption", async () => {
  const [, source] = /file: seats.ts -->\s+```ts(.+?)```/s.exec(
    readFileSync('docs/guides/actions.md', 'utf8'),
  )
  const code = ts.transpile(source, { target: ts.ScriptTarget.ESNext })
  const { syncSeats } = await import(`data:text/javascript;base64,${btoa(code)}`)
  const team = { subject: 'ada', members: 5, version: 0 }
  const sync = (options) => syncSeats(store.billing, team, options)
  const setMembers = (members) => Object.assign(team, { members, version: team.version + 1 })
  const afterCommit = { paid: ({ key }) => sync({ cause: key }) }
  const { store, stripe, buyer } = await open({ billing: { products, afterCommit } })
  expect(await sync()).toBeUndefined()
  const ada = await buyer('ada', { seats: 5 })
  for (const [card, members, pay] of [
    ['declines', 4, (id) => stripe.payInvoice(id)],
    ['debits', 7, (id) => stripe.settleDebit(id, 'succeeded')],
  ]) {
    ada.card(card)
    await ada.days(32)
    setMembers(9)
    await sync()
    setMembers(members)
    expect(await sync()).toMatchObject({ code: 'unpaid' })
    pay(ada.current().latest_invoice)
    await store.deliver()
    expect(await ada.seats()).toBe(members)
  }
  setMembers(3)
  await sync({ keepPaidSeats: true })
  await ada.cancel()
  await ada.resume()
  await sync({ keepPaidSeats: true, cause: 'resumed' })
  await ada.days(31)
  expect([await ada.seats(), await store.findings()]).toEqual([3, []])
})

it('reports the deferred upgrades that an end in the Dashboard discards, and no other change', async () => {
  const { store, stripe, buyer } = await open()
  const deferred = (quantity) => ({ quantity, prorate: 'next_invoice' })
  const free = { quantity: 4, prorate: 'none' }
  const changes = {
    up: [deferred(4)],
    upAndBack: [deferred(4), deferred(2)],
    upAfterFree: [free, deferred(5)],
    down: [deferred(1)],
    billed: [deferred(3), { quantity: 4 }],
    free: [free],
    downAfterFree: [free, deferred(3)],
  }
  const buyers = []
  for (const subject in changes) buyers.push(await buyer(subject, { seats: 2 }))
  const { current_period_start: start, current_period_end: end } = buyers[0].current().items.data[0]
  for (const turn of [0, 1]) {
    await buyers[0].days((end - start) / 4 / 86_400)
    for (const [at, requests] of Object.values(changes).entries())
      if (requests[turn]) await buyers[at].change(requests[turn])
    await store.deliver()
  }
  for (const { id } of buyers) stripe.cancelSubscription(id)
  await store.deliver()
  const fault = stripe.fault({
    match: { path: /^\/v1\/subscriptions\/sub_/ },
    respond: { status: 500 },
  })
  expect(await store.hookledger.reconcile()).toMatchObject({
    complete: false,
    runs: [
      { error: expect.stringMatching(/^some checks are left.*: fetching stripe:subscription:/) },
    ],
  })
  fault.remove()
  const rejection = stripe.fault({
    match: { path: new RegExp(`^/v1/subscriptions/${buyers[0].id}`) },
    respond: { status: 400, body: { error: { type: 'invalid_request_error' } } },
  })
  for (const _ of [1, 2])
    expect(await store.hookledger.reconcile()).toMatchObject({ complete: true })
  expect(await store.column(`select state from findings where kind = 'money_unchecked'`)).toEqual([
    'open',
  ])
  rejection.remove()
  for (const _ of [1, 2]) await store.reconcile()
  expect(
    await store.column(`select concat_ws(' ', kind, evidence ->> 'subject', round(split_part(evidence ->> 'lost_proration', ' ', 2)::numeric))
      collate "C" from findings where state = 'open' order by 1`),
  ).toEqual(
    ['downAfterFree 40', 'up 120', 'upAfterFree 120', 'upAndBack 40'].map(
      (each) => `money_forfeited ${each}`,
    ),
  )
})
