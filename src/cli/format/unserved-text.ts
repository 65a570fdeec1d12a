/** A paid sale that is not served, for `payments unserved` and `explain`. */
import { formatMoney } from '../../base/core/money.ts'
import type { UnservedSaleView } from '../../operator/unserved/sales.ts'
import type { Style } from './output.ts'
import { moment } from './table.ts'

export function unservedLines(sale: UnservedSaleView, style: Style): string[] {
  const { amount, currency, event, finding_id: problem, remind_at: reminder } = sale
  const about = [
    sale.address ?? sale.buyer,
    sale.product,
    amount !== null && currency !== null && formatMoney({ amount: BigInt(amount), currency }),
    `since ${moment(sale.since)}`,
    reminder !== null && `reminder on ${moment(reminder)}`,
    problem !== null && `problem ${problem.slice(0, 8)}`,
    // `replay` takes the id without its source.
    event !== null && `event ${event.id.slice(event.id.indexOf('/') + 1)}`,
  ]
  return [
    style.bad(`${sale.sale ?? sale.id} is paid and not served. ${sale.why}`),
    `  ${about.filter(Boolean).join(' · ')}`,
  ]
}
