/** Many clients return a failure instead of throwing it. Such a result must never count as sent. */

/** Throws for a `Response` that is not `ok`, and for a result with an `error` and no `data`. */
export function throwIfFailed(result: unknown): void {
  const { ok, status, error, data } = Object(result) as Record<string, unknown>
  // Each fetch library has its own Response class, so only the shape identifies one.
  const isRefused = ok === false && typeof status === 'number'
  const hasError = Array.isArray(error) ? error.length > 0 : Boolean(error)
  if (!isRefused && !(hasError && data == null)) return
  if (error instanceof Error) throw error
  const fields: unknown = typeof error === 'string' ? { message: error } : error
  throw Object.assign(new Error(), { name: 'FailedResult', status }, fields)
}
