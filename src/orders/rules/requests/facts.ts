/**
 * The types of an order's *requests*, which are the refunds, captures and cancellations that Hookledger was
 * asked to make, and small functions that read them. Pure.
 *
 * A request is stored as facts in the order's ledger. A refund of 15 usually gets these four:
 *
 * 1. `request`: the app has asked for 15, under a key of its choice.
 * 2. `requestPlan`: payment `pi_1` is chosen, and the outbox has an operation that will call the provider.
 * 3. `requestReceipt`: the provider has named the refund `re_1`.
 * 4. `requestEnd`: `re_1` has succeeded or failed.
 *
 * A failed request is repeated under a new key, with `retries` naming the old one. The first request and its
 * retries are its *tries*.
 */
import { largestOrZero } from '../facts/amounts.ts'

export type RequestKind = 'refund' | 'capture' | 'cancel'

export const requestKinds: readonly RequestKind[] = ['refund', 'capture', 'cancel']

/** Keys of the requests that Hookledger makes itself start with it. */
export const ownKeyPrefix = 'hookledger:'

/** What was asked for. A null amount means all that is left or due, and a null payment lets the plan choose. */
export type Asked = {
  readonly key: string
  readonly kind: RequestKind
  readonly amount: string | null
  readonly payment: string | null
  readonly origin: 'app' | 'hook' | 'operator' | 'repair' | 'auto'
  /** The key of the failed request that this one makes again. */
  readonly retries?: string | undefined
  /** For a refund: a `return` lowers what the buyer has paid toward the total, and a `compensation` does not. */
  readonly purpose?: 'return' | 'compensation' | undefined
  /** The total in the app's own record of the order (its *row*) when a refund was asked for, if that is known. */
  readonly rowTotal?: string | null
}

/** One payment that a request acts on, and with which amount. `account` is set for a connected account. */
export type Target = {
  readonly source: number
  readonly payment: string
  readonly account?: string
  readonly amount: string
  readonly currency: string
  /** For a capture: what partial captures had taken before it. */
  readonly captured?: string
}

/**
 * The data of each type of fact. The request's key is called `name` here, because erasing a customer's data
 * leaves fields of that name alone. A request whose key had changed would be made again.
 */
export interface RequestFacts {
  request: Omit<Asked, 'key' | 'retries' | 'rowTotal'> & {
    readonly name: string
    readonly retries?: string
    /** When a decision first saw it. Absent for an operator's repair. */
    readonly receivedMs?: number
    /** How many payments had been captured when it was asked for. Absent for an automatic request and a repair's refund. */
    readonly captured?: number
    /** It lacks `captured`, as in 0.6.0, which had no `retries`. So it may repeat a failed request without saying so. */
    readonly mayBeRetry?: true
  }
  requestPlan: {
    readonly name: string
    readonly kind: RequestKind
    /** Only a cancellation can have several. */
    readonly targets: readonly Target[]
    /** The ids that existed at the plan, and so cannot be its result: of refunds for a refund, else of payments. */
    readonly known?: readonly string[]
    /** An automatic capture is sent only while the app's row still has this hash. */
    readonly rowHash?: string
    /** The refund already exists, so nothing is sent. This replaces an earlier plan. */
    readonly isFound?: true
    /** For a refund of everything: the part that the provider cannot return, such as a voucher's. */
    readonly withheld?: string
  }
  /** The provider's id of the refund, or of the captured payment. */
  requestReceipt: { readonly name: string; readonly id: string }
  /** The request's result has not been recorded in time. */
  requestOverdue: { readonly name: string }
  /**
   * The request's result. A refund gets a second one if the provider fails it after `done`, or reports it after
   * `failed`.
   */
  requestEnd: {
    readonly name: string
    readonly status: 'done' | 'failed'
    readonly reason: string | null
    /** The ids of its dead outbox operations, which are discarded with this fact. */
    readonly discards: readonly string[]
    /** An automatic request has failed in an ordinary way, as by a decline. That opens no finding. */
    readonly isExpected?: true
    /**
     * Unless the failure `isExpected`, money is owed until a retry succeeds. Every failure since 0.7.0 has this,
     * and so does a `done` refund whose plan has `withheld`.
     */
    readonly needsRetry?: true
  }
}

/** One request, with its facts combined. */
export interface Request extends Omit<RequestFacts['request'], 'name'> {
  readonly key: string
  readonly isExpected: boolean
  readonly needsRetry: boolean
  /** 1 if its end was the order's first, 2 for the second, and so on. Zero while it is pending. */
  readonly endNumber: number
  readonly plan: RequestFacts['requestPlan'] | undefined
  readonly receipt: string | undefined
  readonly status: 'pending' | 'done' | 'failed'
  /** Why it has failed, or why a `done` request has moved nothing or only a part. */
  readonly reason: string | null
}

