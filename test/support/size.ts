/**
 * The size of the tests with the tag `long`. They are small unless HOOKLEDGER_TEST_SIZE is `full`, so that
 * CI can run them all. HOOKLEDGER_ROUND selects another sample of their cases.
 */
import { seededRandom, shuffled } from '../../src/engine/workflow/play/orderings.ts'

export const isFull = process.env['HOOKLEDGER_TEST_SIZE'] === 'full'
const seed = Number(process.env['HOOKLEDGER_ROUND'] ?? 1)

export const sized = <T>({ small, full }: { small: T; full: T }): T => (isFull ? full : small)

/** All cases at full size, otherwise a seeded sample of `count`. */
export function sampled<T>(count: number, cases: readonly T[]): readonly T[] {
  if (isFull) return cases
  const chosen = shuffled(cases.length, seededRandom(seed)).slice(0, count)
  return cases.filter((_, index) => chosen.includes(index))
}
