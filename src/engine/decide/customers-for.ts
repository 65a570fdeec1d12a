/** Linked customers for claims that are decided without a worker: what a handler throws concerns its event alone. */
import { withCustomers } from './evidence.ts'
import { EventFailure } from '../batch-failure.ts'
import type { Database, Executor } from '../../postgres/executor.ts'
import type { LookupPurpose } from '../../workflow/built-in.ts'
import type { FoldFailure } from '../../workflow/fold.ts'
import type { Claim } from '../../workflow/resolve-event.ts'

/** The claims with what their handlers' `customer` names; those whose `customer` threw apart. */
export async function customersFor(
  db: Database,
  tx: Executor,
  claims: readonly Claim[],
  purpose?: LookupPurpose,
): Promise<{ readonly claims: readonly Claim[]; readonly failures: readonly FoldFailure[] }> {
  const failures: FoldFailure[] = []
  for (let left = claims; ;) {
    try {
      return { claims: await withCustomers(db, tx, left, purpose), failures }
    } catch (error) {
      if (!(error instanceof EventFailure)) throw error
      const failed = left.find((each) => each.event.key === error.key)
      if (failed === undefined) throw error
      failures.push({ claim: failed, error: error.cause })
      left = left.filter((each) => each !== failed)
    }
  }
}
