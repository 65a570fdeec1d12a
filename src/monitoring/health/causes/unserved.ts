/** A paid sale is not served, and neither an open problem nor a reminder says so, as after an earlier release has settled it. */
import { are, cause, type FoundCause } from './cause.ts'
import type { Facts } from './facts.ts'

export function forgottenCause({ unservedSales }: Facts): FoundCause | undefined {
  const { count = 0, since = null } = unservedSales?.forgotten ?? {}
  if (count === 0) return undefined
  return cause({
    ...{ count, since },
    cases: count,
    code: 'sales_unserved',
    title: `${are(count, 'paid sale')} not served`,
    reason: 'No open problem or reminder covers that, and no delivery or refund is recorded.',
    action:
      'Run hookledger payments unserved to list them. For each buyer whom you have served, run hookledger payments delivered SALE. For the others, correct the cause that the list shows, and replay a stopped event by its id.',
    link: '/unserved',
  })
}
