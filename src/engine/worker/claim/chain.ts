/**
 * Claims a backlog of lone events on one connection. Each event has its own transaction, which begins and locks it in
 * the round trip that commits the previous one.
 *
 * A chain starts with an ordinary claim, and keeps that claim's crash marker. Each transaction commits the marker with
 * the keys among which its successor takes the first that is free, and the last one deletes it. So after a crash, the
 * marker lists the event that was running. Any failure ends the chain, and is recovered like that of any batch.
 *
 * A chain also ends at its next commit if the worker stops, if the scan has anything else to do first, if something
 * waits for the pool, or after a second, so that the pool can retire the connection. None forms if a pooler or a
 * listener may reset the connection between two events (`can-spare.ts`). Billing claims by priority, and work after a
 * webhook's response fetches between its batches, so neither uses chains.
 */
import type { Database, Executor, Row, Sequel, Settings } from '../../../base/postgres/executor.ts'
import { aheadEvents, isUnchanged, type Peeked } from './read-ahead.ts'
import { RestoreCheck, restoreColumns, type RestoreContext } from './restore-check.ts'

interface ChainContext extends RestoreContext {
  readonly db: Pick<Database, 'schema'>
  readonly worker: string
}

/** What a chain needs of the scan. */
export interface ChainSource {
  /** The events that may be claimed next, in order. Without any, the chain ends. */
  upcoming(): readonly Peeked[]
  /** The next claim is being sent. What this sends at once shares its round trip. */
  onClaiming(tx: Executor): Promise<unknown> | undefined
}

/** A claim that was sent with the previous commit. */
export interface Link {
  readonly db: Pick<Database, 'transaction'>
  readonly marker: string
  readonly check: RestoreCheck
  /** The events among which it has locked one. */
  readonly offered: readonly Peeked[]
  /** What the marker lists once it commits. */
  readonly listed: readonly Peeked[]
}

/** The transaction that is about to commit. */
interface Committing {
  readonly marker: string
  /** Undefined for the ordinary claim that starts a chain, which has deleted its marker. */
  readonly link: Link | undefined
  /** The settings of the next transaction, if there may be one. */
  readonly next: Settings | undefined
}

const later = (error: unknown): unknown => error

export class Chain {
  readonly #ctx: ChainContext
  readonly #source: ChainSource
  #link: Link | undefined

  constructor(ctx: ChainContext, source: ChainSource) {
    this.#ctx = ctx
    this.#source = source
  }

  /** Whether a transaction is open and waits to be taken. */
  get hasLink(): boolean {
    return this.#link !== undefined
  }

  /** The caller must run the link's transaction. */
  take(): Link | undefined {
    const link = this.#link
    this.#link = undefined
    return link
  }

  /** Leaves the marker as the next transaction needs it, and returns that transaction's claim. */
  beforeCommit(tx: Executor, { marker, link, next }: Committing): Sequel | undefined {
    const { db, worker } = this.#ctx
    const listed = next === undefined ? [] : this.#source.upcoming().slice(0, aheadEvents)
    if (next === undefined || listed.length === 0) {
      if (link !== undefined) this.#deleteMarker(tx, marker)
      return undefined
    }
    const remaining = stillListed(listed, link)
    // The marker was moved when this transaction began, and other loops and workers have claimed events since.
    const isOutdated = remaining.length <= listed.length / 2
    if (isOutdated)
      send(
        tx,
        `insert into ${db.schema}inbox_batches (batch_id, event_keys, alone, worker, started_at)
          values ($1::uuid, $2::bigint[], false, $3::text, clock_timestamp() + interval '750 milliseconds')
          on conflict (batch_id) do update set event_keys = excluded.event_keys, started_at = excluded.started_at`,
        [marker, keysOf(listed), worker],
      )
    const offered = isOutdated ? listed : remaining
    const check = new RestoreCheck(this.#ctx, true)
    const text = `select *, ${restoreColumns(db.schema)} from ${db.schema}take_event($4::uuid, $5::bigint[], $6::bigint[])`
    const values = [...check.values, marker, keysOf(offered), keysOf(listed)]
    return {
      opening: { settings: next, statement: { text, values, repeated: true, isPublic: true } },
      withOpening: (opened) => this.#source.onClaiming(opened),
      onBegun: (begun) => void (this.#link = { db: begun, marker, check, offered, listed }),
    }
  }

  /** Frees the event and the connection of a link that nobody has taken. If that fails, its events become suspects. */
  async end(): Promise<void> {
    const link = this.take()
    await link?.db
      .transaction((tx) => Promise.resolve(this.#deleteMarker(tx, link.marker)))
      .catch(() => {})
  }

  #deleteMarker(tx: Executor, marker: string): void {
    send(tx, `delete from ${this.#ctx.db.schema}inbox_batches where batch_id = $1::uuid`, [marker])
  }
}

/** Adds what was read ahead to the row that a link has locked. Returns no row if the event has changed since. */
export function withPeeked({ offered }: Link, [locked]: readonly Row[]): Row[] {
  const peeked = locked && offered.find((each) => isUnchanged(each, locked))
  return peeked === undefined ? [] : [Object.assign({}, peeked.stored, locked)]
}

/** As a closure in `beforeCommit`, this would make each link keep all earlier ones, and their bodies, in memory. */
function stillListed(events: readonly Peeked[], link: Link | undefined): Peeked[] {
  return events.filter((each) => link?.listed.includes(each))
}

/** The write travels with the commit, which fails if it does. */
function send(tx: Executor, text: string, values: readonly string[]): void {
  tx.execute({ text, values, repeated: true, isPublic: true, later }).catch(() => {})
}

function keysOf(events: readonly Peeked[]): string {
  return `{${events.map(({ stored }) => stored['event_key']).join()}}`
}
