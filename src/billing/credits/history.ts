/** A subject's credit history as its account page shows it: one entry per event, however many lots it touched. */
import type { Queryable } from './call.ts'
import { historySql } from './history-sql.ts'
import { checkedName, invalidCredit } from './input.ts'

/** Which page to read. */
export interface HistoryRequest<Credit extends string = string> {
  readonly subject: string
  /** Default: all credits. */
  readonly credit?: Credit | undefined
  /** From 1 to 1,000. Default: 50. */
  readonly limit?: number | undefined
  /** From the previous page. */
  readonly cursor?: string | null | undefined
}

/** One page, newest first. */
export interface HistoryPage<Credit extends string = string> {
  readonly entries: readonly {
    /** ISO 8601. */
    readonly at: string
    readonly credit: Credit
    readonly kind: 'grant' | 'spend' | 'unspend' | 'revoke' | 'restore' | 'expire'
    /** Negative if the balance fell. */
    readonly amount: number
    /** Of a spend or a manual grant. Null for a day's total that retention has made. */
    readonly key: string | null
    /** Of a manual grant, or `free plan`. */
    readonly reason: string | null
    /** The sale that granted or took back the credits, as `overview` lists it. */
    readonly order: string | null
  }[]
  /** Null on the last page. */
  readonly cursor: string | null
}

/** @throws HookledgerError HKL_CREDIT_INVALID */
export async function historyOf(
  schema: string,
  q: Queryable,
  { subject, credit, limit = 50, cursor }: HistoryRequest,
): Promise<HistoryPage> {
  if (!(Number.isInteger(limit) && limit >= 1 && limit <= 1000))
    throw invalidCredit('the limit is not an integer from 1 to 1000: pass one, or omit it')
  const position = /^(\d{1,16})\.(\d{1,18})$/.exec(String(cursor ?? '9000000000000000.0'))
  if (position === null) throw invalidCredit('the cursor is invalid: request the first page again')
  const rows: { line: string; cursor: string }[] = []
  // A span can hold fewer events than entries, because the lots of one sale are one event.
  for (let start = position.slice(1); rows.length <= limit;) {
    const span = await q.query<(typeof rows)[0] & { since: string | null }>({
      text: historySql(schema),
      values: [checkedName(subject, 'subject'), credit ?? null, ...start, `${limit + 1}`],
    })
    rows.push(...span.filter(({ line }) => line !== null))
    const since = span[0]?.since ?? null
    if (since === null) break
    start = [since, '0']
  }
  return {
    entries: rows.slice(0, limit).map(({ line }) => JSON.parse(line) as HistoryPage['entries'][0]),
    cursor: rows.length > limit ? (rows[limit - 1]?.cursor ?? null) : null,
  }
}
