// @module-tag slow
import { expect, it, vi } from 'vitest'
import { mockLemonSqueezy, mockPaddle, mockPolar } from '../../providers/shared/seller/mocks.ts'
import { sellerShop } from '../../providers/shared/seller/seller-shop.ts'
import { mount, useShop } from './shop.ts'

const open = useShop()
const subject = 'ada'
const offered = ({ can }) =>
  Object.keys(can)
    .filter((name) => can[name])
    .join(' ')

it('tells all ten statuses and their actions while the provider is down', async () => {
  const { billing, enter, outage, store } = await open()
  for (const [status, run] of Object.entries(enter)) await run(`team:${status}_1`)
  outage()
  const found = {}
  for (const status of Object.keys(enter)) {
    const account = await billing.account(`team:${status}_1`)
    expect.soft(account.status).toBe(status)
    found[status] = offered(account)
    if (['past_due', 'ending', 'lapsed', 'ended'].includes(status))
      expect(Math.sign(Date.parse(account.accessUntil) - Date.now()), status).toBe(
        /ed$/.test(status) ? -1 : 1,
      )
  }
  expect(found).toEqual({
    confirming: 'pay portal topUp',
    paused: 'cancel portal topUp',
    lapsed: 'cancel pay portal topUp',
    past_due: 'cancel pay portal topUp',
    ending: 'change schedule resume portal topUp',
    trialing: 'change schedule cancel portal topUp',
    active: 'change schedule cancel portal topUp',
    granted: 'checkout portal topUp',
    ended: 'checkout portal topUp',
    none: 'checkout',
  })
  expect((await billing.account('team:active_1')).trials).toEqual(['plus'])
  const connect = vi.spyOn(store.bench.pool, 'connect')
  expect((await billing.account('team:trialing_1')).trials).toEqual([])
  expect(connect).toHaveBeenCalledTimes(3)
})

it('is confirming until the first bank debit is paid', async () => {
  const { billing, subscribe, stripe, store } = await open()
  const { latest_invoice } = await subscribe(subject, { card: 'debits', daysAgo: 0 })
  expect(await billing.account(subject)).toMatchObject({
    status: 'confirming',
    pending: 'payment',
    can: { checkout: false },
  })
  stripe.settleDebit(latest_invoice, 'succeeded')
  await store.deliver()
  expect(await billing.account(subject)).toMatchObject({ status: 'active', pending: null })
})

it('shows an unpaid change with its invoice, and a scheduled one with its price', async () => {
  const { billing, subscribe, stripe, store } = await open()
  const { customer } = await subscribe(subject)
  stripe.setCard(customer, 'authenticates')
  const { url } = await billing.change({ subject, key: 'a', quantity: 5 })
  await store.deliver()
  expect(await billing.account(subject)).toMatchObject({
    plan: { quantity: 2 },
    unpaidChange: { items: [{ product: 'plus', quantity: 5 }] },
    can: { pay: true, keep: true },
  })
  const { invoices } = await billing.invoices({ subject })
  expect(invoices).toMatchObject([
    { state: 'open', url },
    { state: 'paid', amount: 6000, currency: 'USD' },
  ])
  stripe.payInvoice(invoices[0].id)
  await store.deliver()
  expect(await billing.account(subject)).toMatchObject({
    plan: { quantity: 5 },
    unpaidChange: null,
  })
  await billing.change({ subject, key: 'b', price: 'plus_yearly', when: 'period_end' })
  const { plan, scheduled } = await billing.account(subject)
  expect(scheduled).toMatchObject({
    at: plan.periodEnd,
    items: [{ price: 'plus_yearly', interval: 'year' }],
  })
  expect((await billing.statement({ subject })).next).toMatchObject({
    at: plan.periodEnd,
    amount: 150_000,
  })
  await billing.cancel({ subject, key: 'c' })
  expect((await billing.statement({ subject })).next).toBeNull()
})

