/**
 * Asks the provider before a finding says that a refund has failed or that money went back twice, where the stored
 * facts cannot tell. The answers are kept, because every order is checked again and again.
 */
import { inSnapshot } from '../../postgres/transactions.ts'
import {
  fetchEach,
  type CheckDeps,
  type CheckResult,
  type CheckWindow,
} from '../../reconciliation/checks/check.ts'
import { readPosition, savePosition } from '../../reconciliation/checks/positions.ts'
import { openFindings } from '../../reconciliation/findings/read.ts'
import { createProviderClient } from '../../reconciliation/provider/client.ts'
import { refundKinds } from '../../workflow/kinds/refunds.ts'
import { isBilling } from '../../workflow/workflow.ts'
import { answerName, checkReturns, type Doubt } from './returns.ts'

const fetchMs = 20_000
/** One 429 must not open a finding, and an outage must not delay the other checks for long. */
const attempts = 3

/** Empties `unasked`, which the check of orders has filled. */
export async function checkDoubtedReturns(
  deps: CheckDeps,
  window: CheckWindow,
  unasked: Set<string>,
): Promise<CheckResult> {
  const { db, registry } = deps
  const { signal, isRoutine, progress } = window
  const workflows = [...registry.workflows.values()].filter(isBilling).map(({ name }) => name)
  const ids = new Set([...(progress?.unfetched('returns') ?? []), ...unasked])
  unasked.clear()
  // A bank can return its part after the verdict, and an earlier fetch can have failed.
  if (isRoutine !== true && workflows.length > 0)
    for await (const page of openFindings(db, Object.keys(refundKinds)))
      for (const { orderId } of page) if (orderId !== null) ids.add(orderId)
  if (ids.size === 0) return {}
  const check = (): ReturnType<typeof checkReturns> =>
    inSnapshot(db, (tx) => checkReturns(db.schema, tx, [...ids], workflows))
  const { doubts } = await check()
  const doubted = [...doubts].flatMap(([order, { length }]) => (length > 0 ? order : []))
  await fetchEach(window, 'returns', doubted, async (order) => {
    for (const doubt of doubts.get(order) ?? []) {
      const name = answerName(doubt.id)
      const answer = await fetchExcused(deps, order, doubt, signal)
      if (answer === undefined) signal.throwIfAborted()
      // Without an answer the stored facts count, so that an outage hides no debt.
      await savePosition(db, name, String(answer ?? (await readPosition(db, name)) ?? 0))
    }
  })
  const { found, unasked: left } = await check()
  const unjudged: string[] = []
  if (left.length > 0)
    for await (const page of openFindings(db, Object.keys(refundKinds)))
      for (const { id, orderId } of page) if (left.includes(orderId ?? '')) unjudged.push(id)
  return { found, unjudged }
}

/** Undefined if no source of the order's provider can fetch it. */
async function fetchExcused(
  { sources, settings }: CheckDeps,
  order: string,
  { fact, id }: Doubt,
  signal: AbortSignal,
): Promise<bigint | undefined> {
  for (const configured of sources) {
    const { account, source } = configured
    const { provider, records } = source
    const reference = order.startsWith(`${provider}:`) && records?.referenceOf(fact, id, account)
    if (!records || !reference) continue
    const limited = AbortSignal.any([signal, AbortSignal.timeout(fetchMs)])
    const client = createProviderClient(
      { ...configured, source: { ...source, records } },
      { callsPerSecond: settings.callsPerSecond, budget: attempts, signal: limited },
    )
    const record = await client.fetch(reference).catch(() => null)
    const [stated] = record ? records.factsOf(record) : []
    if (stated?.fact === 'refund') return stated.isCanceled ? stated.amount : 0n
    if (stated?.fact === 'dispute') return stated.restored ?? 0n
  }
  return undefined
}
