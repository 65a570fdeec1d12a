/**
 * Asks the provider before a finding says that a refund has failed or that money went back twice, where the stored
 * facts cannot tell. The answers are kept, because every order is checked again and again.
 */
import { inSnapshot } from '../../base/postgres/transactions.ts'
import { createProviderClient } from '../../recovery/reconciliation/provider/client.ts'
import { checkReturns, type Doubt } from './returns.ts'
import { storedValues } from '../../base/postgres/stored-values.ts'
import type { CheckRun } from '../../recovery/reconciliation/checks/runner.ts'
import type { CheckDeps } from '../../recovery/reconciliation/checks/check.ts'

/** One 429 must not open a finding, and an outage must not delay the other checks for long. */
const attempts = 3

export async function askAboutReturns(
  deps: CheckDeps,
  check: CheckRun,
  order: string,
  workflows: readonly string[],
): Promise<void> {
  const { db } = deps
  const { doubts } = await inSnapshot(db, (tx) => checkReturns(db.schema, tx, [order], workflows))
  for (const doubt of doubts.get(order) ?? []) {
    const stored = storedValues.excused(doubt.id)
    const answer = await fetchExcused(deps, check, order, doubt)
    if (answer === undefined) check.run.signal.throwIfAborted()
    // Without an answer the stored facts count, so that an outage hides no debt.
    await stored.save(db, answer ?? (await stored.read(db)) ?? 0n)
  }
}

/** Undefined if no source of the order's provider can fetch it. */
async function fetchExcused(
  { sources, settings }: CheckDeps,
  check: CheckRun,
  order: string,
  { fact, id }: Doubt,
): Promise<bigint | undefined> {
  for (const configured of sources) {
    const { account, source } = configured
    const { provider, records } = source
    const reference = order.startsWith(`${provider}:`) && records?.referenceOf(fact, id, account)
    if (!records || !reference) continue
    const client = createProviderClient(
      { ...configured, source: { ...source, records } },
      { callsPerSecond: settings.callsPerSecond, budget: attempts, signal: await check.request() },
    )
    const record = await client
      .fetch(reference)
      .catch((error: unknown) => check.continueWithout(`the ${fact} ${id}`, error))
    const [stated] = record ? records.factsOf(record) : []
    if (stated?.fact === 'refund') return stated.isCanceled ? stated.amount : 0n
    if (stated?.fact === 'dispute') return stated.restored ?? 0n
  }
  return undefined
}
