/** What the built-in refunds, captures and cancellations share: the meaning of a failed call, and its lookup. */
import { PermanentError } from '../../../base/core/errors.ts'
import type { PaymentCall, PaymentRequest } from '../../../orders/rules/options/payments.ts'
import type { Receipt } from '../../../engine/outbox/destination.ts'
import { isNotDone, NotDone } from '../../../engine/outbox/destinations/not-done.ts'
import type { ProviderApi } from '../../../engine/workflow/provider-reads/provider-api.ts'

/** How one provider does one kind of request. */
export interface RequestSteps<Request> {
  readonly contract: PaymentCall<Request>['contract']
  send(request: Request): Promise<Receipt>
  /** The receipt if the request has had its effect, or null if it certainly has not. Otherwise it throws. */
  find(request: Request): Promise<Receipt | null>
}

/** The provider has accepted the request, but its outcome is not known yet. The operation stays uncertain. */
export class Inconclusive extends Error {
  override readonly name = 'Inconclusive'
}

type Failures = Pick<ProviderApi, 'failureOf'>

export function paymentCall<Request extends PaymentRequest>(
  failures: Failures,
  { contract, send, find }: RequestSteps<Request>,
): PaymentCall<Request> {
  return {
    contract,
    async call(request) {
      try {
        return await send(request)
      } catch (error) {
        const refusal = refusalOf(failures, error)
        // A key without access says nothing about an earlier attempt.
        if (request.operationId === undefined || [403, 404].includes(statusOf(error)))
          throw new PermanentError(refusal)
        // An earlier attempt can be the cause, as in "already captured".
        const receipt = await find(request).catch(() => {
          throw new NotDone(refusal)
        })
        if (receipt === null) throw refused(refusal)
        return receipt
      }
    },
    async lookup(request) {
      if (request.operationId === undefined)
        return { kind: 'no_answer', error: 'the request has no operation id' }
      try {
        const receipt = await find(request)
        return receipt === null ? { kind: 'absent' } : { kind: 'present', receipt }
      } catch (error) {
        const isOwn = error instanceof Inconclusive || isNotDone(error)
        if (isOwn) return { kind: 'no_answer', error: (error as Error).message }
        const { text, errorCode } = failures.failureOf(error)
        return { kind: 'no_answer', error: text, errorCode }
      }
    },
  }
}

/** The receipt for one of the provider's objects. */
export function receiptOf({ id, status }: { id: string; status: string | null }): Receipt {
  return { id, status }
}

/** No attempt has had an effect, and none will. */
export function refused(reason: string): NotDone {
  return new NotDone(reason, { forGood: true })
}

/** The provider's reason. Any other failure is thrown: after a timeout, a conflict or a 5xx, the effect may exist. */
function refusalOf(failures: Failures, error: unknown): string {
  const [status, failure] = [statusOf(error), failures.failureOf(error)]
  if (status === 429 && failure.kind === 'later')
    throw new NotDone(
      failure.text,
      failure.retryAfterMs === null ? {} : { retryAfterMs: failure.retryAfterMs },
    )
  if (status < 400 || status >= 500 || [408, 409, 425].includes(status)) throw error
  const { headers, code } = error as { headers?: Record<string, string>; code?: string }
  // A key can be corrected while the request waits.
  if (status === 401 || code === 'rate_limit' || headers?.['stripe-should-retry'] === 'true')
    throw new NotDone(failure.text)
  return 'reason' in failure && failure.reason ? `${failure.text}: ${failure.reason}` : failure.text
}

/** Stripe's SDK calls it `statusCode`. Zero without a response. */
function statusOf(error: unknown): number {
  const { status, statusCode } = (error ?? {}) as { status?: number; statusCode?: number }
  return statusCode ?? status ?? 0
}
