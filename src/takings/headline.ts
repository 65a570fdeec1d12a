/** The sentence that an owner can check against Stripe. It never claims more than was read. */
import type { Takings, TakingsSummary } from './counts.ts'
import { outcomes, type TakingsOutcome } from './outcomes.ts'

/** The outcomes with which a buyer may have paid for nothing, although no open finding says so. */
const doubtful: readonly TakingsOutcome[] = [
  'dismissed',
  'too_early',
  'declined',
  'unclaimed',
  'unexplained',
]

/** In the order of the sentence. `#` is the number, and `one|many` follows it. */
const phrases: Readonly<Partial<Record<TakingsOutcome, string>>> = {
  served: '# was|were served',
  returned: '# was|were returned',
  waiting: '# is|are waiting',
  reported: '# has|have an open finding',
  dismissed: '# was|were dismissed',
  other_app: '# belongs|belong to another app',
  too_early: '# came before Hookledger took over',
  declined: 'your code declined #',
  unclaimed: '# is|are unclaimed',
  unexplained: '# is|are unexplained',
}

/** Whether takings allow the claim that every paid customer is served. Open findings must allow it too. */
export function isAllServed({ complete, counts, uncovered }: Takings): boolean {
  return (
    complete &&
    uncovered.length === 0 &&
    doubtful.every((each) => counts.payment[each] + counts.sale[each] === 0)
  )
}

/** What `status`, `doctor` and the overview say about takings. */
export interface TakingsStanding {
  readonly headline: string
  readonly all_served: boolean
  readonly notes: string[]
}

/** Null if no source sells. */
export function takingsStanding(summary: TakingsSummary): TakingsStanding | null {
  const { isOn, uncovered, notes, readThrough } = summary
  if (!isOn && uncovered.length === 0) return null
  const end = readThrough && notCountedAfter(readThrough)
  return {
    headline: isOn
      ? [takingsHeadline(summary), end].filter(Boolean).join(' ')
      : restsOnEvents(uncovered),
    all_served: isAllServed(summary),
    notes: isOn ? [...notes] : [],
  }
}

/** For example, "Stripe took 54 payments: 53 were served, and your code declined 1." */
export function takingsHeadline({ complete, counts, since, uncovered }: Takings): string {
  const { payment, sale } = counts
  const total = outcomes.reduce((sum, each) => sum + payment[each], 0)
  const number = `${total === 0 ? 'no' : total.toLocaleString('en-US')} ${total === 1 ? 'payment' : 'payments'}`
  const start = `${complete ? '' : 'In the part that was read, '}Stripe took ${number}`
  // A sale that credit or a coupon paid has no payment, and one with a payment would only repeat its outcome.
  const ofSales = listed(sale, (each) => doubtful.includes(each) && sale[each] > payment[each])
  return [
    total === 0 ? `${start}.` : `${start}: ${listed(payment, (each) => payment[each] > 0)}.`,
    ofSales && `Of its checkouts and invoices, ${ofSales}.`,
    since && `The count begins at ${since.slice(0, 16).replace('T', ' ')} UTC.`,
    uncovered.length > 0 && restsOnEvents(uncovered),
  ]
    .filter(Boolean)
    .join(' ')
}

/** Stripe's list is read hourly, so the count can lack a sale that the owner has just seen. */
export const notCountedAfter = (time: string): string =>
  `Payments after ${time.slice(0, 16).replace('T', ' ')} UTC are not counted yet.`

export function restsOnEvents(sources: readonly string[]): string {
  return `What is known of ${new Intl.ListFormat('en-US').format(sources)} rests on the events alone.`
}

function listed(
  counts: Readonly<Record<TakingsOutcome, number>>,
  isShown: (outcome: TakingsOutcome) => boolean,
): string {
  const parts = (Object.entries(phrases) as [TakingsOutcome, string][])
    .filter(([outcome]) => isShown(outcome))
    .map(([outcome, phrase]) =>
      phrase
        .replace(/\b(\w+)\|(\w+)/, counts[outcome] === 1 ? '$1' : '$2')
        .replace('#', counts[outcome].toLocaleString('en-US')),
    )
  return parts
    .map((each, at) => (at > 0 && at === parts.length - 1 ? `and ${each}` : each))
    .join(', ')
}
