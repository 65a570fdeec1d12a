/** Every loss is reported, and every finding has a cause in the provider's books. */
import { billsOf, day, hour, keptShare, minute, paidUntil, sum, type Books } from '../books.ts'
import { newBills } from './actions.ts'
import { demand, type History } from './history.ts'

export interface Finding {
  readonly id: string
  readonly state: string
  readonly kind: string
  readonly evidence: object
}

/** Notes what was paid and lost between two readings of the books. */
export function observe(before: Books, after: Books, history: History): void {
  for (const { id, status } of after.bills)
    if (status === 'paid' && !history.paidAt.has(id)) history.paidAt.set(id, Date.now())
  for (const { id, status } of after.bills)
    if (status === 'pending') history.pendingUntil.set(id, Infinity)
    else if (history.pendingUntil.get(id) === Infinity) history.pendingUntil.set(id, Date.now())
  const [was, is] = [before.subscriptions.at(-1), after.subscriptions.at(-1)]
  if (!is?.endsAt) history.isCanceled = false
  // Stripe's status follows only the newest invoice, which can be that of a change.
  if (
    is?.status === 'active' &&
    billsOf(after, is).some(({ status }) => status === 'failed') &&
    !paidUntil(after, is)
  )
    history.facts.add('activeUnpaid')
  if (!is?.next) history.isNegotiated = false
  if (!was || was.id !== is?.id || was.status === 'ended') return
  // Only a change starts a period before the last one is over.
  if (history.isCanceled && is.periodEnd !== was.periodEnd)
    for (const { id, at } of newBills({ before, after }))
      if (at < was.periodEnd - minute) history.orderedSinceCancel.add(id)
  if ((is.endsAt ?? Infinity) < paidUntil(after, is.status === 'ended' ? was : is) - minute)
    history.lost.add('paid_time')
  if (is.status === 'ended' && Math.abs(is.endsAt! - (was.endsAt ?? 0)) < minute)
    history.cutUntil = Math.max(history.cutUntil, paidUntil(after, was), newPeriodEnd(after, was))
  if (history.cutUntil > Date.now() + day) history.lost.add('paid_time')
  // A new interval that was never paid has not returned the rest of the old one either.
  const unreturned = billsOf(after, is)
    .filter(({ status }) => status === 'abandoned')
    .flatMap(({ lines }) => lines.filter(({ units }) => units < 0))
    .map(({ end }) => paidUntil(after, { ...is, periodEnd: end }))
  if ((is.endsAt ?? Infinity) < Math.max(...unreturned) - minute) history.lost.add('paid_time')
  if (
    is.status === 'ended' &&
    was.deferred > 0 &&
    !newBills({ before, after }).some(({ lines }) => lines.length > 0)
  ) {
    history.lost.add('proration')
    // Reconciliation estimates from list prices, so it can miss a few cents.
    if (history.isCanceled || was.deferred > 5) history.prorationsToReport++
  }
  if (isDeferredPastEnd(after, history)) history.endangered.add('proration')
}

/** Lemon Squeezy's bill for a change has no lines. If it is the newest and is paid, so is the present period. */
function newPeriodEnd(books: Books, of: Books['subscriptions'][number]): number {
  const newest = billsOf(books, of).at(-1)
  return newest?.lines.length === 0 && keptShare(newest) > 0 ? of.periodEnd : 0
}

/** Paddle and Lemon Squeezy make no closing bill. */
const isDeferredPastEnd = ({ subscriptions }: Books, { shop }: History): boolean =>
  ['paddle', 'lemon'].includes(shop.provider) &&
  subscriptions.some(({ endsAt, deferred }) => endsAt && deferred > 0)

/**
 * A buyer who has canceled is not charged for a period days later, unless they have asked for it since.
 * A sent invoice is never charged.
 */
export function checkRetries({ bills }: Books, history: History): void {
  const retried = bills.find(
    ({ id, status, at, dueAt, lines }) =>
      status === 'failed' &&
      !history.orderedSinceCancel.has(id) &&
      dueAt === undefined &&
      at < Date.now() - 2 * day &&
      lines.some(({ kind }) => kind === 'period'),
  )
  demand(!(history.isCanceled && retried), 'a renewal is retried after a cancellation', retried)
}

const billedUsage = ({ bills }: Books): number =>
  sum(bills, ({ status, usage }) => (status === 'paid' ? usage : 0))

/** Call it once every period with usage has been invoiced, and its collection has ended. */
export function checkLosses(books: Books, history: History, open: readonly Finding[]): void {
  const figures = { used: history.used, billed: billedUsage(books) }
  // A life repeats every lost report, so `usage_deducted` excuses no loss.
  const isOpen = (pattern: RegExp) =>
    open.some((each) => each.kind !== 'usage_deducted' && pattern.test(JSON.stringify(each)))
  demand(figures.billed <= figures.used, 'usage was billed twice', figures)
  demand(
    figures.billed === figures.used || history.accepted.has('usage') || isOpen(/usage/),
    'usage was lost silently',
    figures,
  )
  if (history.prorationsToReport > 0)
    demand(
      history.accepted.has('proration') || isOpen(/proration/),
      'a proration was lost silently',
    )
  const last = books.subscriptions.at(-1)
  // A change under the 100% coupon has credited the old plan's time, and the new plan's was free.
  const bought = books.bills.findLast(({ lines }) =>
    lines.some(({ price }) => price.kind === 'plan'),
  )
  if (last?.coupons.includes('first') && bought && bought.total < 0) return
  if (last?.endsAt && last.status !== 'ended' && last.endsAt < paidUntil(books, last) - minute)
    demand(isOpen(/paid_time_cut/), 'an early end is not reported', last)
  if (
    history.cutUntil > Date.now() + day &&
    !books.bills.some((bill) => bill.refunded > 0 || bill.dispute)
  )
    demand(isOpen(/paid_time_cut/), 'an early end is forgotten', last)
}

