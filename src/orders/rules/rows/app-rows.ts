/** Reads and locks the app's rows through its `rows` query. */
import { HookledgerError } from '../../../base/core/errors.ts'
import { sqlstateOf } from '../../../base/postgres/sqlstate.ts'
import type { BuiltInSql } from '../../../engine/workflow/define/built-in.ts'
import { isSaleId } from '../finding-kinds.ts'
import type { OrdersOptions } from '../options/options.ts'

/** One row. Its values are as the query returned them, so any of them may be unusable. */
export interface AppRow {
  readonly id: string
  readonly total: string | null
  readonly currency: string | null
  readonly state: string | null
  readonly installments: boolean
  readonly subject: string | null
  /** The order number that buyers quote. */
  readonly number: string | null
  readonly description?: string | null
  readonly link?: string | null
  /** No payment for this order is older. */
  readonly notBeforeMs: number | null
  /** With `accounts`: the account that it names, and the ids of the stored sources that may pay it. */
  readonly account?: string | null
  readonly payers?: readonly number[]
  /** It is paid, and already was when `orders` first started. */
  readonly wasPaidEarlier: boolean
  /** When `orders` first started, if the row was open for installments then. A first start before 0.9.0 did not note that, so `notBefore` counts too. */
  readonly openAtStartMs?: number | null
  /** The query returns several rows with this id. */
  readonly isAmbiguous: boolean
  /** A hash of its total, currency and state, and of `account`. */
  readonly hash: string
}

type Sql = Pick<BuiltInSql, 'query'>

interface Shape {
  /** The type to which ids are cast, so that the table's index is used. */
  readonly idType: string
  readonly numberType: string
  readonly columns: readonly string[]
  /** The column that says when a row was made, if there is one. */
  readonly notBefore: string | undefined
}

/** The statements for some ids. Each is sent when it is called, so that several can share a round trip. */
interface Selection {
  /** The rows that exist, by id. */
  read(): Promise<Map<string, AppRow>>
  /** Returns the ids that it locked. Read the rows afterwards: this statement may see old values of joined tables. */
  lock(ifLocked: 'skip' | 'wait'): Promise<Set<string>>
}

const widerTypes: Readonly<Record<string, string>> = {
  smallint: 'bigint',
  integer: 'bigint',
  'character varying': 'text',
}

/** An id of another form would fail the statement for all the other ids too. */
const idTests: Readonly<Record<string, (id: string) => boolean>> = {
  text: () => true,
  bpchar: () => true,
  uuid: (id) => /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/.test(id),
  bigint: (id) => /^-?\d{1,19}$/.test(id) && BigInt.asIntN(64, BigInt(id)) === BigInt(id),
}

/** How `earlier_paid_rows` stores the id of row `r`. */
export const idHashSql = 'hashtextextended(r.id::text collate "C", 0)'
export const bucketMask = 8191
/** The rows that were open for installments have the buckets after those of the paid ones. */
export const openBucketSql: string = `(${idHashSql} & ${bucketMask}) + ${bucketMask + 1}`

/** Stands in for `orders.rows` in an app that has no table. */
export const noRows =
  'select null::text as id, 0 as total, null::text as currency, null::text as state, null::text as account where false'

/** The app's table. Call its methods inside a transaction. */
export class AppRows {
  /** The query as an item of FROM, named `r`. */
  readonly from: string
  /** Whether an order that a sale created has a derived row in place of a missing one. */
  readonly derives: boolean
  /** The column of `columns.granted`. Only checks read it, so an error in it cannot stop a sale. */
  readonly grantedSql: string | undefined
  readonly #schema: string
  readonly #columns: NonNullable<OrdersOptions['columns']>
  readonly #payersSql: string | undefined
  readonly #hashSql: string
  #shape: Shape | undefined
  #isReadable = false

  constructor(
    { rows, columns = {}, creates }: Pick<OrdersOptions, 'rows' | 'columns' | 'creates'>,
    schema: string,
    payersSql?: string,
  ) {
    this.#payersSql = payersSql
    this.derives = creates !== undefined
    this.#hashSql = `hashtextextended(row(r.total, r.currency, r.state${payersSql ? ', r.account' : ''})::text, 0)`
    this.from = `(${rows.trim().replace(/;$/, '')}\n) r`
    this.#schema = schema
    this.#columns = columns
    this.grantedSql = columns.granted && named(columns.granted)
  }

  /** False until the query's columns are known, and after it has failed, as when the app has altered its table. */
  get isReadable(): boolean {
    return this.#isReadable
  }

  /** False in an app that has only `creates`. */
  get hasTable(): boolean {
    return !this.from.includes(noRows)
  }

  /** Whether a row can have the id of a sale. Call `shape` first. */
  get hasTextIds(): boolean {
    return this.#shape?.idType === 'text'
  }

  /** Makes the next call read the query's columns again. */
  forgetShape(): void {
    this.#isReadable = false
  }

