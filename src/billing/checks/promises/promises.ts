/**
 * Compares what buyers can use with what the running catalogue promises for their payments. It reads every buyer after
 * a deploy and once a day, and repairs nothing.
 *
 * It skips sales that were delivered by hand, orders in shadow mode, and the credits that a retired source's sales lack.
 * Manual grants count as access. It checks the dates of credits only while the catalogue that granted them is
 * running, and tolerates an end that is up to a day early.
 */
import type { Executor } from '../../../base/postgres/executor.ts'
import { storedValues } from '../../../base/postgres/stored-values.ts'
import { inSnapshot } from '../../../base/postgres/transactions.ts'
import type { ResolvedBilling } from '../../../library/config/billing.ts'
import {
  resolveOthers,
  type Batch,
  type CheckResult,
} from '../../../recovery/reconciliation/checks/check.ts'
import { OrderSweep, type Verdict } from '../../../recovery/reconciliation/checks/order-sweep.ts'
import type { CheckRun } from '../../../recovery/reconciliation/checks/runner.ts'
import { batchSize } from '../../../recovery/reconciliation/checks/select.ts'
import {
  discrepancy,
  type Discrepancy,
} from '../../../recovery/reconciliation/findings/discrepancy.ts'
import type { OpenFinding } from '../../../recovery/reconciliation/findings/read.ts'
import { finding } from '../../rules/finding-kinds.ts'
import type { BillingCheckDeps } from '../../with-billing.ts'
import { accountIds, readClock } from '../money/read.ts'
import { isRoundDue, upgradedMs, versionOf } from './deploys.ts'
import { readBuyers } from './read.ts'
import { missingCredits, missingEntitlements, termsOf, unusableCredits } from './shortfalls.ts'

const own = {
  kinds: ['entitlement_missing', 'credit_missing', 'credits_unusable'],
  because: 'the buyer has what the catalogue gives',
}
/** A large shop's round takes several scheduled runs, so that it does not delay the recovery of webhooks. */
const batchesPerRun = 100

type EarlierTerms = Readonly<{ untilMs: number; terms: readonly string[] }>

export async function checkPromises(
  deps: BillingCheckDeps,
  check: CheckRun,
): Promise<CheckResult | void> {
  const { db, billing } = deps
  if (billing === null) return resolveOthers(deps, [], { ...own, because: 'billing is off' })
  const earlier = await earlierTerms(deps, billing)
  const sweep = await OrderSweep.start(deps, check, {
    ...own,
    name: 'promises',
    idsFor: (tx, ids) => accountIds(db.schema, tx, ids),
    judge: (tx, ids, open) => judge({ ...deps, billing }, earlier, tx, ids, open),
  })
  await sweep.visitAll(everyBuyer(deps, billing, check))
}

/** Releases before 0.10.0 let older buyers keep their terms without a question, so an upgrade asks none either. */
async function earlierTerms(
  { db }: BillingCheckDeps,
  billing: ResolvedBilling,
): Promise<EarlierTerms> {
  const stored = await storedValues.earlierTerms.read(db)
  if (stored !== undefined) return stored
  const untilMs = (await upgradedMs(db, billing)) ?? 0
  const terms = untilMs > 0 ? [...billing.catalogue.products.values()].flatMap(termsOf) : []
  await storedValues.earlierTerms.save(db, { untilMs, terms })
  return { untilMs, terms }
}

/** Continues the present round, or begins one. */
async function* everyBuyer(
  deps: BillingCheckDeps,
  billing: ResolvedBilling,
  { run }: CheckRun,
): AsyncGenerator<Batch> {
  const { db } = deps
  const position = storedValues.buyersRound
  const version = versionOf(billing)
  let round = await position.read(db)
  if (round === undefined || isRoundDue(deps, run, version, round, round.after !== null)) {
    round = { version, startedMs: +run.now, after: '' }
    await position.save(db, round)
  }
  const most = run.options.isDue ? batchesPerRun : Infinity
  for (let { after } = round, batches = 0; after !== null && batches < most; batches++) {
    const page = await buyersAfter(deps, after)
    const next = { ...round, after: page.after }
    after = page.after
    yield {
      ids: page.ids,
      save: (tx) => position.save(db, next, tx),
      ...(after !== null && { rest: 'due' }),
    }
  }
}

/** A renewal is left out, because it is read with its subscription. The range covers `:sale:` and `:subscription:`. */
function buyersAfter(
  { db }: BillingCheckDeps,
  after: string,
): Promise<{ ids: string[]; after: string | null }> {
  const text = `select o.order_id as id from (select distinct provider from ${db.schema}sources) p(name) cross join lateral (select order_id from ${db.schema}orders
    where order_id > greatest($1 collate "C", p.name || ':s') and order_id < (p.name || ':t') collate "C" order by 1 limit ${batchSize}) o
    order by 1 limit ${batchSize}`
  return inSnapshot(db, async (tx) => {
    const page = (await tx.query<{ id: string }>({ text, values: [after] })).map(({ id }) => id)
    const accounts = new Set(await accountIds(db.schema, tx, page))
    return { ids: page.filter((id) => accounts.has(id)), after: page[batchSize - 1] ?? null }
  })
}

async function judge(
  deps: BillingCheckDeps & { readonly billing: ResolvedBilling },
  earlier: EarlierTerms,
  tx: Executor,
  ids: readonly string[],
  open: readonly OpenFinding[],
): Promise<Verdict> {
  const nowMs = await readClock(deps.db.schema, tx)
  const [found, unjudged]: [Discrepancy[], string[]] = [[], []]
  for (const buyer of await readBuyers(deps, tx, ids)) {
    const { orderId, subject, isUnsettled, openedMs, lots } = buyer
    const reported = open.filter((each) => each.orderId === orderId)
    const unusable = reported.filter(({ kind }) => kind === 'credits_unusable')
    // Another catalogue cannot tell how long those credits should have lasted.
    if (lots.some(({ isCurrent, endMs }) => !isCurrent && endMs !== null))
      unjudged.push(...unusable.map(({ id }) => id))
    if (isUnsettled) {
      unjudged.push(...reported.map(({ id }) => id))
      continue
    }
    const kept = openedMs < earlier.untilMs ? earlier.terms : []
    // A subscription takes the present entitlements with its next fetch, and then keeps no older ones.
    const keptByItems = buyer.memo?.catalogue === versionOf(deps.billing) ? [] : kept
    for (const [kind, shortfalls] of [
      ['entitlement_missing', missingEntitlements(buyer, kept, keptByItems, nowMs)],
      ['credit_missing', missingCredits(buyer, kept, nowMs)],
      ['credits_unusable', unusableCredits(buyer, unusable.length > 0, nowMs)],
    ] as const) {
      if (shortfalls.length === 0) continue
      const side = (index: 0 | 1): string =>
        [...new Set(shortfalls.map((each) => each[index]))].sort().join(', ').slice(0, 400)
      const figures = { subject, order: orderId, has: side(0), paid_for: side(1) }
      found.push(discrepancy(finding(kind, `order:${orderId}`, figures), { orderId }))
    }
  }
  return { found, unjudged }
}