/** The part of the class `OrderFacts` that this file needs. Importing the class would be a cycle. */
interface Facts {
  inOrder<Type extends keyof RequestFacts>(type: Type): RequestFacts[Type][]
}

/** The order's requests, oldest first, each with its newest plan, receipt and end. */
export function requestsOf(facts: Facts): Request[] {
  const newest = <Type extends keyof RequestFacts>(type: Type): Map<string, RequestFacts[Type]> =>
    new Map(facts.inOrder(type).map((each) => [each.name, each]))
  const asked = facts.inOrder('request')
  if (asked.length === 0) return []
  const plans = newest('requestPlan')
  const receipts = newest('requestReceipt')
  const ends = newest('requestEnd')
  const ended = facts.inOrder('requestEnd').map(({ name }) => name)
  return asked.map(({ name: key, ...each }) => ({
    ...each,
    key,
    plan: plans.get(key),
    receipt: receipts.get(key)?.id,
    status: ends.get(key)?.status ?? 'pending',
    reason: ends.get(key)?.reason ?? null,
    isExpected: ends.get(key)?.isExpected === true,
    needsRetry: ends.get(key)?.needsRetry === true,
    endNumber: ended.lastIndexOf(key) + 1,
  }))
}

/** The requests of this kind that were planned for this payment. */
export function requestsFor(
  requests: readonly Request[],
  kind: RequestKind,
  { source, payment }: Pick<Target, 'source' | 'payment'>,
): Request[] {
  return requests.filter(
    (each) =>
      each.kind === kind &&
      each.plan?.targets.some((target) => target.source === source && target.payment === payment),
  )
}

export function isPending({ status }: Request): boolean {
  return status === 'pending'
}

/** The amount of a planned refund or capture. */
export function plannedAmount({ plan }: Request): bigint {
  return BigInt(plan?.targets[0]?.amount ?? 0)
}

/**
 * The planned amount, or else the stated one. Null for a cancellation, and for a request without an amount that
 * was never planned.
 */
export function askedAmount(request: Request): bigint | null {
  const amount = request.plan?.targets[0]?.amount ?? request.amount
  return request.kind === 'cancel' || amount === null ? null : BigInt(amount)
}

/** The tries that this request belongs to, including itself, oldest first. */
export function triesOf(requests: readonly Request[], { key }: Pick<Request, 'key'>): Request[] {
  // Maps each key to that of its first try. A retry always comes after the request that it names.
  const firstKeys = new Map<string, string>()
  for (const each of requests)
    firstKeys.set(each.key, firstKeys.get(each.retries ?? '') ?? each.key)
  return requests.filter((each) => firstKeys.get(each.key) === firstKeys.get(key))
}

/** The key of this request's first try, which is its own if it is no retry. */
export function firstKeyOf(requests: readonly Request[], key: string): string {
  return triesOf(requests, { key })[0]?.key ?? key
}

/** The money that these requests have moved, or are moving. */
export function movedAmount(tries: readonly Request[]): bigint {
  return tries.filter(movesMoney).reduce((total, each) => total + plannedAmount(each), 0n)
}

function movesMoney({ status, reason, needsRetry }: Request): boolean {
  if (status === 'failed') return false
  // A `done` request with a reason has moved nothing, unless `needsRetry` says that only a part is missing.
  return reason === null || needsRetry
}

/**
 * What another retry of this refund may still return. If a refund of 15 has failed and a retry has returned 5,
 * that is 10. Null if no retry is planned or done yet, or if no amount is known.
 */
export function leftToRetry(requests: readonly Request[], key: string): bigint | null {
  const tries = triesOf(requests, { key })
  const moved = movedAmount(tries)
  const failedAmounts = tries.flatMap((each) =>
    each.status === 'failed' ? (askedAmount(each) ?? []) : [],
  )
  if (moved === 0n || failedAmounts.length === 0 || tries[0]?.kind !== 'refund') return null
  return largestOrZero(failedAmounts.map((asked) => asked - moved))
}

/** Whether a refund or cancellation waits to be planned. Until then, any of the order's money may leave. */
export function hasUnplannedRefundOrCancel(requests: readonly Request[]): boolean {
  return requests.some(
    (each) => isPending(each) && each.plan === undefined && each.kind !== 'capture',
  )
}

/**
 * The sum of a payment's pending refund requests whose refund the provider has not reported yet. Null if no
 * request is pending.
 */
export function unrecordedRefunds(
  requests: readonly Request[],
  payment: Pick<Target, 'source' | 'payment'>,
  isRecorded: (refund: string) => boolean,
): bigint | null {
  const pending = requestsFor(requests, 'refund', payment).filter(isPending)
  if (pending.length === 0) return null
  return pending
    .filter(({ receipt }) => receipt === undefined || !isRecorded(receipt))
    .reduce((total, each) => total + plannedAmount(each), 0n)
}
