/** The repairs of the app's orders. Their state follows from their payments, so an operator cannot set it freely. */
import { choicesOf } from '../../repair/findings/choices.ts'
import { paymentsNamed, type FindingRow } from '../../repair/findings/finding.ts'
import type { ChoiceName, ChoiceOffer } from '../../repair/findings/plan.ts'
import type { OrderPayment } from './fetch-payments.ts'

const byKind: Readonly<Record<string, readonly ChoiceName[]>> = {
  payment_held: ['refund', 'accept'],
  payment_without_order: ['refund', 'accept'],
  paid_twice: ['refund'],
  overpaid: ['refund'],
  row_differs: ['restore', 'refund'],
  request_failed: ['retry'],
  tampered: ['restore'],
  paid_there: ['provider', 'refund'],
  paid_here: ['target'],
}

const descriptions: Readonly<Partial<Record<ChoiceName, string>>> = {
  accept: 'accepts the payment, and runs fulfill unless it has run',
  restore: 'runs changed again, so that it can correct the row',
  retry: 'makes the oldest failed request again',
  provider: "records the provider's data",
  target: 'stops counting the payment; --to names the state that follows, usually unpaid',
  keep: 'accepts the current state without changes',
}

/** @throws HookledgerError HKL_REPAIR_IMPOSSIBLE for a kind that has no repair */
export function orderOffers(finding: FindingRow, payments: readonly OrderPayment[]): ChoiceOffer[] {
  const { kind } = finding
  const names =
    byKind[kind] ?? (choicesOf(kind).plain === 'provider' ? (['provider'] as const) : [])
  const named = paymentsNamed(finding)
  const refunds = payments
    .filter(({ id, canRefund }) => canRefund && (named.length === 0 || named.includes(id)))
    .map(({ id }) => ({
      choice: `refund:${id}`,
      does: `refunds ${kind === 'overpaid' || kind === 'paid_twice' ? 'the excess from ' : ''}payment ${id} through the outbox`,
    }))
  return [...names, 'keep' as const].flatMap((name) =>
    name === 'refund' ? refunds : { choice: name, does: descriptions[name] ?? '' },
  )
}
