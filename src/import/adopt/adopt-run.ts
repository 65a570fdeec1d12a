/**
 * Writes what is adopted in batches, each a commit of its own that can be repeated; the first that writes
 * something records who adopts what, and why.
 */
import { HookledgerError } from '../../core/errors.ts'
import { recordAction } from '../../ledger/operator-actions.ts'
import { retry } from '../../runtime/retry.ts'
import { adoptEvents } from './adopt-events.ts'
import { adoptOrders, OrdersHeld, type AdoptContext, type AdoptProblem } from './adopt-orders.ts'
import type { Ledger } from '../../ledger/ledger.ts'
import type { Database, Executor } from '../../postgres/executor.ts'
import { sqlstateOf } from '../../postgres/sqlstate.ts'
import type { AdoptLine, EventLine, OrderLine } from './adopt-line.ts'

/** What adopting a file came to; the keys are what `--json` prints. */
export interface AdoptReport {
  readonly orders: {
    readonly adopted: number
    readonly same: number
    /** Of which the line says something else than events decided, and which stay as they are. */
    readonly differing: number
  }
  readonly events: { readonly adopted: number; readonly known: number }
  /** Those lines, at most {@link shownDiffering}. */
  readonly differing: readonly AdoptProblem[]
  /** False where it was interrupted; the rest is adopted by the next run. */
  readonly complete: boolean
}

/** Who and why, and how to watch it. */
export interface AdoptControl {
  readonly reason: string
  readonly actor: string
  readonly signal?: AbortSignal | undefined
  readonly onProgress?: ((lines: number) => void) | undefined
}

/** Lines of one commit, and of one question to the database. */
export const batchLines = 500

/** How many differing lines are kept to be shown. */
export const shownDiffering = 50

/** How long somebody may hold an order before the run gives up, in milliseconds. */
const patienceMs = 30_000

/** What is recorded of a run: in the first commit that adopts something. */
export interface RunDetails {
  readonly file: string
  readonly sha256: string
  readonly orders: number
  readonly events: number
}

/** Writes lines as they come, in batches. */
export class AdoptRun {
  readonly #context: AdoptContext
  readonly #control: AdoptControl
  readonly #details: RunDetails
  readonly #orders: OrderLine[] = []
  readonly #events: EventLine[] = []
  #isRecorded = false
  #written = 0
  readonly #counts = {
    orders: { adopted: 0, same: 0, differing: 0 },
    events: { adopted: 0, known: 0 },
  }
  readonly #differing: AdoptProblem[] = []

  constructor(db: Database, ledger: Ledger, control: AdoptControl, details: RunDetails) {
    this.#context = { db, ledger, reason: control.reason, actor: control.actor }
    this.#control = control
    this.#details = details
  }

  async add(line: AdoptLine): Promise<void> {
    if (line.kind === 'order') {
      if (this.#orders.push(line) >= batchLines) await this.#flushOrders()
    } else if (this.#events.push(line) >= batchLines) await this.#flushEvents()
  }

  async finish(): Promise<void> {
    await this.#flushOrders()
    await this.#flushEvents()
  }

  report(complete: boolean): AdoptReport {
    return { ...structuredClone(this.#counts), differing: this.#differing, complete }
  }

  async #flushOrders(): Promise<void> {
    const lines = this.#orders.splice(0)
    if (lines.length === 0) return
    const done = await this.#commit((tx) => adoptOrders(this.#context, tx, lines))
    this.#counts.orders.adopted += done.adopted
    this.#counts.orders.same += done.same
    this.#counts.orders.differing += done.differing.length
    this.#differing.push(...done.differing.slice(0, shownDiffering - this.#differing.length))
    this.#progress(lines.length)
  }

  async #flushEvents(): Promise<void> {
    const lines = this.#events.splice(0)
    if (lines.length === 0) return
    const { adopted } = await this.#commit((tx) => adoptEvents(this.#context, tx, lines))
    this.#counts.events.adopted += adopted
    this.#counts.events.known += lines.length - adopted
    this.#progress(lines.length)
  }

  #progress(lines: number): void {
    this.#written += lines
    this.#control.onProgress?.(this.#written)
  }

  /** One batch in one commit, with the record of the run where it is the first that writes. */
  async #commit<T extends { readonly adopted: number }>(
    work: (tx: Executor) => Promise<T>,
  ): Promise<T> {
    const commit = (): Promise<T> =>
      this.#context.db.transaction(
        async (tx) => {
          const answer = await work(tx)
          if (answer.adopted > 0 && !this.#isRecorded) await this.#record(tx)
          return answer
        },
        { setup: `set local lock_timeout = '500ms'` },
      )
    const done = await retry(commit, { when: isPassing, forMs: patienceMs })
    this.#isRecorded ||= done.adopted > 0
    return done
  }

  async #record(tx: Executor): Promise<void> {
    const { db, reason, actor } = this.#context
    await recordAction(db.schema, tx, {
      action: 'adopt',
      target: `file:${this.#details.file}`,
      by: { reason, actor },
      details: this.#details,
    })
  }
}

/** Somebody held an order, wrote the same, or the COMMIT's answer was lost: adopting again is safe. */
function isPassing(error: unknown): boolean {
  if (error instanceof OrdersHeld) return true
  if (error instanceof HookledgerError) return error.code === 'HKL_TRANSACTION_UNKNOWN'
  return ['55P03', '40P01', '40001', '23505'].includes(sqlstateOf(error) ?? '')
}
