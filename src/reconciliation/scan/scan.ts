/**
 * Stage 2: reads each list of each account, page by page, from its checkpoint. A list that fails is
 * reported and left for the next run, and the other lists continue.
 */
import { reach } from '../../core/failpoints.ts'
import { KeyRefused, type RecordKind } from '../../workflow/records.ts'
import type { Registry } from '../../workflow/registry.ts'
import type { FindingsWriter } from '../findings/write.ts'
import { everyRequest } from '../provider/key-findings.ts'
import { sourceIds, type ApiSource } from '../provider/sources.ts'
import type { Steps } from '../provider/steps.ts'
import { retryTransient } from '../retry-transient.ts'
import { reportBeyondReach } from './beyond-reach.ts'
import { lastMoves } from './checkpoint.ts'
import { openList, type ListDeps, type ListProgress, type ListRun } from './list-progress.ts'
import type { MalformedRecords } from './malformed-records.ts'
import type { PageHandler, RecordList } from './page.ts'
import { readList, type ListReader } from './read-list.ts'

export interface ScanDeps extends ListDeps {
  readonly findings: FindingsWriter
  readonly registry: Registry
}

/** Which lists the run still has to read. */
export interface ScanPlan {
  readonly isEventsOnly: boolean
  isFinished(list: RecordList): boolean
  finish(list: RecordList, progress: ListProgress): void
}

interface ScanRun extends ListRun, ListReader {
  readonly source: ApiSource
  readonly steps: Steps
  readonly plan: ScanPlan
  readonly malformed: MalformedRecords
  count(findings: { readonly opened: number }): void
}

/** Returns the source id of each account, or null if the accounts could not be listed. */
export async function scan(
  deps: ScanDeps,
  run: ScanRun,
  handler: PageHandler,
): Promise<ReadonlyMap<string, number> | null> {
  const { source, steps, plan } = run
  let scanned: ReadonlyMap<string, number> | null = null
  await steps.attempt(`accounts of ${source.name}`, async () => {
    await checkKey(run)
    const accounts = await run.client.accounts()
    const ids = await retryTransient(() => sourceIds(deps.db, source, accounts))
    await handler.beforeLists([...ids.values()])
    for (const account of await longestWaitingFirst(deps, accounts, ids)) {
      for (const kind of selectKinds(run)) {
        const list = { ...kind, account, sourceId: ids.get(account) ?? 0 }
        if (!steps.mayList || plan.isFinished(list)) continue
        await steps.attempt(`${kind.kind} of ${account}`, () =>
          scanList(deps, run, list, handler).catch((error: unknown) => {
            if (!isUnneededKind(deps, run, list, error)) throw error
          }),
        )
        await handler.settle(account)
      }
    }
    scanned = ids
  })
  return scanned
}

async function scanList(
  deps: ScanDeps,
  run: ScanRun,
  list: RecordList,
  handler: PageHandler,
): Promise<void> {
  const progress = await openList(deps, run, list)
  await reach('C0')
  run.count({ opened: await reportBeyondReach(deps, run, list, progress) })
  const prepare = handler.pagesOf(list, (createdAt) => progress.postpone(createdAt))
  await readList(deps, run, list, progress, run.malformed.withFindings(list.account, prepare))
  if (progress.window !== null) run.steps.key.succeeded(everyRequest)
  run.plan.finish(list, progress)
  if (!run.plan.isEventsOnly) await retryTransient(() => run.malformed.retry(list, prepare))
}

async function checkKey({ source, client, steps, plan }: ScanRun): Promise<void> {
  if (source.source.records.checkKey === undefined) return
  const open = await retryTransient(() => steps.key.open())
  const wasRefused = open.some(({ evidence }) => evidence['step'] === everyRequest)
  await client.checkKey(!plan.isEventsOnly || wasRefused)
}

/** Otherwise a budget would run out before the same accounts in every run. */
async function longestWaitingFirst(
  { db }: ScanDeps,
  accounts: readonly string[],
  ids: ReadonlyMap<string, number>,
): Promise<readonly string[]> {
  if (accounts.length < 2) return accounts
  const moves = await lastMoves(db, db.schema, [...ids.values()])
  const movedAt = (account: string): number => moves.get(ids.get(account) ?? 0) ?? 0
  return accounts.toSorted((a, b) => movedAt(a) - movedAt(b))
}

/** Events come first, because what they recover need not be rebuilt from objects. */
function selectKinds({ source, options, plan }: ScanRun): readonly RecordKind[] {
  const kinds = source.source.records.kinds.filter(
    ({ kind }) => options.kinds?.includes(kind) ?? true,
  )
  const events = kinds.filter(({ holds }) => holds === 'events')
  if (plan.isEventsOnly) return events
  return [...events, ...kinds.filter(({ holds }) => holds === 'objects')]
}

/** A restricted key may lack the permission for a kind that no workflow depends on. */
function isUnneededKind(
  { registry }: ScanDeps,
  { source, options }: ScanRun,
  { kind }: RecordList,
  error: unknown,
): boolean {
  if (!(error instanceof KeyRefused) || error.scope === 'key') return false
  if (options.kinds !== undefined) return false
  const needs = source.source.records.needs?.([...(registry.types.get(source.name) ?? [])])
  return needs?.kinds.includes(kind) === false
}
