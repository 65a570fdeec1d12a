/** Reads a subject's credits as plain JSON. A merged subject reads as the one it became. */
import type { Statement } from '../../../base/postgres/executor.ts'
import { presentSubject } from '../../../base/postgres/present-subject.ts'
import type { Queryable } from './call.ts'
import { checkedName } from './input.ts'

/** One credit of a subject. */
export interface CreditBalance {
  readonly credit: string
  /** What can be spent now. Negative in debt. */
  readonly balance: number
  /** Held by open disputes. */
  readonly frozen: number
  /** In lots that have not started. */
  readonly upcoming: number
  /** Reserved by open holds, and not part of `balance`. */
  readonly held: number
}

/** One change to one lot. */
export interface CreditEntry {
  readonly entry_id: string
  readonly credit: string
  readonly kind:
    | 'grant'
    | 'revoke'
    | 'restore'
    | 'spend'
    | 'unspend'
    | 'debt'
    | 'freeze'
    | 'unfreeze'
  readonly amount: number
  readonly key: string | null
  readonly lot_id: string
  readonly order_id: string | null
  readonly reason: string | null
  readonly actor: string | null
  readonly recorded_at: string
}

/** A credit's rule in the free plan, as the JSON text that the SQL functions take. */
export type AllowanceRule = string | undefined

/** What the subject can spend now: 0 if it is unknown, negative in debt. */
export async function creditBalance(
  schema: string,
  q: Queryable,
  subject: string,
  credit: string,
  allowance?: AllowanceRule,
): Promise<number> {
  const due =
    allowance === undefined ? '0' : `${schema}due_allowance($1::text, $2::text, $3::text::jsonb)`
  const [row] = await q.query<{ balance: string }>({
    text: `select (${schema}credit_balance($1::text, $2::text) + ${due})::text as balance`,
    values: [
      checkedName(subject, 'subject'),
      checkedName(credit, 'credit'),
      ...(allowance === undefined ? [] : [allowance]),
    ],
    repeated: true,
  })
  return Number(row?.balance)
}

/** Every credit that the subject was ever granted, by name. */
export function creditBalances(
  schema: string,
  q: Queryable,
  subject: string,
): Promise<CreditBalance[]> {
  const text = `select credit, balance, frozen, upcoming, held from ${schema}credit_balances
    where subject = ${presentSubject(schema, '$1::text')} order by credit`
  return jsonRows(q, { text, repeated: true }, subject)
}

/** The subject's entries, newest first: all of them, or a page before an `entry_id`. */
export function creditHistory(
  schema: string,
  q: Queryable,
  subject: string,
  page: { readonly limit?: number | undefined; readonly before?: string | undefined } = {},
): Promise<CreditEntry[]> {
  // "+ 0" stops the planner from walking the entries of all subjects backward to fill a page.
  const text = `select entry_id::text, credit, kind, amount, key, lot_id::text, order_id, reason, actor, ${isoTimeSql('recorded_at')} as recorded_at
    from ${schema}credit_history h
    where subject = ${presentSubject(schema, '$1::text')} and ($2::text is null or h.entry_id < $2::text::bigint)
    order by h.entry_id + 0 desc limit $3::text::bigint`
  return jsonRows(q, { text }, subject, [page.before ?? null, page.limit?.toString() ?? null])
}

/** SQL for a time as ISO 8601 text. An infinite time becomes null. */
export function isoTimeSql(time: string): string {
  return `to_char(${time} at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"')`
}

/** Rows travel as JSON text, because drivers parse bigint and timestamps differently. */
async function jsonRows<R>(
  q: Queryable,
  { text, repeated = false }: Pick<Statement, 'text' | 'repeated'>,
  subject: string,
  more: readonly (string | null)[] = [],
): Promise<R[]> {
  const rows = await q.query<{ line: string }>({
    text: `select to_json(r)::text as line from (${text}) r`,
    values: [checkedName(subject, 'subject'), ...more],
    repeated,
  })
  return rows.map(({ line }) => JSON.parse(line) as R)
}
