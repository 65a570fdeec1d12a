// @module-tag slow
/** Billing's failed refunds, and money that went back twice. */
import { expect, it } from 'vitest'
import { useStore, withFields } from '../store.ts'

const open = useStore()

it('reports what each buyer is owed or got twice, until the sale is settled', async () => {
  const store = await open()
  const { stripe } = store
  const names = ['made up', 'other amount', 'earlier', 'canceled', 'requested', 'disputed']
  const sales = Object.fromEntries(
    names.map((name) => [name, { paymentIntent: store.buy('pack').paymentIntent }]),
  )
  const refund = (name, amount, status?) => stripe.refund({ ...sales[name], amount, status }).id
  await store.deliver()
  const [order] = await store.column(
    `select order_id from ledger_payments where payment_id = '${sales.requested.paymentIntent}'`,
  )
  await store.billing.refund({ order, amount: 105, key: 'ticket', reason: 'asked', actor: 'ada' })
  const failing = [
    stripe.all('refund')[0].id,
    refund('made up', 101),
    refund('other amount', 102),
    refund('earlier', 103),
  ]
  refund('earlier', 103)
  stripe.cancelRefund(refund('canceled', 104, 'pending'))
  refund('disputed', 106)
  const { amount } = stripe.find('payment_intent', sales.disputed.paymentIntent)
  stripe.closeDispute(stripe.openDispute({ ...sales.disputed, amount }).id, 'lost')
  await store.deliver()
  for (const id of failing) stripe.failRefund(id)
  await store.deliver()
  refund('made up', 101)
  refund('other amount', 200)
  refund('requested', 105)
  const reported = async () => {
    await store.deliver()
    await store.reconcile()
    return store.column(
      `select concat(kind, ' ', substring(evidence ->> 'reason' from '[0-9.]+')) from findings where state = 'open' order by 1`,
    )
  }
  expect(await reported()).toEqual([
    'refund_excess 1.06',
    'refund_failed 1.02',
    'refund_failed 1.03',
    'refund_failed 1.05',
  ])
  refund('other amount', 102)
  refund('requested', undefined)
  expect(await reported()).toEqual(['refund_excess 1.06', 'refund_failed 1.03'])
})

it('asks Stripe before it reports a partially won dispute, or a cancellation that an earlier release stored', async () => {
  const store = await open()
  const { stripe } = store
  const [disputed, canceled, failed] = [1, 2, 3].map(() => ({
    paymentIntent: store.buy('pack').paymentIntent,
  }))
  stripe.refund({ ...disputed, amount: 101 })
  stripe.closeDispute(stripe.openDispute(disputed).id, 'partially_won')
  const failing = stripe.refund({ ...failed, amount: 103 }).id
  await store.deliver()
  // The simulator cancels only a pending refund, but the Dashboard also cancels some that have succeeded.
  const { id } = stripe.refund({ ...canceled, amount: 102, status: 'pending' })
  await store.deliver(withFields(store.take(/^refund/), { status: 'succeeded' }))
  stripe.cancelRefund(id)
  stripe.failRefund(failing)
  await store.deliver()
  await store.bench.rows(`begin; set local session_replication_role = replica;
    update fulfillment_effects set data = data - '{owed,createdMs}'::text[]; commit`)
  await store.reconcile()
  expect(
    await store.column(`select evidence ->> 'refunds' from findings where kind like 'refund%'`),
  ).toEqual([failing])
})

it('keeps a debt open in the run that asks about a new dispute', async () => {
  const store = await open()
  const { stripe } = store
  const { paymentIntent } = store.buy('pack')
  const { id } = stripe.refund({ paymentIntent, amount: 101 })
  await store.deliver()
  const lose = () =>
    stripe.closeDispute(stripe.openDispute({ paymentIntent, amount: 200 }).id, 'lost')
  for (const step of [() => stripe.failRefund(id), lose]) {
    step()
    await store.deliver()
    await store.reconcile()
    expect(await store.findings()).toEqual(['refund_failed'])
  }
})

it('asks again after a 429, instead of reporting a partially won dispute', async () => {
  const store = await open()
  const { stripe } = store
  const { paymentIntent } = store.buy('pack')
  stripe.refund({ paymentIntent, amount: 101 })
  const { id } = stripe.openDispute({ paymentIntent })
  stripe.closeDispute(id, 'partially_won')
  await store.deliver()
  const match = { path: `/v1/disputes/${id}` }
  const fault = stripe.fault({ match, respond: { status: 429 }, once: true })
  await store.reconcile()
  expect([fault.hits, await store.findings()]).toEqual([1, []])
})

it.each([
  ['partially_won', 'answers', ['4.00 USD did not reach the buyer']],
  ['partially_won', 'is down at first', ['4.00 USD did not reach the buyer']],
  ['lost', 'answers', []],
])('judges a failed refund of a dispute that is %s, if Stripe %s', async (verdict, api, owed) => {
  const store = await open()
  const { stripe } = store
  const { paymentIntent } = store.buy('pack')
  const refund = stripe.refund({ paymentIntent, amount: 400 })
  const { amount } = stripe.find('payment_intent', paymentIntent)
  const { id } = stripe.openDispute({ paymentIntent, amount })
  stripe.closeDispute(id, verdict)
  stripe.failRefund(refund.id)
  await store.deliver()
  if (api !== 'answers') {
    const fault = stripe.fault({ match: { path: `/v1/disputes/${id}` }, respond: { status: 500 } })
    expect(await store.hookledger.reconcile()).toMatchObject({
      complete: false,
      runs: [{ error: expect.stringContaining(`fetching the dispute ${id}`) }],
    })
    fault.remove()
  }
  await store.reconcile()
  expect(
    await store.column(`select evidence ->> 'reason' from findings where state = 'open'`),
  ).toEqual(owed)
})

it('counts a second try while it is pending, but not an earlier refund or another amount', async () => {
  const store = await open()
  const { stripe } = store
  const { paymentIntent } = store.buy('pack')
  const refund = (amount) => stripe.refund({ paymentIntent, amount, status: 'pending' }).id
  const [first] = [refund(200), refund(200)]
  let second
  for (const [step, isOwed] of [
    [() => stripe.failRefund(first), true],
    [() => refund(100), true],
    [() => (second = refund(200)), false],
    [() => stripe.failRefund(second), true],
    [() => refund(700), false],
  ]) {
    await store.deliver()
    step()
    await store.deliver()
    await store.reconcile()
    expect(await store.findings(), String(step)).toEqual(isOwed ? ['refund_failed'] : [])
  }
})
