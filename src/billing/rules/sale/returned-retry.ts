/**
 * A sale whose delivery has failed is not delivered by a retry once its money is going back. It is recorded without
 * items, and gets them if the refund fails or the dispute is won. Pure.
 */
import { hasWithheldEffect, type RetryInput } from '../../../engine/workflow/define/built-in.ts'
import type { DecideInput } from '../../../engine/workflow/workflow.ts'
import type { Catalogue } from '../catalogue.ts'
import type { BillingContext } from '../context.ts'
import type { SaleFacts } from '../facts.ts'
import { commandOf } from '../routing.ts'
import { addReturns } from './add-returns.ts'
import { SaleChanges } from './changes.ts'
import { standingOfSale, type SaleRecord } from './record.ts'
import { isReturned } from './skipped-paid.ts'

export type RetryStep = 'withhold' | 'resume'

interface RetriedSale extends DecideInput {
  readonly context?: BillingContext | undefined
  readonly facts: SaleFacts
  readonly retry?: RetryInput
}

/** Undefined for an ordinary decision. An answer and a command have rules of their own. */
export function retryStep(
  catalogue: Catalogue,
  input: RetriedSale,
  record: SaleRecord,
  isNew: boolean,
): RetryStep | undefined {
  const { retry, context, event, effects, facts, order } = input
  if (retry === undefined || context?.answer != null || commandOf(event) !== undefined)
    return undefined
  const after = structuredClone(record)
  addReturns(new SaleChanges(catalogue, after), input, undefined, false)
  if (retry.isReturned || isGoingBack(catalogue, after, facts))
    return isNew ? 'withhold' : undefined
  // Until the sale has one of these, its refund is still pending.
  const hasReturns = after.refunds.size + after.cumulative.size + after.disputes.size > 0
  const wasWithheld = hasWithheldEffect(effects) && record.items.length === 0
  return wasWithheld && hasReturns && order.subject !== null ? 'resume' : undefined
}

/** Whether a refund has failed or a dispute has ended, and none is open. Without that, a withheld sale's refund is pending. */
export function isReturnUndone({ refunds, disputes }: SaleRecord): boolean {
  if (disputes.values().some(({ status }) => status === 'open')) return false
  return disputes.size > 0 || refunds.values().some(({ failed }) => failed)
}

/** A record does not show a pending refund. */
function isGoingBack(catalogue: Catalogue, record: SaleRecord, facts: SaleFacts): boolean {
  const pending = (facts.refunds ?? []).filter(
    ({ id, status }) => status === 'pending' && !record.refunds.has(id),
  )
  const { returned } = standingOfSale(catalogue, record)
  const expected = pending.reduce((sum, { money }) => sum + money.amount, returned)
  return (
    isReturned(catalogue, record) ||
    (pending.length > 0 && expected >= record.total) ||
    [...record.disputes.values()].some(({ status }) => status === 'open' || status === 'lost')
  )
}
