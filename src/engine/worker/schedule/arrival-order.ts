/**
 * Keeps the events of each order and of each `oneAtATime` key in arrival order across the concurrent transactions of
 * one process. This is scheduling only: queued events stay on the ready list, and locks decide who runs them.
 */
import { handlerKeyOf } from '../run/handler-keys.ts'
import type { Postponed } from '../shared/batch-data.ts'
import type { ClaimTurn } from '../shared/turn.ts'

class Batch {
  /** The orders and keys that it has reserved. */
  readonly lines: string[] = []
  /** The events that it has taken from the queue. */
  readonly taken: bigint[] = []
  readonly passed = new Latch()
  readonly claimed = new Latch()
  readonly admitted = new Latch()
  isSent = false
  /** The first event that it has locked, and the claims that had been sent by then. */
  first: bigint | undefined
  rivals: readonly Batch[] = []
}

/** `from` locks the event until it ends. */
interface Entry {
  readonly key: bigint
  readonly alone: boolean
  readonly hasOrder: boolean
  readonly lines: readonly string[]
  readonly from: Batch
}

/** Further events are not queued. The scan finds them again. */
const maxQueued = 2000
/** A stalled batch delays another by at most this many milliseconds at each stage. */
const patienceMs = 100

/**
 * The lines in which an event waits: that of its order, and that of its key. It joins both at once, because later
 * claims go on as soon as it is admitted to its order.
 */
function linesOf({
  orderId,
  claim,
  lock = handlerKeyOf(claim?.companion).lock,
}: Postponed): string[] {
  const lines = orderId === null ? [] : [`order ${orderId}`]
  return lock === undefined ? lines : [...lines, `key ${lock}`]
}

/** The queue of one worker. */
export class OrderQueue {
  readonly #owners = new Map<string, Batch>()
  /** Sorted by key. */
  readonly #queued: Entry[] = []
  readonly #keys = new Set<bigint>()
  /** The sorted keys that are queued in each line. */
  readonly #lines = new Map<string, bigint[]>()
  readonly #running = new Set<Batch>()
  #last: Batch | undefined

  /** The events that are queued or were just taken, which the scan skips. */
  keys(): bigint[] {
    const keys = [...this.#keys]
    for (const { taken } of this.#running) keys.push(...taken)
    return keys
  }

  /** Whether the queue may soon have to drop events. */
  get isCrowded(): boolean {
    return this.#keys.size > maxQueued / 2
  }

  /** Whether `take` would return anything. */
  hasRunnable(): boolean {
    return this.#queued.some((entry) => this.#canRun(entry))
  }

  /** Starts a turn once the previous one has claimed or passed. */
  async begin(): Promise<ClaimTurn> {
    const previous = this.#last
    const batch = (this.#last = new Batch())
    await previous?.passed.wait()
    return this.#start(batch)
  }

  /** Starts a turn at once, for a lone claim that is being sent. */
  join(): ClaimTurn {
    const turn = this.#start(new Batch())
    turn.sent()
    return turn
  }

  #start(batch: Batch): ClaimTurn {
    this.#running.add(batch)
    return {
      take: (limit, only) => this.#take(batch, limit, only !== undefined),
      pass: () => batch.passed.open(),
      sent: () => void (batch.isSent = true),
      claimed: ([first]) => {
        if (batch.first === undefined && batch.taken.length === 0)
          batch.rivals = [...this.#running].filter(({ isSent }) => isSent)
        batch.first ??= first
        batch.passed.open()
        batch.claimed.open()
      },
      follow: () => follow(batch),
      admit: (events) => this.#admit(batch, events),
      postpone: (event) => this.#add(batch, event),
      end: () => {
        this.#running.delete(batch)
        batch.rivals = []
        for (const line of batch.lines) this.#owners.delete(line)
        openAll(batch)
      },
    }
  }

  async #admit<Event extends Postponed>(
    batch: Batch,
    events: readonly Event[],
  ): Promise<readonly Event[]> {
    if (events.length > 0) await follow(batch)
    batch.admitted.open()
    // A batch can fail while it waits here, and nothing would release its orders.
    if (!this.#running.has(batch)) return []
    return events.filter((event) => {
      const lines = linesOf(event)
      const mayRun = this.#isFirst(event.key, lines, batch)
      if (mayRun) this.#reserve(batch, lines)
      else this.#add(batch, event)
      return mayRun
    })
  }

  #reserve(batch: Batch, lines: readonly string[]): void {
    for (const line of lines) this.#owners.set(line, batch)
    batch.lines.push(...lines)
  }

  #add(from: Batch, event: Postponed): void {
    const { key, alone = false } = event
    if (this.#keys.has(key) || this.#keys.size >= maxQueued) return
    const entry = { key, alone, hasOrder: event.orderId !== null, lines: linesOf(event), from }
    this.#keys.add(key)
    this.#queued.splice(this.#queued.findLastIndex((each) => each.key < key) + 1, 0, entry)
    for (const line of entry.lines) {
      const keys = this.#lines.get(line) ?? []
      keys.splice(keys.findLastIndex((each) => each < key) + 1, 0, key)
      this.#lines.set(line, keys)
    }
  }

  #isFirst(key: bigint, lines: readonly string[], batch?: Batch): boolean {
    return lines.every(
      (line) =>
        (this.#owners.get(line) ?? batch) === batch && key <= (this.#lines.get(line)?.[0] ?? key),
    )
  }

  #canRun({ key, lines, from }: Entry, batch?: Batch): boolean {
    return !this.#running.has(from) && this.#isFirst(key, lines, batch)
  }

  #take(batch: Batch, limit: number, onlyOfOrders: boolean): bigint[] {
    const { taken } = batch
    for (const entry of [...this.#queued]) {
      if (onlyOfOrders && !entry.hasOrder) continue
      if ((entry.alone && taken.length > 0) || !this.#canRun(entry, batch)) continue
      taken.push(entry.key)
      this.#keys.delete(entry.key)
      this.#queued.splice(this.#queued.indexOf(entry), 1)
      for (const line of entry.lines)
        if (this.#lines.get(line)?.length === 1) this.#lines.delete(line)
        else this.#lines.get(line)?.shift()
      this.#reserve(batch, entry.lines)
      if (entry.alone || taken.length >= limit) break
    }
    // Its lines are reserved, so no other turn has to wait for its claim.
    if (taken.length > 0) openAll(batch)
    return taken
  }
}

/** Claims that run side by side can return in any order. */
async function follow(batch: Batch): Promise<void> {
  for (const rival of batch.rivals) {
    await rival.claimed.wait()
    if ((rival.first ?? Infinity) < (batch.first ?? 0)) await rival.admitted.wait()
  }
  batch.rivals = []
}

function openAll({ passed, claimed, admitted }: Batch): void {
  for (const latch of [passed, claimed, admitted]) latch.open()
}

/** A signal that fires once. A wait for it times out after `patienceMs`. */
class Latch {
  #isOpen = false
  #opened: Promise<void> | undefined
  #release: (() => void) | undefined
  #timer: NodeJS.Timeout | undefined

  open(): void {
    this.#isOpen = true
    clearTimeout(this.#timer)
    this.#release?.()
  }

  wait(): Promise<void> | undefined {
    if (this.#isOpen) return undefined
    this.#timer ??= setTimeout(() => this.open(), patienceMs)
    return (this.#opened ??= new Promise((resolve) => (this.#release = resolve)))
  }
}
