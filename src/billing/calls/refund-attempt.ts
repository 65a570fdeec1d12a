/** An attempt at a refund. It first fetches the sale's refunds. */
import type { CurrentSale, MadeRefund, RecordName } from '../rules/actions.ts'
import type { Ending } from '../rules/action-endings.ts'
import { afterFailure, notShown, refused, type Attempts } from './action-attempt.ts'

/** The request of a refund's operation. `isFull` if it leaves nothing, so that the provider refuses a repeat. */
export interface RefundOperation {
  readonly sale: RecordName
  readonly amount: number
  readonly isFull: boolean
}

/** The attempts of `billing:SOURCE:refunds`. */
export const refundAttempts: Attempts<RefundOperation> = {
  async call(attempt, request) {
    const { actions, api, operation, key } = attempt
    const { amount } = request
    const current = await actions.sale(api, request.sale)
    const made = madeRefund(current, request, operation)
    if (made !== undefined) return { kind: 'sent', receipt: done(made) }
    if (current.isDisputed || current.rest < amount) return refused({ code: 'superseded' })
    try {
      const refund = await actions.refund(api, current, { amount, operation, key })
      return { kind: 'sent', receipt: done(refund) }
    } catch (cause) {
      return afterFailure(attempt, cause)
    }
  },
  async lookup(attempt, request) {
    const { actions, api, operation } = attempt
    const made = madeRefund(await actions.sale(api, request.sale), request, operation)
    if (made !== undefined) return { kind: 'present', receipt: done(made) }
    return notShown(attempt, request.isFull || actions.hasIdempotencyKeys === true)
  },
}

function done({ id, record }: MadeRefund): Ending {
  return { status: 'done', id, ...(record !== undefined && { record }) }
}

/** Where refunds have no ids, the total proves a full refund and nothing proves a partial one. */
function madeRefund(
  { refunds, rest }: CurrentSale,
  { sale, isFull }: RefundOperation,
  operation: string,
): MadeRefund | undefined {
  if (refunds !== undefined) return refunds.find((each) => each.operation === operation)
  return isFull && rest === 0 ? sale : undefined
}
