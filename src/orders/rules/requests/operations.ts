/**
 * Names and configures the outbox operations that send an order's refunds, captures and cancellations to a
 * provider. An operation's id is also its idempotency key, and the provider keeps it in a refund's metadata. The
 * id is derived from the request's key, so it survives a database restore.
 */
import { deadlines } from '../../../base/core/deadlines.ts'
import type { DestinationContract } from '../../../engine/outbox/destination.ts'
import { declaredContract } from '../../../engine/outbox/destinations/declared-contract.ts'
import { appOperationId } from '../../../base/postgres/permanent-id.ts'
import type { StoredSource } from '../hooks/order-details.ts'
import type { PaymentCall, RefundRequest } from '../options/payments.ts'
import type { RequestKind, Target } from './facts.ts'

/** What the outbox stores for one call: the payment, the amount, and these details. */
export interface RequestBody extends Omit<Target, 'source'> {
  readonly order: string
  readonly params?: RefundRequest['params']
  /** An automatic capture is sent only while the app's own record of the order still has this hash. */
  readonly rowHash?: string | undefined
  /** The payment's source, if it is no longer configured and several others may have replaced it. */
  readonly former?: StoredSource
}

/**
 * The outbox destination for one kind of request. The app's own destinations have no colon, so it cannot add
 * operations to these.
 */
export function requestDestination(source: string, kind: RequestKind): string {
  return `orders:${source}:${kind}s`
}

/** Derives an id from a request's key. A repeated request gets the same id, so the provider recognizes it. */
export function requestOperationId(
  installationId: string,
  destination: string,
  { order, key, payment }: { order: string; key: string; payment: string },
): string {
  return appOperationId(installationId, destination, JSON.stringify([order, key, payment]))
}

/** The length of a UUID's last group. */
const ownDigits = 12

/**
 * The id for a retry of a refund. It identifies both the first request and the retry:
 *
 *   xxxxxxxx-xxxx-xxxx-xxxx-yyyyyyyyyyyy    x is derived from `firstKey`, and y is the end of `ownId`
 *
 * Suppose that a refund is refused, its retry succeeds, and a restore loses both. When the app repeats the first
 * request, nothing in the database says that the buyer has the money. The provider still has the retry's id, and
 * its first part shows that the refund belongs to that request.
 */
export function retryOperationId(
  installationId: string,
  { order, firstKey }: { order: string; firstKey: string },
  ownId: string,
): string {
  const first = appOperationId(installationId, 'orders:retries', JSON.stringify([order, firstKey]))
  return first.slice(0, -ownDigits) + ownId.slice(-ownDigits)
}

/** Recognizes the operation ids in the refunds of one order, even if the database has lost the operations. */
export interface RefundIds {
  /** Whether the request with this key made it, as a first try or as a retry. */
  isOwn(operationId: string, key: string, payment: string): boolean
  /** Whether any retry of this first request made it. */
  isRetry(operationId: string, firstKey: string): boolean
}

export function refundIdsOf(
  installationId: string,
  sources: Iterable<string>,
  order: string,
): RefundIds {
  const destinations = [...sources].map((name) => requestDestination(name, 'refund'))
  return {
    // The last group is the same in both forms of id.
    isOwn: (id, key, payment) =>
      destinations.some((destination) => {
        const ownId = requestOperationId(installationId, destination, { order, key, payment })
        return id.endsWith(ownId.slice(-ownDigits))
      }),
    // Passing the id as `ownId` makes the last group equal, so this compares only the first part.
    isRetry: (id, firstKey) => id === retryOperationId(installationId, { order, firstKey }, id),
  }
}

/**
 * The outbox's settings for this call, such as its retries and timeouts. They start from the provider's own.
 *
 * @throws HookledgerError HKL_CONFIG_INVALID
 */
export function requestContract(
  kind: RequestKind,
  { contract }: Pick<PaymentCall<never>, 'contract'>,
): DestinationContract {
  // The attempts outlast an outage of three hours.
  const maxRetryMs = Math.max(600_000, contract.firstRetryMs ?? 0)
  const own = declaredContract(`payments.${kind}`, contract, { maxAttempts: 30, maxRetryMs })
  return {
    ...own,
    // The payment is fetched before each call, which takes time too.
    callMs: own.callMs + deadlines.promptRead,
    leaseMs: own.leaseMs + 2 * deadlines.promptRead,
    // An order's refunds are sent one at a time, because the fetch before each must see the earlier ones. A
    // cancellation can have several operations, and none may wait behind one that was refused.
    sequence: kind === 'refund' ? 'order' : 'none',
    // This turns off the circuit breaker. One merchant's requests can fail many times in a row, and must not stop
    // the others'.
    breakerFailures: 1_000_000,
  }
}
