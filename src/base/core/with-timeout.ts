/** A signal that aborts with the given one, or after `timeoutMs`. */
export function withTimeout(signal: AbortSignal, timeoutMs: number): AbortSignal {
  const timeout = AbortSignal.timeout(timeoutMs)
  // Node 20 collects a timeout without a listener as garbage, and `AbortSignal.any` does not count as one.
  timeout.addEventListener('abort', () => {})
  return AbortSignal.any([signal, timeout])
}
