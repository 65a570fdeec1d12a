// @module-tag slow
import { describe, expect, test } from 'vitest'
import { useStore, withFields } from './store.ts'

const open = useStore()
const byEmail = { subject: ({ email }: { email?: string | undefined }) => `email:${email}` }

describe('a purchase', () => {
  test('is decided by its lines, whatever was paid', async () => {
    const store = await open()
    store.buy('lifetime', { discount: 4900 })
    expect(await store.settled()).toEqual({ pro: 1 })
    expect(await store.column('select payment_id from ledger_payments')).toEqual([])
    const packs = Array.from({ length: 11 }, () => ({ price: 'price_pack' }))
    store.buy('', { lines: [...packs, { price: 'price_bundle', quantity: 3 }], discount: 1500 })
    expect(await store.settled()).toEqual({ pro: 1, seats: 6, tokens: 5800 })
    await store.reconcile()
    expect(await store.findings()).toEqual([])
    expect(store.hooks.map(({ hook }) => hook)).toEqual(['paid', 'paid'])
  })

  test('in another currency is granted in full, and its refunds are measured with tax', async () => {
    const store = await open()
    const sale = store.buy('bundle')
    const taxed = { currency: 'jpy', amount_total: 4400, total_details: { amount_tax: 400 } }
    await store.deliver(withFields(store.take(/^checkout/), taxed))
    expect(await store.holdings()).toEqual({ seats: 2, tokens: 100 })
    store.stripe.refund(sale)
    await store.deliver(
      withFields(store.take(/^refund.created/), { currency: 'jpy', amount: 4000 }),
    )
    expect(await store.holdings()).toEqual({ seats: 2, tokens: 10 })
    expect(await store.findings()).toEqual([])
    expect(await store.column('select reason from ledger_decisions order by decision_id')).toEqual([
      '1 × bundle (100 tokens)',
      '1 × bundle (100 tokens); 4000 JPY of 4400 JPY returned',
    ])
  })

  test('is granted although its texts contain NUL and lone surrogates', async () => {
    const store = await open({ billing: byEmail })
    const name = 'A\u0000B\ud800'
    const { id } = store.stripe.createPrice({ unitAmount: 100, nickname: name, lookupKey: name })
    const lines = [{ price: 'price_lifetime' }, { price: id }]
    store.buy('', { lines, metadata: { [name]: name } }, { email: 'ada@example.com', name })
    expect(await store.settled('email:ada@example.com')).toEqual({ pro: 1 })
    expect(await store.findings()).toEqual(['unknown_price'])
  })

  test('grants nothing until a delayed payment succeeds', async () => {
    const store = await open()
    const { id } = store.buy('lifetime', {}, { outcome: 'unpaid' })
    expect(await store.settled()).toEqual({})
    store.stripe.asyncPaymentSucceeded(id)
    expect(await store.settled()).toEqual({ pro: 1 })
  })

  test('counts twice, with a finding only if the second adds nothing', async () => {
    const store = await open()
    const [first] = ['lifetime', 'lifetime', 'bundle', 'bundle'].map((price) => store.buy(price))
    expect(await store.settled()).toEqual({ pro: 1, seats: 4, tokens: 200 })
    await store.reconcile()
    expect(await store.findings()).toEqual(['paid_twice'])
    store.stripe.refund(first!)
    await store.reconcile()
    expect(await store.billing.has('ada', 'pro')).toBe(true)
    expect(await store.findings()).toEqual([])
  })

  test.each([
    ["another app's tag", 'lifetime', { hookledger: 'other:ada' }, false, 'foreign', []],
    ['no tag and an unknown price', 'workshop', {}, false, 'paid', ['unknown_price']],
    ['the same on a shared account', 'workshop', {}, true, 'foreign', []],
    [
      'our tag and a product in its metadata',
      'workshop',
      { hookledger: 'app:ada', product: 'lifetime' },
      true,
      'paid',
      ['unknown_price'],
    ],
  ])('with %s grants nothing', async (_, price, metadata, sharedAccount, state, findings) => {
    const store = await open({ billing: { sharedAccount, subject: () => 'ada' } })
    store.buy(price, { metadata })
    expect(await store.settled()).toEqual({})
    expect(await store.column('select state from orders')).toEqual([state])
    expect(await store.findings()).toEqual(findings)
    expect(store.hooks).toEqual([])
  })

  test('goes to the tag, else the linked customer, else subject()', async () => {
    const store = await open({ billing: byEmail })
    const customer = store.stripe.createCustomer().id
    await store.link(customer, 'linked')
    store.buy('lifetime', { customer })
    store.buy('pack', { customer, metadata: {} })
    store.buy('lifetime', { metadata: {}, paymentLink: 'plink_1' }, { email: ' Ada@Example.COM ' })
    expect(await store.settled()).toEqual({ pro: 1 })
    expect(await store.holdings('linked')).toEqual({ tokens: 500 })
    expect(await store.holdings('email:ada@example.com')).toEqual({ pro: 1 })
    expect(await store.column('select subject from customer_links')).toEqual(['linked'])
  })

  test('without a subject waits, names the fix after an hour, and is served by a link', async () => {
    const store = await open({ billing: { subject: ({ reference }) => `user:${reference}` } })
    const sale = store.buy('bundle', { metadata: {} })
    await store.deliver()
    expect(await store.findings()).toEqual([])
    await store.bench.rows(
      `update inbox_deferred set deadline_at = deadline_at - interval '1 hour'`,
    )
    store.stripe.refund({ ...sale, amount: 1500 })
    await store.deliver()
    expect(await store.column(`select evidence ->> 'waits_for' from findings`)).toEqual([
      expect.stringContaining(`hookledger subject link ${sale.order} SUBJECT`),
    ])
    await store.link(sale.order, 'ada')
    expect(await store.settled()).toEqual({ seats: 2, tokens: 50 })
    expect(await store.findings()).toEqual([])
  })
})

