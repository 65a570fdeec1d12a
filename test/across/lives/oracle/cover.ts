/** Access that no kept payment, trial or grace covers is a problem. A life makes no manual grants. */
import {
  billsOf,
  day,
  hour,
  keptShare,
  type Bill,
  type Books,
  type Subscription,
} from '../books.ts'
import { plans } from '../script.ts'
import type { Finding } from './findings.ts'
import { demand, type History } from './history.ts'

/** The problems whose advice ends such access. */
const kinds = ['refunded_but_running', 'access_unpaid', 'source_removed']

/** Access outlasts a period while its renewal is awaited. A bill without lines may be for the present period. */
const isForNow = ({ lines, at }: Bill, { terms }: Subscription): boolean =>
  lines.length === 0
    ? at + (terms.interval === 'year' ? 366 : 31) * day > Date.now()
    : lines.some(({ end }) => end + 2 * day > Date.now())

/** `all` has the books of each source. Call it after a reconciliation that has missed no webhook. */
export function checkCover(
  all: readonly Books[],
  { shop }: History,
  entitlements: Readonly<Record<string, number>>,
  open: readonly Finding[],
): void {
  if (!plans.some((plan) => (entitlements[plan] ?? 0) > 0)) return
  const now = Date.now()
  const graceMs = (shop.graceDays ?? 3) * day + 2 * hour
  const isCovered = all.some((books) =>
    books.subscriptions.some((each) => {
      const bills = billsOf(books, each).filter((bill) => isForNow(bill, each))
      const isRunning = each.status !== 'ended'
      const isInGrace = ({ status, dueAt, at }: Bill) =>
        status !== 'paid' && now < (dueAt ?? at) + graceMs
      // The manual's exemption: a payment under way. Nobody collects a draft that is five days old.
      const isUnderWay = bills.some(
        ({ status, at }) => status === 'pending' || (status === 'draft' && now < at + 5 * day),
      )
      // The payment of a subscription that has ended covers only its successor at the next source.
      const isContinued = books === all[0] && all[1]?.subscriptions[0] !== undefined
      return (
        ((isRunning || isContinued) && bills.some((bill) => keptShare(bill) > 0)) ||
        (isRunning && (each.status === 'trialing' || bills.some(isInGrace) || isUnderWay))
      )
    }),
  )
  demand(
    isCovered || open.some(({ kind }) => kinds.includes(kind)),
    'access that nothing covers is not reported',
    { entitlements, open },
  )
}
