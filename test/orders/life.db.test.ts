// @module-tag slow
/** A payment's whole life: authorizations, approvals, partial disputes, and orders that change after they are paid. */
import { expect, it } from 'vitest'
import type { ProviderDispute, ProviderPayment } from 'hookledger'
import { appOrderChecks } from '../../src/orders/schema/audit.ts'
import { audit } from '../../src/operator/audit/audit.ts'
import { stripePaymentEvents } from '../../src/providers/stripe/payments.ts'
import { attempt, authorized, dispute, paid, refund, useOwnShop, type Step } from './own-scene.ts'
import { eur, Provider, rowsQuery } from './own-shop.ts'

const openShop = useOwnShop()
const [ship, reopen] = [`status = 'paid'`, `status = 'pending'`]
const ago = (minutes: number) => new Date(Date.now() - minutes * 60_000)
const captured = (amount = 4900, id = 'p1') => ({ ...paid(amount, id), authorized: eur(4900) })
const voided = { ...attempt('failed', 'other'), canceled: true }
const reversal = (amount: number): ProviderPayment => ({
  id: 'p1',
  refunds: [{ id: 'back', amount: eur(amount), status: 'succeeded', reversal: true }],
})
const verdict = (status: 'won' | 'lost', sums: Partial<ProviderDispute>): ProviderPayment => ({
  id: 'p1',
  disputes: [{ id: 'd1', status, amount: eur(0), ...sums }],
})
const partLost = verdict('lost', { refunded: eur(1000) })
const wonBack = verdict('won', { restored: eur(4900) })
const [grow, failed] = [`total = 5900`, refund(900, 'failed')]
const withdrawn = { id: 'p1', refunds: [{ ...failed.refunds![0]!, canceled: true }] }
const repeated = [paid(), grow, paid(1000, 'p2'), refund(1500), paid(1000, 'p3')]
const hold = { ...authorized(), id: 'auth' }
const capture = { ...paid(), replaces: ['auth'] }