describe('a refund', () => {
  test('takes credits in proportion, access when complete, and returns both when it fails', async () => {
    const store = await open()
    const sale = store.buy('bundle')
    const first = store.stripe.refund({ ...sale, amount: 1000, status: 'pending' })
    expect(await store.settled()).toEqual({ seats: 2, tokens: 100 })
    store.stripe.succeedRefund(first.id)
    expect(await store.settled()).toEqual({ seats: 2, tokens: 67 })
    store.stripe.refund(sale)
    await store.deliver(store.take(/^charge.refunded/))
    expect(await store.holdings()).toEqual({})
    store.stripe.failRefund(first.id)
    expect(await store.settled()).toEqual({ seats: 2, tokens: 34 })
    expect(store.hooks.map(({ hook, fact, state }) => [hook, fact.amount, state])).toEqual([
      ['paid', 3000, 'paid'],
      ['refunded', 1000, 'paid'],
      ['refunded', 2000, 'refunded'],
      ['refundFailed', 1000, 'paid'],
    ])
  })

  test('can be repeated before the failure of the first is known', async () => {
    const store = await open()
    const sale = store.buy('bundle')
    const first = store.stripe.refund(sale)
    await store.deliver()
    const failure = store.stripe.hold(() => store.stripe.failRefund(first.id)).events
    store.stripe.refund(sale)
    await store.deliver(store.take(/^refund/))
    await store.deliver(failure)
    expect(await store.holdings()).toEqual({})
    expect(await store.findings()).toEqual([])
  })

  test('after spending leaves a debt', async () => {
    const store = await open()
    const sale = store.buy('pack')
    await store.deliver()
    const spend = (key: string) =>
      store.billing.spend({ subject: 'ada', credit: 'tokens', amount: 200, key })
    expect(await spend('a')).toEqual({ ok: true, balance: 300, replayed: false })
    store.stripe.refund(sale)
    await store.reconcile()
    expect(await spend('b')).toEqual({ ok: false, balance: -200, replayed: false })
    expect(await store.findings()).toEqual(['credit_debt'])
  })
})

test('a dispute suspends, ends and restores as its status turns', async () => {
  const store = await open()
  const { id } = store.stripe.openDispute({ ...store.buy('bundle'), inquiry: true })
  const all = { seats: 2, tokens: 100 }
  expect(await store.settled()).toEqual(all)
  store.stripe.escalateDispute(id)
  expect(await store.settled()).toEqual({})
  store.stripe.closeDispute(id, 'won')
  expect(await store.settled()).toEqual(all)
  store.stripe.reverseDispute(id)
  expect(await store.settled()).toEqual({})
  store.stripe.reverseDispute(id)
  // Only the dispute itself shows this turn.
  for (const event of store.take()) store.stripe.forget(event.id)
  await store.reconcile()
  expect(await store.holdings()).toEqual(all)
  expect(store.hooks.flatMap(({ fact }) => fact.status ?? [])).toEqual([
    'inquiry',
    'open',
    'won',
    'lost',
    'won',
  ])
})

test('a lost dispute of a part ends access, and takes credits like a refund', async () => {
  const store = await open()
  const { id } = store.stripe.openDispute({ ...store.buy('bundle'), amount: 750 })
  store.stripe.closeDispute(id, 'lost')
  expect(await store.settled()).toEqual({ tokens: 75 })
})

test('openDispute and partialRefund change the defaults', async () => {
  const store = await open({ billing: { openDispute: 'keep', partialRefund: 'revoke' } })
  store.stripe.openDispute(store.buy('bundle'))
  store.stripe.refund({ ...store.buy('lifetime'), amount: 1 })
  expect(await store.settled()).toEqual({ seats: 2, tokens: 100 })
})
