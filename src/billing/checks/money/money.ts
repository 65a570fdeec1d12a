/**
 * Compares what customers have with the money that the seller kept. These checks share no code with
 * billing or the adapters, and never change access or credits.
 */
import { inSnapshot } from '../../../postgres/transactions.ts'
import { groupBy } from '../../../core/group-by.ts'
import type { Executor } from '../../../postgres/executor.ts'
import { finding } from './kinds.ts'
import {
  discrepancy,
  type Discrepancy,
  type Resolution,
} from '../../../reconciliation/findings/discrepancy.ts'
import { openFindings, type OpenFinding } from '../../../reconciliation/findings/read.ts'
import { IdSet } from '../../../reconciliation/id-set.ts'
import { inSlices } from '../../../reconciliation/in-slices.ts'
import type { CheckResult, CheckWindow } from '../../../reconciliation/checks/check.ts'
import { lostProrations, settledForfeits } from '../forfeits.ts'
import {
  batchSize,
  visitDecided,
  visitInRotation,
  type Visit,
} from '../../../reconciliation/checks/select-orders.ts'
import { UnreadableOrders } from '../../../reconciliation/checks/unreadable.ts'
import { accessMismatches, lacksBill } from './access.ts'
import { balanceMismatches } from './balance.ts'
import {
  beforeScheduledEnd,
  cancellationMismatch,
  earlyEndMismatch,
  readCancellations,
  type Cancellation,
} from './cancellations.ts'
import { creditMismatches } from './credits.ts'
import { ignoredPayments, stillIgnored } from './ignored.ts'
import { isExplained } from './item-changes.ts'
import { readUnbilled, type Unbilled } from './prorations.ts'
import { quantityMismatch } from './quantity.ts'
import { accountIds, readAccounts, readClock } from './read.ts'
import type { Account, Mismatch, Subscription, Terms } from './records.ts'
import { returnDifferences } from './stated-returns.ts'
import { saleDifferences } from './stated-sale.ts'
import { subscriptionDifferences } from './stated-subscription.ts'
import type { Difference } from './stated.ts'
import type { BillingCheckDeps } from '../../with-billing.ts'

const fixes: Readonly<Record<Mismatch['kind'], string>> = {
  access_unpaid:
    'collect the payment or cancel the subscription at the provider, or dismiss this finding if the access is a gift',
  access_missing:
    'refund the payment, or give the paid time with "hookledger grant" and dismiss this finding',
  quantity_differs:
    "correct the subscription's items or bill the difference at the provider, or dismiss this finding if it is intended",
  credits_differ:
    "compare the provider's invoices, call billing.grantCredits if credits are due, and dismiss this finding",
  balance_unbacked:
    "clear that amount from the customer's balance at the provider, or it pays their next invoices, and dismiss this finding",
  cancellation_failed:
    'refund what was charged with "hookledger billing refund", and end the subscription with "hookledger billing cancel"; if the customer chose to stay or to pay, dismiss this finding',
  paid_time_cut:
    'cancel again with "hookledger billing cancel", which moves an end at another item\'s renewal to the paid date; otherwise refund the rest, or give it with "hookledger grant" and dismiss this finding',
  record_differs:
    'check the customer\'s access and credits against the provider\'s record, correct them with "hookledger grant" or billing.grantCredits, report the difference as a bug in the adapter, and dismiss this finding',
}

/** What one account's check showed. Accounts without a result are not kept. */
interface Result {
  readonly certain: readonly Discrepancy[]
  /** Stored facts can be out of date, so these count only after a fetch. */
  readonly access: readonly Discrepancy[]
  readonly needsFetch: boolean
  readonly isUnsettled: boolean
  /** The open findings about a sale that is still missing, or whose bodies are gone. They may still hold. */
  readonly unproven: readonly string[]
}

interface Run {
  readonly schema: string
  readonly terms: Terms
  readonly results: Map<string, Result>
  readonly unbilled: Map<string, Unbilled>
  /** The open findings, by order. */
  readonly reported: ReadonlyMap<string, readonly OpenFinding[]>
}

export async function checkMoney(
  deps: BillingCheckDeps,
  window: CheckWindow,
): Promise<CheckResult> {
  const { db, findings } = deps
  const terms = deps.billing?.catalogue
  if (terms === undefined) return {}
  const open: OpenFinding[] = []
  for await (const page of openFindings(db, [...Object.keys(fixes), 'order_unreadable']))
    open.push(...page)
  const results = new Map<string, Result>()
  const reported = groupBy(open, ({ orderId }) => orderId ?? '')
  const run: Run = { schema: db.schema, terms, results, reported, unbilled: new Map() }
  const unreadable = new UnreadableOrders('money')
  const check: Visit = (tx, ids) =>
    unreadable.isolate(tx, ids, (some) => checkAccounts(tx, run, some))
  const checkAgain = async (ids: readonly string[]): Promise<void> => {
    for (const batch of inSlices(ids, batchSize)) await inSnapshot(db, (tx) => check(tx, batch))
  }
  const checked = new IdSet()
  const unchecked = (ids: readonly string[]): string[] =>
    ids.filter((id) => !checked.has('', id) && (checked.add('', id), true))
  const visit: Visit = async (tx, ids) => {
    for (const batch of inSlices(unchecked(await accountIds(db.schema, tx, ids)), batchSize))
      await check(tx, batch)
  }
  await checkAgain(unchecked(window.progress?.unfetched('prorations') ?? []))
  await visitDecided(deps, window, 'money', visit)
  await visitInRotation(deps, window, 'money', visit)
  await checkAgain(unchecked(open.flatMap(({ orderId }) => orderId ?? [])))

  const suspects = [...results].flatMap(([id, { needsFetch }]) => (needsFetch ? id : []))
  const fetched = suspects.length > 0 ? await window.verifySuspects(suspects) : new Set<string>()
  await checkAgain([...fetched])

  const found = [...results].flatMap(([id, { certain, access, needsFetch, isUnsettled }]) =>
    isUnsettled || (needsFetch && !fetched.has(id)) ? certain : [...certain, ...access],
  )
  const listed = [...terms.byId.values()].flatMap((ids) => [...ids.keys()])
  for (const { sale, money, ...account } of await ignoredPayments(db, window.from, listed))
    found.push(...recordDiffers(account, [['no sale', `a payment of ${money}`]], sale))
  found.push(...(await lostProrations(deps, window, run.unbilled)))
  // A finding whose subscription waits for its fetch is neither confirmed nor resolved.
  const standing = new Set(
    [...results.values()].flatMap(({ certain, access, unproven }) => [
      ...[...certain, ...access].map((each) => findings.idOf(each)),
      ...unproven,
    ]),
  )
  for (const id of open.length > 0 ? await stillIgnored(db) : []) standing.add(id)
  const resolved = open
    .filter(
      ({ id, kind, orderId }) => kind in fixes && !standing.has(id) && !unreadable.has(orderId),
    )
    .map(({ id }): Resolution => ({ id, because: 'it matches the payments now' }))
  return unreadable.report(deps, { found, resolved: [...resolved, ...(await settledForfeits(db))] })
}

