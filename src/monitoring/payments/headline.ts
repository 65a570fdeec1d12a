/** The sentence that an owner can check against the provider. It never claims more than was read. */
import type { Takings, TakingsSummary } from './counts.ts'
import { outcomes, type TakingsCounts, type TakingsOutcome } from './outcomes.ts'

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
  reported: '# has|have an open problem',
  dismissed: '# was|were dismissed',
  other_app: '# belongs|belong to another app',
  too_early: '# came before Hookledger took over',
  declined: '# was|were skipped by your code',
  unclaimed: '# is|are unclaimed',
  unexplained: '# is|are unexplained',
}

/** Whether takings allow the claim that every paid customer is served. Open findings must allow it too. */
export function isAllServed(summary: TakingsSummary): boolean {
  const { complete, uncovered, marked, hasUnresolved } = summary
  if (hasUnresolved) return false
  // A marked group without a price could hide a tag that a deploy has dropped.
  if (marked.some(({ hasPrice }) => !hasPrice)) return false
  return complete && uncovered.length === 0 && isCounted(summary) && !hasDoubtful(summary)
}

/** The counts, with the lines that the owner has marked moved to `other_app`. */
function withMarks({ counts, marked }: TakingsSummary): TakingsCounts {
  const result = { ...counts }
  for (const { kind, outcome, lines } of marked) {
    const own = result[kind]
    const moved = Math.min(lines, own[outcome])
    result[kind] = { ...own, [outcome]: own[outcome] - moved, other_app: own.other_app + moved }
  }
  return result
}

function hasDoubtful(summary: TakingsSummary): boolean {
  const counts = withMarks(summary)
  return doubtful.some((each) => counts.payment[each] + counts.sale[each] > 0)
}

function totalOf({ counts }: Takings): number {
  return outcomes.reduce((sum, each) => sum + counts.payment[each], 0)
}

/** A count of zero says nothing if a list was not read, or if the ledger already has a newer payment. */
function isCounted(summary: TakingsSummary): boolean {
  return totalOf(summary) > 0 || (summary.complete && !summary.hasNewer)
}

/** What `status`, `doctor` and the overview say about takings. */
export interface TakingsStanding {
  readonly headline: string
  readonly all_served: boolean
  /** A line may be unserved, or a count has failed. False if payments are merely not counted. */
  readonly doubtful: boolean
  readonly notes: string[]
  /** Up to when payments were read, as an ISO time. */
  readonly read_through: string | null
}

/** Null if no source sells. */
export function takingsStanding(summary: TakingsSummary): TakingsStanding | null {
  const { isOn, hasRun, complete, uncovered, notes, readThrough } = summary
  if (!isOn && uncovered.length === 0) return null
  const end = readThrough && isCounted(summary) && notCountedAfter(readThrough, summary.since)
  return {
    headline: [takingsHeadline(summary), end].filter(Boolean).join(' '),
    all_served: isAllServed(summary),
    doubtful: hasDoubtful(summary) || (hasRun && !complete),
    notes: isOn ? [...notes] : [],
    read_through: readThrough,
  }
}

/** For example, "Stripe took 54 payments: 53 were served, and 1 was skipped by your code." */
export function takingsHeadline(summary: TakingsSummary): string {
  const { isOn, since, names } = summary
  const { payment, sale } = withMarks(summary)
  // A sale that credit or a coupon paid has no payment, and one with a payment would only repeat its outcome.
  const ofSales = listed(sale, (each) => doubtful.includes(each) && sale[each] > payment[each])
  return [
    isOn && paymentsSentence(summary),
    ofSales && `Of ${names.covered.length > 1 ? 'the' : 'its'} checkouts and invoices, ${ofSales}.`,
    since &&
      isCounted(summary) &&
      `The count begins at ${since.slice(0, 16).replace('T', ' ')} UTC.`,
    names.uncovered.length > 0 && `${paymentsOf(names.uncovered)} are not counted.`,
  ]
    .filter(Boolean)
    .join(' ')
}

function paymentsSentence(summary: TakingsSummary): string {
  const { complete, names } = summary
  const counts = withMarks(summary)
  if (!isCounted(summary)) return `${paymentsOf(names.covered)} have not been counted yet.`
  const total = totalOf(summary)
  const start = `${complete ? '' : 'In the part that was read, '}${joined(names.covered)} took`
  if (total === 0) return `${start} no payments.`
  const number = `${total.toLocaleString('en-US')} ${total === 1 ? 'payment' : 'payments'}`
  return `${start} ${number}: ${listed(counts.payment, (each) => counts.payment[each] > 0)}.`
}

const joined = (names: readonly string[]): string => new Intl.ListFormat('en-US').format(names)

const paymentsOf = (names: readonly string[]): string =>
  `${joined(names.map((name) => `${name}'s`))} payments`

/** A provider's list is read hourly, so the count can lack a sale that the owner has just seen. */
export function notCountedAfter(time: string, since: string | null = null): string {
  const minute = time.slice(0, 16)
  // Beside the minute in which the count begins, that same minute would read as an empty period.
  if (since !== null && minute <= since) return 'The newest payments are not counted yet.'
  return `Payments after ${minute.replace('T', ' ')} UTC are not counted yet.`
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
