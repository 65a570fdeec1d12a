/**
 * Opens and closes findings. Rows are locked in the order of their ids, so that runs and workers can
 * write the same findings at once.
 */
import { closedPart } from '../../../engine/ledger/findings.ts'
import type { Ledger } from '../../../engine/ledger/ledger.ts'
import type { Database, Executor } from '../../../base/postgres/executor.ts'
import type { WritePart } from '../../../base/postgres/write-parts.ts'
import { inSlices } from '../in-slices.ts'
import type { Discrepancy, Resolution } from './discrepancy.ts'

export interface FindingChanges {
  readonly found?: readonly Discrepancy[]
  readonly resolved?: readonly Resolution[]
  /** Ids of open findings that still hold with the same evidence. */
  readonly unchanged?: readonly string[]
}

export interface WrittenFindings {
  /** Findings opened or reopened. */
  readonly opened: number
  readonly closed: number
}

/** Small transactions keep the row locks short. */
const batchSize = 100

export class FindingsWriter {
  readonly #db: Database
  readonly #ledger: Ledger
  readonly #setup: string

  constructor(db: Database, ledger: Ledger, lockTimeoutMs: number) {
    this.#db = db
    this.#ledger = ledger
    this.#setup = `set local lock_timeout = ${lockTimeoutMs}`
  }

  id(kind: string, source: string, about: string): string {
    return this.#ledger.findingId(kind, source, about)
  }

  idOf({ draft, source }: Discrepancy): string {
    return this.id(draft.kind, source, draft.about)
  }

  /** Writes the changes in transactions of its own. */
  async write(changes: FindingChanges): Promise<WrittenFindings> {
    const { found = [], resolved = [], unchanged = [] } = changes
    const commit = <T>(work: (tx: Executor) => Promise<T>): Promise<T> =>
      this.#db.transaction(work, { setup: this.#setup })
    let opened = 0
    let closed = 0
    for (const batch of inSlices(found, batchSize))
      opened += await commit((tx) => this.found(tx, batch))
    for (const [because, group] of Map.groupBy(resolved, (each) => each.because)) {
      const ids = group.map(({ id }) => id)
      for (const batch of inSlices(ids, batchSize))
        closed += await commit((tx) => this.close(tx, batch, because))
    }
    for (const batch of inSlices(unchanged, batchSize)) await commit((tx) => this.#touch(tx, batch))
    return { opened, closed }
  }

  /** The same, but `others` commit last, in one transaction with what was found. */
  async writeWith(
    { found = [], resolved = [] }: FindingChanges,
    others: readonly ((tx: Executor) => Promise<unknown>)[],
  ): Promise<WrittenFindings> {
    if (others.length === 0) return this.write({ found, resolved })
    const { closed } = await this.write({ resolved })
    const work = async (tx: Executor): Promise<number> => {
      const opened = await this.found(tx, found)
      for (const write of others) await write(tx)
      return opened
    }
    return { opened: await this.#db.transaction(work, { setup: this.#setup }), closed }
  }

  /** Writes findings in the caller's transaction. Returns how many it opened. */
  async found(tx: Executor, found: readonly Discrepancy[]): Promise<number> {
    const part = this.#ledger.findingsPart(found)
    if (part === null) return 0
    const locked = await tx.query<{ finding_id: string; state: string }>({
      text: `select finding_id::text as finding_id, state from ${this.#db.schema}findings f
      where finding_id = any ($1::uuid[]) order by f.finding_id for update`,
      values: [[...new Set(found.map((each) => this.idOf(each)))].sort()],
    })
    const statesBefore = new Map(locked.map((row) => [row.finding_id, row.state]))
    const written = await execute<{ finding_id: string; state: string; is_new: boolean }>(tx, part)
    // Another transaction may have inserted a row that did not exist to be locked. That one counts it.
    return written.filter(({ finding_id: id, state, is_new: isNew }) => {
      const before = statesBefore.get(id)
      const wasOpen = before === undefined ? !isNew : ['open', 'repairing'].includes(before)
      return state === 'open' && !wasOpen
    }).length
  }

  /** Closes those that are open and marks their repairs as verified, in the caller's transaction. */
  async close(tx: Executor, ids: readonly string[], because: string): Promise<number> {
    const { schema } = this.#db
    const part = closedPart(schema, [...new Set(ids)], because)
    if (part === null) return 0
    const closed = await execute<{ finding_id: string }>(tx, part)
    await tx.query({
      text: `update ${schema}repairs set verified_at = now() where finding_id = any ($1::uuid[]) and verified_at is null`,
      values: [closed.map((row) => row.finding_id)],
    })
    return closed.length
  }

  async #touch(tx: Executor, ids: readonly string[]): Promise<void> {
    const { schema } = this.#db
    await tx.query({
      text: `update ${schema}findings set last_seen_at = now(), times_seen = times_seen + 1
          where finding_id in (select finding_id from ${schema}findings
            where finding_id = any ($1::uuid[]) order by finding_id for update)`,
      values: [[...ids].sort()],
    })
  }
}

/** Runs one part of the ledger's write as a statement of its own. */
function execute<R extends object>(tx: Executor, part: WritePart): Promise<R[]> {
  return tx.query<R>({
    text: `with ${part.sql.replace(/:(\d+)\b/g, (_, n: string) => `$${n}`)} select * from ${part.name}`,
    values: part.values,
  })
}
