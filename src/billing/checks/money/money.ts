/**
 * Compares what customers have with the money that the seller kept. These checks share no code with
 * billing or the adapters, and never change access or credits.
 *
 * A suspect is fetched at most once a day, at the lowest priority, and other subscriptions cost no request.
 * The checks miss a misreading of the provider's documentation that the adapter and `provider_figures` share.
 * They also do not check who the buyer is, which lines a Stripe credit note names, the seats in a discounted
 * Polar proration, or the paid time after a change that credited unpaid time.
 */
import type { Executor } from '../../../base/postgres/executor.ts'
import { finding, moneyFindingKinds } from './kinds.ts'
import {
  discrepancy,
  type Discrepancy,
} from '../../../recovery/reconciliation/findings/discrepancy.ts'
import type { OpenFinding } from '../../../recovery/reconciliation/findings/read.ts'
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
import { feeMismatches } from './fees.ts'
import { freeUpgradeMismatch } from './free-days.ts'
import { ignoredPayments, stillIgnored } from './ignored.ts'
import { isExplained } from './item-changes.ts'
import { readUnbilled } from './prorations.ts'
import { quantityMismatch } from './quantity.ts'
import { accountIds, readAccounts, readClock } from './read.ts'
import type { Account, Mismatch, Subscription, Terms } from './records.ts'
import { returnDifferences } from './stated-returns.ts'
import { saleDifferences } from './stated-sale.ts'
import { subscriptionDifferences } from './stated-subscription.ts'
import type { Difference } from './stated.ts'
import type { BillingCheckDeps } from '../../with-billing.ts'
import type { CheckRun } from '../../../recovery/reconciliation/checks/runner.ts'
import { OrderSweep, type Verdict } from '../../../recovery/reconciliation/checks/order-sweep.ts'
import { listed } from '../../../recovery/reconciliation/checks/select.ts'

interface Run {
  readonly schema: string
  readonly terms: Terms
  /** No fetch can confirm the stored state of a subscription whose source is gone, which lacks even its end. */
  readonly isLeftBehind: (tx: Executor, order: string) => Promise<boolean>
  /** The open findings, by order. */
  readonly reported: ReadonlyMap<string, readonly OpenFinding[]>
  /** The suspects that are up to date. It is undefined until their fetch was tried. */
  readonly fetched: ReadonlySet<string> | undefined
  readonly idOf: (found: Discrepancy) => string
}

export async function checkMoney(
  deps: BillingCheckDeps,
  check: CheckRun,
  isLeftBehind: Run['isLeftBehind'],
): Promise<void> {
  const { db, findings } = deps
  const { schema } = db
  const terms = deps.billing?.catalogue
  if (terms === undefined) return
  const idOf = (each: Discrepancy): string => findings.idOf(each)
  const standing = new Set(await stillIgnored(db))
  let fetched: Run['fetched'] = undefined
  const sweep = await OrderSweep.start(deps, check, {
    name: 'money',
    kinds: moneyFindingKinds.filter((kind) => kind !== 'paid_twice' && kind !== 'unknown_status'),
    because: 'it matches the payments now',
    idsFor: (tx, ids) => accountIds(schema, tx, ids),
    async judge(tx, ids, open) {
      const reported = Map.groupBy(open, ({ orderId }) => orderId ?? '')
      const run = { schema, terms, isLeftBehind, reported, fetched, idOf }
      const verdict = await checkAccounts(tx, run, ids)
      return { ...verdict, unjudged: [...verdict.unjudged, ...standing] }
    },
  })
  const { backlog } = sweep
  const since = new Date(Math.min(+check.window.from(), backlog.throughMs('money') ?? Infinity))
  const prices = [...terms.byId.values()].flatMap((ids) => [...ids.keys()])
  const found = (await ignoredPayments(db, since, prices)).flatMap(({ sale, money, ...account }) =>
    recordDiffers(account, [['no sale', `a payment of ${money}`]], sale),
  )
  for (const each of found) standing.add(idOf(each))
  await check.commit({ found })
  await sweep.visitAll()

  const suspects = backlog.waiting('suspects')
  if (suspects.length === 0) return
  fetched = await check.window.verifySuspects(suspects)
  await check.visit(listed(suspects), (ids) => sweep.judgeAgain(ids))
  // If the time has ended before their fetch, the next run must ask again.
  if (!check.run.signal.aborted) await check.commit({ save: backlog.fetched('suspects', suspects) })
}

