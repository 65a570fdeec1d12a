/** Reports the refunds and disputes of a sale that an earlier release opened without them. Pure. */
import { formatMoney } from '../../../base/core/money.ts'
import type { Flag } from '../../../engine/workflow/decision.ts'
import type { Announcement } from '../hooks.ts'
import type { SaleRecord } from './record.ts'

/** Undefined if none of the new facts takes anything from the buyer. */
export function lateReturnsFlag(
  { sale, currency: ofSale }: SaleRecord,
  announcements: readonly Announcement[],
  subject: string | undefined,
): Flag | undefined {
  const returns = announcements.filter(
    ({ hook, fact }) => hook === 'refunded' || (hook === 'disputed' && fact.status !== 'won'),
  )
  if (returns.length === 0) return undefined
  const there = returns.map(({ hook, fact: { amount = 0, currency = ofSale, status } }) => {
    const money = formatMoney({ amount: BigInt(amount), currency })
    return hook === 'refunded' ? `${money} refunded` : `${money} disputed (${status})`
  })
  return {
    kind: returns.some(({ hook }) => hook === 'refunded') ? 'refunded_there' : 'dispute_unseen',
    figures: {
      late_sale: sale.id,
      record: sale.record,
      subject: subject ?? null,
      there: there.join(', ').slice(0, 400),
    },
  }
}
