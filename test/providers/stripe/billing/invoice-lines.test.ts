import { expect, test } from 'vitest'
import { readBills } from '../../../../src/providers/stripe/billing/bills.ts'
import { creditNoteFacts } from '../../../../src/providers/stripe/billing/credit-notes.ts'
import { readInvoiceLine } from '../../../../src/providers/stripe/billing/invoice-lines.ts'
import { balanceAdded } from '../../../../src/providers/stripe/billing/line-amounts.ts'

const at = (date: string) => Date.parse(`2026-${date}Z`) / 1000
const price = { id: 'price_1', currency: 'usd', unit_amount: 900, recurring: { interval: 'month' } }
const line = (fields: object = {}, start = '04-01') => ({
  id: 'il_1',
  amount: 1800,
  currency: 'usd',
  quantity: 2,
  period: { start: at(start), end: at('05-01') },
  price,
  ...fields,
})
const read = (given, invoice = {}, subscription = {}) =>
  readInvoiceLine(given, 0, invoice, subscription)

test.each([
  ['half a month', line({ proration: true }, '04-16'), 0.5],
  ['unused time', line({ proration: true, amount: -900 }, '04-16'), -0.5],
  ['a start that is backdated', line({ proration: true }, '02-15'), 2.5],
  ['three months that are billed at once', line({ amount: 5400 }, '02-01'), 3],
  ['a long period at the price of one', line({}, '02-01'), 1],
  ['a line of an unknown type', line({ parent: { type: 'rate_card_details' } }), null],
])('the share of %s', (_, given, share) => expect(read(given).share).toBe(share))

test('a backdated line counts whole months although the current period is short', () => {
  const period = { current_period_start: at('04-21'), current_period_end: at('05-01') }
  expect(read(line({ proration: true }, '03-01'), {}, period).share).toBe(2)
})

test('an unknown billing reason leaves only a line without its own flag undecided', () => {
  const invoice = { billing_reason: 'subscription_recycle' }
  expect(read(line(), invoice).share).toBeNull()
  expect(read(line({ proration: false }), invoice).share).toBe(1)
})

test('amounts are before discounts, and the total has discounts and added tax', () => {
  const taxes = [
    { amount: 300, tax_behavior: 'exclusive' },
    { amount: 100, tax_behavior: 'inclusive' },
  ]
  expect(read(line({ taxes, discount_amounts: [{ amount: 450 }] }))).toMatchObject({
    amount: 1800,
    unitAmount: 900,
    total: 1650,
  })
})

test.each([
  ['tiers', line({ price: { ...price, billing_scheme: 'tiered' } }), undefined],
  ['packages', line({ price: { ...price, transform_quantity: { divide_by: 5 } } }), undefined],
  ['a discounted proration', line({ proration: true, discounts: ['di_1'] }), undefined],
  ['another currency', line({ currency: 'eur' }), undefined],
  ['a currency option', line({ currency: 'eur', pricing: { unit_amount_decimal: '850' } }), 850],
])('the unit amount of %s', (_, given, unit) => expect(read(given).unitAmount).toBe(unit))

test.each([
  [{ total: -700, starting_balance: -100, ending_balance: -800 }, 700],
  [{ total: 500, starting_balance: -800, ending_balance: -300 }, -500],
  [{ total: 500, starting_balance: 40, ending_balance: 0 }, 0],
  [{ total: -700, ending_balance: null }, 700],
])('the invoice %j adds %i to the balance', (invoice, added) =>
  expect(balanceAdded(invoice)).toBe(added),
)

test.each([
  ['open', 1, 'active', 'pending'],
  ['open', 1, 'past_due', 'failed'],
  ['open', 0, 'past_due', 'pending'],
  ['void', 1, 'active', 'failed'],
  ['void', 0, 'active', 'waived'],
  ['uncollectible', 0, 'active', 'waived'],
  ['paid_in_part', 1, 'active', undefined],
])('a bill that is %s after %i attempts, while %s, is %s', (status, attempt_count, own, result) => {
  const invoice = { id: 'in_1', created: 1, status, attempt_count, lines: [] }
  const { bills, unknown } = readBills([invoice], { status: own })
  expect(bills[0]?.status).toBe(result)
  expect(unknown).toEqual(result ? [] : [{ field: 'status', value: status }])
})

test('a credit note from before 2025-03-31 splits into its refund and the rest', () => {
  const common = { currency: 'usd', payment_intent: 'pi_1' }
  const lines = { data: [{ invoice_line_item: 'il_1', amount: 1000 }] }
  const note = { ...common, id: 'cn_1', invoice: 'in_1', status: 'issued', total: 1000, lines }
  const { refunds } = creditNoteFacts([
    {
      note: { ...note, refund: 're_1', customer_balance_transaction: 'cbtxn_1' },
      refunds: [{ ...common, id: 're_1', amount: 400, status: 'pending' }],
    },
  ])
  expect(refunds).toMatchObject([
    { id: 're_1', status: 'pending', lines: [{ line: 'il_1', amount: 400 }] },
    { id: 'cn_1', via: 'balance', money: { amount: 600n }, lines: [{ amount: 600 }] },
  ])
})
