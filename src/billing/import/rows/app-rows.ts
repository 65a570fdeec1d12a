/**
 * Validates the app's rows, and groups them by subject.
 *
 * A product that is repeated for a subject counts once. `until` ends a manual product, such as the
 * paid time of a subscription that the app canceled at once. A time without an offset is UTC, and a
 * past one grants nothing.
 */
import { creditNames, type Catalogue } from '../../rules/catalogue.ts'
import { isPlaceholder } from '../../rules/subject.ts'
import { nearest } from '../../../base/core/nearest.ts'
import { maxKeyBytes } from '../../../engine/workflow/fold/checked-text.ts'
import type { FileRecord } from '../../../library/import/adopt/json-records.ts'
import { warnOnce } from '../../../base/core/warn-once.ts'
import {
  didYouMean,
  isEndOfGrant,
  meantColumn,
  shiftedRow,
} from '../../../library/import/extra-columns.ts'
import { flagCell, isEmpty, nameCell, numberCell, timeCell } from './cells.ts'
import { CsvRow } from './read-rows.ts'

/** What is wrong with the rows. `row` is the line of a file, or the position in a query's result. */
export interface RowProblem {
  readonly row: number | null
  readonly column: string | null
  readonly message: string
}

/** What the app gives one subject. The lists are replaced to add to them, which keeps them small. */
export interface AppSubject {
  /** Its present name, once merges are looked up. */
  subject: string
  readonly row: number
  /** The first is the one for `portal` and `checkout`. */
  customers: readonly { readonly id: string; readonly row: number }[]
  products: readonly AppProduct[]
  balances: readonly { readonly credit: string; readonly balance: number }[]
}

/** `grant` is the id of its manual grant. */
export interface AppProduct {
  readonly product: string
  readonly quantity: number
  readonly grant: string | undefined
  /** When the manual grant ends. */
  readonly until?: Date | undefined
}

const columns = ['subject', 'customer', 'product', 'quantity', 'manual', 'until']
const none = [] as const

/** One row's values by column, and how to report a problem with one. */
interface Row {
  readonly line: number
  /** Undefined if the value is empty or invalid. */
  readonly read: <T>(column: string, as: (value: unknown) => T) => T | undefined
  readonly number: (column: string) => number | undefined
  readonly refuse: (column: string, message: string) => void
  /** An unused column that seems to hold the end of its grant. */
  readonly unusedEnd: string | undefined
}

/** Collects rows, and every problem in them. */
export class AppRows {
  /** By the name in the rows. */
  readonly subjects: Map<string, AppSubject> = new Map()
  readonly byCustomer: Map<string, AppSubject> = new Map()
  readonly problems: RowProblem[] = []
  /** The headers of a CSV file that are not read. */
  readonly unusedColumns: string[] = []
  readonly #catalogue: Catalogue
  readonly #credits: readonly string[]
  /** The column that each header names. Null for an unknown one, which is reported once. */
  readonly #columns = new Map<string, string | null>()

  constructor(catalogue: Catalogue) {
    this.#catalogue = catalogue
    this.#credits = [...new Set(creditNames(catalogue))]
  }

  add(record: FileRecord): void {
    const row = this.#rowOf(record)
    if (row === undefined) return
    const subject = row.read('subject', subjectCell)
    // A row without a valid subject is still checked, so that one run lists every problem.
    const own = this.subjects.get(subject ?? '') ?? {
      subject: subject ?? '',
      row: row.line,
      customers: none,
      products: none,
      balances: none,
    }
    if (subject !== undefined) this.subjects.set(subject, own)
    this.#addCustomer(own, row)
    this.#addProduct(own, row)
    for (const credit of this.#credits) {
      const balance = row.number(`balance.${credit}`)
      const known = own.balances.find((each) => each.credit === credit)?.balance
      if (balance === undefined || balance === known) continue
      if (known === undefined) own.balances = own.balances.concat({ credit, balance })
      else
        row.refuse(`balance.${credit}`, `an earlier row of ${subject} has ${known}: give it once`)
    }
  }

