/**
 * Lets an idle worker store a lone delivery in the round trip that claims it. A worker that does not take
 * the statement in the same turn of the event loop loses it, so it cannot delay a response.
 *
 * That round trip stores the event and the batch's marker, commits them with a flush, and locks the event. The 200
 * leaves after that commit, and for a new event before any function starts.
 */
import type { Offer, Statement } from '../executor.ts'

/** Connects the receiver of a process with its worker. */
export class HandOver {
  /** Set by the worker. If it is idle, this starts a claim and returns true. */
  claimIfIdle: (() => boolean) | undefined
  #offer: Offer | undefined

  /**
   * Returns undefined if no worker is idle. Otherwise it resolves with the statement's rows, or with
   * undefined if the caller must send it after all, perhaps for a second time.
   */
  offer<R extends object>(statement: Statement): Promise<R[] | undefined> | undefined {
    if (this.#offer !== undefined || this.claimIfIdle?.() !== true) return undefined
    return new Promise((resolve) => {
      const offer: Offer = { statement, settle: (rows) => resolve(rows as R[] | undefined) }
      this.#offer = offer
      setImmediate(() => {
        if (this.#offer === offer) this.take()?.settle(undefined)
      })
    })
  }

  /** The caller must settle what it takes. */
  take(): Offer | undefined {
    const offer = this.#offer
    this.#offer = undefined
    return offer
  }
}