it('shows a dispute, also under the name of a merged subject', async () => {
  const { billing, subscribe, stripe, store } = await open()
  stripe.openDispute(store.paymentOf(await subscribe(subject)))
  await store.deliver()
  const tx = await store.bench.pool.connect()
  await tx.query('begin')
  await store.hookledger.mergeSubjects(tx, {
    from: subject,
    into: 'team:1',
    reason: 'test',
    actor: 'test',
  })
  await tx.query('commit').finally(() => tx.release())
  for (const name of [subject, 'team:1']) {
    expect(await billing.account(name)).toMatchObject({
      frozen: { tokens: 6000 },
      can: { change: false, cancel: true },
    })
    expect((await billing.invoices({ subject: name })).invoices).toMatchObject([
      { state: 'disputed' },
    ])
  }
})

it('quotes the credit and the debt of a downgrade now, and a cancellation that ends at once', async () => {
  const { billing, subscribe, enter } = await open()
  await subscribe(subject)
  await billing.spend({ subject, credit: 'tokens', amount: 6000, key: 'all' })
  const change = { subject, product: 'base', quantity: 1 }
  const quote = await billing.quote(change)
  expect(quote).toMatchObject({ dueNow: 0, next: { amount: 1000 }, losses: [], refusal: null })
  await billing.change({ ...change, key: 'a' })
  expect((await billing.invoices({ subject })).invoices[0].amount).toBe(-quote.credited)
  expect(quote.balances.tokens).toBeCloseTo(await billing.balance(subject, 'tokens'), -1)

  await enter.past_due('late')
  expect((await billing.invoices({ subject: 'late' })).invoices[0].url).toContain('/i/in_')
  expect(await billing.quote({ subject: 'late', cancel: true })).toMatchObject({
    when: 'now',
    next: null,
  })
  expect(await billing.quote({ subject: 'late', quantity: 3 })).toMatchObject({
    refusal: { code: 'unpaid' },
  })
})

it('pages through invoices, and shows none of a customer that only a tag names', async () => {
  const { billing, subscribe, stripe, store } = await open()
  const { id, items } = await subscribe(subject)
  store.subscribe('solo', { price: items.data[0].price.id, metadata: { hookledger: 'app:tagged' } })
  await store.deliver()
  expect(await billing.invoices({ subject: 'tagged' })).toEqual({ invoices: [], cursor: null })
  expect(offered(await billing.account('tagged'))).toBe('cancel')
  for (let month = 0; month < 21; month++) stripe.renewSubscription(id)
  const first = await billing.invoices({ subject })
  const second = await billing.invoices({ subject, cursor: first.cursor })
  expect([first.invoices.length, second.invoices.length, second.cursor]).toEqual([20, 2, null])
  await expect(billing.invoices({ subject, cursor: 'in_none' })).rejects.toMatchObject({
    code: 'HKL_BILLING_INVALID',
  })
})

it.each([
  ['Paddle', mockPaddle, 'change cancel portal'],
  ['Polar', mockPolar, 'change schedule cancel portal'],
  ['Lemon Squeezy', mockLemonSqueezy, 'cancel portal'],
])('sells, lists, cancels and resumes on %s', async (_, mock, abilities) => {
  const seller = await mock()
  const shop = await sellerShop({ seller })
  const who = 'user:42'
  const { ask, post, act } = mount(shop.hookledger, {
    offers: [{ product: 'monthly' }],
    authorize: () => ({ subject: who, email: 'a@example.com', canManage: true }),
  })
  seller.pay((await post(who, 'checkout', { product: 'monthly' })).body.id, false)
  await shop.settle()
  const { body: account } = await ask(who, 'account')
  expect([account.status, offered(account)]).toEqual(['active', abilities])
  expect((await ask(who, 'invoices')).body).toMatchObject({
    invoices: [{ state: 'paid', url: null }],
    cursor: null,
  })
  expect((await post(who, 'quote', { cancel: true })).body).toMatchObject({
    dueNow: 0,
    effectiveAt: account.plan.periodEnd,
  })
  expect((await post(who, 'portal', { flow: 'payment_method' })).body.url).toMatch(/^http/)
  expect(await act(who, 'cancel', { feedback: 'too slow' })).toMatchObject({ status: 'done' })
  expect((await ask(who, 'account')).body.status).toBe('ending')
  expect(await act(who, 'resume')).toMatchObject({ status: 'done' })
})