  #addCustomer(own: AppSubject, { line, read, refuse }: Row): void {
    const id = read('customer', nameCell)
    if (id === undefined || own.subject === '') return
    const other = this.byCustomer.get(id)
    if (other === undefined) {
      this.byCustomer.set(id, own)
      own.customers = own.customers.concat({ id, row: line })
    } else if (other !== own)
      refuse('customer', `${id} also belongs to ${other.subject}: a customer has one subject`)
  }

  /** A join repeats a product for each customer, so a repeated product counts once. */
  #addProduct(own: AppSubject, { read, number, refuse, unusedEnd }: Row): void {
    const { products } = this.#catalogue
    const name = read('product', nameCell)
    const quantity = number('quantity') ?? 1
    const isManual = read('manual', flagCell) === true
    const until = read('until', timeCell)
    if (until !== undefined && !isManual)
      refuse('until', 'only a manual product has an end: set manual, or leave it empty')
    if (isManual && unusedEnd !== undefined)
      refuse(unusedEnd, `it is unknown: ${didYouMean('until')}`)
    if (quantity < 0) refuse('quantity', 'it must not be negative')
    if (name === undefined) return isManual ? refuse('manual', 'it needs a product') : undefined
    const product = products.get(name)
    if (product === undefined)
      return refuse('product', `"${name}" is not in the catalogue${hint(name, products.keys())}`)
    const grant = isManual ? `import:${own.subject}:${name}` : undefined
    if (grant !== undefined && Object.keys(product.entitlements).length === 0)
      refuse('manual', `"${name}" has no entitlements to grant: its credits go in the balance`)
    if (grant !== undefined && Buffer.byteLength(grant) > maxKeyBytes)
      refuse('subject', `the id of its manual grant would be longer than ${maxKeyBytes} bytes`)
    if (until !== undefined && until.getTime() <= Date.now()) return
    if (isManual && own.subject.includes('@'))
      warnOnce(
        'a manual row has an email address as its subject. The id of its grant will contain the address, and an erasure never changes ids: use a user id as the subject, or "hookledger grant" instead of the row',
      )
    const known = own.products.find((each) => each.product === name && each.grant === grant)
    if (known !== undefined && known.quantity !== quantity)
      refuse('quantity', `an earlier row has ${known.quantity} of "${name}": give the total once`)
    else if (known !== undefined && known.until?.getTime() !== until?.getTime())
      refuse('until', `an earlier row has another end of "${name}": give the latest once`)
    else if (known === undefined && quantity > 0)
      own.products = own.products.concat({ product: product.name, quantity, grant, until })
  }

  #rowOf(record: FileRecord): Row | undefined {
    const { line } = record
    const refuse = (column: string | null, message: string): void =>
      void this.problems.push({ row: line, column, message })
    const attempt = <T>(column: string | null, work: () => T): T | undefined => {
      try {
        return work()
      } catch (error) {
        refuse(column, (error as Error).message)
        return undefined
      }
    }
    const { cells, delimiter, isLonger } = attempt(null, () => cellsOf(record.read())) ?? {}
    if (cells === undefined) return undefined
    const values = new Map<string, unknown>()
    for (const [header, value] of cells) {
      const column = this.#columnOf(header, line, delimiter === undefined ? undefined : cells)
      if (column === null || isEmpty(value)) continue
      if (values.has(column)) refuse(column, 'more than one column gives it')
      values.set(column, value)
    }
    if (cells.every(([, value]) => isEmpty(value))) return undefined
    if (isLonger && this.unusedColumns.length > 0) refuse(null, shiftedRow)
    if (!values.has('subject')) refuse('subject', 'it is required')
    const read: Row['read'] = (column, as) =>
      values.has(column) ? attempt(column, () => as(values.get(column))) : undefined
    const number: Row['number'] = (column) => read(column, (each) => numberCell(each, delimiter))
    const hasUntil = cells.some(([header]) => this.#columns.get(header) === 'until')
    const [unusedEnd] =
      cells.find(([header, value]) => !hasUntil && isEndOfGrant(header) && !isEmpty(value)) ?? []
    return { line, read, number, refuse, unusedEnd }
  }

  /** Only a CSV file, whose row is `csv`, may have extra columns. A query or JSON is written for the import. */
  #columnOf(
    header: string,
    row: number,
    csv?: readonly (readonly [string, unknown])[],
  ): string | null {
    const seen = this.#columns.get(header)
    if (seen !== undefined) return seen
    const all = [...columns, ...this.#credits.map((credit) => `balance.${credit}`)]
    const name = header.trim()
    const column =
      all.find((each) => each === name) ??
      all.find((each) => each.toLowerCase() === name.toLowerCase()) ??
      null
    this.#columns.set(header, column)
    if (column !== null) return column
    const has = (known: string): boolean =>
      csv?.some(([each]) => each.toLowerCase() === known.toLowerCase()) === true
    const meant = meantColumn(name, all, has)
    const isCredit = /^balance\./i.test(name)
    const what = isCredit ? 'the catalogue has no such credit' : 'it is unknown'
    const fix = meant ? didYouMean(meant) : `use ${all.join(', ')}`
    if (csv && !meant && !isCredit) this.unusedColumns.push(name)
    else this.problems.push({ row, column: name, message: `${what}: ${fix}` })
    return null
  }
}

function hint(name: string, names: Iterable<string>): string {
  const near = nearest(name, names)
  return near === null ? ': map it to a product, or leave it empty' : `: did you mean "${near}"?`
}

function subjectCell(value: unknown): string {
  const subject = nameCell(value)
  if (isPlaceholder(subject)) throw new Error(`"${subject}" was built from a missing value`)
  if (/^(?:(?:grand |sub)?totals?|sum)$/i.test(subject))
    throw new Error("it looks like a spreadsheet's totals: remove the row")
  return subject
}

/** In JSON, `balance` may also be an object with one field per credit. */
function cellsOf(given: unknown): {
  readonly cells: readonly (readonly [string, unknown])[]
  readonly delimiter?: string
  readonly isLonger?: boolean
} {
  if (given instanceof CsvRow) return given
  if (typeof given !== 'object' || given === null || Array.isArray(given))
    throw new Error('it is not an object')
  const cells = Object.entries(given).flatMap(([name, value]): [string, unknown][] =>
    name === 'balance' && typeof value === 'object'
      ? Object.entries((value ?? {}) as object).map(([credit, each]) => [`balance.${credit}`, each])
      : [[name, value]],
  )
  return { cells }
}
