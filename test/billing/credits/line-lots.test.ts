import { expect, it } from 'vitest'
import {
  lotsOfLine,
  type CreditLine,
  type CreditRule,
} from '../../../src/billing/rules/credits/line-lots.ts'

const year = { start: '2027-01-31T00:00:00.000Z', end: '2028-01-31T00:00:00.000Z' }
const lastQuarter = { ...year, start: '2027-10-16T00:00:00.000Z' }
const monthly = { amount: 100, every: 'month', expires: 'period' } as const
const line = { id: 'il_1', product: 'team', quantity: 1, share: 1, trial: false, graceDays: 3 }
const lots = (tokens: CreditRule, more: Partial<CreditLine> = {}) =>
  lotsOfLine({ ...line, credits: { tokens }, period: year, paidAt: year.start, ...more })

it.each<[string, CreditRule, Partial<CreditLine>, number[]]>([
  ['an annual plan', 100, {}, [100]],
  ['a quantity', 100, { quantity: 3 }, [300]],
  ['a share', 100, { share: 0.29 }, [29]],
  ['a negative share', 100, { share: -1 / 3 }, [-33]],
  ['an unknown share', 100, { share: null }, []],
  ['a trial by default', 100, { trial: true }, []],
  ['a trial with credits', { ...monthly, trial: 7 }, { trial: true }, [7]],
  ['a trial of 500 seats', { amount: 1, trial: 7 }, { trial: true, quantity: 500 }, [7]],
  ['a trial per seat', { amount: 1, trial: { perUnit: 7 } }, { trial: true, quantity: 5 }, [35]],
  ['a flat trial', { amount: 1, trial: { flat: 7 } }, { trial: true, quantity: 500 }, [7]],
  ['a flat trial of usage', { amount: 1, trial: { flat: 7 } }, { trial: true, quantity: 0 }, []],
  ['unused time before a new trial', 100, { trial: true, share: -0.5 }, [-50]],
  ['monthly credits without a period', monthly, { period: undefined }, [100]],
  [
    'an upgrade in mid-year',
    monthly,
    { period: lastQuarter, share: 107 / 365 },
    [51, 100, 100, 100],
  ],
  ['a downgrade in mid-year', monthly, { period: lastQuarter, share: -107 / 365 }, [-351]],
])('computes the amounts of %s', (_, rule, more, amounts) => {
  expect(lots(rule, more).map(({ amount }) => amount)).toEqual(amounts)
})

it('makes twelve dated lots that keep the billing day after a short month', () => {
  const dates = lots(monthly).map((lot) => [
    lot.startsAt?.slice(0, 10),
    lot.expiresAt?.slice(0, 10),
  ])
  expect(dates).toHaveLength(12)
  expect([dates[0], dates[1], dates[11]]).toEqual([
    [undefined, '2027-03-03'],
    ['2027-02-28', '2027-04-03'],
    ['2027-12-31', '2028-02-03'],
  ])
})

it('expires never, after some days, or at the end of the period plus grace', () => {
  const rules: CreditRule[] = [
    1,
    { amount: 1, expires: { days: 10 } },
    { amount: 1, expires: 'period' },
  ]
  expect(rules.map((rule) => lots(rule)[0]?.expiresAt?.slice(0, 10))).toEqual([
    undefined,
    '2027-02-10',
    '2028-02-03',
  ])
})