  /** @throws HookledgerError HKL_CONFIG_INVALID if the query lacks a column */
  async shape(sql: Sql): Promise<Shape> {
    if (this.#shape !== undefined && this.#isReadable) return this.#shape
    const { number, description, link, granted } = this.#columns
    const notBefore = this.#columns.notBefore || undefined
    const nulls = `from (select) one left join ${this.from} on false`
    const [row = {}] = await sql.query({ text: `select r.* ${nulls}` })
    const missing = [
      'id',
      'total',
      'currency',
      'state',
      this.#payersSql && 'account',
      number,
      description,
      link,
      notBefore,
      granted,
    ].filter((column) => column !== undefined && !(column in row))
    if (missing.length > 0)
      throw new HookledgerError(
        'HKL_CONFIG_INVALID',
        `orders.rows returns no column ${missing.map((column) => `"${column}"`).join(' and no ')}: add it, or rename one with "as"`,
      )
    // Prisma and Drizzle make this column without a zone, and such a time cannot be compared.
    const isImplied = this.#columns.notBefore === undefined && 'created_at' in row
    const time = isImplied ? 'created_at' : notBefore
    const typeOf = (column: string | undefined): string =>
      `format_type(pg_typeof(${named(column)}), -1)`
    const [types] = await sql.query<Record<'id' | 'number' | 'time' | 'granted', string>>({
      text: `select ${typeOf('id')} as id, ${typeOf(number)} as number, ${typeOf(time)} as time, ${typeOf(granted)} as granted ${nulls}`,
    })
    const hasZone = types?.time === 'timestamp with time zone'
    if (notBefore !== undefined && !hasZone)
      throw new HookledgerError(
        'HKL_CONFIG_INVALID',
        `orders.columns.notBefore must be a timestamptz, but "${notBefore}" is a ${types?.time}: convert it in orders.rows, as with "at time zone 'UTC'"`,
      )
    if (granted !== undefined && types?.granted !== 'boolean')
      throw new HookledgerError(
        'HKL_CONFIG_INVALID',
        `orders.columns.granted must be a boolean, but "${granted}" is a ${types?.granted}: return a comparison in orders.rows`,
      )
    const wide = (type = 'text'): string => widerTypes[type] ?? type
    this.#isReadable = true
    return (this.#shape = {
      idType: wide(types?.id),
      numberType: wide(types?.number),
      columns: Object.keys(row),
      notBefore: hasZone ? time : undefined,
    })
  }

  /**
   * The id as PostgreSQL prints it, so that `007` and `7` are one order. An id that no row can have stays as it is,
   * because it may be a sale's, such as `cs_live_a1B2`. Call `shape` first.
   */
  canonical(id: string): string {
    const type = this.#shape?.idType
    if (type === 'bigint') return id.replace(/^0+(?=[1-9]\d*$)/, '')
    // A client returns a `char(n)` with its padding.
    if (type === 'bpchar') return id.replace(/(?<=[^ ]) +$/, '')
    return type === 'uuid' && idTests[type]?.(id.toLowerCase()) ? id.toLowerCase() : id
  }

