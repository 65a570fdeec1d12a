/** A platform's accounts that cannot be read. Each gets one finding, and the run continues with the others. */
import { carriedCode } from '../../../base/core/failure-codes.ts'
import { finding } from '../../../engine/workflow/finding-kinds.ts'
import {
  KeyRefused,
  MalformedRecord,
  RecordsError,
} from '../../../engine/workflow/provider-reads/records.ts'
import { discrepancy } from '../findings/discrepancy.ts'
import { openFindings } from '../findings/read.ts'
import type { WrittenFindings } from '../findings/write.ts'
import type { RunDeps } from '../run-deps.ts'
import { accountSource, type ApiSource } from './sources.ts'
import type { Steps } from './steps.ts'

/** A finding's evidence must stay the same, or a dismissed one reopens. So these omit request ids. */
const noResponse = 'the provider or perAccount.find did not respond'
const badResponse = "the provider's response was unusable"
/** If this many accounts get no response before any gets one, the provider is down. */
const outageAfter = 5

export class UnreadableAccounts {
  /** The open findings of earlier runs, by account. */
  readonly earlier: Map<string, { readonly id: string; readonly isTransient: boolean }> = new Map()
  readonly #deps: RunDeps
  readonly #source: ApiSource
  readonly #steps: Steps
  readonly #failed = new Map<string, RecordsError>()
  readonly #resolved = new Map<string, string>()
  #hasResponded = false
  #unanswered = 0

  constructor(deps: RunDeps, source: ApiSource, steps: Steps) {
    this.#deps = deps
    this.#source = source
    this.#steps = steps
  }

  async load(): Promise<void> {
    for await (const page of openFindings(this.#deps.db, ['account_unreadable']))
      for (const { id, evidence } of page)
        if (evidence['source'] === this.#source.name)
          this.earlier.set(String(evidence['account']), {
            id,
            isTransient: evidence['problem'] === noResponse,
          })
  }

  /** Whether the account has failed in this run. */
  has(account: string): boolean {
    return this.#failed.has(account)
  }

  wasRead(account: string): void {
    this.#hasResponded = true
    this.#resolved.set(account, 'the account can be read again')
  }

  hasLeft(account: string): void {
    this.#resolved.set(account, 'the account is no longer listed')
  }

  /** Records the error and returns true if it concerns only this account. */
  isolate(account: string, error: unknown): boolean {
    const { source, account: own } = this.#source
    if (source.records.discovery === undefined || account === own) return false
    if (!(error instanceof RecordsError) || error instanceof MalformedRecord) return false
    // The platform's own account was refused in the same way, so the fault is in its key.
    if (error instanceof KeyRefused && this.#steps.key.hasFix(error.fix)) return false
    const isNewSilence = error.trouble === 'unavailable' && !this.earlier.has(account)
    if (isNewSilence && !this.#hasResponded && ++this.#unanswered >= outageAfter) return false
    this.#failed.set(account, error)
    return true
  }

  /** Fetches unless the account has failed. Its failures become `refused`, which the comparison skips. */
  async fetching<T>(account: string, fetch: () => Promise<T>): Promise<T> {
    try {
      if (!this.has(account)) return await fetch()
    } catch (error) {
      if (!this.isolate(account, error)) throw error
    }
    throw new RecordsError('refused', `account ${account} cannot be read`)
  }

  /** A refused account may stay so for good, so only the other failures make the run incomplete. */
  async write(): Promise<WrittenFindings> {
    const { db, findings } = this.#deps
    const found = []
    for (const [account, error] of this.#failed) {
      const isSilent = error.trouble === 'unavailable'
      if (isSilent && this.#unanswered >= outageAfter) continue
      if (!(error instanceof KeyRefused))
        this.#steps.report(`${account}: ${error.message}`, carriedCode(error))
      const problem = error instanceof KeyRefused ? error.fix : isSilent ? noResponse : badResponse
      const { text: source, sourceId } = await accountSource(db, this.#source, account)
      const figures = { source: this.#source.name, account, problem }
      found.push(
        discrepancy(finding('account_unreadable', 'account', figures), { source, sourceId }),
      )
    }
    const resolved = [...this.earlier].flatMap(([account, { id }]) => {
      const because = this.#resolved.get(account)
      return because === undefined || this.has(account) ? [] : { id, because }
    })
    return findings.write({ found, resolved })
  }
}
