/** A paid buyer whom no code took is a question for the owner. */
import { askedSources } from '../../payments/coverage.ts'
import type { SkippedGroup } from '../signals/skipped.ts'
import { capitalized, cause, plural, type Advice, type FoundCause } from './cause.ts'
import type { Facts } from './facts.ts'

/** A product that was made for one buyer can have that buyer's name, so only one that sold twice is named. */
export function skippedTitle({
  count,
  product,
  outcome,
  handler_ran: handlerRan,
}: Pick<SkippedGroup, 'count' | 'product' | 'outcome' | 'handler_ran'>): string {
  const bought = count > 1 && product !== null ? ` for ${[...product].slice(0, 40).join('')}` : ''
  if (handlerRan) return `${plural(count, 'buyer')} paid${bought}, and only a handler ran for them`
  return `${plural(count, 'buyer')} paid${bought}, and ${outcome === 'declined' ? 'your code skipped' : 'no code served'} them`
}

export function skippedCauses({ openSkipped, config, hidesProducts }: Facts): FoundCause[] {
  const sources = askedSources(config)
  return openSkipped
    .filter(({ source }) => sources.includes(source))
    .map((each) => {
      const { group, count, money, since } = each
      const told = (shown: SkippedGroup): FoundCause =>
        cause({
          ...{ count, money, since, ...adviceFor(shown, config.billing !== null) },
          code: 'buyers_skipped',
          name: each.handler_ran ? `${group}:handler` : group,
          title: skippedTitle(shown),
          link: '/payments',
        })
      // No erasure can take a notification back, so it names the price, and no product or sale.
      const { brief } = told({ ...each, product: null, sales: [] })
      return { ...told(hidesProducts ? { ...each, product: null } : each), brief }
    })
}

/** The command names the sales, because another buyer may pay while the owner serves these. */
function adviceFor(
  { outcome, price, group, sales, count, handler_ran: handlerRan }: SkippedGroup,
  hasBilling: boolean,
): Advice {
  const named = sales.slice(0, mostNamed).join(',')
  const rest = named && count > mostNamed ? ` for the oldest ${mostNamed}` : ''
  const command = (name: string, flag = ''): string =>
    `hookledger payments ${name} ${named || 'SALES'}${flag}${rest}`
  const [reason, fix] =
    outcome === 'declined'
      ? [
          `orders.creates did not accept ${price === null ? 'these sales' : `the price ${price}`}, so ${handlerRan ? 'fulfill did not run' : 'nothing was delivered'}.`,
          `deploy a creates that accepts them, and run ${handlerRan ? command('confirm') : `hookledger payments confirm --group ${group}`}.`,
        ]
      : [
          price === null
            ? 'The payments have no tag of this app, as when a deploy has dropped it from the checkout.'
            : `The payments have no tag of this app, and the catalogue lacks the price ${price}.`,
          `${price === null ? 'restore the tag' : 'add the price'}, and refund these buyers, or serve them yourself and run ${command('delivered', hasBilling ? ' --myself' : '')}.${price === null ? '' : collected}`,
        ]
  const action = handlerRan
    ? `If your handler serves them, run hookledger payments mark ${group} --as handler. Otherwise ${fix}`
    : capitalized(fix)
  return {
    reason,
    action: `${action} If they are another app’s, run hookledger payments mark ${group}.`,
  }
}

/** The advice for lost usage or prorations is to send such an invoice. */
const collected = ' If an invoice only collected a debt, refund nothing and run that command.'

const mostNamed = 5
