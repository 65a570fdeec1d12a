/**
 * Selects the accounts of a platform that a run reads. Each costs a request, and Stripe allows only 500 reads
 * per transaction. So a large platform's run reads the accounts that are selling, and a share of the others.
 *
 * With 30 selling accounts, a scheduled run on the simulated Stripe makes 33 requests for 300
 * accounts, and 53 for 3,000.
 */
import { hourMs } from '../../../base/core/durations.ts'
import type { RunDeps } from '../run-deps.ts'
import { hasEndedSql } from '../schedule/due.ts'
import type { SourceRun } from '../schedule/source-run.ts'
import type { Database } from '../../../base/postgres/executor.ts'
import { wasRestored } from '../findings/read.ts'
import { sourceIds, type ApiSource } from '../provider/sources.ts'
import { readByTime } from '../read-by-time.ts'
import { retryTransient } from '../retry-transient.ts'

export interface SelectedAccount {
  readonly account: string
  readonly sourceId: number
  /** It joined the platform later than this, so its earlier records were never ours. */
  readonly notBefore?: Date | undefined
  /** Set on a large platform: only these kinds of object are listed, each window in one scan. */
  readonly objects?: 'needed' | 'none' | undefined
}

export interface Selection {
  /** The source ids of all accounts, selected or not. */
  readonly ids: ReadonlyMap<string, number>
  /** In the order of reading. */
  readonly accounts: readonly SelectedAccount[]
}

interface Known {
  readonly account: string
  readonly sourceId: number
  readonly createdMs: number
  /** When a run last began to read it, or 0. */
  readonly readMs: number
}

/** The starts of the source's earlier runs. */
interface History {
  readonly firstMs: number | null
  readonly lastMs: number | null
  readonly deepMs: number | null
}

/** Up to this many accounts beside the source's own, every run reads them all. */
const smallPlatform = 50
/** An hour less than a day, because runs start a little late. */
const rotationMs = 23 * hourMs
const retriesPerRun = 10

/** The longest-waiting come first. Otherwise a budget would run out before the same accounts in every run. */
export async function allAccounts(
  { db }: RunDeps,
  { source, client }: SourceRun,
): Promise<Selection> {
  const listed = await client.accounts()
  const ids = await retryTransient(() => sourceIds(db, source, listed))
  const accounts = listed.map((account) => ({ account, sourceId: ids.get(account) ?? 0 }))
  if (accounts.length < 2) return { ids, accounts }
  const moves = new Map((await readKnown(db, source)).map((each) => [each.sourceId, each.readMs]))
  const movedAt = ({ sourceId }: SelectedAccount): number => moves.get(sourceId) ?? 0
  return { ids, accounts: accounts.toSorted((a, b) => movedAt(a) - movedAt(b)) }
}

export async function selectAccounts(deps: RunDeps, run: SourceRun): Promise<Selection> {
  const { source, options, unreadable } = run
  await retryTransient(() => unreadable.load())
  const known = await knownAccounts(deps, run)
  const history = await retryTransient(() => readHistory(deps.db, run))
  const own = known.filter(({ account }) => account === source.account)
  // Those that failed before come last, so that they delay no other.
  const rank = ({ account }: Known): number => Number(unreadable.earlier.has(account))
  const others = known
    .filter((each) => !own.includes(each))
    .sort((a, b) => rank(a) - rank(b) || a.readMs - b.readMs)
  const isLarge = others.length > smallPlatform && options.how !== 'range'
  const { selected, objectsOf } = isLarge
    ? await retryTransient(() => selectAmong(deps, run, others, history))
    : { selected: others, objectsOf: undefined }
  const accounts = selected.map(({ account, sourceId, createdMs }) => ({
    account,
    sourceId,
    notBefore:
      createdMs > (history.firstMs ?? Infinity)
        ? new Date(createdMs - deps.settings.deepMs)
        : undefined,
    objects: objectsOf?.(sourceId),
  }))
  return {
    ids: new Map(known.map((each) => [each.account, each.sourceId])),
    accounts: [...own, ...accounts],
  }
}

/** Stripe's list costs a request per hundred accounts, so a large platform's scheduled runs use the known ones. */
async function knownAccounts({ db, sources }: RunDeps, run: SourceRun): Promise<Known[]> {
  const { source, options, client, unreadable } = run
  const isMetered = source.source.records.discovery === 'provider'
  const read = (): Promise<Known[]> => retryTransient(() => readKnown(db, source))
  const elsewhere = new Set(sources.map(({ account }) => account))
  const stored = !isMetered
    ? []
    : (await read()).filter(
        ({ account }) =>
          account === source.account ||
          (source.source.allowsAccount(account) && !elsewhere.has(account)),
      )
  const usesStored = stored.length > smallPlatform + 1
  const hasOwn = stored.some(({ account }) => account === source.account)
  if (usesStored && hasOwn && options.how === 'scheduled') return stored
  const listed = await client.accounts()
  // The list omits a seller who has disconnected, and may omit one of Accounts v2. Reading it shows which.
  const peers = sources.filter(
    (each) => each.name !== source.name && each.source.provider === source.source.provider,
  )
  const ours = stored
    .map(({ account }) => account)
    .filter((account) => !peers.some((each) => each.source.allowsAccount(account)))
  const ids = await retryTransient(() => sourceIds(db, source, [...new Set([...listed, ...ours])]))
  if (!usesStored)
    for (const account of unreadable.earlier.keys())
      if (!ids.has(account)) unreadable.hasLeft(account)
  return (await read()).filter(({ account }) => ids.has(account))
}

