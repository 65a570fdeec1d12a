// @module-tag slow
/** `buy` and `saveCard`, judged by what Stripe charged. */
import { createHookledger } from 'hookledger'
import { polar } from 'hookledger/providers'
import { expect, it } from 'vitest'
import { later } from '../later.ts'
import { useStore } from '../store.ts'
import { failure, openShop, rule, subject, withCard } from './shop.ts'

const open = useStore()
const pack = { subject, product: 'pack', key: 'k' }

it('charges once per key, and grants without a webhook until a refund', async () => {
  const { store, invoices, balance, payment } = await openShop(open)
  const buy = () => store.billing.buy({ ...pack, quantity: 2 })
  const [first, second] = await Promise.all([buy(), buy()])
  expect([first.status, second, await buy()]).toEqual(['done', first, first])
  expect(invoices()).toMatchObject([
    { status: 'paid', total: 2000, auto_advance: false, metadata: { hookledger: 'app:ada' } },
  ])
  expect(await balance()).toBe(1500)
  for (const other of [{ quantity: 3 }, { quantity: 2, subject: 'bob' }])
    await expect(store.billing.buy({ ...pack, ...other })).rejects.toMatchObject({
      code: 'HKL_OUTBOX_CHANGED',
    })
  store.stripe.refund(payment())
  expect(await store.settled()).toEqual({ tokens: 500 })
  expect([await store.findings(), await store.failedChecks()]).toEqual([[], []])
})

it('uses a saved card or that of a running subscription, and otherwise makes no invoice', async () => {
  const store = await open()
  const { invoices } = await withCard(store, subject, { saveCard: false })
  expect(await store.billing.buy(pack)).toMatchObject({
    status: 'refused',
    code: 'no_payment_method',
  })
  expect(invoices()).toEqual([])
  const request = { subject, product: 'solo', successUrl: 'https://a.test' }
  const params = { automatic_tax: { enabled: true } }
  const { subscription } = store.stripe.completeSession(
    (await store.billing.checkout({ ...request, params })).id,
  )
  await store.deliver()
  await store.billing.change({ subject, key: 'seats', quantity: 2, prorate: 'next_invoice' })
  expect(await store.billing.buy({ ...pack, key: 'b' })).toMatchObject({ status: 'done' })
  // The pending prorations stay for the renewal.
  expect(invoices().at(-1)).toMatchObject({
    subtotal: 1000,
    automatic_tax: { enabled: true },
    default_payment_method: store.stripe.find('subscription', subscription).default_payment_method,
  })
  await expect(store.billing.buy({ ...pack, key: 'seats' })).rejects.toMatchObject({
    code: 'HKL_OUTBOX_CHANGED',
  })
  await expect(store.billing.cancel({ subject, key: 'b' })).rejects.toMatchObject({
    code: 'HKL_OUTBOX_CHANGED',
  })
})

it.each([
  ['declines', 'payInvoice', { status: 'done' }, 1000],
  ['authenticates', 'voidInvoice', { status: 'refused', code: 'expired' }, 500],
])('needs a payment if the card %s, until %s', async (card, verb, ending, tokens) => {
  const { store, customer, invoices, balance } = await openShop(open)
  store.stripe.setCard(customer, card)
  const action = await store.billing.buy(pack)
  expect(action).toMatchObject({ status: 'needs_payment', url: invoices()[0].hosted_invoice_url })
  expect(await store.billing.buy(pack)).toEqual(action)
  expect(invoices()).toMatchObject([
    { status: 'open', auto_advance: false, next_payment_attempt: null },
  ])
  store.stripe[verb](invoices()[0].id)
  expect(await store.billing.buy(pack)).toMatchObject(ending)
  expect(await balance()).toBe(tokens)
})

it('is pending during an outage, and a worker then completes it', async () => {
  const { store, statuses } = await openShop(open)
  const fault = store.stripe.fault({
    match: { method: 'POST' },
    respond: failure(429, { 'retry-after': '30' }),
  })
  expect(await store.billing.buy(pack)).toMatchObject({ status: 'pending' })
  fault.remove()
  await later(store)
  expect([statuses(), await store.settled()]).toEqual([['paid'], { tokens: 1000 }])
})

it('records nothing for bad input', async () => {
  const { store } = await openShop(open)
  for (const [call, request, code] of [
    ['buy', { ...pack, product: 'solo' }, 'BILLING_INVALID'],
    ['buy', { ...pack, product: 'pak' }, 'CONFIG_UNKNOWN_NAME'],
    ['buy', { ...pack, subject: 'bob' }, 'BILLING_NO_CUSTOMER'],
    ['buy', { ...pack, key: '' }, 'BILLING_INVALID'],
    ['buy', { ...pack, quantity: 1.5 }, 'BILLING_INVALID'],
    ['buy', { ...pack, quantiy: 2 }, 'BILLING_INVALID'],
    ['buy', undefined, 'SUBJECT_INVALID'],
    ['setTopUp', { ...rule, maxPerMonth: undefined }, 'BILLING_INVALID'],
    ['setTopUp', { ...rule, below: 0 }, 'BILLING_INVALID'],
    ['setTopUp', { ...rule, below: 501 }, 'BILLING_INVALID'],
    ['buy', { ...pack, product: 'a\0' }, 'CONFIG_UNKNOWN_NAME'],
    ['buy', { ...pack, addOns: { 'a\0': 1 } }, 'CONFIG_UNKNOWN_NAME'],
    ['buy', { ...pack, addOns: { solo: 1 } }, 'BILLING_INVALID'],
    ['setTopUp', { ...rule, addOns: { pack: 1 } }, 'BILLING_INVALID'],
    ['setTopUp', { ...rule, product: 'solo' }, 'BILLING_INVALID'],
    ['setTopUp', { ...rule, product: 'lifetime' }, 'BILLING_INVALID'],
    ['setTopUp', { ...rule, actor: undefined }, 'BILLING_INVALID'],
    ['setTopUp', { ...rule, credit: 'token' }, 'CONFIG_UNKNOWN_NAME'],
    ['setTopUp', { ...rule, subject: 'bob' }, 'BILLING_NO_CUSTOMER'],
    ['removeTopUp', { subject, actor: 'buyer', credit: 'token' }, 'CONFIG_UNKNOWN_NAME'],
    [
      'checkout',
      { subject, product: 'pack', successUrl: 'https://a.test', saveCard: 'on' },
      'BILLING_INVALID',
    ],
  ])
    await expect(store.billing[call](request), JSON.stringify(request)).rejects.toMatchObject({
      code: `HKL_${code}`,
    })
  expect(
    await store.column('select 1 from top_up_rules union all select 1 from card_purchases'),
  ).toEqual([])
})

it('is unsupported on other providers', async () => {
  const store = await open()
  const { billing } = createHookledger({
    database: store.bench.pool,
    sources: {
      polar: polar({
        signingSecrets: ['polar_whs_0123456789abcdef'],
        apiKey: 'polar_oat_a',
        apiBase: store.url,
      }),
    },
    billing: { products: { pack: { ids: { polar: 'pack' }, credits: { tokens: 500 } } } },
  })
  for (const call of [
    () => billing.buy(pack),
    () => billing.setTopUp(rule),
    () =>
      billing.checkout({ subject, product: 'pack', saveCard: true, successUrl: 'https://a.test' }),
  ])
    await expect(call()).rejects.toMatchObject({ code: 'HKL_BILLING_UNSUPPORTED' })
})
