/** What an adapter's actions can tell of changes that Hookledger did not make. */
import type { CurrentSubscription } from './actions.ts'

/** For a provider that does not list its deferred prorations. */
export interface PortalChanges<Api = unknown, Subscribed = unknown> {
  /** Estimates those of changes in the provider's portal, in minor units. Billing asks before a cancellation now. */
  deferredInPortal?(api: Api, current: CurrentSubscription<Subscribed>): Promise<readonly number[]>
}
