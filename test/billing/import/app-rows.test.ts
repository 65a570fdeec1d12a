import { expect, it, onTestFinished, vi } from 'vitest'
import { AppRows } from '../../../src/billing/import/rows/app-rows.ts'
import { readRows } from '../../../src/billing/import/rows/read-rows.ts'
import { writeTemporary } from '../../support/temporary-file.ts'

const catalogue = {
  products: new Map([
    ['pro', { name: 'pro', entitlements: { seats: 1 }, credits: { tokens: 5 } }],
    ['pack', { name: 'pack', entitlements: {}, credits: {} }],
  ]),
}

async function read(text) {
  const rows = new AppRows(catalogue)
  await readRows(undefined, writeTemporary(text, 'rows.txt'), (record) => rows.add(record))
  const subjects = [...rows.subjects.values()].map(({ subject, customers, products, balances }) =>
    [
      subject,
      ...customers.map(({ id }) => id),
      ...products.flatMap(({ product, quantity, grant }) => [product, quantity, grant ?? 'paid']),
      ...balances.map(({ balance }) => balance),
    ].join(' '),
  )
  return { subjects, problems: rows.problems, unused: rows.unusedColumns }
}

const header = 'subject,customer,product,quantity,manual,balance.tokens'

it.each([
  ['clean CSV', `${header}\nt:1,cus_1,pro,3,false,12500\nt:1,77,pro,3,,\nt:2,,pro,,true,0\n`],
  [
    'a spreadsheet',
    `\ufeffTeams, March\r\n\r\nSubject;Customer;Product;Quantity;Manual;Balance.Tokens;\r\nt:1;cus_1;pro;3;FALSE;12.500,00;\r\n;;;;;;\r\nt:1;77;;;;12 500;\r\nt:2;NULL;pro;;TRUE;0,00;\r\n`,
  ],
  ['quoted thousands', `${header}\nt:1,cus_1,pro,3.0,no,"12,500"\nt:1,77,,,,\nt:2,\\N,pro,1,1,0`],
  [
    'psql',
    ` subject | customer | product | quantity | manual | balance.tokens\n---+---+--+--+--+--\n t:1 | cus_1 | pro | 3 | f | 12500.00\n t:1 | 77 | | | f |\n t:2 | | pro | | t | 0\n(3 rows)\n`,
  ],
  [
    'JSON',
    JSON.stringify([
      { subject: 't:1', customer: 'cus_1', product: 'pro', quantity: 3, 'balance.tokens': 12500 },
      { subject: 't:1', customer: 77, product: null },
      { subject: 't:2', product: 'pro', manual: true, balance: { tokens: '0' } },
    ]),
  ],
])('reads the same rows from %s', async (_, text) => {
  expect(await read(text)).toEqual({
    subjects: ['t:1 cus_1 77 pro 3 paid 12500', 't:2 pro 1 import:t:2:pro 0'],
    problems: [],
    unused: [],
  })
})

it('lists every problem with its row and column', async () => {
  const { problems } = await read(
    [
      `${header},balance.token`,
      'a,cus_1,por,-1,maybe,1.5,',
      'b,cus_1,,,t,1.000,',
      ',1.2E+7,pack,,t,,',
      'user:undefined,,,,,,',
      'c,,pro,2,,5,',
      'c,,pro,3,,6,',
      'Total,,,,,11,',
      'd,,,,,,1,000',
      'e,cus_5',
    ].join('\n'),
  )
  expect(problems.map(({ row, column }) => `${row} ${column}`)).toEqual([
    ...['2 balance.token', '2 manual', '2 quantity', '2 product', '2 balance.tokens'],
    ...['3 customer', '3 manual', '3 balance.tokens', '4 subject', '4 customer', '4 manual'],
    ...['5 subject', '7 quantity', '7 balance.tokens', '8 subject', '9 null', '10 null'],
  ])
  expect(problems[3].message).toContain('did you mean "pro"')
  expect(problems[7].message).toContain('may separate thousands or decimals')
})