async function selectAmong(
  { db, settings }: RunDeps,
  { source, options, now, unreadable }: SourceRun,
  accounts: readonly Known[],
  history: History,
): Promise<{
  selected: readonly Known[]
  objectsOf: (sourceId: number) => SelectedAccount['objects']
}> {
  const s = db.schema
  const nowMs = now.getTime()
  const isScheduled = options.how === 'scheduled'
  // An account without an event has no new object either. Only a provider that lists events can prove that.
  const { kinds, isForHandlers } = source.source.records
  const listsEvents = isForHandlers !== true && kinds.some(({ holds }) => holds === 'events')
  const windowFromMs = isScheduled
    ? nowMs - Math.max(hourMs, settings.everyMs)
    : Math.min(nowMs - settings.deepMs, (history.deepMs ?? 0) - settings.overlapMs)
  const withEvents = await sourcesSince(
    db,
    `select distinct source_id from ${s}inbox_events where received_at >= $1::timestamptz`,
    windowFromMs,
  )
  const objectsOf = (id: number): 'needed' | 'none' =>
    !listsEvents || withEvents.has(id) ? 'needed' : 'none'
  // A restored database does not know which accounts were selling.
  // A restore counts as covered only by a run that has listed every kind, and a source may have no own account.
  if (await wasRestored(db))
    return {
      selected: accounts,
      objectsOf: (id) => (id === accounts[0]?.sourceId ? undefined : objectsOf(id)),
    }
  if (!isScheduled && options.isDue !== true) return { selected: accounts, objectsOf }

  // A cron job may call less often than `everyMs`.
  const sinceLastMs = Math.max(settings.everyMs, nowMs - (history.lastMs ?? nowMs))
  const active = !isScheduled
    ? withEvents
    : await sourcesSince(
        db,
        `select distinct e.source_id from ${s}ledger_decisions d
      cross join lateral (select source_id from ${s}inbox_events e where e.event_key = d.event_key offset 0) e
      where d.decided_at >= $1::timestamptz and d.kind <> 'ignored'`,
        nowMs - Math.max(hourMs, sinceLastMs),
      )
  const idle = accounts
    .filter(({ sourceId }) => !active.has(sourceId))
    .sort((a, b) => a.readMs - b.readMs)
  const due = new Set([
    ...idle.slice(0, Math.ceil((idle.length * sinceLastMs) / rotationMs)),
    ...idle
      .filter(({ account }) => unreadable.earlier.get(account)?.isTransient)
      .slice(0, retriesPerRun),
  ])
  return {
    selected: accounts.filter((each) => active.has(each.sourceId) || due.has(each)),
    objectsOf,
  }
}

async function sourcesSince(db: Database, text: string, fromMs: number): Promise<Set<number>> {
  const ids = new Set<number>()
  await readByTime<{ source_id: number }>(db, text, [new Date(fromMs).toISOString()], (rows) => {
    for (const row of rows) ids.add(row.source_id)
    return true
  })
  return ids
}

const ms = (time: string): string => `floor(extract(epoch from ${time}) * 1000)::float8`

function readKnown(db: Database, { source, environment }: ApiSource): Promise<Known[]> {
  return db.query<Known>({
    text: `select provider_account as account, source_id as "sourceId", ${ms('created_at')} as "createdMs",
        coalesce((select ${ms('max(moved_at)')} from ${db.schema}reconciliation_checkpoints c where c.source_id = n.source_id), 0) as "readMs"
      from ${db.schema}sources n where provider = $1 and environment = $2 order by source_id`,
    values: [source.provider, environment],
  })
}

async function readHistory(db: Database, { source, runId }: SourceRun): Promise<History> {
  const [row] = await db.query<History>({
    text: `select ${ms(`min(finished_at) filter (where ${hasEndedSql})`)} as "firstMs", ${ms('max(started_at)')} as "lastMs",
        ${ms(`max(started_at) filter (where how = 'deep' and ${hasEndedSql})`)} as "deepMs"
      from ${db.schema}reconciliation_runs where source = $1 and how <> 'range' and run_id <> $2::uuid`,
    values: [source.name, runId],
  })
  return row as History
}
