/**
 * Breaks the first request of each kind that a billing action sends. The scheduled faults keep the
 * receivers down for so long that most actions begin after them, and would otherwise meet none.
 */
import type { FaultMatch, FaultRule } from '../src/dev/testing/stripe/double/faults.ts'
import { createRandom } from '../src/dev/testing/stripe/double/random.ts'
import type { StripeDouble } from '../src/dev/testing/stripe/double/stripe-double.ts'

const writes: readonly FaultMatch[] = [
  ...[
    /\/invoices$/,
    /\/invoiceitems$/,
    /\/finalize$/,
    /\/pay$/,
    /\/void$/,
    /\/refunds$/,
    /\/meter_events$/,
    /\/subscriptions\//,
    /\/subscription_schedules$/,
    /\/subscription_schedules\//,
  ].map((path): FaultMatch => ({ method: 'POST', path })),
  { method: 'DELETE', path: /\/subscriptions\// },
]

const failures: readonly FaultRule[] = [
  { phase: 'before', reset: true },
  { phase: 'answer', reset: true },
  {
    phase: 'done',
    respond: { status: 500, body: { error: { type: 'api_error', message: 'failed' } } },
  },
]

/** The seed decides how each fails. Returns a function that counts the requests broken so far. */
export function breakBillingWrites(double: StripeDouble, seed: string): () => number {
  const random = createRandom(`billing writes ${seed}`)
  const faults = writes.map((match) =>
    double.fault({ ...random.pick(failures), match, once: true }),
  )
  return () => faults.filter(({ hits }) => hits > 0).length
}
