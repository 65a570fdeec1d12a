/**
 * The row that records which events a worker is running. It is committed before any user code runs, and
 * the batch's transaction deletes it first, which locks it. An unlocked row older than a short grace
 * period therefore means that its worker died.
 *
 * Both steps are one round trip on one connection, so only the server's own work lies between them. The
 * row reserves nothing: another worker may lock its events in that gap, and then runs them instead.
 */
import { randomUUID } from 'node:crypto'
import type { Limits } from '../../core/limits.ts'
import type { Database, TransactionOptions } from '../../postgres/executor.ts'
import { hasBilling } from '../../workflow/registry.ts'
import type { LoadContext } from '../decide/lock-orders.ts'
import type { EventReading } from '../shared/stored-events.ts'
import { claimSettings, claimStatement, type Selection } from './claim.ts'
import { claimedColumns, lockedEvent, type LockedEvent } from './read-claimed.ts'

const genericPlans = { plan_cache_mode: 'force_generic_plan' }

/** The row of one batch. */
export class BatchRow {
  /** The locked events, once the transaction has begun. */
  claimed: readonly LockedEvent[] = []
  readonly #id = randomUUID()
  readonly #db: Database
  readonly #reading: EventReading
  readonly #keepsPlans: boolean

  constructor({ db, reading, registry }: Pick<LoadContext, 'db' | 'reading' | 'registry'>) {
    // The reads of `orders` take longer to plan than to run. Billing's batches are large, and are worth their own plans.
    this.#keepsPlans =
      !hasBilling(registry) &&
      [...registry.workflows.values()].some(({ builtIn }) => builtIn?.feature === 'orders')
    this.#reading = reading
    this.#db = db
  }

  /** Options for a transaction that begins by claiming the selection. */
  claiming(selection: Selection, worker: string, limits: Limits): TransactionOptions {
    const s = this.#db.schema
    const settings = { ...claimSettings(limits), ...(this.#keepsPlans && genericPlans) }
    const { text, values = [], repeated = false } = claimStatement(s, selection)
    const marking = {
      text: `insert into ${s}inbox_batches (batch_id, event_keys, alone, worker)
        select $${values.length + 1}::uuid, array_agg(event_key), ${selection.kind === 'suspect'}, $${values.length + 2}::text
        from (${text}) c having count(*) > 0`,
      values: [...values, this.#id, worker],
    }
    const locking = `select ${claimedColumns(s, this.#reading)} from ${s}open_batch($1::uuid) b`
    return {
      opening: [
        {
          // No flush is needed: a server that loses this row has also ended the batch.
          settings: { ...settings, ...genericPlans },
          statement: { ...marking, repeated, isPublic: true },
        },
        {
          settings,
          statement: { text: locking, values: [this.#id], repeated: true, isPublic: true },
        },
      ],
      // A rollback unlocks the row, which makes a batch that waited for a lock look dead.
      afterRollback: `delete from ${s}inbox_batches where batch_id = '${this.#id}'`,
      onSetup: (rows) => {
        this.claimed = rows.map(lockedEvent)
      },
    }
  }

  /** Removes the row after a failure, in case the transaction could not. */
  async unregister(): Promise<void> {
    const db = this.#db
    try {
      await db.query({
        text: `delete from ${db.schema}inbox_batches where batch_id = $1`,
        values: [this.#id],
      })
    } catch {
      // the row stays, and its events will run alone once: slower, and just as safe
    }
  }
}