async function checkAccounts(tx: Executor, run: Run, ids: readonly string[]): Promise<void> {
  const { schema: s, results, reported } = run
  const nowMs = await readClock(s, tx)
  for (const id of ids) results.delete(id)
  const accounts = await readAccounts(s, tx, ids)
  const subscriptions = accounts.flatMap((each) => ('memo' in each ? each : []))
  const orderIds = subscriptions.map(({ orderId }) => orderId)
  const cancellations = await readCancellations(s, tx, orderIds)
  for (const each of await readUnbilled(s, tx, run.terms, subscriptions))
    run.unbilled.set(each.of.orderId, each)
  for (const account of accounts) {
    const certain = creditMismatches(account).map((each) => discrepancyOf(account, each))
    for (const sale of account.sales) {
      const differences = [...saleDifferences(account, sale), ...returnDifferences(sale)]
      certain.push(...recordDiffers(account, differences, sale.id))
    }
    const isUnsettled = 'memo' in account && account.isUnsettled
    const { access, needsFetch } =
      'memo' in account
        ? await checkSubscription(tx, run, account, cancellations.get(account.orderId), nowMs)
        : { access: [], needsFetch: false }
    const unproven = (reported.get(account.orderId) ?? []).flatMap(({ id, evidence }) => {
      const sale = account.sales.find((each) => each.id === evidence['sale'])
      const isJudged = sale?.imported === true || (sale?.stated && sale.statedReturns)
      return evidence['sale'] === undefined || isJudged ? [] : id
    })
    if (needsFetch || certain.length + access.length + unproven.length > 0)
      results.set(account.orderId, { certain, access, needsFetch, isUnsettled, unproven })
  }
}

async function checkSubscription(
  tx: Executor,
  { schema: s, terms, reported }: Run,
  of: Subscription,
  cancellation: Cancellation | undefined,
  nowMs: number,
): Promise<Pick<Result, 'access' | 'needsFetch'>> {
  const mismatches = accessMismatches(terms, of, nowMs)
  const ran = (await beforeScheduledEnd(s, tx, of, nowMs)) ?? of
  const cut = earlyEndMismatch(terms, ran, cancellation, nowMs)
  if (cut) mismatches.push(cut)
  const quantity = quantityMismatch(terms, of, nowMs)
  const isReported =
    reported.get(of.orderId)?.some(({ kind }) => kind === 'quantity_differs') === true
  if (quantity && !(await isExplained(s, tx, { ...quantity, terms, of, nowMs, isReported })))
    mismatches.push(quantity)
  const differing = recordDiffers(of, subscriptionDifferences(terms, of))
  // An ended subscription does not change any more.
  const needsFetch =
    !of.isUnsettled &&
    !['ended', 'expired'].includes(of.state) &&
    (mismatches.length + differing.length > 0 || lacksBill(of, nowMs))
  const failed = cancellation && cancellationMismatch(of, cancellation, nowMs)
  mismatches.push(...balanceMismatches(of, nowMs), ...(failed ? [failed] : []))
  return {
    access: [...mismatches.map((each) => discrepancyOf(of, each)), ...differing],
    needsFetch,
  }
}

/** One finding for a sale or a subscription, with its first three differences. */
function recordDiffers(
  { orderId, subject }: Pick<Account, 'orderId' | 'subject'>,
  differences: readonly Difference[],
  sale?: string,
): Discrepancy[] {
  if (differences.length === 0) return []
  const side = (index: 0 | 1): string =>
    differences
      .slice(0, 3)
      .map((each) => each[index].slice(0, 130))
      .join(', ')
  const about = { subject, order: orderId, ...(sale !== undefined && { sale }) }
  const figures = { ...about, recorded: side(0), stated: side(1), fix: fixes.record_differs }
  return [
    discrepancy(finding('record_differs', `order:${orderId}:${sale ?? ''}`, figures), { orderId }),
  ]
}

function discrepancyOf(
  { orderId, subject }: Account,
  { kind, key, has, paidFor, severity, fix = fixes[kind] }: Mismatch,
): Discrepancy {
  const figures = { subject, order: orderId, has, paid_for: paidFor, fix }
  const draft = finding(kind, `order:${orderId}:${key}`, figures)
  return discrepancy({ ...draft, severity: severity ?? draft.severity }, { orderId })
}
