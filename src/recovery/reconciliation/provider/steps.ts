/** Runs the steps that call a provider. A provider's failure makes the run incomplete, but does not fail it. */
import { callCodeIn } from '../../../base/core/codes-in-text.ts'
import { carriedCode, type FailureCode } from '../../../base/core/failure-codes.ts'
import { KeyRefused, RecordsError } from '../../../engine/workflow/provider-reads/records.ts'
import { outOfTime } from '../schedule/due.ts'
import { BudgetSpent } from './client.ts'
import type { KeyFindings } from './key-findings.ts'

const interrupted = 'it was interrupted: the next run continues from here'

export class Steps {
  /** Why the run is incomplete. */
  readonly problems: string[] = []
  readonly key: KeyFindings
  readonly #signal: AbortSignal
  readonly #codes = new Map<string, FailureCode>([[outOfTime, 'out_of_time']])
  #isStopped = false
  #isBudgetSpent = false

  constructor(signal: AbortSignal, key: KeyFindings) {
    this.#signal = signal
    this.key = key
  }

  /** True if the run was aborted, the provider is down or the key is invalid. */
  get isStopped(): boolean {
    return this.#isStopped
  }

  /** Lists stop at a part of the budget, so that the comparison can still fetch. */
  get mayList(): boolean {
    return !this.#isStopped && !this.#isBudgetSpent
  }

  get isOutOfTime(): boolean {
    return this.problems.includes(outOfTime)
  }

  get isInterrupted(): boolean {
    return this.problems.includes(interrupted)
  }

  /** `name` is stored in `key_refused` findings, which close when a step of that name succeeds. */
  async attempt(name: string, step: () => Promise<void>): Promise<void> {
    try {
      await step()
      this.key.succeeded(name)
    } catch (error) {
      if (this.#signal.aborted) {
        this.interrupt()
      } else if (error instanceof BudgetSpent) {
        this.#isBudgetSpent = true
        this.report(error.message)
      } else if (error instanceof KeyRefused) {
        this.#isStopped ||= error.scope === 'key'
        this.key.refused(name, error)
        this.report(`${name}: ${error.message}`, carriedCode(error))
      } else if (error instanceof RecordsError) {
        this.#isStopped ||= error.trouble === 'unavailable'
        this.report(`${name}: ${error.message}`, carriedCode(error))
      } else {
        throw error
      }
    }
  }

  interrupt(): void {
    this.stop(interrupted)
  }

  /** No later stage calls the provider. */
  stop(problem: string): void {
    this.#isStopped = true
    this.report(problem)
  }

  /** An aborted run that made progress counts as out of time, which callers treat as normal. */
  reportAsOutOfTime(): void {
    if (!this.isInterrupted) return
    const others = this.problems.filter((each) => each !== interrupted && each !== outOfTime)
    this.problems.splice(0, Infinity, ...others, outOfTime)
  }

  noteCode(problem: string, code: FailureCode | undefined): void {
    if (code !== undefined) this.#codes.set(problem, code)
  }

  /** The code of a run with these problems: the first that blames a call, unless the workers are behind. */
  codeOf(problems: readonly string[]): FailureCode {
    const codes = problems.map((each) => this.#codes.get(each) ?? callCodeIn(each))
    if (codes.includes('undecided')) return 'undecided'
    if (codes.length === 1 && codes[0] === 'out_of_time') return 'out_of_time'
    return codes.find((code) => code !== 'unknown' && code !== 'out_of_time') ?? 'unknown'
  }

  report(problem: string, code?: FailureCode): void {
    this.noteCode(problem, code)
    if (!this.problems.includes(problem)) this.problems.push(problem)
  }
}
