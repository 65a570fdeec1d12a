import { createHash } from 'node:crypto'
import { expect, it } from 'vitest'
import { license } from '../../../../examples/shop/license.ts'
import { readAdoptLine } from '../../../../src/library/import/adopt/adopt-line.ts'
import { fileRecords } from '../../../../src/library/import/adopt/file-records.ts'
import { writeTemporary } from '../../../support/temporary-file.ts'

const known = {
  workflows: new Map([['license', license]]),
  sources: new Map([
    ['stripe', { source: { provider: 'stripe' }, account: 'stripe', environment: 'test' }],
  ]),
}

async function read(content) {
  const lines = []
  for await (const record of fileRecords(writeTemporary(content), createHash('sha256')))
    lines.push(readAdoptLine(record, known))
  return lines
}

const order = {
  order: '9007199254740993',
  workflow: 'license',
  state: 'paid',
  subject: 'user:zoë',
  payments: [{ id: 'pi_1', amount: 4900, currency: 'USD' }],
  entitlements: [{ subject: 'user:zoë', entitlement: 'pro', validUntil: '2027-03-04T10:00:00Z' }],
}
const json = JSON.stringify(order)
const header = 'order,workflow,state,subject,payment,amount,currency,entitlement,validUntil'
const row = `${order.order},license,paid,user:zoë,pi_1,4900,usd,pro,2027-03-04 11:00:00+01`
const csv = `${header}\n${row}\n`
const cell = (value) =>
  typeof value === 'string' ? value : `"${JSON.stringify(value).replaceAll('"', '""')}"`

it.each([
  ['a numeric id above 2^53', json.replace(`"${order.order}"`, order.order), 1],
  ['an indented array', JSON.stringify([order], null, 1), 2],
  ['CSV', csv, 2],
  ['CSV with JSON cells', `${Object.keys(order)}\n${Object.values(order).map(cell)}`, 2],
  ['CSV with paths', csv.replace('payment,amount', 'payments[0].id,payments.amount'), 2],
  ['semicolons, a BOM and CRLF', `\ufeff${csv.replaceAll(',', ';').replaceAll('\n', '\r\n')}`, 2],
  ['tabs', csv.replaceAll(',', '\t'), 2],
  ['a title with a quote', `Orders of 5" disks\n${csv}`, 3],
  ['a date with the year first', csv.replace('2027-03-04', '2027/03/04'), 2],
  ['a quantity as text', json.replace('"pro"', '"pro","quantity":"1"'), 1],
  ['a title, capitals and blank rows', `Orders\n\n${header.toUpperCase()}\n,,,\n\n${row}`, 6],
])('reads %s like the clean file', async (_, content, line) => {
  const [clean] = await read(json)
  expect(clean).toMatchObject({ id: order.order, payments: [{ amount: 4900n }] })
  expect(await read(content)).toEqual([{ ...clean, line }])
})

it('skips and names the extra columns of a spreadsheet', async () => {
  const unused = [
    'Notes',
    'Notes',
    'Name',
    'Date',
    'Type',
    'Status',
    'No.',
    'id',
    'data',
    'Payment method',
    'Discount',
  ]
  const content = `${unused},${header}\n${unused.map(() => '1.2E+7')},${row}`
  expect(await read(content)).toEqual(await read(csv))
  const records = fileRecords(writeTemporary(content), createHash('sha256'))
  for await (const record of records) expect(record.unusedColumns).toEqual(unused)
})

it('skips expires_at in a row without an entitlement', async () => {
  const text = (more, cells) => `order,workflow,state,entitlement${more}\no1,w,paid,${cells}`
  const rows = (content) => fileRecords(writeTemporary(content), createHash('sha256'))
  const first = async (content) => (await rows(content).next()).value.read()
  expect(await first(text(',expires_at', ',2027-01-01'))).toEqual(await first(text('', '')))
})

it('keeps the data of effects, across the chunks of a large array', async () => {
  const data = { amount: 1.5, id: 7, note: '\\"],{"amount":1.0 ü' }
  const orders = Array(600).fill({ ...order, effects: [{ type: 'license', data }] })
  const lines = await read(JSON.stringify(orders))
  expect(lines.map(({ effects }) => effects[0].data)).toEqual(Array(600).fill(data))
})

it.each([
  ['"49.00"', json.replace('4900', '49.00')],
  ['"4,900"', csv.replace('4900', '"4,900"')],
  ['"03/04/2027" has an ambiguous order', csv.replace(/2027.*/, '03/04/2027')],
  ['"UDS"', json.replace('USD', 'UDS')],
  ['"pi_1 "', json.replace('pi_1', 'pi_1 ')],
  ['9.0072E+15', csv.replace(order.order, '9.0072E+15')],
  ['formatted as a number', csv.replace(order.order, '1002.0')],
  ['"order" is formatted', csv.replace(order.order, '"1,003"')],
  ["a spreadsheet's markup", csv.replace(order.order, '#N/A')],
  ['cut off', `[${json},`],
  ['after the end', `[${json}]\n[${json}]`],
  ['8 of the header', csv.replace(/,2027.*/, '')],
  ['no header', `${header}\n${row},more`],
  ['more than one column', `${header},Amount\n${row},1`],
  ['did you mean "validUntil"', csv.replace('validUntil', 'valid_untl')],
  ['"expires_at", did you mean "validUntil"', csv.replace('validUntil', 'expires_at')],
  ['"Until", did you mean', csv.replace('validUntil', 'Until')],
  ['did you mean "subject"', csv.replace('subject', 'subjcet')],
  ['did you mean "payment"', csv.replace('payment', 'payment_id')],
  ['did you mean "effects"', `${header},efects.1.type\n${row},license`],
  ['did you mean "effects.reversed"', `${header},reversed\n${row},true`],
  ['did you mean "occurredAt"', 'event,occured_at\nevt_1,2026-01-01'],
  ['more cells than the header', `${header},quantity,notes\n${row},1,000,`],
  ['neither JSON nor CSV', row],
  ['save it as UTF-8', Buffer.from(`\ufeff${csv}`, 'utf16le')],
  ['save it as UTF-8', Buffer.from(header, 'utf16le')],
  ['save it as UTF-8', Buffer.from(header, 'utf16le').swap16()],
  ['save it as UTF-8', Buffer.from(csv, 'latin1')],
  ['save it as UTF-8', Buffer.from(`${header}\në`).subarray(0, -1)],
])('refuses a file and names %s', async (cause, content) => {
  await expect(read(content)).rejects.toThrow(cause)
})
