/**
 * Checks that the price which `checkout` sells for each product can be bought.
 *
 * It is skipped if the API key may not read prices, which `doctor` reports. On Stripe, it lists the newest
 * 300 active prices. It fetches any other id when it first misses it, and afterwards one such id a day.
 * `hookledger reconcile` fetches all.
 */
import { priority } from '../../../base/core/priority.ts'
import { storedValues, type PricesRound } from '../../../base/postgres/stored-values.ts'
import { resolveOthers, type CheckResult } from '../../../recovery/reconciliation/checks/check.ts'
import type { CheckRun } from '../../../recovery/reconciliation/checks/runner.ts'
import { discrepancy } from '../../../recovery/reconciliation/findings/discrepancy.ts'
import { inSlices } from '../../../recovery/reconciliation/in-slices.ts'
import type { BillingAdapter } from '../../rules/adapter.ts'
import { finding } from '../../rules/finding-kinds.ts'
import type { BillingCheckDeps } from '../../with-billing.ts'
import { isRoundDue, upgradedMs, versionOf } from './deploys.ts'

const idsPerFetch = 5

export async function checkPrices(deps: BillingCheckDeps, check: CheckRun): Promise<CheckResult> {
  const { db, billing, sources } = deps
  const { run } = check
  const { name: source } = run.source
  if (run.steps.isStopped || run.options.kinds !== undefined) return {}
  const products = [...(billing?.catalogue.products.values() ?? [])]
  const onSale = new Map(
    products.flatMap(({ name, ids }) =>
      (ids.get(source) ?? []).slice(0, 1).map((id) => [id, name]),
    ),
  )
  const report = (prices: PricesRound['prices']): Promise<CheckResult> => {
    const found = prices.flatMap(({ id: price, problem, isRetired }) => {
      const figures = { source, product: onSale.get(price) ?? '', price, problem }
      return problem === null || isRetired
        ? []
        : discrepancy(finding('price_unsellable', `price:${source}:${price}`, figures))
    })
    return resolveOthers(deps, found, {
      kinds: ['price_unsellable'],
      because: 'the price can be bought, or is no longer on sale',
      isOwn: ({ evidence }) =>
        evidence['source'] === source || sources.every(({ name }) => name !== evidence['source']),
    })
  }
  if (billing === null || onSale.size === 0) return run.isRoutine ? {} : report([])

  const position = storedValues.pricesRound(source)
  const saved = async (next: PricesRound): Promise<CheckResult> => ({
    ...(await report(next.prices)),
    save: (tx) => position.save(db, next, tx),
  })
  const version = versionOf(billing)
  let round = await position.read(db)
  if (round === undefined || isRoundDue(deps, run, version, round, round.due.length > 0)) {
    // A catalogue keeps retired products for their buyers, and an upgrade must not report those.
    const isRetired = round === undefined && (await upgradedMs(db, billing)) !== undefined
    const planned = await planRound(check, [...onSale.keys()], round?.prices ?? [], isRetired)
    if (planned === 'down') return {}
    round = { version, startedMs: +run.now, ...planned }
    await check.commit(await saved(round))
  }
  let last = round
  await check.fetchEach([...inSlices(round.due, idsPerFetch)], async (ids) => {
    const problems = await ask(check, (adapter, api) => problemsOf(adapter, api, ids))
    if (problems === 'down') return 'stop'
    const prices = last.prices.map((each) => {
      if (!ids.includes(each.id) || problems === undefined) return each
      const problem = problems.get(each.id) ?? null
      return {
        id: each.id,
        problem,
        askedMs: +run.now,
        isRetired: each.isRetired && problem !== null,
      }
    })
    last = { ...last, prices, due: last.due.filter((id) => !ids.includes(id)) }
    return saved(last)
  })
  return {}
}

/**
 * Stripe meters reads, so one list confirms most prices. Of the others, a scheduled round asks about the new ones, and
 * about the one with the oldest answer.
 */
async function planRound(
  check: CheckRun,
  ids: readonly string[],
  known: PricesRound['prices'],
  isRetired: boolean,
): Promise<Pick<PricesRound, 'prices' | 'due'> | 'down'> {
  const { source, options } = check.run
  const hasList = source.source.billing?.activeIds !== undefined
  const active = hasList ? await ask(check, async (adapter, api) => adapter.activeIds?.(api)) : []
  if (active === 'down') return active
  const prices = ids
    .filter((id) => !active?.includes(id))
    .map(
      (id) => known.find((each) => each.id === id) ?? { id, problem: null, askedMs: 0, isRetired },
    )
    .sort((a, b) => a.askedMs - b.askedMs)
  const due = prices.filter(
    ({ askedMs }, index) => !hasList || !options.isDue || askedMs === 0 || index === 0,
  )
  return { prices, due: active === undefined ? [] : due.map(({ id }) => id) }
}

/** The same questions as in `doctor`. */
async function problemsOf(
  adapter: BillingAdapter,
  api: unknown,
  ids: readonly string[],
): Promise<Map<string, string>> {
  const problems = new Map<string, string>()
  for (const id of ids)
    if (!(await adapter.knows(api, id)))
      problems.set(id, `the provider has no "${id}"; check the id and the API key's mode`)
  const known = ids.filter((id) => !problems.has(id))
  for (const { id, text, isProblem } of (await adapter.checkSetup?.(api, known)) ?? [])
    if (id !== undefined && isProblem === true) problems.set(id, text)
  return problems
}

/** Undefined if the provider refuses. An app that opens no checkout needs no right to read prices, and `doctor` reports it. */
async function ask<T>(
  check: CheckRun,
  call: (adapter: BillingAdapter, api: unknown) => Promise<T>,
): Promise<T | 'down' | undefined> {
  const { source, signal, steps } = check.run
  const { billing: adapter, calls } = source.source
  if (adapter === undefined || calls === undefined) return undefined
  const limited = await check.request(60_000)
  try {
    return await call(adapter, calls.client(source.account, limited, priority.background))
  } catch (error) {
    signal.throwIfAborted()
    const { kind, text, errorCode } = calls.failureOf(error)
    if (kind === 'refused') return undefined
    steps.report(`checking prices: ${text}`, errorCode)
    return 'down'
  }
}
