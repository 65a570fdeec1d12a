/** Limits the memory that parsed bodies take, in one batch and in all concurrent batches of an instance. */
import { setTimeout as sleep } from 'node:timers/promises'

const batchBytes = 16 * 2 ** 20
const instanceBytes = 64 * 2 ** 20
/** How many bytes of large bodies a batch reads from the database. More would not fit. */
export const readBytes: number = batchBytes / 4

const instances = new WeakMap<object, { bytes: number }>()

/** One batch's share. */
export class BodyBudget {
  readonly #instance: { bytes: number }
  #bytes = 0

  constructor(instance: object) {
    this.#instance = instances.get(instance) ?? { bytes: 0 }
    instances.set(instance, this.#instance)
  }

  /** Waits up to a second for other batches to make room. */
  async room(): Promise<void> {
    for (let n = 0; n < 50 && this.#instance.bytes >= instanceBytes; n++) await sleep(20)
  }

  /** Whether the batch may parse this body. Its first may have any size. */
  take(body: Uint8Array): boolean {
    if (this.#instance.bytes >= instanceBytes) return false
    const bytes = parsedBytes(Buffer.from(body.buffer, body.byteOffset, body.byteLength))
    if (this.#bytes > 0 && this.#bytes + bytes > batchBytes) return false
    this.#bytes += bytes
    this.#instance.bytes += bytes
    return true
  }

  release(): void {
    this.#instance.bytes -= this.#bytes
    this.#bytes = 0
  }
}

/** An estimate. An empty object takes three bytes in a body, and about 64 in the heap. */
function parsedBytes(body: Buffer): number {
  let bytes = 4 * body.length
  for (const bracket of [0x7b, 0x5b])
    for (let at = body.indexOf(bracket); at !== -1; at = body.indexOf(bracket, at + 1)) bytes += 64
  return bytes
}
