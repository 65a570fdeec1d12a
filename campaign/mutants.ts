/**
 * Products that are wrong on purpose: a campaign that finds nothing wrong with them is worth nothing. Each is the
 * real product with one of its promises taken out.
 */
import { randomUUID } from 'node:crypto'
import { custom, type Destination, type Hookledger } from '../src/index.ts'

/** What is wrong. */
export type Mutant =
  /** Answers 200 before anything is stored. */
  | 'acknowledges-first'
  /** Sends every call under a key of its own. */
  | 'sends-anew'
  /** Never looks at the provider's records, so that what no delivery brought stays lost. */
  | 'never-reconciles'
  /** Stores every request of an order under a key of its own, so that a double click refunds twice. */
  | 'requests-anew'

/** Every one. */
export const mutants: readonly Mutant[] = [
  'acknowledges-first',
  'sends-anew',
  'never-reconciles',
  'requests-anew',
]

type Ingest = Hookledger['ingest']

/** The product's own door, or one that answers before it has stored anything. */
export function ingestOf(product: Hookledger, mutant: Mutant | null): Ingest {
  if (mutant !== 'acknowledges-first') return (request) => product.ingest(request)
  return (request) => {
    void product.ingest(request).catch(() => {})
    return Promise.resolve({ status: 200, events: [] })
  }
}

/** A mail destination whose key is another one at every attempt. */
export function sendsAnew(url: string): Destination {
  return custom({
    contract: { idempotency: 'key', retentionMs: 86_400_000 },
    call: async ({ body, signal }) => {
      const response = await fetch(url, {
        method: 'POST',
        headers: { 'content-type': 'application/json', 'idempotency-key': randomUUID() },
        body: JSON.stringify(body),
        signal,
      })
      if (!response.ok) throw new Error(`answered ${response.status}`)
      return {}
    },
  }) as Destination
}
