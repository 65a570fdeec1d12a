/** Reporting and reading usage. Each is one statement. */
import { HookledgerError } from '../../../base/core/errors.ts'
import { callLocking, type Queryable } from '../credits/call.ts'
import { checkedAmount, checkedName, invalidCredit } from '../credits/input.ts'

/** Units that a subject has used. */
export interface ReportRequest<Meter extends string = string> {
  readonly subject: string
  readonly meter: Meter
  /** A positive safe integer. Count fractions in a smaller unit. */
  readonly amount: number
  /** Idempotency key, unique per subject and meter: the id of the request, for example. */
  readonly key: string
  /** Refuses the call if the period's total would exceed this. Default: no cap. */
  readonly max?: number | undefined
}

/** The result of a report. */
export interface ReportResult {
  /** False if `max` would be exceeded. Nothing was counted, and the key is still free. */
  readonly ok: boolean
  /** The current period's total after the call. */
  readonly used: number
  /** Whether these units go to the provider. */
  readonly billable: boolean
  /** True if an earlier call with this key already counted them. */
  readonly replayed: boolean
}

/** A meter's current period. Times are ISO 8601 strings in UTC. */
export interface Usage {
  readonly used: number
  /** Whether units that are reported now go to the provider. */
  readonly billable: boolean
  readonly periodStart: string
  readonly periodEnd: string
}

/**
 * Counts units in the current period, once per key.
 *
 * @throws HookledgerError HKL_CREDIT_INVALID, or HKL_CREDIT_KEY if the key was used with another amount
 */
export async function reportUsage(
  schema: string,
  q: Queryable,
  request: ReportRequest,
): Promise<ReportResult> {
  const own = [
    checkedName(request.subject, 'subject'),
    checkedAmount(request.amount),
    checkedName(request.key, 'key'),
    checkedCap(request.max),
  ]
  const columns = 'outcome, used::text, billable::text'
  const [row] = await callLocking<Record<'outcome' | 'used' | 'billable', string>>(q, {
    text: `select ${columns} from ${schema}run_usage_calls($1::text, array[$2::text], array[$3::text::bigint], array[$4::text], array[$5::text::bigint])`,
    values: [request.meter, ...own],
    grouping: {
      text: `select place, ${columns} from ${schema}run_usage_calls($1::text, $2::text[], $3::bigint[], $4::text[], $5::bigint[])`,
      shared: [request.meter],
      own,
      spansSubjects: true,
    },
  })
  if (row === undefined) throw new Error('the database client returned no row for a report')
  const { outcome, used, billable } = row
  if (outcome === 'used')
    throw new HookledgerError(
      'HKL_CREDIT_KEY',
      'this key was reported with another amount: repeat that amount, or use a new key',
    )
  if (outcome === 'overflow')
    throw invalidCredit(
      "the period's total would exceed the largest safe integer: use a larger unit",
    )
  return {
    ok: outcome === 'done' || outcome === 'replayed',
    used: Number(used),
    billable: billable === 'true',
    replayed: outcome === 'replayed',
  }
}

function checkedCap(max: number | undefined): string | null {
  if (max === undefined || max === Infinity) return null
  if (Number.isSafeInteger(max) && max >= 0) return String(max)
  throw invalidCredit('max is not 0, a positive safe integer or Infinity: pass one, or omit it')
}

/** Reads without a lock, and stores nothing. */
export async function readUsage(
  schema: string,
  q: Queryable,
  subject: string,
  meter: string,
): Promise<Usage> {
  const [row] = await q.query<Record<'total' | 'standing' | 'starts' | 'ends', string>>({
    text: `select total::text, standing, (extract(epoch from starts_at) * 1000)::text as starts,
        (extract(epoch from ends_at) * 1000)::text as ends
      from ${schema}read_usage($1::text, $2::text)`,
    values: [subject, meter],
    repeated: true,
  })
  if (row === undefined) throw new Error('the database client returned no row for usage')
  return {
    used: Number(row.total),
    billable: row.standing === 'billable',
    periodStart: new Date(Number(row.starts)).toISOString(),
    periodEnd: new Date(Number(row.ends)).toISOString(),
  }
}
