/** A period's units against each shape of invoice line. Times are days from the period's start. */
import { expect, it } from 'vitest'
import { withInvoices } from '../../../src/billing/checks/usage/with-invoices.ts'

const ms = (days) => Date.UTC(2027, 0, 1) + Math.round(days * 86_400_000)
const at = (days) => new Date(ms(days)).toISOString()
const minutes = 1 / 1440
const line = (quantity, from = 0, to = 30, more = {}) => ({
  ...{ invoice: 'in', price: 'price', quantity, issuedAt: at(30) },
  period: { start: at(from), end: at(to) },
  ...more,
})
const plan = (day, more = {}) =>
  line(1, day, day + 30, { price: 'plan', issuedAt: at(day), ...more })
const ended = { next: null, state: 'ended' }

/** A unit costs one cent. */
async function compare(billsOnArrival, lines, { sent = [[700, 3]], ...period } = {}) {
  const rate = async () => ({ currency: 'usd', costOf: (units) => units })
  const { dueAt, figures, shortage } = await withInvoices({
    usage: { billsOnArrival, invoiced: async () => lines, rate },
    meter: {},
    period: {
      ...{ order: 'shop:subscription:1', prices: ['price'], state: 'active' },
      ...{ start: ms(0), end: ms(30), next: ms(30), now: ms(35), since: null, ...period },
    },
    batches: sent.map(([amount, day, prices = period.prices ?? ['price']]) => ({
      ...{ amount, reportedAt: ms(day), sentAt: ms(day), prices },
      periodEnd: ms(30 * Math.ceil(day / 30)),
    })),
  })
  if (figures === undefined) return dueAt === null ? 'unknown' : 'waits'
  if (figures.agree) return dueAt === null ? 'billed' : 'followed'
  return `${figures.provider} of ${figures.reported} ${shortage?.size ?? ''}`.trim()
}

const early = (day) => day - 4 * minutes
const open = [line(700, 0, 30, { unpaid: 'open' })]

it.each([
  [
    'lines that start early',
    [line(700, early(0), early(30)), line(9, early(30), 60)],
    {},
    'billed',
  ],
  ['an invoice that is retried', open, {}, 'followed'],
  ['an invoice that stays open', open, { now: ms(125) }, '0 of 700'],
  [
    'a void invoice that was replaced',
    [line(700, 0, 30, { unpaid: 'void' }), line(700)],
    {},
    'billed',
  ],
  ['an unknown quantity', [line(null)], {}, 'unknown'],
  [
    'an unknown quantity that is unpaid',
    [line(null, 0, 30, { unpaid: 'stopped', amount: 700 })],
    {},
    '0 of 700',
  ],
  ['a removed price before the next invoice', [plan(0)], { next: null }, 'waits'],
  ['a removed price that the next invoice lacks', [plan(33)], { next: null }, '0 of 700'],
  ['a renewal that never came', [plan(0)], {}, '0 of 700'],
  ['a few cents at an end', [], { ...ended, sent: [[3, 3]] }, '0 of 3 small'],
  [
    'a few cents after a failed card',
    [plan(0, { unpaid: 'stopped' })],
    { ...ended, sent: [[3, 3]] },
    '0 of 3 negligible',
  ],
  ['a few cents that a paid renewal lacks', [line(697)], {}, '697 of 700'],
])('by timestamps: %s', async (_, lines, period, expected) =>
  expect(await compare(false, lines, period)).toBe(expected),
)

const before = (to) => line(1, -30, to, { issuedAt: at(0) })
const late = {
  sent: [
    [40, early(0)],
    [700, 3],
    [5, early(30)],
  ],
}

const exact = (units, from, to) => line(units, from, to, { issuedAt: at(to), isExact: true })
const returned = (from) => line(40, from, 50, { price: 'left', issuedAt: at(60) })
const carried = { sent: [[40, early(0), ['left']]] }
const both = {
  prices: ['left', 'price'],
  sent: [
    [40, 1],
    [700, 3],
  ],
}
const old = (prices) => ({
  sent: [
    [40, -40, prices],
    [700, 3],
  ],
})

it.each([
  ['whole periods', [before(0), line(700), line(9, 30, 60, { issuedAt: at(60) })], {}, 'billed'],
  ['whole periods without their last batches', [before(0), line(740)], late, 'billed'],
  ['whole periods with their last batches', [before(0), line(705)], late, 'billed'],
  ['whole periods with too much', [before(0), line(800)], late, '800 of 745'],
  ['a batch that is carried over', [before(-9), line(740, early(0), 3)], late, 'billed'],
  ['a carried batch that is lost', [before(-9), line(700, 0, 3)], late, '700 of 740'],
  ['included units', [line(200, 0, 3, { credited: 500 })], {}, 'billed'],
  ['included units that are not used up', [line(0, 0, 3, { credited: 1000 })], {}, 'billed'],
  ['a loss beyond the included units', [line(30, 0, 30, { credited: 100 })], {}, '130 of 700'],
  ['a void closing order', [line(700, 0, 3, { unpaid: 'void' })], ended, '0 of 700'],
  ['a pause', [], { ...ended, state: 'paused' }, 'waits'],
  ['a pause without an end', [], { ...ended, state: 'paused', now: ms(125) }, '0 of 700'],
  ['the order after a pause', [line(700, 0, 3, { issuedAt: at(45) })], { next: ms(45) }, 'billed'],
  ['a restarted period', [], {}, 'waits'],
  ['the order after a restarted period', [line(900, 0, 50, { issuedAt: at(60) })], {}, 'billed'],
  ['a switch with the last batches of the product before', [], carried, 'waits'],
  ['the order after a switch of the interval', [exact(700, 0, 395)], {}, 'billed'],
  ['a loss on that order', [exact(600, 0, 395)], {}, '600 of 700'],
  ['a loss, and the next period on its own order', [plan(30), exact(9, 30, 60)], {}, '0 of 700'],
  ['those batches after a return', [returned(early(0))], carried, 'billed'],
  ['those batches on a line without dates', [returned(-1e-8)], carried, 'billed'],
  ['a later line without those batches', [returned(40)], carried, '0 of 40'],
  ['two products in one period', [line(700)], both, '700 of 740'],
  ['a return to the first of them', [line(700), returned(0)], both, 'billed'],
  ['the order after a return', [line(740, -40, 3)], old(['price']), 'billed'],
  ['a loss on the order after a return', [line(710, -40, 3)], old(['price']), '710 of 740'],
  ['units of another product in between', [line(700, -50, 3)], old(['left']), 'billed'],
  [
    'old units that were billed before',
    [line(40, -60, -30, { issuedAt: at(-30) }), line(740, -60, 30)],
    old(['price']),
    '740 of 700',
  ],
])('on arrival: %s', async (_, lines, period, expected) =>
  expect(await compare(true, lines, period)).toBe(expected),
)
