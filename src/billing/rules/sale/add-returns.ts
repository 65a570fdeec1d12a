/** Adds an event's refunds and disputes to a sale. Pure. */
import type { DecideInput } from '../../../engine/workflow/workflow.ts'
import type { SaleFacts } from '../facts.ts'
import type { SaleChanges } from './changes.ts'

export function addReturns(
  changes: SaleChanges,
  { facts, payments }: Pick<DecideInput, 'payments'> & { readonly facts: SaleFacts },
  payment: SaleFacts['payment'],
  isImport: boolean,
): void {
  const captured = new Map(payments.map(({ id, amount }) => [id, amount]))
  if (payment !== undefined && !captured.has(payment.id))
    captured.set(payment.id, payment.money.amount)
  const { refunds = [], refunded, disputes = [] } = facts
  for (const refund of refunds.filter(({ status }) => status === 'failed')) {
    changes.addRefund(refund, undefined)
    // Its earlier success must not call a hook when that event is replayed.
    if (isImport) changes.addRefund({ ...refund, status: 'succeeded' }, undefined)
  }
  for (const refund of refunds) changes.addRefund(refund, captured.get(refund.payment))
  if (refunded !== undefined) changes.addCumulativeRefund(refunded)
  for (const dispute of disputes) changes.addDispute(dispute)
}
