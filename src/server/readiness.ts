/**
 * Whether this process can take work, asked at most once a second however often it is asked for:
 * anybody may ask, and nobody may turn that into load on the database.
 */
import { deadlines } from '../core/deadlines.ts'
import { withTimeout } from '../runtime/timeout.ts'

/** Resolves true when work can be taken: the database answers and its schema is current. */
export type ReadyCheck = () => Promise<boolean>

/** How long an answer is kept and how long one may take, in milliseconds. */
const keptMs = 1000

/** Wraps a check so that it runs once at a time; a check that fails or is late says no. */
export function createReadiness(check: ReadyCheck): ReadyCheck {
  let answer: Promise<boolean>
  let keptUntil = -Infinity
  const run = async (): Promise<boolean> => {
    keptUntil = Infinity // until it is answered
    try {
      return await withTimeout(deadlines.readiness, check(), () => false)
    } catch {
      return false
    } finally {
      keptUntil = performance.now() + keptMs
    }
  }
  return () => (performance.now() < keptUntil ? answer : (answer = run()))
}