it.each<[string, Step[], string, number]>([
  ['a partial loss', [paid(), dispute('lost', 1200)], 'paid fulfilled', 3700],
  ['a loss above the payment', [paid(), dispute('lost', 5100)], 'lost fulfilled', 0],
  ['a loss and a refund', [paid(), dispute('lost', 1200), refund(3700)], 'lost fulfilled', 0],
  [
    'a loss whose sum comes later',
    [paid(), dispute('lost'), dispute('lost', 1200), dispute('lost'), ship],
    'paid fulfilled',
    3700,
  ],
  ['a reversal and its verdict', [paid(), reversal(1000), partLost], 'paid fulfilled', 3900],
  ['a verdict and its reversal', [paid(), partLost, reversal(1000)], 'paid fulfilled', 3900],
  ['a whole verdict', [paid(), verdict('lost', { refunded: eur(4900) })], 'lost fulfilled', 0],
  ['a returned reversal', [paid(), wonBack, reversal(4900), wonBack], 'paid fulfilled', 4900],
  [
    'a reversal that is not returned',
    [paid(), reversal(4900), verdict('won', {})],
    'refunded fulfilled reversal_unreturned',
    0,
  ],
  ['a refund above the payment', [paid(), refund(100), refund(5595)], 'refunded fulfilled', 0],
  ['such a refund before its payment', [refund(5595), paid()], 'refunded', 0],
  ['a shipment on an authorization', [authorized(), ship], 'processing', 0],
  ['its capture', [authorized(), ship, paid()], 'paid', 4900],
  ['a capture that overtakes it', [ship, captured()], 'paid', 4900],
  ['an authorization that comes last', [ship, paid(), authorized(), paid()], 'paid', 4900],
  ['a capture under another id', [ship, capture, hold], 'paid', 4900],
  [
    'a capture that is under way',
    [hold, ship, { ...capture, status: 'processing' }],
    'processing',
    0,
  ],
  ['its refund', [authorized(), ship, paid(), refund()], 'refunded', 0],
  ['a refund that overtakes the capture', [authorized(), ship, refund(), paid()], 'refunded', 0],
  ['an authorization that ends', [authorized(), ship, voided], 'unpaid row_differs', 0],
  ['a small authorization', [authorized(3000), ship], 'processing row_differs', 0],
  ['a shipment on a bank debit', [attempt('processing'), ship], 'processing row_differs', 0],
  ['a small capture', [authorized(), ship, captured(3000)], 'held payment_held', 3000],
  [
    'the first of two captures',
    [authorized(1900), { ...authorized(3000), id: 'p2' }, ship, paid(1900)],
    'partly_paid',
    1900,
  ],
  ['a capture for an open row', [authorized(), captured()], 'paid fulfilled', 4900],
  ['an order that grows', [paid(), refund(900), `total = 5900, ${reopen}`], 'paid fulfilled', 4000],
  [
    'a balance that is paid, with the row still open',
    [paid(), `total = 5900, ${reopen}`, paid(1000, 'p2')],
    'paid fulfilled row_differs',
    5900,
  ],
  ['a part of a balance', [paid(), grow, paid(400, 'p2')], 'paid fulfilled payment_held', 5300],
  ['the rest of it', [paid(), grow, paid(400, 'p2'), paid(600, 'p3')], 'paid fulfilled', 5900],
  ['more growth', [paid(), grow, paid(1000, 'p2'), 'total = 6900'], 'paid fulfilled', 5900],
  [
    'a balance after a refund',
    [paid(), refund(900), grow, paid(1000, 'p2')],
    'paid fulfilled',
    5000,
  ],
  ['a repeat below a refund', repeated, 'paid fulfilled paid_twice', 5400],
  [
    'the refund of that repeat',
    [...repeated, refund(1000, 'succeeded', 'p3')],
    'paid fulfilled',
    4400,
  ],
  [
    'the same price for a new total',
    [paid(), 'total = 4000', refund(900), 'total = 8900', paid(4900, 'p2')],
    'paid fulfilled',
    8900,
  ],
  [
    'an exchange that leaves the row unchanged',
    [paid(), refund(900), paid(900, 'p2')],
    'paid fulfilled paid_twice',
    4900,
  ],
  ['a failed refund', [paid(), refund(900), failed], 'paid fulfilled refund_failed', 4900],
  [
    'a failure that comes first',
    [paid(), failed, refund(900)],
    'paid fulfilled refund_failed',
    4900,
  ],
  [
    'a failure after another refund',
    [paid(), refund(900), refund(901), failed],
    'paid fulfilled refund_failed',
    3999,
  ],
  ['a smaller second try', [paid(), failed, refund(300)], 'paid fulfilled refund_failed', 4600],
  [
    'a larger refund for another item',
    [paid(), failed, refund(902)],
    'paid fulfilled refund_failed',
    3998,
  ],
  ['a failure and a lost dispute', [paid(), failed, dispute('lost')], 'lost fulfilled', 0],
  ['a canceled refund', [paid(), refund(900, 'pending'), withdrawn], 'paid fulfilled', 4900],
  [
    'a new payment after the refund',
    [paid(), refund(), reopen, paid(4900, 'p2')],
    'held fulfilled payment_held',
    4900,
  ],
  [
    'a late report of a payment from before the refund',
    [paid(), refund(), { ...paid(4900, 'p2'), paidAt: ago(5) }, ship],
    'paid fulfilled',
    4900,
  ],
])('follows %s', async (_, steps, expected, kept) => {
  const shop = await openShop()
  await shop.play(...steps)
  await shop.reconcile()
  expect(await shop.summary()).toBe(expected)
  expect((await shop.hookledger.orders.get(1))?.kept).toEqual(eur(kept))
  const own = appOrderChecks(shop.parts.config.orders)
  const { checks } = await audit(shop.parts.database(), undefined, undefined, own)
  expect(checks.filter(({ holds }) => !holds)).toEqual([])
})

const intent = (fields: object) =>
  stripePaymentEvents.read({
    type: 'payment_intent.updated',
    data: { object: { id: 'p1', currency: 'eur', metadata: paid().metadata, ...fields } },
  } as never)!
const unauthenticated = {
  status: 'requires_payment_method',
  last_payment_error: { code: 'payment_intent_authentication_failure' },
}

