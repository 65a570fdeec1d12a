/**
 * A signal is one SQL expression about the present state, with its type and its thresholds. It reads small tables and
 * partial indexes, so its cost does not grow with the history. Times are milliseconds by the database's clock.
 * `offset 0` keeps a lookup by key from becoming a scan of a table that grows.
 */
import type { StoredError } from '../../../base/core/failure-codes.ts'

/** For each signal, the expression in a schema. It may read the configured sources from `configured`. */
export type SignalSql<Signals> = { readonly [Name in keyof Signals]: (s: string) => string }

/** A sum in minor units. */
export interface Amount {
  readonly amount: string
  readonly currency: string
}

/** Things that fail alike. `error` and `id` are those of the oldest. */
export interface Failing extends StoredError {
  readonly count: number
  readonly since: number
  readonly id: string
}

export const ms = (time: string): string => `floor(extract(epoch from ${time}) * 1000)`
export const list = (query: string): string =>
  `(select coalesce(json_agg(x), '[]') from (${query}) x)`
export const one = (query: string): string => `(select to_json(x) from (${query}) x)`
export const first = (value: string, order: string): string =>
  `(array_agg(${value} order by ${order}))[1]`

/** Sums the columns `amount` and `currency` of `from` into a list of {@link Amount}. */
export const sums = (from: string): string =>
  list(
    `select sum(amount)::text as amount, currency from ${from} group by currency having sum(amount) > 0 order by currency`,
  )

/** Each order costs a lookup, so the money of a larger group stays unknown. */
const mostSummed = 100

/**
 * Sums what a group's orders have paid, from three arrays with an element for each of its things. A thing's own amount
 * replaces its order's recorded payments. Several things of one order, and copies of a payment, count once.
 */
export function paidSql(
  s: string,
  orders: string,
  amounts: string = 'null::bigint[]',
  currencies: string = 'null::text[]',
): string {
  return sums(`(select distinct on (order_id) * from unnest(${orders}, ${amounts}, ${currencies}) t(order_id, own, own_currency)
      where order_id is not null and cardinality(${orders}) <= ${mostSummed} order by order_id, own) t,
    lateral (select null as payment_id, own as amount, own_currency as currency where own is not null
      union select payment_id, amount, currency from ${s}ledger_payments where order_id = t.order_id and own is null) p`)
}

export function total<T>(rows: readonly T[], of: (row: T) => number): number {
  return rows.reduce((sum, row) => sum + of(row), 0)
}

export function byCurrency(amounts: readonly Amount[]): Amount[] {
  const totals = new Map<string, bigint>()
  for (const { amount, currency } of amounts)
    totals.set(currency, (totals.get(currency) ?? 0n) + BigInt(amount))
  return [...totals].map(([currency, amount]) => ({ amount: String(amount), currency }))
}

export function earliest(times: readonly (number | null)[]): number | null {
  const known = times.filter((each) => each !== null)
  return known.length === 0 ? null : Math.min(...known)
}

/** Never negative, even if the clock was set back. */
export function ageOf(now: number, time: number | null): number | null {
  return time === null ? null : Math.max(0, now - time)
}

export function isoOf(time: number | null): string | null {
  return time === null ? null : new Date(time).toISOString()
}

/** What is announced as one case: an order, or a row without one. Reconciliation can add a second event for a failed sale. */
export function caseSql(id: string): string {
  return `coalesce(order_id, ${id}::text)`
}
