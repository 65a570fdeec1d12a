import { describe, expect, it } from 'vitest'
import { accessMismatches, lacksBill } from '../../../src/billing/checks/money/access.ts'
import { balanceMismatches } from '../../../src/billing/checks/money/balance.ts'
import { creditMismatches } from '../../../src/billing/checks/money/credits.ts'
import { quantityMismatch } from '../../../src/billing/checks/money/quantity.ts'

const now = Date.parse('2026-06-11T00:00:00Z')
const ms = (days) => now + days * 86_400_000
const at = (days) => new Date(ms(days)).toISOString()
const product = (name, entitlements, flat = []) => [
  name,
  { name, entitlements, flat, ids: new Map([['stripe', [name]]]) },
]
const terms = {
  graceDays: 3,
  products: new Map([product('team', { seats: 1, sso: 1 }, ['sso']), product('tokens', {})]),
}

/** A seat costs 30 USD and gives 900 credits. */
const seats = (quantity, more = {}) => ({
  id: 'il',
  ids: ['team'],
  product: 'team',
  quantity,
  recurring: true,
  share: 1,
  amount: 3000 * quantity,
  unitAmount: 3000,
  period: { start: at(-10), end: at(20) },
  rates: { tokens: { amount: 900 } },
  ...more,
})
const sale = (lines, more = {}) => ({
  id: 'in',
  orderId: 'in',
  state: 'paid',
  reason: 'period',
  paidAt: at(-10),
  imported: false,
  total: lines.reduce((sum, { amount = 0 }) => sum + amount, 0),
  lines,
  returns: [],
  ...more,
})
const lot = (kept, more = {}) => ({
  orderId: 'in',
  key: 'il/tokens/0',
  credit: 'tokens',
  periodEnd: at(20),
  kept,
  stated: kept,
  ...more,
})
const bill = (status, lines, more = {}) => ({
  id: status,
  status,
  createdAt: at(-10),
  lines,
  ...more,
})
const holding = (quantity, days) =>
  [
    ['seats', quantity],
    ['sso', 1],
  ].map(([entitlement, quantity]) => ({
    entitlement,
    quantity,
    untilMs: days === null ? null : ms(days),
  }))
const subscription = (state, held, memo = {}, sales = []) => ({
  orderId: 'stripe:subscription:1',
  state,
  held,
  sales,
  openedMs: ms(-100),
  memo: {
    periodStart: at(-10),
    periodEnd: at(20),
    items: [{ product: 'team', quantity: 4 }],
    ...memo,
  },
})