/** `refund_failed` is open exactly while the buyer is owed the refund. */
export function checkDebt(
  { bills }: Books,
  { failedRefund: failed }: History,
  open: readonly Finding[],
): void {
  const bill = bills.find(({ id }) => id === failed?.bill)
  if (!failed || !bill) return
  const isRepeated = bill.refunds!.some(
    ({ id, amount }) => amount === failed.amount && !failed.known.includes(id),
  )
  const isOwed =
    bill.refunded < bill.due &&
    (bill.dispute ?? 'won') === 'won' &&
    (failed.isRequested || !isRepeated)
  const found = open.filter(({ kind }) => kind === 'refund_failed')
  demand(isOwed || found.length === 0, 'false alarm (refund_failed)', found)
  demand(!isOwed || found.length === 1, 'a failed refund is not reported', failed)
}

/** `seen` has every finding that was open after any reconciliation run, and `open` those of the last. */
export function checkFindings(
  books: Books,
  history: History,
  seen: readonly Finding[],
  open: readonly Finding[],
): void {
  const { facts, lost } = history
  const isReturned = books.bills.some((bill) => bill.refunded > 0 || bill.dispute)
  const isUsageLost = billedUsage(books) < history.used
  const hasCredit = books.bills.some(({ total }) => total < 0)
  const isPaidAfterEnd = books.subscriptions.some((each) =>
    billsOf(books, each).some(
      (bill) =>
        keptShare(bill) > 0 &&
        history.paidAt.get(bill.id)! >= (each.endsAt ?? Infinity) &&
        bill.lines.some(({ kind }) => kind === 'period' || bill.at < each.endsAt!),
    ),
  )
  const causes: Record<string, unknown> = {
    // A shop with one buyer is silent for weeks, and a life reconciles less often than a worker does.
    source_silent: true,
    beyond_reach: facts.has('longGap'),
    event_missing: facts.has('lostWebhook'),
    database_went_back: facts.has('restored'),
    usage_deducted: facts.has('repeatedUsage'),
    refunded_but_running: isReturned,
    unlisted_fee: history.shop.fee,
    credit_debt: facts.has('spent'),
    usage_mismatch: isUsageLost || facts.has('repeatedInNextPeriod'),
    usage_late: isUsageLost,
    usage_withheld: isUsageLost && facts.has('moved'),
    balance_unbacked:
      hasCredit && (isReturned || facts.has('changedUnpaid') || facts.has('unprorated')),
    quantity_differs: facts.has('changedUnpaid'),
    access_missing: isPaidAfterEnd,
    access_unpaid: facts.has('activeUnpaid'),
    paid_time_cut: lost.has('paid_time'),
  }
  const isProrationAbandoned = books.bills.some(
    ({ status, total, lines }) =>
      status === 'abandoned' &&
      (history.shop.provider === 'lemon'
        ? total > sum(lines, ({ units, price }) => units * price.amount)
        : lines.some(({ kind }) => kind === 'proration')),
  )
  const forfeited = {
    usage: isUsageLost,
    proration: lost.has('proration') || isProrationAbandoned || isDeferredPastEnd(books, history),
  }
  // Support collects what this finding names, so it must close if the provider bills that after all.
  const isForfeited = (finding: Finding): boolean =>
    Object.entries(forfeited).every(
      ([kind, isLost]) =>
        !(`lost_${kind}` in finding.evidence) ||
        isLost ||
        (history.endangered.has(kind) && !open.includes(finding)),
    )
  // Nothing serves billing's sales or records its refunds while it is rolled back.
  const wasUnserved = ({ id }: Finding): boolean =>
    history.seenInRollback.has(id) && !open.some((each) => each.id === id)
  const judges: Record<string, (finding: Finding) => boolean> = {
    money_forfeited: isForfeited,
    refund_failed: ({ evidence }) =>
      'refunds' in evidence && evidence.refunds === history.failedRefund?.id,
    unexplained_money: wasUnserved,
  }
  for (const finding of seen) {
    const { kind, evidence } = finding
    demand(judges[kind]?.(finding) ?? causes[kind], `false alarm (${kind})`, evidence)
  }
}

/** No line is unexplained, and each bill that took money has one that says it was served or returned. */
export function checkTakings(
  { bills, debits = [] }: Books,
  history: History,
  lines: readonly Record<'kind' | 'id' | 'outcome', string>[],
): void {
  const mayWait = bills.some(({ status }) => status === 'pending')
  const unexplained = lines.filter(
    ({ id, outcome }) =>
      outcome === 'unexplained' || (outcome === 'waiting' && !mayWait && !debits.includes(id)),
  )
  demand(unexplained.length === 0, 'a line of the takings is unexplained', unexplained)
  for (const { id, status, total } of bills) {
    const { outcome = 'no line' } = lines.find((each) => each.id === id) ?? {}
    // Lists are not read up to the present, and Stripe lists sales for only 30 days.
    if (outcome === 'no line' && history.facts.has('longGap')) continue
    if (status === 'paid' && total > 0 && history.paidAt.get(id)! < Date.now() - 2 * hour)
      demand(/^(served|returned|reported)$/.test(outcome), 'a paid bill is not served', {
        id,
        outcome,
      })
  }
}
