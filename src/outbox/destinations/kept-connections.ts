/** The idle connections of one origin. */
import { setImmediate } from 'node:timers/promises'
import type { Connection } from './connection.ts'

export class KeptConnections {
  readonly #most: number
  readonly #timers = new Map<Connection, NodeJS.Timeout>()

  constructor(most: number) {
    this.#most = most
  }

  /** Removes and returns the newest one. */
  async take(): Promise<Connection | undefined> {
    // A close or stray bytes that have already arrived must be seen before a request is written.
    if (this.#timers.size > 0) await setImmediate()
    const connection = [...this.#timers.keys()].pop()
    if (connection !== undefined) this.#remove(connection)
    return connection
  }

  /** Keeps the connection for `keepMs` if it can serve another request, and ends it otherwise. */
  release(connection: Connection, keepMs: number): void {
    const discard = (): void => {
      this.#remove(connection)
      connection.destroy()
    }
    if (keepMs <= 0 || !connection.isClean || this.#timers.size >= this.#most) return discard()
    this.#timers.set(connection, setTimeout(discard, keepMs).unref())
    connection.rest(discard)
  }

  close(): void {
    for (const connection of this.#timers.keys()) connection.destroy()
  }

  #remove(connection: Connection): void {
    clearTimeout(this.#timers.get(connection))
    this.#timers.delete(connection)
  }
}
