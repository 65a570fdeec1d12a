/** The names, contracts and bodies of the operations that requests are sent as. */
import type { DestinationContract } from '../../../outbox/destination.ts'
import { declaredContract } from '../../../outbox/destinations/declared-contract.ts'
import { appOperationId } from '../../../postgres/permanent-id.ts'
import type { PaymentCall, RefundRequest } from '../options/payments.ts'
import type { RequestKind, Target } from './facts.ts'

export interface RequestBody extends Omit<Target, 'source'> {
  readonly order: string
  readonly params?: RefundRequest['params']
  readonly rowHash?: string | undefined
}

/** How long the check before a call may take. */
export const checkMs = 10_000

/** The app's own destinations have no colon, so it cannot add operations to these. */
export function requestDestination(source: string, kind: RequestKind): string {
  return `orders:${source}:${kind}s`
}

/** It follows from the request alone, so the provider also recognizes one that the app repeats after a restore. */
export function requestOperationId(
  installationId: string,
  destination: string,
  { order, key, payment }: { order: string; key: string; payment: string },
): string {
  return appOperationId(installationId, destination, JSON.stringify([order, key, payment]))
}

/** @throws HookledgerError HKL_CONFIG_INVALID */
export function requestContract(
  kind: RequestKind,
  { contract }: Pick<PaymentCall<never>, 'contract'>,
): DestinationContract {
  // The attempts outlast an outage of three hours.
  const maxRetryMs = Math.max(600_000, contract.firstRetryMs ?? 0)
  const own = declaredContract(`payments.${kind}`, contract, { maxAttempts: 30, maxRetryMs })
  return {
    ...own,
    callMs: own.callMs + checkMs,
    leaseMs: own.leaseMs + 2 * checkMs,
    // The check before a refund must see the order's earlier ones. A cancellation can have several operations,
    // and none may wait behind one that was refused.
    sequence: kind === 'refund' ? 'order' : 'none',
    // One merchant's requests can fail many times in a row, and must not stop the others'.
    breakerFailures: 1_000_000,
  }
}
