/**
 * Decides when the scan stops to claim the events of `orders` that have arrived behind a backlog of others.
 *
 * Claiming by priority would cost every backlog its chains. So the scan keeps its order, and checks for urgent events
 * only after it has run some others. Once a check finds one, the turns stay urgent until none is left.
 *
 * A check needs a free loop. If all of them are in slow handlers, a payment waits for the first to end, unless billing
 * keeps a loop for it.
 */
import type { IsUrgent } from '../../workflow/define/urgent-types.ts'
import type { RunReport } from '../batch-report.ts'

/** A check is due after this many other events, or after this many milliseconds if they are slow. */
const checkAfter = { events: 50, ms: 250 }
/** While urgent events keep coming, one turn in this many goes to the others. */
const othersTurn = 10
/** An urgent event that could not run is passed over for this long. With so many of them, the checks pause too. */
const skipping = { events: 50, ms: 1000 }

export class UrgentTurns {
  readonly #isUrgent: IsUrgent
  readonly #scansOldestFirst: boolean
  #othersSinceCheck = 0
  #checkedAt = performance.now()
  /** A chain has ended for a check, which the next turn makes. */
  #isCheckOwed = false
  /** The last urgent turn has found an event. */
  #isFinding = false
  #turns = 0
  #skipped: bigint[] = []
  #skippedAt = 0

  /** `scansOldestFirst` is false with billing, whose ordinary turns go by priority. */
  constructor(isUrgent: IsUrgent, scansOldestFirst: boolean) {
    this.#isUrgent = isUrgent
    this.#scansOldestFirst = scansOldestFirst
  }

  /** The urgent events that could not run just now, for example because their order is locked. */
  get skipped(): readonly bigint[] {
    if (performance.now() - this.#skippedAt > skipping.ms) this.#skipped = []
    return this.#skipped
  }

  /** Whether a chain must end at this commit. A check needs only one chain's connection. */
  endsChain(): boolean {
    if (this.#isFinding) return true
    if (!this.#startCheck()) return false
    this.#isCheckOwed = true
    return true
  }

  /** Whether the turn that begins now is an urgent one. */
  take(): boolean {
    if (this.skipped.length >= skipping.events) return (this.#isFinding = false)
    if (this.#isFinding) return ++this.#turns % othersTurn !== 0
    const isOwed = this.#isCheckOwed
    this.#isCheckOwed = false
    return isOwed || this.#startCheck()
  }

  afterUrgentTurn({ claimed, left }: RunReport): void {
    this.#isFinding = claimed.length > 0
    if (left.length > 0 && this.skipped.length === 0) this.#skippedAt = performance.now()
    this.#skipped.push(...left)
  }

  afterOrdinaryTurn({ claimed, settled, asked }: RunReport, hasBacklog: boolean): void {
    const events = [...settled.map(({ outcome }) => outcome.event), ...asked]
    const urgent = events.filter(({ source, eventType }) => this.#isUrgent(source.name, eventType))
    if (urgent.length < claimed.length) {
      if (hasBacklog) this.#othersSinceCheck += claimed.length - urgent.length
    }
    // The oldest events are urgent themselves, and the scan runs them faster, in chains.
    else if (claimed.length > 0 && this.#scansOldestFirst) this.#isFinding = false
  }

  /** If a check is due, returns true and starts counting toward the next. */
  #startCheck(): boolean {
    const now = performance.now()
    const isLate = this.#othersSinceCheck > 0 && now - this.#checkedAt > checkAfter.ms
    if (this.#othersSinceCheck < checkAfter.events && !isLate) return false
    this.#othersSinceCheck = 0
    this.#checkedAt = now
    return true
  }
}
