/**
 * Compares what customers have with the money that the seller kept. These checks share no code with
 * billing or the adapters, and never change access or credits.
 */
import type { Executor } from '../../../postgres/executor.ts'
import { finding } from '../../../workflow/finding-kinds.ts'
import { discrepancy, type Discrepancy, type Resolution } from '../../findings/discrepancy.ts'
import { openFindings, type OpenFinding } from '../../findings/read.ts'
import { IdSet } from '../../id-set.ts'
import { inSlices } from '../../in-slices.ts'
import { readOnlySetup } from '../../preview/preview.ts'
import type { CheckDeps, CheckResult, CheckWindow } from '../check.ts'
import { batchSize, visitDecided, visitInRotation, type Visit } from '../select-orders.ts'
import { accessMismatches, lacksBill } from './access.ts'
import { creditMismatches } from './credits.ts'
import { quantityMismatch } from './quantity.ts'
import { accountIds, hasSteadyItems, readAccounts, readClock } from './read.ts'
import type { Account, Mismatch, Terms } from './records.ts'

const fixes: Readonly<Record<Mismatch['kind'], string>> = {
  access_unpaid:
    'collect the payment or cancel the subscription at the provider, or dismiss this finding if the access is a gift',
  access_missing:
    'refund the payment, or give the paid time with "hookledger grant" and dismiss this finding',
  quantity_differs:
    "correct the subscription's items or bill the difference at the provider, or dismiss this finding if it is intended",
  credits_differ:
    "compare the provider's invoices, call billing.grantCredits if credits are due, and dismiss this finding",
}

/** What one account's check showed. Accounts without a result are not kept. */
interface Result {
  readonly credits: readonly Discrepancy[]
  /** Stored facts can be out of date, so these count only after a fetch. */
  readonly access: readonly Discrepancy[]
  readonly needsFetch: boolean
  readonly isUnsettled: boolean
}

export async function checkMoney(deps: CheckDeps, window: CheckWindow): Promise<CheckResult> {
  const { db, findings } = deps
  const terms = deps.billing?.catalogue
  if (terms === undefined) return {}
  const results = new Map<string, Result>()
  const checkAgain = async (ids: readonly string[]): Promise<void> => {
    for (const batch of inSlices(ids, batchSize))
      await db.transaction((tx) => checkAccounts(db.schema, tx, terms, batch, results), {
        setup: readOnlySetup,
      })
  }
  const checked = new IdSet()
  const unchecked = (ids: readonly string[]): string[] =>
    ids.filter((id) => !checked.has('', id) && (checked.add('', id), true))
  const visit: Visit = async (tx, ids) => {
    for (const batch of inSlices(unchecked(await accountIds(db.schema, tx, ids)), batchSize))
      await checkAccounts(db.schema, tx, terms, batch, results)
  }
  await visitDecided(deps, window, visit)
  await visitInRotation(deps, window, 'money', visit)
  const open: OpenFinding[] = []
  for await (const page of openFindings(db, Object.keys(fixes))) open.push(...page)
  await checkAgain(unchecked(open.flatMap(({ orderId }) => orderId ?? [])))

  const suspects = [...results].flatMap(([id, { needsFetch }]) => (needsFetch ? id : []))
  const fetched = suspects.length > 0 ? await window.verifySuspects(suspects) : new Set<string>()
  await checkAgain([...fetched])

  const found = [...results].flatMap(([id, { credits, access, needsFetch, isUnsettled }]) =>
    isUnsettled || (needsFetch && !fetched.has(id)) ? credits : [...credits, ...access],
  )
  // A finding whose subscription waits for its fetch is neither confirmed nor resolved.
  const standing = new Set(
    [...results.values()].flatMap(({ credits, access }) =>
      [...credits, ...access].map((each) => findings.idOf(each)),
    ),
  )
  const resolved = open
    .filter(({ id }) => !standing.has(id))
    .map(({ id }): Resolution => ({ id, because: 'it matches the payments now' }))
  return { found, resolved }
}

async function checkAccounts(
  s: string,
  tx: Executor,
  terms: Terms,
  ids: readonly string[],
  results: Map<string, Result>,
): Promise<void> {
  const nowMs = await readClock(s, tx)
  for (const id of ids) results.delete(id)
  for (const account of await readAccounts(s, tx, ids)) {
    const credits = creditMismatches(account).map((each) => discrepancyOf(account, each))
    const access: Mismatch[] = []
    let needsFetch = false
    const isUnsettled = 'memo' in account && account.isUnsettled
    if ('memo' in account) {
      access.push(...accessMismatches(terms, account, nowMs))
      const quantity = quantityMismatch(terms, account, nowMs)
      if (quantity !== undefined && (await hasSteadyItems(s, tx, account))) access.push(quantity)
      // An ended subscription does not change any more.
      needsFetch =
        !isUnsettled &&
        account.state !== 'ended' &&
        (access.length > 0 || lacksBill(account, nowMs))
    }
    if (needsFetch || credits.length + access.length > 0)
      results.set(account.orderId, {
        credits,
        needsFetch,
        isUnsettled,
        access: access.map((each) => discrepancyOf(account, each)),
      })
  }
}

function discrepancyOf(
  { orderId, subject }: Account,
  { kind, key, has, paidFor }: Mismatch,
): Discrepancy {
  const figures = { subject, order: orderId, has, paid_for: paidFor, fix: fixes[kind] }
  return discrepancy(finding(kind, `order:${orderId}:${key}`, figures), { orderId })
}