it('keeps an authorization or a transfer that follows a failure without a charge', async () => {
  const shop = await openShop()
  const status = async () => (await shop.hookledger.orders.get(1))?.payments[0]?.status
  const manual = { capture_method: 'manual' }
  await shop.play(
    intent({ ...manual, ...unauthenticated, last_payment_error: { code: 'other' } }),
    intent({ ...manual, status: 'requires_capture', amount_capturable: 4900 }),
  )
  expect(await status()).toBe('authorized')
  // This fetch has read the intent before the authorization.
  shop.provider.held.set('p1', intent({ ...manual, ...unauthenticated }))
  await shop.hookledger.orders.confirm({ id: 1, source: 'pay', payment: 'p1' })
  expect(await status()).toBe('authorized')
  await shop.play(intent({ ...manual, status: 'canceled' }))
  expect([await status(), await shop.summary()]).toEqual(['canceled', 'unpaid'])
  const transfer = {
    status: 'requires_action',
    next_action: { type: 'display_bank_transfer_instructions' },
  }
  await shop.play(...[unauthenticated, transfer].map((each) => intent({ ...each, id: 'p2' })))
  expect(await shop.summary()).toBe('processing')
})

it('does not tell a hook of an authorization that is being released', async () => {
  const source = new Provider().source()
  const cancel = { contract: { idempotency: 'key' }, call: async () => ({ id: 'p1' }) } as const
  const told: bigint[] = []
  const shop = await openShop({
    sources: { pay: { ...source, payments: { ...source.payments, cancel } } },
    orders: { changed: async ({ order }) => void told.push(order.authorized.amount) },
  })
  const tx = await shop.pool.connect()
  await tx.query('begin')
  await shop.hookledger.orders.cancel(tx, { id: 1, key: 'fraud' })
  await tx.query('commit').finally(() => tx.release())
  await shop.play(authorized())
  expect([await shop.summary(), told]).toEqual(['processing', [0n]])
})

it.each<[string, Step[]]>([
  ['a small capture', [captured(3000)]],
  ['the payment after an expired authorization', [voided, paid(4900, 'p2')]],
])('does not send a second parcel when %s is accepted', async (_, steps) => {
  const shop = await openShop()
  await shop.play(authorized(), ship, ...steps)
  const { plan } = await shop.repair('payment_held', { choice: 'accept' })
  expect([await shop.summary(), plan?.summary.join()]).toEqual([
    'paid',
    expect.stringContaining('does not run your fulfill hook'),
  ])
})

it('holds a payment that overtakes the refund before it, and accepts it without fulfill', async () => {
  const shop = await openShop()
  await shop.play({ ...paid(), paidAt: ago(9) }, paid(4900, 'p2'))
  await shop.deliver(refund(), { at: ago(5) })
  await shop.decide()
  expect(
    await shop.hookledger.orders.confirm({ id: 1, source: 'pay', payment: 'p2' }),
  ).toMatchObject({ state: 'held', fulfilled: true })
  const { plan } = await shop.repair('payment_held', { choice: 'accept' })
  expect([await shop.summary(), plan?.summary.join()]).toEqual([
    'paid fulfilled',
    expect.stringContaining('does not run your fulfill hook'),
  ])
})

it('reports an approval that nobody captures for 15 minutes', async () => {
  const shop = await openShop({
    before: `insert into shop.carts (id, status) select n, case n when 4 then 'canceled' else 'pending' end from generate_series(1, 4) n`,
  })
  const approve = (order: number, minutes: number) =>
    shop.deliver(
      { ...paid(0, `o${order}`, order), status: 'open', approved: true, amount: undefined },
      { at: ago(minutes) },
    )
  const capturing = (order: number) => ({
    ...paid(4900, `c${order}`, order),
    replaces: [`o${order}`],
  })
  await shop.play(capturing(3))
  for (const order of [1, 2, 3, 4]) await approve(order, order === 2 ? 14 : 16)
  await shop.decide()
  await shop.reconcile()
  const open = `select kind || ' ' || order_id from findings where state = 'open'`
  expect(await shop.column(`${open} union all select order_id from waiting_orders`)).toEqual([
    'approval_uncaptured 1',
    '2',
  ])
  expect(await shop.hookledger.orders.get(1)).toMatchObject({ state: 'unpaid', authorized: eur(0) })
  await shop.play(capturing(1))
  await shop.reconcile()
  expect(await shop.column(open)).toEqual([])
  expect((await shop.hookledger.orders.get(1))?.payments).toMatchObject([{ id: 'c1' }])
})

const lostPeriod = `insert into incarnations (lost, known_until, noticed_at) values (true, now() - interval '30 minutes', now() - interval '3 minutes')`
const restored = `insert into shop.carts (id) values (1), (2); ${lostPeriod}`