describe('balance_unbacked', () => {
  const rest = { period: { start: at(0), end: at(20) } }
  const downgrade = sale(
    [seats(4, { ...rest, amount: -8000 }), seats(1, { ...rest, amount: 2000 })],
    {
      id: 'change',
      reason: 'change',
      paidAt: at(0),
      total: 0,
      currency: 'USD',
      balance: 6000,
    },
  )
  const paid = (more) => sale([seats(4)], more)
  const earlier = sale([seats(4, { period: { start: at(-40), end: at(-10) } })], {
    paidAt: at(-40),
  })
  const yearly = {
    ...downgrade,
    lines: [downgrade.lines[0], seats(1, { period: { start: at(0), end: at(365) }, amount: 2000 })],
  }
  const unbacked = (sales, bills, days = 1) =>
    balanceMismatches(subscription('active', [], { bills }, sales), ms(days)).map(
      ({ has }) => /[\d.]+/.exec(has)[0],
    )

  it.each([
    ['paid', [paid(), downgrade], [], []],
    ['paid, and half refunded', [paid({ returns: [{ amount: 6000 }] }), downgrade], [], []],
    ['mostly refunded', [paid({ returns: [{ amount: 10_000 }] }), downgrade], [], ['40.00']],
    ['charged back', [paid({ returns: [{ amount: 12_000 }] }), downgrade], [], ['60.00']],
    [
      'free through a coupon',
      [sale([seats(4, { total: 0 })], { total: 0 }), downgrade],
      [],
      ['60.00'],
    ],
    ['paid for fewer seats', [sale([seats(1)]), downgrade], [], ['30.00']],
    ['imported', [paid({ imported: true, returns: [{ amount: 12_000 }] }), downgrade], [], []],
    ['paid before the installation', [downgrade], [], []],
    ['paid, but not recorded yet', [earlier, downgrade], [bill('paid', [seats(4)])], []],
    ['pending', [downgrade], [bill('pending', [seats(4)])], []],
    ['not due yet', [downgrade], [{ ...bill('pending', [seats(4)]), dueAt: at(2) }], []],
    ['overdue', [downgrade], [{ ...bill('pending', [seats(4)]), dueAt: at(0) }], ['60.00']],
    ['failed', [downgrade], [bill('failed', [seats(4)])], ['60.00']],
    ['waived', [downgrade], [bill('waived', [seats(4)])], ['60.00']],
    ['never paid', [earlier, downgrade], [], ['60.00']],
    ['never paid, and left for another interval', [earlier, yearly], [], ['60.00']],
  ])('a downgrade in a period that is %s', (_, sales, bills, expected) =>
    expect(unbacked(sales, bills)).toEqual(expected),
  )

  it.each([
    ['after the downgrade clears the balance', '3', 0],
    ['before the downgrade finds no balance to clear', '1', 1],
  ])('a refund on Polar %s', (_, decision, count) => {
    const sales = [
      paid({ returns: [{ amount: 12_000, decision }] }),
      { ...downgrade, decision: '2' },
    ]
    const of = { ...subscription('active', [], {}, sales), orderId: 'polar:subscription:1' }
    expect(balanceMismatches(of, ms(1))).toHaveLength(count)
  })

  it('stops waiting for a pending bill after 60 days', () =>
    expect(unbacked([downgrade], [bill('pending', [seats(4)])], 51)).toEqual(['60.00']))
})

describe('credits_differ', () => {
  const downgrade = sale(
    [
      seats(4, { id: 'old', share: -2 / 3, amount: -8000 }),
      seats(1, { share: 2 / 3, amount: 2000 }),
    ],
    { orderId: 'change', reason: 'change', balance: 6000 },
  )
  const monthly = {
    rates: { tokens: { amount: 900, every: 'month' } },
    period: { start: at(-10), end: at(355) },
  }
  const two = [seats(1, { total: 3300 }), seats(3, { id: 'more', total: 9900 })]

  it.each([
    ['a full price', [sale([seats(4)])], 3600],
    ['a coupon', [sale([seats(4)], { total: 3000 })], 3600],
    ['a free month', [sale([seats(4)], { total: 0 })], 3600],
    [
      'tax on top, half refunded',
      [sale([seats(4)], { total: 14_400, returns: [{ amount: 7200 }] })],
      1800,
    ],
    [
      'tax in the price',
      [sale([seats(4, { amount: 10_000, unitAmount: 2500 })], { total: 12_000 })],
      3600,
    ],
    ['a converted currency', [sale([seats(4, { amount: 18_044, unitAmount: 4511 })])], 3600],
    [
      'a refund of tax',
      [sale([seats(4)], { total: 14_400, returns: [{ amount: 2400, tax: 2400 }] })],
      3600,
    ],
    [
      'a refund of one line',
      [
        sale(two, {
          total: 13_200,
          returns: [{ amount: 3300, lines: [{ line: 'il', amount: 3300 }] }],
        }),
      ],
      2700,
    ],
    ['an import', [sale([seats(4)], { imported: true })], 0],
    ['a trial', [sale([seats(4, { trial: true, amount: 0 })])], 0],
    ['tiers', [sale([seats(4, { unitAmount: undefined })])], 77],
    ['an unknown share', [sale([seats(4, { share: null })])], 0],
    ['a year in monthly parts', [sale([seats(1, monthly)])], 10_800],
    ['a downgrade', [sale([seats(4)]), downgrade], 1800],
    [
      'a payout of the balance',
      [sale([seats(4)], { returns: [{ amount: 6000 }] }), downgrade],
      1800,
    ],
    ['a downgrade of an unrecorded period', [downgrade], 0],
    [
      'a downgrade after the credits were raised',
      [sale([seats(4, { rates: { tokens: { amount: 9000 } } })]), downgrade],
      12_600,
    ],
  ])('accepts %s', (_, sales, kept) => {
    expect(creditMismatches({ sales, lots: [lot(kept)] })).toEqual([])
  })

  it.each([
    ['one seat of four', [sale([seats(4)])], 900, 3600],
    ['a refund that took nothing', [sale([seats(4)], { returns: [{ amount: 12_000 }] })], 3600, 0],
    ['a downgrade that took nothing', [sale([seats(4)]), downgrade], 4200, 1800],
    ['a paid month taken for a trial', [sale([seats(4, { trial: true, total: 12_000 })])], 0, 3600],
    [
      'one month of twelve',
      [sale([seats(1, { ...monthly, period: { start: at(-345), end: at(20) } })])],
      900,
      10_800,
    ],
  ])('reports %s', (_, sales, kept, due) => {
    const period = `tokens for the period that ends ${at(20)}`
    expect(creditMismatches({ sales, lots: [lot(kept)] })).toMatchObject([
      { has: `${kept} ${period}`, paidFor: `${due} ${period}` },
    ])
  })

  it('keeps its evidence after a renewal', () => {
    const next = sale([seats(4, { period: { start: at(20), end: at(50) } })], { orderId: 'next' })
    const before = creditMismatches({ sales: [sale([seats(4)])], lots: [lot(900)] })
    const lots = [lot(900), lot(3600, { orderId: 'next', periodEnd: at(50) })]
    expect(creditMismatches({ sales: [sale([seats(4)]), next], lots })).toEqual(before)
  })
})

