/**
 * The limits of providers that send more than the usual ones allow. GitHub sends up to 25 MB and never retries, so
 * a refused delivery is lost.
 */
import type { Limits } from '../../base/core/limits.ts'

const largestBodies: ReadonlyMap<string | undefined, number> = new Map([['github', 25 * 2 ** 20]])

/** The most bytes above `limits.bodyBytes` that a process holds for bodies that it has not verified yet. */
const unverifiedBytes = 100 * 2 ** 20

/** Under this key, `ingest` has a function that returns the provider of a source's name. */
export const providerKey: symbol = Symbol.for('hookledger.providerOf')

export function bodyLimit(bodyBytes: number, provider: string | undefined): number {
  return Math.max(bodyBytes, largestBodies.get(provider) ?? 0)
}

/** A large body has as many keys as fit into it. */
export function keyLimit(jsonKeys: number, provider: string | undefined): number {
  return largestBodies.has(provider) ? Infinity : jsonKeys
}

const largeReadings = new Set<BodyReading>()

/** Counts the bytes of one body as they arrive, so that a sender who only announces a large one takes no room. */
export class BodyReading {
  size = 0
  readonly #usual: number
  readonly #largest: number
  readonly #deadline: number

  constructor(limits: Pick<Limits, 'bodyBytes' | 'requestTimeoutMs'>, provider?: string) {
    this.#usual = limits.bodyBytes
    this.#largest = bodyLimit(limits.bodyBytes, provider)
    this.#deadline = Date.now() + limits.requestTimeoutMs
  }

  /** Returns why the reading must stop, if it must. */
  add(bytes: number): 'too_large' | 'overloaded' | undefined {
    this.size += bytes
    if (this.size <= this.#usual) return undefined
    if (this.size > this.#largest) return 'too_large'
    let held = 0
    // workerd can drop a request without running its `finally`, so a reading also ends at its deadline.
    for (const reading of largeReadings.add(this))
      if (reading.#deadline < Date.now()) reading.end()
      else held += reading.size - reading.#usual
    if (held <= unverifiedBytes) return undefined
    this.end()
    return 'overloaded'
  }

  end(): void {
    largeReadings.delete(this)
  }
}
