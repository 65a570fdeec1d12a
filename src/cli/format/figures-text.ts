/** What a shop took and served, as `status` prints it. */
import { moneyText } from '../../monitoring/health/causes/cause.ts'
import { byCurrency, total } from '../../monitoring/health/signals/signal.ts'
import type { shopFigures } from '../../operator/ledger/figures.ts'
import { plural } from './table.ts'

/** Empty without a payment in 30 days. Beside the provider's count, which has other rules, it gives no second one. */
export function figuresText(
  { today, days }: Awaited<ReturnType<typeof shopFigures>>,
  withCounts: boolean,
): string[] {
  const line = (rows: typeof days): string => {
    if (rows.length === 0) return 'no payments'
    const money = moneyText(
      byCurrency(rows.map(({ sales: amount, currency }) => ({ amount, currency }))),
    )
    if (!withCounts) return money || 'nothing'
    return `${money} in ${plural(
      total(rows, (row) => row.payments),
      'payment',
    )}, ${total(rows, (row) => row.served)} served`
  }
  if (days.length === 0) return []
  return [
    `Sales today (UTC), before refunds: ${line(days.filter(({ day }) => day === today))}`,
    `Sales in 30 days, before refunds: ${line(days)}`,
    '',
  ]
}
