/**
 * `Retry-After` in every form that HTTP has: seconds, and the three forms of a date, counted from the
 * answer's own `Date` where it has one, so that the two clocks need not agree. Always capped.
 */

/** The headers that say when to come back, as received. */
export interface RetryHeaders {
  readonly retryAfter: string | undefined
  readonly date: string | undefined
}

/**
 * Milliseconds to wait, from 0 (already past) to `capMs`; undefined where the answer does not say, or
 * says something that is no time. `nowMs` is this clock, for answers without a date.
 */
export function retryAfterMs(
  headers: RetryHeaders,
  nowMs: number,
  capMs: number,
): number | undefined {
  const text = headers.retryAfter?.trim()
  if (text === undefined || text === '') return undefined
  if (/^\d+$/.test(text)) return Math.min(Number(text) * 1000, capMs)
  const at = httpDate(text)
  if (at === undefined) return undefined
  const from = headers.date === undefined ? undefined : httpDate(headers.date.trim())
  return Math.min(Math.max(0, at - (from ?? nowMs)), capMs)
}

/** The wait that a provider's API asks for, at most an hour. Null if it asks for none. */
export function requestedWaitMs(
  header: (name: string) => string | null | undefined,
): number | null {
  const [retryAfter, date] = ['retry-after', 'date'].map((name) => header(name) ?? undefined)
  return retryAfterMs({ retryAfter, date }, Date.now(), 3_600_000) ?? null
}

/** Milliseconds since 1970 of an HTTP date, or undefined for other text. */
function httpDate(text: string): number | undefined {
  // `Date.parse` alone accepts `-1`, and reads the asctime form, which ends in its year, as local time.
  if (!/^[a-z]{3}.{7,20} \d\d:\d\d:\d\d (?:GMT|\d{4})$/i.test(text)) return undefined
  const at = Date.parse(text.replace(/(?<=\d)$/, ' GMT'))
  return Number.isNaN(at) ? undefined : at
}
