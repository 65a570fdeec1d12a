/** The top-up section of an explanation. */
import type { SavedCardView } from '../../operator/customers/top-ups.ts'
import { moment } from './table.ts'

/** One line for each rule, then one for each purchase with a saved card. */
export function topUpLines({ top_ups: rules, card_purchases: purchases }: SavedCardView): string[] {
  return [
    ...rules.map(
      (rule) =>
        `${rule.subject} buys ${rule.quantity} ${rule.product} below ${rule.below} ${rule.credit}: ` +
        `${rule.state}${rule.stop_reason === null ? '' : ` (${rule.stop_reason})`}, ` +
        `${rule.bought_this_month} of ${rule.max_per_month} this month, set by ${rule.set_by} ${moment(rule.set_at)}`,
    ),
    ...purchases.map(
      (each) =>
        `${moment(each.started_at)} ${each.credit === null ? 'buy' : 'top-up'} of ${each.quantity} ${each.product}: ${each.outcome} (${each.operation_id})`,
    ),
  ]
}
