/** A subject's credit history as its account page shows it: one entry per event, however many lots it touched. */
import type { Queryable } from './call.ts'
import { labelSql, saleKinds } from './history-labels.ts'
import { checkedName, invalidCredit } from './input.ts'
import { isoTimeSql } from './reads.ts'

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
    /** The catalogue's name for what was sold. Null without a sale, or if the entry covers several products. */
    readonly product: string | null
    /**
     * `subscription` is the first paid period, `change` a plan change, and `manual` an entry with a `reason`. A
     * `restore` has the cause that it undoes. Null for your app's spends and for expiries, and for a take-back
     * that could have several causes, as in a period with both a refund and a plan change.
     */
    readonly cause:
      | 'purchase'
      | 'subscription'
      | 'renewal'
      | 'trial'
      | 'change'
      | 'refund'
      | 'dispute'
      | 'free'
      | 'manual'
      | null
    /** Of a manual grant or take-back, as it was typed, or `free plan`. */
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
  for (let start: string | undefined = position[0]; start !== undefined && rows.length <= limit;) {
    const span: { kind: string | null; line: string; cursor: string }[] = await q.query({
      text: `select kind, (extract(epoch from at) * 1000000)::bigint || '.' || place as cursor,
          json_build_object('at', ${isoTimeSql('at')}, 'credit', credit, 'kind', kind, 'amount', amount, 'key', key,
            'product', label.product, 'cause', label.cause, 'reason', label.reason, 'order', order_id)::text as line
        from ${schema}credit_events($1::text, $2::text, timestamptz 'epoch' + $3::text::bigint * interval '1 microsecond', $4::text::bigint, $5::text::int) v
        ${labelSql(schema)} order by at desc, place desc`,
      values: [
        checkedName(subject, 'subject'),
        credit ?? null,
        ...start.split('.'),
        `${limit + 1}`,
      ],
      repeated: true,
    })
    rows.push(...span.filter(({ kind }) => kind !== null))
    start = span.find(({ kind }) => kind === null)?.cursor
  }
  const entries = rows
    .slice(0, limit)
    .map(({ line }) => JSON.parse(line) as { cause: string | null; order: string })
  const hasSale = entries.some(({ cause }) => cause === 'sale')
  const sales = hasSale ? await saleKinds(schema, q, subject) : undefined
  for (const entry of entries)
    if (entry.cause === 'sale') entry.cause = sales?.get(entry.order) ?? null
  return {
    entries: entries as unknown as HistoryPage['entries'],
    cursor: rows.length > limit ? (rows[limit - 1]?.cursor ?? null) : null,
  }
}