it('never ships a new order on the payment of one that a restore has lost', async () => {
  const shop = await openShop({ before: restored })
  await shop.deliver({ ...authorized(), id: 'lost' }, { at: ago(10) })
  shop.provider.change({ ...paid(4900, 'old'), paidAt: ago(10) })
  shop.provider.change({ ...paid(4900, 'later', 2), paidAt: ago(2) })
  await shop.reconcile()
  expect(await shop.summary()).toBe('held paid fulfilled payment_held')
  expect(await shop.hookledger.orders.get(1)).toMatchObject({
    due: eur(4900),
    authorized: eur(0),
    reason: expect.stringContaining('restore'),
  })
  await shop.play(paid())
  await shop.reconcile()
  expect(await shop.summary()).toBe('paid paid fulfilled fulfilled payment_held')
  expect(
    await shop.column(`select evidence ->> 'payments' from findings where state = 'open'`),
  ).toEqual(['old'])
  await shop.play(refund(4900, 'succeeded', 'old'))
  expect(await shop.summary()).toBe('paid paid fulfilled fulfilled')
})

it('holds the rows that were paid before a backup and are open in it, until nothing counts as lost', async () => {
  const shop = await openShop({ before: 'insert into shop.carts (id) values (1), (2)' })
  await shop.play({ ...paid(3900, 'p2', 2), paidAt: ago(40) })
  await shop.pool.query(`${lostPeriod}; update shop.carts set total = 3900 where id = 2`)
  await shop.play({ ...paid(), paidAt: ago(40) })
  await shop.reconcile()
  expect(await shop.summary()).toBe('held held payment_held payment_held')
  // A restore that was noticed before the migrations counts as one of an earlier release.
  await shop.rows(`update migrations set applied_at = now() - interval '1 hour'`)
  await shop.rows('update incarnations set lost = false where lost')
  await shop.reconcile()
  expect(await shop.summary()).toBe('paid paid fulfilled fulfilled')
})

it('holds a debit that began or succeeded in the lost period', async () => {
  const shop = await openShop({ before: restored })
  await shop.deliver(attempt('processing'), { at: ago(40) })
  await shop.deliver({ ...paid(4900, 'p2', 2), status: 'processing' }, { at: ago(10) })
  await shop.play({ ...paid(), paidAt: ago(10) }, paid(4900, 'p2', 2))
  expect(await shop.summary()).toBe('held held payment_held payment_held')
})

it('fulfills a debit that was under way throughout the lost period', async () => {
  const shop = await openShop({ before: restored })
  await shop.deliver(attempt('processing'), { at: ago(40) })
  await shop.play(paid())
  expect(await shop.summary()).toBe('paid fulfilled')
})

it("reports an order's own troubles after the finding about a lost order's payment is dismissed", async () => {
  const shop = await openShop({ before: restored })
  await shop.play({ ...paid(4900, 'old'), paidAt: ago(10) }, paid())
  await shop.repair('payment_held', { choice: 'keep' })
  await shop.play(paid(1000, 'p2'))
  expect(await shop.summary()).toBe('paid fulfilled paid_twice')
  const { plan } = await shop.repair('paid_twice', { choice: 'refund:p1' })
  expect(plan?.refund).toMatchObject({ payment: 'p1', amount: 1000n })
})

it("reports a row that stays paid when only a lost order's payment is left", async () => {
  const shop = await openShop({ before: restored })
  await shop.play({ ...paid(4900, 'old'), paidAt: ago(10) }, paid(), refund())
  await shop.reconcile()
  expect(await shop.summary()).toBe('held fulfilled payment_held row_differs')
})

it('holds a payment that is older than its row, given notBefore', async () => {
  const shop = await openShop({
    before: 'insert into shop.carts (id) values (1), (2)',
    limits: { deferralMs: 1, partitionsAheadDays: 3 },
    orders: {
      rows: rowsQuery.replace(
        'id,',
        `id, now() - interval '9.5 minutes' * (2 - id % 2) * sign(3 - id) as made,`,
      ),
      columns: { notBefore: 'made' },
    },
  })
  await shop.play(...[1, 2, 3].map((id) => ({ ...paid(4900, `p${id}`, id), paidAt: ago(10) })))
  expect(await shop.summary()).toBe('paid paid held fulfilled fulfilled payment_without_order')
  await shop.rows('insert into shop.carts (id) values (3)')
  await shop.reconcile()
  expect(await shop.summary()).toBe('paid paid held fulfilled fulfilled payment_held')
  await shop.repair('payment_held', { choice: 'accept' })
  expect(await shop.summary()).toBe('paid paid paid fulfilled fulfilled fulfilled')
})