  /** Whether a row could have this canonical id. True while the type of the ids is unknown. */
  couldHave(id: string): boolean {
    return this.hasTable && (idTests[this.#shape?.idType ?? '']?.(id) ?? true)
  }

  /** A condition that selects the rows with these ids, and the value of its parameter `$1`. */
  async among(
    sql: Sql,
    ids: readonly string[],
  ): Promise<{ condition: string; values: (readonly string[])[] }> {
    const { idType } = await this.shape(sql)
    return { condition: `r.id = any ($1::${idType}[])`, values: [await this.#usable(sql, ids)] }
  }

  async select(sql: Sql, given: readonly string[]): Promise<Selection> {
    const { columns, notBefore } = await this.shape(sql)
    const { condition, values } = await this.among(sql, given)
    const from = `from ${this.from} where ${condition}`
    const optional = (column: string): string => (columns.includes(column) ? `r.${column}` : 'null')
    const { number, description, link } = this.#columns
    return {
      read: async () => {
        const rows = await this.#query<
          Omit<AppRow, 'isAmbiguous' | 'payers'> & { payers?: string }
        >(sql, {
          text: `select r.id::text as id, r.total::text as total, upper(r.currency::text) as currency, r.state::text as state,
              ${optional('installments')} is true as installments, ${optional('subject')}::text as subject, ${this.#hashSql}::text as hash,
              ${named(number)}::text as number, extract(epoch from ${named(notBefore)}::timestamptz)::float8 * 1000 as "notBeforeMs",
              (r.state::text = 'paid' and (select ${idHashSql} = any (e.hashes) from ${this.#schema}earlier_paid_rows e
                where e.bucket = ${idHashSql} & ${bucketMask})) is true as "wasPaidEarlier",
              case when ${optional('installments')} is true then (select extract(epoch from min(e.recorded_at))::float8 * 1000 from ${this.#schema}earlier_paid_rows e
                where e.bucket in (-1, ${openBucketSql}) and (${idHashSql} = any (e.hashes) or ${named(notBefore)}::timestamptz < e.recorded_at)) end as "openAtStartMs"
              ${this.#payersSql ? `, r.account::text as account, ${this.#payersSql} as payers` : ''}
              ${description ? `, left(${named(description)}::text, 200) as description` : ''}
              ${link ? `, ${named(link)}::text as link` : ''}
            ${from}`,
          values,
          repeated: true,
        })
        const byId = new Map<string, AppRow>()
        for (const { payers, ...row } of rows)
          byId.set(row.id, {
            ...row,
            isAmbiguous: byId.has(row.id),
            ...(payers && { payers: JSON.parse(payers) as number[] }),
          })
        return byId
      },
      lock: async (ifLocked) => {
        const rows = await this.#query<{ id: string }>(sql, {
          text: `select r.id::text as id ${from} for no key update ${ifLocked === 'skip' ? 'skip locked' : ''}`,
          values,
          repeated: true,
        })
        return new Set(rows.map(({ id }) => id))
      },
    }
  }

  /** The rows that exist, by id. */
  async read(sql: Sql, ids: readonly string[]): Promise<Map<string, AppRow>> {
    return (await this.select(sql, ids)).read()
  }

  /** Returns the ids that it locked. Read the rows afterwards. */
  async lock(sql: Sql, ids: readonly string[], ifLocked: 'skip' | 'wait'): Promise<Set<string>> {
    return (await this.select(sql, ids)).lock(ifLocked)
  }

  /** The ids of the rows with this order number. */
  async numbered(sql: Sql, number: string): Promise<string[]> {
    if (this.#columns.number === undefined || number.includes('\0')) return []
    const { numberType } = await this.shape(sql)
    // A cast of the column would keep PostgreSQL from using its index.
    const test = idTests[numberType]
    if (test?.(number) === false) return []
    const match = test === undefined ? '::text = $1' : ` = $1::${numberType}`
    const rows = await this.#query<{ id: string }>(sql, {
      text: `select r.id::text as id from ${this.from} where ${named(this.#columns.number)}${match} limit 25`,
      values: [number],
    })
    return rows.map(({ id }) => id)
  }

  /** A condition that is true if the row with the id in this SQL expression does not count as paid. */
  isUnpaid(id: string): string {
    return `exists (select from ${this.from} where r.id = ${id}::${this.#shape?.idType}
      and (r.state::text in ('paid', 'external')) is not true offset 0)`
  }

  /** SQL for the total of the row whose id is bound to `parameter`. Null for a sale's id that may not fit the column. */
  totalSql(id: string, parameter: string): string {
    const type = this.#shape?.idType ?? 'text'
    const fits = idTests[type]?.(id) ?? !(this.derives && isSaleId(id))
    return fits
      ? `(select min(r.total::text) from ${this.from} where r.id = ${parameter}::${type})`
      : 'null'
  }

  /** The next ids in the table's own order. An empty `after` starts at the first. */
  async idsAfter(sql: Sql, after: string, limit: number): Promise<string[]> {
    const { idType } = await this.shape(sql)
    const values = after === '' ? [] : await this.#usable(sql, [after])
    const rows = await this.#query<{ id: string }>(sql, {
      text: `select r.id::text as id from ${this.from}
        where r.id ${values.length === 0 ? 'is not null' : `> $1::${idType}`} order by r.id limit ${limit}`,
      values,
    })
    return rows.map(({ id }) => id)
  }

  async #query<R extends object>(sql: Sql, statement: Parameters<Sql['query']>[0]): Promise<R[]> {
    try {
      return await sql.query<R>(statement)
    } catch (error) {
      if (isBrokenQuery(error)) this.forgetShape()
      throw error
    }
  }

  async #usable(sql: Sql, ids: readonly string[]): Promise<readonly string[]> {
    const { idType } = await this.shape(sql)
    const test = idTests[idType]
    if (test !== undefined) return ids.filter(test)
    if (await canCast(sql, ids, idType)) return ids
    const usable: string[] = []
    for (const id of ids) if (await canCast(sql, [id], idType)) usable.push(id)
    return usable
  }
}

/** Whether the query no longer fits the app's tables. */
export function isBrokenQuery(error: unknown): boolean {
  if (error instanceof HookledgerError) return error.code === 'HKL_CONFIG_INVALID'
  return /^(?:42|3F|0A)/.test(sqlstateOf(error) ?? '')
}

function named(column: string | undefined): string {
  return column === undefined ? 'null' : `r."${column.replaceAll('"', '""')}"`
}

async function canCast(sql: Sql, ids: readonly string[], type: string): Promise<boolean> {
  await sql.query({ text: 'savepoint hookledger_ids' })
  const isValid = await sql.query({ text: `select $1::${type}[] is null`, values: [ids] }).then(
    () => true,
    (error: unknown) => {
      // Class 22 is an invalid value, and class 23 a domain's constraint.
      if (/^2[23]/.test(sqlstateOf(error) ?? '')) return false
      throw error
    },
  )
  if (!isValid) await sql.query({ text: 'rollback to savepoint hookledger_ids' })
  await sql.query({ text: 'release savepoint hookledger_ids' })
  return isValid
}
