/**
 * Commits the crash markers of many lone claims at once, which saves each a transaction. Every marker lists the same
 * events, and a claim takes the first that is free. A marker that nobody uses would look like a crash, so a worker
 * writes only as many as it has just needed, and soon deletes the rest.
 */
import { randomUUID } from 'node:crypto'
import { setConfig } from '../../postgres/keyed-plans.ts'
import { claimSettings, type ClaimContext } from './claim.ts'

/** After a crash, these run alone. Claims that are under way take some, so there are more events than markers. */
const markedEvents = 32
const mostMarkers = 24
/** Fewer would not pay for their round trip. */
const leastMarkers = 8
/** Claims are counted over this many milliseconds, and markers are kept for twice as long. */
const recentMs = 100

export class SpareMarkers {
  readonly #ctx: ClaimContext
  /** When the last claims began. */
  #claimedAt: number[] = []
  #spare: string[] = []
  /** The marked events follow this key. */
  #after = -1n
  #writing: Promise<void> | undefined
  #deleting: Promise<unknown> | undefined
  #timer: NodeJS.Timeout | undefined

  constructor(ctx: ClaimContext) {
    this.#ctx = ctx
  }

  /** A marker for the events after this key, of which at most `backlog` are ready. Otherwise the claim writes its own. */
  async take(after: bigint, backlog: number): Promise<string | undefined> {
    const now = performance.now()
    this.#claimedAt = [...this.#claimedAt.filter((at) => now - at < recentMs), now].slice(
      -mostMarkers,
    )
    if (
      this.#spare.length === 0 &&
      backlog >= markedEvents &&
      this.#claimedAt.length >= leastMarkers
    )
      await (this.#writing ??= this.#write(after).finally(() => (this.#writing = undefined)))
    return after >= this.#after ? this.#spare.pop() : undefined
  }

  /** Deletes the unused markers. If that fails, their events become suspects, which is slower but safe. */
  async discard(): Promise<void> {
    clearTimeout(this.#timer)
    const { db } = this.#ctx
    const text = `delete from ${db.schema}inbox_batches where batch_id = any ($1::uuid[])`
    const unused = this.#spare.splice(0)
    if (unused.length > 0) {
      const earlier = this.#deleting
      this.#deleting = db
        .query({ text, values: [unused] })
        .catch(() => {})
        .then(() => earlier)
    }
    await this.#deleting
  }

  async #write(after: bigint): Promise<void> {
    const { db, limits, worker } = this.#ctx
    const markers = this.#claimedAt.map(() => randomUUID())
    clearTimeout(this.#timer)
    // The later start keeps the sweep from taking a marker that still waits for its claim.
    await db.query({
      before: [setConfig({ ...claimSettings(limits), synchronous_commit: 'off' })],
      text: `insert into ${db.schema}inbox_batches (batch_id, event_keys, alone, worker, started_at)
        select unnest($1::uuid[]),
          array(select event_key from ${db.schema}inbox_ready where event_key > $2::bigint order by 1 limit ${markedEvents}),
          false, $3::text, clock_timestamp() + interval '750 milliseconds'`,
      values: [markers, String(after), worker],
      repeated: true,
      isPublic: true,
    })
    this.#spare = markers
    this.#after = after
    this.#timer = setTimeout(() => void this.discard(), 2 * recentMs)
  }
}
