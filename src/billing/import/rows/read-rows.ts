/**
 * Reads the app's rows from a query, a CSV file or a JSON file.
 *
 * A data file is CSV, JSON or JSON Lines, in UTF-8. One from a spreadsheet or `psql` may
 * have a title line, empty rows, semicolons, `t` and `f`, or thousands separators. A number or date
 * that can be read in two ways, such as `1.000` or `01/02/2027`, is refused. Dates such as
 * `30 Jun 2027`, `30.06.2027` and `2027/06/30` have one meaning, and are accepted.
 *
 * An extra column of a CSV file, such as `Notes`, is skipped and named as unused. One that looks
 * like a known column is refused: `quantiy`, or `stripe_customer_id` in a file without `customer`.
 * In a query or JSON, every unknown column is refused.
 */
import { createHash } from 'node:crypto'
import { stat } from 'node:fs/promises'
import { text } from 'node:stream/consumers'
import { HookledgerError } from '../../../base/core/errors.ts'
import type { Database } from '../../../base/postgres/executor.ts'
import { sqlstateOf } from '../../../base/postgres/sqlstate.ts'
import { csvCells, csvLayout, type CsvLayout } from '../../../library/import/adopt/csv-records.ts'
import { fileRecords, type TableFormat } from '../../../library/import/adopt/file-records.ts'
import type { FileRecord } from '../../../library/import/adopt/json-records.ts'
import { textOf } from '../../../library/import/text-file.ts'

/** The cells of a CSV file are text, so the meaning of a comma or point in a number depends on this. */
export class CsvRow {
  readonly cells: readonly (readonly [column: string, value: string])[]
  readonly delimiter: string
  /** Whether empty cells follow the last column of the header. */
  readonly isLonger: boolean

  constructor(cells: CsvRow['cells'], delimiter: string, isLonger: boolean) {
    this.cells = cells
    this.delimiter = delimiter
    this.isLonger = isLonger
  }
}

/** The file or the query cannot be used at all. */
export class UnreadableRows extends Error {}

const queryMs = 600_000
const asText = { getTypeParser: () => (value: string) => value }

/** Whether the file holds a query instead of rows. */
export function isQuery(file: string): boolean {
  return /\.sql$/i.test(file)
}

/** Calls `add` for each row, and returns the latest time that the rows can be from. @throws UnreadableRows */
export async function readRows(
  db: Database,
  file: string,
  add: (record: FileRecord) => void,
): Promise<Date> {
  const unreadable = (cause: Error): never => {
    throw new UnreadableRows(`${file} cannot be read: ${cause.message}`, { cause })
  }
  if (isQuery(file))
    return runQuery(db, await text(textOf(file, createHash('sha256'))).catch(unreadable), add)
  // Before the content, so that rows are never taken for newer than they are.
  const { mtimeMs } = await stat(file).catch(unreadable)
  try {
    for await (const record of fileRecords(file, createHash('sha256'), rowsTable)) add(record)
  } catch (cause) {
    if (cause instanceof HookledgerError) throw new UnreadableRows(cause.message, { cause })
    throw cause
  }
  return new Date(Math.min(mtimeMs, Date.now()))
}

/**
 * The transaction is read-only, and a savepoint keeps the query from changing that or any setting.
 * A cursor accepts only a `select`, and the extended protocol only one statement.
 */
async function runQuery(
  db: Database,
  query: string,
  add: (record: FileRecord) => void,
): Promise<Date> {
  const setup = `set transaction read only; set local statement_timeout = ${queryMs}; savepoint app_query`
  const own = { extended: true, rowMode: 'array', types: asText, withinMs: queryMs } as const
  try {
    return await db.transaction(
      async (tx) => {
        const [now] = await tx.query<{ ms: string }>({
          text: 'select floor(extract(epoch from now()) * 1000)::text as ms',
        })
        await tx.execute({ ...own, text: `declare app_rows no scroll cursor for ${query}` })
        for (let line = 0, isFull = true; isFull;) {
          const page = await tx.execute<unknown[]>({ ...own, text: 'fetch 1000 from app_rows' })
          const names = (page.fields as { name: string }[]).map(({ name }) => name)
          const twice = names.find((name, index) => names.indexOf(name) < index)
          if (twice !== undefined) throw new UnreadableRows(`the query has two columns "${twice}"`)
          for (const row of page.rows)
            add({ line: ++line, read: () => Object.fromEntries(names.map((n, i) => [n, row[i]])) })
          isFull = page.rows.length === 1000
        }
        await tx.execute({ text: 'rollback to app_query' })
        return new Date(Number(now?.ms))
      },
      { setup },
    )
  } catch (cause) {
    if (!/^(?:0A|2[125]|3F|42|P0)/.test(sqlstateOf(cause) ?? '')) throw cause
    const message = `the file must hold one read-only select, and PostgreSQL reports: ${(cause as Error).message}`
    throw new UnreadableRows(message, { cause })
  }
}

const columnName = (cell: string): string => cell.replaceAll('"', '').trim().toLowerCase()

const rowsTable: TableFormat = {
  column: '"subject"',
  layout: (head) => csvLayout(head, (cells) => cells.map(columnName).includes('subject')),
  records: csvRows,
}

async function* csvRows(
  chunks: AsyncIterable<string>,
  layout: CsvLayout,
): AsyncGenerator<FileRecord> {
  for await (const { line, header, cells } of csvCells(chunks, layout)) {
    // What psql prints below the header and below the rows.
    if (cells.length === 1 && /^(?:-+(?:\+-+)*|\(\d+ \p{L}+\))$/u.test(cells[0] ?? '')) continue
    const read = (): CsvRow => {
      if (header.slice(cells.length).some(Boolean))
        throw new Error(`it has ${cells.length} of the header's ${header.length} columns`)
      const stray = cells.findIndex((cell, index) => cell !== '' && !header[index])
      if (stray !== -1)
        throw new Error(
          `column ${stray + 1} has a value but no header: name it, or quote values that contain the separator`,
        )
      const named = header.flatMap((name, i) => (name ? [[name, cells[i] ?? ''] as const] : []))
      return new CsvRow(named, layout.delimiter, cells.length > header.length)
    }
    yield { line, read }
  }
}