async function checkAccounts(
  tx: Executor,
  run: Run,
  ids: readonly string[],
): Promise<Required<Verdict>> {
  const { schema: s, reported, fetched, idOf } = run
  const [found, unjudged, suspects]: [Discrepancy[], string[], string[]] = [[], [], []]
  const nowMs = await readClock(s, tx)
  const accounts = await readAccounts(s, tx, ids)
  const subscriptions = accounts.flatMap((each) => ('memo' in each ? each : []))
  const orderIds = subscriptions.map(({ orderId }) => orderId)
  const cancellations = await readCancellations(s, tx, orderIds)
  const unbilled = await readUnbilled(s, tx, run.terms, subscriptions)
  for (const account of accounts) {
    const certain = creditMismatches(account).map((each) => discrepancyOf(account, each))
    for (const sale of account.sales) {
      const differences = [...saleDifferences(account, sale), ...returnDifferences(sale)]
      certain.push(...recordDiffers(account, differences, sale.id))
    }
    const { access, needsFetch } =
      'memo' in account
        ? await checkSubscription(tx, run, account, cancellations.get(account.orderId), nowMs)
        : { access: [], needsFetch: false }
    const isUnsettled =
      ('memo' in account && account.isUnsettled) ||
      (access.length > 0 && (await run.isLeftBehind(tx, account.orderId)))
    const open = reported.get(account.orderId) ?? []
    if (needsFetch && fetched === undefined) {
      suspects.push(account.orderId)
      unjudged.push(...open.map(({ id }) => id))
      continue
    }
    // Stored facts can be out of date, so a mismatch of access counts only after a fetch.
    const isStale = isUnsettled || (needsFetch && !fetched?.has(account.orderId))
    found.push(...certain, ...(isStale ? [] : access))
    unjudged.push(...access.map(idOf), ...unproven(account, open))
  }
  const prorations = unbilled.map(({ of }) => of.orderId)
  return { found, unjudged, toFetch: { suspects, prorations } }
}

/** The open findings about a sale that is still missing, or whose bodies are gone. They may still hold. */
function unproven({ sales }: Account, open: readonly OpenFinding[]): string[] {
  return open.flatMap(({ id, evidence }) => {
    const sale = sales.find((each) => each.id === evidence['sale'])
    const isJudged = sale?.imported === true || (sale?.stated && sale.statedReturns)
    return evidence['sale'] === undefined || isJudged ? [] : id
  })
}

async function checkSubscription(
  tx: Executor,
  { schema: s, terms, reported }: Run,
  of: Subscription,
  cancellation: Cancellation | undefined,
  nowMs: number,
): Promise<{ access: Discrepancy[]; needsFetch: boolean }> {
  const mismatches = accessMismatches(terms, of, nowMs)
  const ran = (await beforeScheduledEnd(s, tx, of, nowMs)) ?? of
  const cut = earlyEndMismatch(terms, ran, cancellation, nowMs)
  if (cut) mismatches.push(cut)
  const quantity = quantityMismatch(terms, of, nowMs)
  const isReported =
    reported.get(of.orderId)?.some(({ kind }) => kind === 'quantity_differs') === true
  if (quantity && !(await isExplained(s, tx, { ...quantity, terms, of, nowMs, isReported })))
    mismatches.push(quantity)
  const freeUpgrade = freeUpgradeMismatch(terms, of, nowMs)
  if (freeUpgrade) mismatches.push(freeUpgrade)
  mismatches.push(...(await feeMismatches(s, tx, terms, of)))
  const { repair } = of.memo
  const atProvider = repair ? { ...of, memo: { ...of.memo, endsAt: repair.providerEnd } } : of
  const differing = recordDiffers(of, subscriptionDifferences(terms, atProvider))
  // An ended subscription does not change any more.
  const needsFetch =
    !of.isUnsettled &&
    !['ended', 'expired'].includes(of.state) &&
    (mismatches.length + differing.length > 0 || lacksBill(of, nowMs))
  const failed = cancellation && cancellationMismatch(atProvider, cancellation, nowMs)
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
  const figures = { ...about, recorded: side(0), stated: side(1) }
  return [
    discrepancy(finding('record_differs', `order:${orderId}:${sale ?? ''}`, figures), { orderId }),
  ]
}

function discrepancyOf(
  { orderId, subject }: Account,
  { kind, key, has, paidFor, severity, cause }: Mismatch,
): Discrepancy {
  const figures = { subject, order: orderId, has, paid_for: paidFor, ...cause }
  const draft = finding(kind, `order:${orderId}:${key}`, figures)
  return discrepancy({ ...draft, severity: severity ?? draft.severity }, { orderId })
}