describe('access_unpaid and access_missing', () => {
  const kinds = (of) => accessMismatches(terms, of, now).map(({ kind }) => kind)
  const paid = { bills: [bill('paid', [seats(4)])] }
  const failed = { bills: [bill('failed', [seats(4)])] }
  const change = [seats(4, { share: -0.5, amount: -6000 }), seats(1, { share: 0.5, amount: 1500 })]
  const refunded = sale([seats(4)], { state: 'refunded', returns: [{ amount: 12_000 }] })

  it.each([
    ['a pause in paid time', subscription('paused', holding(4, 20), paid)],
    [
      'a pause after a downgrade',
      subscription('paused', holding(1, 20), {}, [sale([seats(4)]), sale(change, { id: 'b' })]),
    ],
    [
      'a pause in a free month',
      subscription('paused', holding(4, 20), { bills: [] }, [sale([seats(4)], { total: 0 })]),
    ],
    [
      'a pause that returned the time',
      subscription('paused', [], { ...paid, returnsUnusedTime: true }),
    ],
    [
      'a pause before a scheduled end',
      subscription('paused', holding(4, 5), { ...paid, endsAt: at(5) }),
    ],
    ['a pause after a refund', subscription('paused', [], { bills: [] }, [refunded])],
    [
      'a pause after a dispute',
      subscription('paused', [], {}, [sale([seats(4)], { state: 'disputed' })]),
    ],
    [
      'a downgrade after a failed upgrade',
      subscription('unpaid', holding(4, 20), {
        bills: [...paid.bills, bill('failed', [seats(5)]), bill('paid', change, { id: 'down' })],
      }),
    ],
    [
      'an overdue subscription whose paid bills precede its recorded sales',
      subscription('unpaid', holding(4, 20), paid, [sale([], { paidAt: at(-5) })]),
    ],
    [
      'an end on a test clock',
      {
        ...subscription('ended', [], { endedAt: at(20) }, [sale([seats(4)])]),
        orderId: 'stripe:subscription:sub',
      },
    ],
    ['a pause without bills', subscription('paused', holding(4, 20))],
    [
      'the grace period',
      subscription('past_due', holding(4, 1), {
        periodStart: at(-2),
        bills: [bill('failed', [seats(4)], { createdAt: at(-2) })],
      }),
    ],
    [
      'payment terms',
      subscription('past_due', holding(4, 2), { bills: [bill('pending', [seats(4)])] }),
    ],
    [
      'a pending debit',
      subscription('active', holding(4, null), { bills: [bill('pending', [seats(4)])] }),
    ],
    [
      'a waived bill',
      subscription('active', holding(4, null), { bills: [bill('waived', [seats(4)])] }),
    ],
    ['paused collection', subscription('active', holding(4, null), { ...failed, pause: 'void' })],
    [
      'a failed bill that was paid since',
      subscription('active', holding(4, null), failed, [sale([seats(4)], { id: 'failed' })]),
    ],
    [
      'a failed upgrade',
      subscription('active', holding(4, null), { bills: [...paid.bills, ...failed.bills] }),
    ],
    ['the grace of a bill that fell due late', subscription('past_due', holding(4, 2), failed)],
    ['a trial', subscription('trialing', holding(4, null), failed)],
    ['an import', subscription('active', holding(4, null))],
    [
      'a cancellation in paid time',
      subscription('ended', [], { endedAt: at(-1) }, [sale([seats(4)])]),
    ],
  ])('accepts %s', (_, of) => {
    expect(kinds(of)).toEqual([])
  })

  it.each([
    ['access_unpaid', 'too many seats', subscription('paused', holding(5, 20), paid)],
    ['access_unpaid', 'too much time', subscription('paused', holding(4, 355), paid)],
    [
      'access_unpaid',
      'refunded time',
      subscription('paused', holding(4, 20), { bills: [] }, [refunded]),
    ],
    ['access_unpaid', 'an endless grace', subscription('past_due', holding(4, null), failed)],
    ['access_unpaid', 'a failed debit', subscription('active', holding(4, null), failed)],
    ['access_missing', 'too few seats', subscription('paused', holding(1, 20), paid)],
    [
      'access_missing',
      'a pause that ended access',
      subscription('paused', [], {}, [sale([seats(4)])]),
    ],
    [
      'access_missing',
      'a payment after the end',
      subscription('ended', [], { endedAt: at(-11) }, [sale([seats(4)])]),
    ],
  ])('reports %s for %s', (kind, _, of) => {
    expect(kinds(of)).toEqual([kind])
  })

  it('asks for the bills only of a renewal that left no trace', () => {
    const earlier = sale([seats(4, { period: { start: at(-40), end: at(-10) } })])
    const active = (memo, sales) => lacksBill(subscription('active', [], memo, sales), now)
    expect(active({}, [earlier])).toBe(true)
    expect(active({}, [earlier, sale([seats(4)], { id: 'b' })])).toBe(false)
    const pending = (more) => ({ bills: [bill('pending', [seats(4)], more)] })
    expect(active(pending({ isDraft: false }), [earlier])).toBe(false)
    // An earlier release has not recorded whether it is a draft.
    expect(active(pending({}), [earlier])).toBe(true)
    expect(active({}, [])).toBe(true)
    expect(active({ periodStart: at(-4) }, [])).toBe(false)
  })

  it('asks once for the bills of a period that began before billing saw it', () => {
    const lacks = (memo, more = {}) =>
      lacksBill({ ...subscription('active', [], memo), openedMs: ms(-1), ...more }, now)
    expect([lacks({}), lacks({ bills: [] })]).toEqual([true, false])
    expect(lacks({}, { orderId: 'polar:subscription:1' })).toBe(false)
  })
})

describe('quantity_differs', () => {
  const differs = (sales, memo = {}) =>
    quantityMismatch(terms, subscription('active', [], memo, sales), now)

  it('reports items that the invoice did not bill', () => {
    expect(differs([sale([seats(1)])])).toMatchObject({ has: 'team × 4', paidFor: 'team × 1' })
  })

  it.each([
    ['the same quantity', [sale([seats(4)], { total: 0 })]],
    ['a period that was restarted on its first day', [sale([seats(4)]), sale([seats(4)])]],
    ['no lines', []],
    ['an import', [sale([seats(1)], { imported: true })]],
    ['a line without amounts', [sale([seats(1, { amount: undefined })])]],
    ['usage', [sale([seats(4), seats(0)])]],
    ['a product without entitlements', [sale([seats(4), seats(2, { product: 'tokens' })])]],
    ['a line of unknown share', [sale([seats(4), seats(1, { share: null })])]],
    ['a renamed product', [sale([seats(4, { product: 'former' })])]],
    ['a change', [sale([seats(1)], { reason: 'change' })]],
  ])('accepts %s', (_, sales) => {
    expect(differs(sales)).toBeUndefined()
  })
})
