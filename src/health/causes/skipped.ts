/** A paid buyer whom no code took is a question for the owner. */
import { coverageOf } from '../../takings/coverage.ts'
import type { SkippedGroup } from '../signals/skipped.ts'
import { cause, plural, type Advice, type FoundCause } from './cause.ts'
import type { Facts } from './facts.ts'

/** A product that was made for one buyer can have that buyer's name, so only one that sold twice is named. */
export function skippedTitle({
  count,
  product,
  outcome,
}: Pick<SkippedGroup, 'count' | 'product' | 'outcome'>): string {
  const bought = count > 1 && product !== null ? ` for ${[...product].slice(0, 40).join('')}` : ''
  return `${plural(count, 'buyer')} paid${bought}, and ${outcome === 'declined' ? 'your code skipped' : 'no code served'} them`
}

export function skippedCauses({ openSkipped, config }: Facts): FoundCause[] {
  const sources = config.reconcileByHand.askAboutSkipped ? coverageOf(config).covered : []
  return openSkipped
    .filter(({ source }) => sources.includes(source))
    .map((each) => {
      const { group, count, money, since } = each
      const { reason, action } = adviceFor(each)
      const draft = {
        ...{ count, money, since, reason },
        code: 'buyers_skipped',
        name: group,
        title: skippedTitle(each),
        action: `${action} If they are another app’s, run hookledger payments mark ${group}.`,
        link: '/payments',
      }
      // No erasure can take a notification back, so it names the price and not the product.
      const { brief } = cause({ ...draft, title: skippedTitle({ ...each, product: null }) })
      return cause({ ...draft, brief })
    })
}

function adviceFor({ outcome, price, group }: SkippedGroup): Advice {
  if (outcome === 'declined')
    return {
      reason: `orders.creates did not accept ${price === null ? 'these sales' : `the price ${price}`}, so nothing was delivered.`,
      action: `Deploy a creates that accepts them, and run hookledger payments confirm --group ${group}.`,
    }
  return {
    reason:
      price === null
        ? 'The payments have no tag of this app, as when a deploy has dropped it from the checkout.'
        : `The payments have no tag of this app, and the catalogue lacks the price ${price}.`,
    action: `${price === null ? 'Restore the tag' : 'Add the price'}, serve or refund these buyers yourself, and run hookledger payments mark ${group} --as handled.`,
  }
}
