/**
 * Keeps each order's events in arrival order across the concurrent batches of one process. This is
 * scheduling only: queued events stay on the ready list, and row locks decide who runs them.
 */
import type { Claim } from '../../workflow/resolve-event.ts'
import type { Postponed } from '../shared/batch-data.ts'

/** One batch's place in the queue. */
export interface Turn {
  /** Takes queued events that can run now, at most `limit`. With `hasOtherWork`, contended events stay. */
  take(limit: number, hasOtherWork?: boolean): bigint[]
  /** Lets the next batch claim. */
  claimed(): void
  /** Returns the claims that may run, and queues those behind an earlier event of their order. */
  admit(claims: readonly Claim[]): Promise<readonly Claim[]>
  postpone(event: Postponed): void
  end(): void
}

interface Batch {
  /** The orders that it has reserved. */
  readonly orders: string[]
  ended: boolean
}

/** `from` locks the event until it ends. */
type Entry = Postponed & { readonly from: Batch }

/** Further events are not queued. The scan finds them again. */
const maxQueued = 2000
/** A stalled batch delays the next by at most this many milliseconds at each stage. */
const patienceMs = 100

/** The queue of one worker. */
export class OrderQueue {
  readonly #owners = new Map<string, Batch>()
  /** Sorted entries by order. An event without an order has its own list. */
  readonly #queued = new Map<string | bigint, Entry[]>()
  readonly #keys = new Set<bigint>()
  #last: { readonly claimed: Latch; readonly admitted: Latch } | undefined

  /** The queued events, which the scan skips. */
  get keys(): ReadonlySet<bigint> {
    return this.#keys
  }

  /** Whether `take` would return anything. */
  hasRunnable(): boolean {
    for (const [first] of this.#queued.values()) if (first && this.#isFree(first)) return true
    return false
  }

  /** Starts a turn once the previous batch has claimed. */
  async begin(): Promise<Turn> {
    const previous = this.#last
    const { claimed, admitted } = (this.#last = { claimed: new Latch(), admitted: new Latch() })
    const batch: Batch = { orders: [], ended: false }
    await previous?.claimed.wait()
    return {
      take: (limit, hasOtherWork = false) => this.#take(batch, limit, hasOtherWork),
      claimed: () => claimed.open(),
      admit: async (claims) => {
        await previous?.admitted.wait()
        admitted.open()
        // A batch can fail while it waits here, and nothing would release its orders.
        if (batch.ended) return []
        return claims.filter(({ orderId, event }) => this.#admit(batch, orderId, event.key))
      },
      postpone: (event) => this.#add({ ...event, from: batch }),
      end: () => {
        batch.ended = true
        for (const id of batch.orders) this.#owners.delete(id)
        claimed.open()
        admitted.open()
      },
    }
  }

  #admit(batch: Batch, orderId: string, key: bigint): boolean {
    const earliest = this.#queued.get(orderId)?.[0]?.key ?? key
    const mayRun = (this.#owners.get(orderId) ?? batch) === batch && key <= earliest
    if (mayRun) this.#reserve(batch, orderId)
    else this.#add({ key, orderId, from: batch })
    return mayRun
  }

  #reserve(batch: Batch, orderId: string): void {
    this.#owners.set(orderId, batch)
    batch.orders.push(orderId)
  }

  #add(entry: Entry): void {
    if (this.#keys.has(entry.key) || this.#keys.size >= maxQueued) return
    const group = entry.orderId ?? entry.key
    const entries = this.#queued.get(group) ?? []
    entries.splice(entries.findLastIndex(({ key }) => key < entry.key) + 1, 0, entry)
    this.#queued.set(group, entries)
    this.#keys.add(entry.key)
  }

  #isFree({ orderId, from }: Entry, batch?: Batch): boolean {
    return from.ended && (orderId === null || (this.#owners.get(orderId) ?? batch) === batch)
  }

  #take(batch: Batch, limit: number, hasOtherWork: boolean): bigint[] {
    const keys: bigint[] = []
    for (const [group, entries] of this.#queued) {
      for (const entry of [...entries]) {
        const mustWait = (entry.alone && keys.length > 0) || (entry.contended && hasOtherWork)
        if (mustWait || !this.#isFree(entry, batch)) break
        keys.push(entry.key)
        this.#keys.delete(entry.key)
        entries.shift()
        if (entries.length === 0) this.#queued.delete(group)
        if (entry.orderId !== null) this.#reserve(batch, entry.orderId)
        if (entry.alone === true || keys.length >= limit) return keys
      }
    }
    return keys
  }
}

/** A one-time signal with one waiter, who waits at most `patienceMs`. */
class Latch {
  #isOpen = false
  #release: (() => void) | undefined

  open(): void {
    this.#isOpen = true
    this.#release?.()
  }

  async wait(): Promise<void> {
    if (this.#isOpen) return
    const timer = setTimeout(() => this.open(), patienceMs)
    await new Promise<void>((resolve) => (this.#release = resolve))
    clearTimeout(timer)
  }
}
