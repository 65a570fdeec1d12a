/**
 * Turns CSV rows into the records that a JSON import file would hold.
 *
 * The separator can be a comma, semicolon, tab or pipe, and `NULL` and `\N` mean empty. An extra
 * column is skipped and named as unused. One that looks like a known column is refused, such as
 * `payment_id` in a file without `payment`.
 *
 * A list is a JSON cell, or columns with dotted paths such as `payments.1.id`. An order with one
 * payment, effect or entitlement can use the columns in `shortNames`. In JSON, an amount above 2^53
 * must be a string.
 */
import { pipeline, Readable } from 'node:stream'
import { parse, type Info } from 'csv-parse'
import { parseJsonText } from '../../../base/core/json-values.ts'
import { longestLine } from '../text-file.ts'
import { manglingOf } from '../mangled-name.ts'
import { didYouMean, isEndOfGrant, meantColumn, shiftedRow } from '../extra-columns.ts'
import { eventKeys, orderKeys } from './adopt-line.ts'
import { parseRecord, type FileRecord } from './json-records.ts'

/** Where the table starts, and its separator. */
export interface CsvLayout {
  readonly line: number
  readonly delimiter: string
}

const lists = new Set(['names', 'payments', 'effects', 'entitlements'])

/** Short column names for an order with one payment, effect or entitlement. */
const shortNames = new Map([
  ['payment', 'payments.id'],
  ['amount', 'payments.amount'],
  ['currency', 'payments.currency'],
  ['effect', 'effects.type'],
  ['entitlement', 'entitlements.entitlement'],
  ['quantity', 'entitlements.quantity'],
  ['validUntil', 'entitlements.validUntil'],
])

/** Columns whose loss nothing else would show, so a header such as `reversed` is not skipped. */
const paths = ['expected.amount', 'names.kind', 'effects.amount', 'effects.reversed']