it('skips and names the extra columns of a spreadsheet', async () => {
  const unused = ['Notes', 'Name', 'Email', 'Customer name', 'Annual', 'Project', 'id', '#', '備考']
  expect(await read(`${unused},${header}\n${unused},t:1,cus_1,pro,3,,5`)).toEqual({
    subjects: ['t:1 cus_1 pro 3 paid 5'],
    problems: [],
    unused,
  })
})

it.each(
  Object.entries({
    quantiy: 'quantity',
    Qty: 'quantity',
    untli: 'until',
    valid_until: 'until',
    Products: 'product',
    is_manual: 'manual',
    stripe_customer_id: 'customer',
    balance_tokens: 'balance.tokens',
    balance: 'balance.tokens',
    Tokens: 'balance.tokens',
  }),
)('refuses the column %s, which looks like %s', async (column, meant) => {
  expect((await read(`subject,${column}\nt:1,1`)).problems).toEqual([
    { row: 2, column, message: expect.stringContaining(`did you mean "${meant}"`) },
  ])
})

it.each([
  ['subject,balance.tokens,notes\nt:1,1,000,', 'more cells than the header'],
  ['subject,balance.minutes\nt:1,5', 'no such credit'],
  ['{"subject":"t:1","notes":"a"}', 'it is unknown'],
])('does not skip a value of %j', async (text, message) => {
  expect((await read(text)).problems).toMatchObject([{ message: expect.stringContaining(message) }])
})

it('names the cause if there is no header', async () => {
  await expect(read('t:1,cus_1\n')).rejects.toThrow('a column named "subject"')
})

it.each([
  ['true,2099-01-31', ['2099-01-31T00:00:00.000Z'], []],
  ['true,2099-01-31 12:00:00.123456+02', ['2099-01-31T10:00:00.123Z'], []],
  ['true,31 Jan 2099', ['2099-01-31T00:00:00.000Z'], []],
  ['true,2020-01-31T12:00:00Z', [], []],
  ['true,1970-01-01', [], []],
  ['true,2099-02-30', [undefined], ['until']],
  ['true,01/02/2099', [undefined], ['until']],
  ['false,2020-01-31', [], ['until']],
])('reads the end of a manual grant from %s', async (cells, ends, problems) => {
  const rows = new AppRows(catalogue)
  const file = writeTemporary(`subject,product,manual,until\nt:1,pro,${cells}\n`, 'rows.csv')
  await readRows(undefined, file, (record) => rows.add(record))
  expect(rows.subjects.get('t:1').products.map(({ until }) => until?.toISOString())).toEqual(ends)
  expect(rows.problems.map(({ column }) => column)).toEqual(problems)
})

it.each(['expires_at', 'Expiry date', 'ends_on', 'validTo'])(
  'refuses %s only where a grant would lose its end',
  async (column) => {
    const problems = async (more, cells) =>
      (await read(`subject,product,${column}${more}\nt:1,pro,2099-01-01${cells}`)).problems
    expect(await problems(',manual', ',t')).toMatchObject([
      { message: expect.stringContaining('did you mean "until"') },
    ])
    expect(await problems(',manual,until', ',t,')).toEqual([])
    expect(await problems('', '')).toEqual([])
    expect(await problems(',manual', ',f')).toEqual([])
  },
)

it('warns of a manual grant whose id would hold an email address', async () => {
  const warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
  onTestFinished(() => warn.mockRestore())
  await read('subject,product,manual\nt:1,pro,t\nemail:a@example.com,pro,')
  expect(warn).not.toHaveBeenCalled()
  await read('subject,product,manual\nemail:a@example.com,pro,t\nemail:b@example.com,pro,t')
  expect(warn.mock.calls).toEqual([[expect.stringContaining('erasure'), expect.anything()]])
})
