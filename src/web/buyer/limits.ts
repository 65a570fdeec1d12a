/** What keeps browsers from using up the provider's rate limit. */
import { minuteMs } from '../../base/core/durations.ts'
import { HookledgerError } from '../../base/core/errors.ts'

/** An action on the page takes four requests: its quote, itself, the statement and the invoices. */
const burst = 30
const gapMs = minuteMs / 20
const failureMs = 5000

const codeWindowMs = 60 * minuteMs
const codesPerWindow = 5

/**
 * Returns a function that counts a subject's request, and throws HKL_BUYER_RATE_LIMITED beyond the limit. A subject
 * has `burst` requests, and gets one back every `gapMs`. A refused request costs nothing.
 */
export function createRateLimit(clock: () => number = Date.now): (subject: string) => void {
  // When each subject has all its requests back. Those that have been idle the longest come first.
  const rested = new Map<string, number>()
  return (subject) => {
    const now = clock()
    for (const [name, at] of rested) {
      if (at > now) break
      rested.delete(name)
    }
    const at = Math.max(now, rested.get(subject) ?? 0) + gapMs
    if (at > now + burst * gapMs)
      throw new HookledgerError('HKL_BUYER_RATE_LIMITED', 'too many requests: wait a minute')
    rested.delete(subject)
    rested.set(subject, at)
  }
}

/** The same for promotion codes. Each counts once, because a change repeats the code of its quote. */
export function createGuessLimit(): (subject: string, code: string) => void {
  // A Map keeps its insertion order, so the windows that have ended come first.
  const windows = new Map<string, { readonly ends: number; readonly tried: Set<string> }>()
  return (subject, code) => {
    const now = Date.now()
    for (const [name, { ends }] of windows) {
      if (ends > now) break
      windows.delete(name)
    }
    const window = windows.get(subject) ?? { ends: now + codeWindowMs, tried: new Set() }
    windows.set(subject, window)
    const { tried } = window
    if (tried.size >= codesPerWindow && !tried.has(code))
      throw new HookledgerError('HKL_BUYER_RATE_LIMITED', 'too many promotion codes: wait an hour')
    tried.add(code)
  }
}

/**
 * Keeps a result for a minute, and a failure briefly. On Workers every request has its own instance
 * and price cache. A request there cannot await another's work either, so only settled results are shared.
 */
export function remembered<T>(fetch: () => Promise<T>): () => Promise<T> {
  let last: (PromiseSettledResult<T> & { readonly until: number }) | undefined
  return async () => {
    if (last === undefined || last.until <= Date.now()) {
      const [result] = await Promise.allSettled([fetch()])
      last = {
        ...result,
        until: Date.now() + (result.status === 'fulfilled' ? minuteMs : failureMs),
      }
    }
    if (last.status === 'rejected') throw last.reason
    return last.value
  }
}
