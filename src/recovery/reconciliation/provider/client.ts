/** Calls a provider's API within a rate limit and a request budget, and retries while it is unavailable. */
import { setTimeout as sleep } from 'node:timers/promises'
import { deadlines } from '../../../base/core/deadlines.ts'
import { backoffMs } from '../../../base/core/backoff.ts'
import { withTimeout } from '../../../base/core/with-timeout.ts'
import {
  KeyRefused,
  RecordsError,
  type ProviderRecord,
  type RecordPage,
  type RecordQuery,
  type RecordReference,
} from '../../../engine/workflow/provider-reads/records.ts'
import { outOfTime } from '../schedule/due.ts'
import type { ApiSource } from './sources.ts'

/** Each method rejects with RecordsError, {@link BudgetSpent} or the reason of the abort signal. */
export interface ProviderClient {
  list(query: Omit<RecordQuery, 'signal'>): Promise<RecordPage>
  fetch(reference: RecordReference): Promise<ProviderRecord | null>
  /** Rejects with KeyRefused for a key of another environment or account. */
  checkKey(mayRead: boolean): Promise<void>
  accounts(): Promise<readonly string[]>
  /** Counts a request that the caller sends itself, and waits for its turn. */
  reserve(): Promise<void>
  /** The pages so far no longer count toward the few that a run may list after `listUntil`. */
  renewMinimum(): void
  /** From now on, `fetch` returns null for any 404, because the source has left records at another account. */
  allowMissing(): void
  /** Requests so far, including retries. */
  readonly calls: number
}

export interface ProviderClientOptions {
  readonly callsPerSecond: number
  /** The most requests that this client makes. */
  readonly budget: number
  readonly signal: AbortSignal
  /** When to stop listing, by `performance.now()`. */
  readonly listUntil?: number | undefined
}

/** The run has used up its requests or its time. The next run continues. */
export class BudgetSpent extends Error {}

const maxAttempts = 5
/** One account of a platform must not keep the run waiting. A failure that took `slowMs` is not retried. */
const otherAccount = { maxAttempts: 3, slowMs: 5000 }
/** The rest of the budget is kept for fetching the records that the lists show to differ. */
const listShare = 0.8
/** Each run can add a slice to the window, so it must read more than one page to ever finish. */
const minPages = 2
const backoff = { firstMs: 500, maxMs: 30_000 }
/** A longer Retry-After ends the run instead. */
const maxRetryAfterMs = 60_000

export function createProviderClient(
  source: ApiSource,
  { callsPerSecond, budget, signal, listUntil = Infinity }: ProviderClientOptions,
): ProviderClient {
  const { records } = source.source
  const throttle = createThrottle(callsPerSecond, signal)
  let calls = 0
  let pages = 0
  let allowsMissing = false

  async function request<T>(
    call: (signal: AbortSignal) => Promise<T>,
    account = source.account,
    share = 1,
  ): Promise<T> {
    const isOther = records.discovery !== undefined && account !== source.account
    // Elsewhere, one page may need many requests, each with a timeout of its own.
    const isTimed = isOther && records.isMetered === true
    for (let attempts = 1; ; attempts++) {
      const startedAt = performance.now()
      try {
        if (calls >= budget * share) throw budgetSpent(budget)
        calls++
        await throttle()
        return await call(isTimed ? withTimeout(signal, deadlines.accountRead) : signal)
      } catch (error) {
        signal.throwIfAborted()
        const delayMs = retryDelayMs(error, attempts)
        const isSlow = performance.now() + (delayMs ?? 0) - startedAt >= otherAccount.slowMs
        if (delayMs === null || (isOther && (isSlow || attempts >= otherAccount.maxAttempts)))
          throw error
        await sleep(delayMs, undefined, { signal })
      }
    }
  }
  return {
    get calls() {
      return calls
    },
    reserve: () => request(async () => {}),
    renewMinimum: () => void (pages = 0),
    async list(query) {
      if (pages++ >= minPages && performance.now() >= listUntil) throw new BudgetSpent(outOfTime)
      return request((until) => records.list({ ...query, signal: until }), query.account, listShare)
    },
    allowMissing: () => void (allowsMissing = true),
    fetch: (reference) =>
      request((until) => records.fetch(reference, until), reference.account).catch((error) => {
        if (allowsMissing && error instanceof KeyRefused && error.isObjectMissing) return null
        throw error
      }),
    async checkKey(mayRead) {
      const { environment } = source
      await request(async () => records.checkKey?.({ environment, mayRead, signal }))
      // The check makes at most one request in the life of a process, so it is not counted.
      calls--
    },
    async accounts() {
      const accounts = await request(() => records.accounts(source.account, signal))
      // A source with a single account knows it without a request.
      if (accounts.length < 2 || records.discovery === 'app') calls--
      return accounts
    },
  }
}

/** Null if the request must not be retried. */
function retryDelayMs(error: unknown, attempts: number): number | null {
  if (!(error instanceof RecordsError) || error.trouble !== 'unavailable') return null
  const retryAfterMs = error.retryAfterMs ?? 0
  if (attempts >= maxAttempts || retryAfterMs > maxRetryAfterMs) return null
  return Math.max(backoffMs(attempts, Math.random(), backoff), retryAfterMs)
}

function budgetSpent(budget: number): BudgetSpent {
  return new BudgetSpent(
    `the limit of ${budget} calls was reached: the next run continues from here (reconcile.callsPerPass)`,
  )
}

/** Spaces requests evenly. Idle time does not earn a burst. */
export function createThrottle(perSecond: number, signal: AbortSignal): () => Promise<void> {
  let freeAt = 0
  return async () => {
    const now = performance.now()
    const at = Math.max(now, freeAt)
    freeAt = at + 1000 / perSecond
    // Timers cannot wait for less than a millisecond.
    if (at - now >= 1) await sleep(at - now, undefined, { signal })
  }
}