function fieldName(header: string): string {
  const name = header
    .toLowerCase()
    .replace(/[\s_"\]-]/g, '')
    .replaceAll('[', '.')
    .replace('validuntil', 'validUntil')
    .replace('occurredat', 'occurredAt')
  return shortNames.get(name) ?? name
}

function isAdoptHeader(cells: readonly string[]): boolean {
  const names = cells.map(fieldName).filter(Boolean)
  return names.includes('event') || (names.includes('order') && names.length > 1)
}

/** Finds the header in the first lines of a file. By default it has the column `event`, or `order` and others. */
export function csvLayout(
  head: string,
  isHeader: (cells: readonly string[]) => boolean = isAdoptHeader,
): CsvLayout | null {
  for (const [index, text] of head.split('\n', 50).entries()) {
    const delimiter = [',', ';', '\t', '|'].find((each) => isHeader(text.split(each)))
    if (delimiter !== undefined) return { line: index + 1, delimiter }
  }
  return null
}

/** Each row as a record of `adopt`. */
export async function* csvRecords(
  chunks: AsyncIterable<string>,
  layout: CsvLayout,
): AsyncGenerator<FileRecord> {
  let known: Columns | undefined
  for await (const { line, header, cells } of csvCells(chunks, layout)) {
    const columns = (known ??= columnsOf(header))
    yield { line, unusedColumns: columns.unused, read: () => rowOf(columns, cells) }
  }
}

interface Columns {
  /** The field of each column. Null for an unused one. */
  readonly names: readonly (string | null)[]
  readonly unused: readonly string[]
  /** Why a value in the column at this index is refused. */
  readonly problems: ReadonlyMap<number, string>
  /** The same for the unused columns that a row with an entitlement must leave empty. */
  readonly endProblems: ReadonlyMap<number, string>
}

function columnsOf(header: readonly string[]): Columns {
  const given = header.map(fieldName)
  const has = (column: string): boolean =>
    given.some((name) => `${name.replace(/\.\d+/, '')}.`.startsWith(`${fieldName(column)}.`))
  const keys = [...(has('order') ? orderKeys : []), ...(has('event') ? eventKeys : [])]
  const known = has('order') ? [...shortNames.keys(), ...keys, ...paths] : keys
  const [problems, endProblems] = [new Map<number, string>(), new Map<number, string>()]
  const names = header.map((text, index) => {
    const name = fieldName(text)
    if (name === '' || keys.includes(name.split('.')[0] ?? '')) return name
    const meant = meantColumn(text, known, has)
    const problem = `unknown column "${text}", ${didYouMean(meant ?? 'validUntil')}`
    if (isEndOfGrant(text) && has('entitlement') && !has('validUntil'))
      endProblems.set(index, problem)
    if (meant === undefined) return null
    problems.set(index, problem)
    return name
  })
  const unused = header.filter((_, index) => names[index] === null)
  return { names, problems, endProblems, unused }
}

/** Each row below the header that is not blank and does not repeat the header. */
export async function* csvCells(
  chunks: AsyncIterable<string>,
  { line, delimiter }: CsvLayout,
): AsyncGenerator<{ line: number; header: readonly string[]; cells: readonly string[] }> {
  const parser = parse({
    delimiter,
    info: true,
    trim: true,
    skip_empty_lines: true,
    relax_column_count: true,
    max_record_size: longestLine,
  })
  // A read error reaches the loop below, because it destroys the parser.
  pipeline(Readable.from(withoutTitle(chunks, line - 1)), parser, () => {})
  let header: string[] | undefined
  let known: string[] | undefined
  for await (const { record, info } of parser as AsyncIterable<{ record: string[]; info: Info }>) {
    const cells = record.map((cell) => cell.trim())
    header ??= cells
    const names = (known ??= cells.map(fieldName))
    const isHeader = cells.every((cell, index) => fieldName(cell) === names[index])
    if (!isHeader && cells.some(Boolean)) yield { line: info.lines, header, cells }
  }
}

/** Blanks the lines above the header, which need not be valid CSV. They are all in the first chunk. */
async function* withoutTitle(chunks: AsyncIterable<string>, lines: number): AsyncGenerator<string> {
  let left = lines
  for await (const chunk of chunks) {
    yield chunk.replace(new RegExp(`^(?:[^\\n]*\\n){${left}}`), '\n'.repeat(left))
    left = 0
  }
}

type Fields = Record<string, unknown>
const fields = (): Fields => Object.create(null) as Fields

const isEmpty = (cell = ''): boolean => cell === '' || cell === 'NULL' || cell === '\\N'

function rowOf(
  { names, unused, problems, endProblems }: Columns,
  cells: readonly string[],
): Fields {
  if (names.slice(cells.length).some((name) => name !== ''))
    throw new Error(`it has ${cells.length} of the header's ${names.length} columns`)
  if (unused.length > 0 && cells.length > names.length) throw new Error(shiftedRow)
  const row = fields()
  for (const [index, cell] of cells.entries()) {
    if (isEmpty(cell)) continue
    const name = names[index]
    if (name === null) continue
    if (problems.has(index)) throw new Error(problems.get(index))
    if (!name) throw new Error(`column ${index + 1} has a value but no header`)
    if (names.some((other, at) => at !== index && cells[at] && `${other}.`.startsWith(`${name}.`)))
      throw new Error(`more than one column gives "${name}"`)
    const path = name.split('.')
    if (lists.has(path[0] ?? '') && path.length === 2) path.splice(1, 0, '0')
    const key = path.pop() ?? ''
    const parent = path.reduce((outer, step) => (outer[step] ??= fields()) as Fields, row)
    if (key in parent) throw new Error(`more than one column gives "${name}"`)
    parent[key] = valueOf(key, cell)
  }
  for (const list of lists) {
    const items = row[list]
    if (!items || Object.getPrototypeOf(items) !== null) continue
    row[list] = Object.values(items as Record<string, Fields>).map((item) =>
      list === 'entitlements' ? { subject: row['subject'], ...item } : item,
    )
  }
  for (const [index, problem] of endProblems)
    if (row['entitlements'] && !isEmpty(cells[index])) throw new Error(problem)
  return row
}

/** The columns whose text is stored as it is, and compared with what the app or a provider sends later. */
const ids = new Set([
  'order',
  'event',
  'subject',
  'entitlement',
  'id',
  'value',
  'payment',
  'reference',
  'account',
])

function valueOf(key: string, cell: string): unknown {
  if (lists.has(key) || key === 'expected' || key === 'data') {
    const plain = parseJsonText(cell)
    if (plain === undefined)
      throw new Error(`the column "${key}" must hold JSON; or use one column per field`)
    return key === 'data' ? plain : (parseRecord(`{"${key}":${cell}}`) as Fields)[key]
  }
  if (/^\d(?:[.,]\d+)?E\+\d+$/i.test(cell))
    throw new Error(`a spreadsheet rounded "${key}" to ${cell}: format the column as text`)
  if (key === 'reversed' && /^(?:t|true|f|false)$/i.test(cell)) return /^t/i.test(cell)
  const mangling = ids.has(key) ? manglingOf(cell) : null
  if (mangling !== null) throw new Error(`the value of "${key}" ${mangling}`)
  return cell
}
