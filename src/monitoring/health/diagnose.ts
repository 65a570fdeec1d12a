/** The one diagnosis that `status`, the overview, `doctor` and notifications print. */
import type { ResolvedConfig } from '../../library/config/options.ts'
import { HookledgerError } from '../../base/core/errors.ts'
import { runningOf } from '../../library/start/registration.ts'
import { describeRollback } from '../../engine/maintenance/rollbacks.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { describeSchema } from '../../base/postgres/schema-name.ts'
import { newerMessage, newestMigration, readVersions } from '../../base/postgres/schema/migrate.ts'
import { takingsSummary } from '../payments/counts.ts'
import { takingsStanding, type TakingsStanding } from '../payments/headline.ts'
import { minuteMs } from '../../base/core/durations.ts'
import type { Cause, FoundCause } from './causes/cause.ts'
import { databaseCause } from './causes/database.ts'
import { causeSignals, type Facts } from './causes/facts.ts'
import { withHiddenRows } from './causes/hidden-rows.ts'
import { cannotStart, hostOf, neverRun, type Host, type NeverRun } from './causes/host.ts'
import { causesOf } from './causes/rank.ts'
import { readServer } from './signals/server.ts'
import { isoOf } from './signals/signal.ts'
import { readSnapshot, type SignalName, type Snapshot } from './snapshot.ts'
import { summaryOf, type Summary } from './summary.ts'

export interface Diagnosed<Also extends SignalName> {
  readonly found: readonly FoundCause[]
  /** Undefined if the schema is locked, or does not fit this release. */
  readonly facts?: Facts & Snapshot<Also>
  /** Set if a lock would make any further read wait. Throw it instead of reading. */
  readonly blocked?: HookledgerError
  readonly unchecked: readonly NeverRun[]
}

/**
 * @param also - Further signals that the caller needs from the same statement.
 * @param countsBacklog - False for a list, whose cost must not grow with the waiting events.
 */
export async function findCauses<Also extends SignalName = never>(
  db: Database,
  config: ResolvedConfig,
  also: readonly Also[] = [],
  hidesProducts: boolean = false,
  countsBacklog: boolean = true,
): Promise<Diagnosed<Also>> {
  const server = await readServer(db)
  const lock = server.locks.some(({ stopsReads }) => stopsReads) && databaseCause(server, true)
  if (lock) {
    const blocked = new HookledgerError('HKL_DATABASE_UNREACHABLE', `${lock.text} ${lock.action}`)
    return { found: [lock], blocked, unchecked: [] }
  }
  const unfit = await schemaCause(db)
  if (unfit) return { found: [unfit], unchecked: [] }
  const names = [...causeSignals, 'unservedSales' as const, ...also].filter(
    (name) => countsBacklog || (name !== 'waiting' && name !== 'unservedSales'),
  )
  const read = await readSnapshot(db, names, config)
  const snapshot = countsBacklog ? read : { ...read, waiting: null }
  const rollback = isWaiting(snapshot) ? await describeRollback(runningOf(db, config)) : undefined
  const facts = { ...snapshot, config, server, rollback, hidesProducts }
  const found = await withHiddenRows(db, config, causesOf(facts))
  return { found, facts, unchecked: neverRun(facts, hostOf(facts)) }
}

function isWaiting({ now, waiting }: Snapshot<'waiting'>): boolean {
  return waiting !== null && now - waiting.since > minuteMs
}

async function schemaCause(db: Database): Promise<FoundCause | undefined> {
  const { version, runsFrom } = await readVersions(db)
  if (runsFrom > newestMigration)
    return cannotStart(newerMessage(db, version), null, 'HKL_SCHEMA_NEWER')
  if (version >= newestMigration) return undefined
  const error = `${describeSchema(db)} is at migration ${version}, this code needs ${newestMigration}: run "hookledger migrate"`
  return cannotStart(error, null, version === 0 ? 'HKL_SCHEMA_MISSING' : 'HKL_SCHEMA_OLDER')
}

/** What the commands and the API add to their JSON. */
export interface DiagnosisReport {
  readonly summary: Summary
  readonly causes: Cause[]
  /** How many paid sales are not served, as `payments unserved` lists them. */
  readonly unserved_sales: number
  readonly host: { readonly kind: Host['kind']; readonly seen_at: string | null }
  /** Null if no source sells. An unread period is reported here, and is no cause. */
  readonly takings: TakingsStanding | null
  readonly never_run: string[]
}

export async function diagnoseCauses<Also extends SignalName = never>(
  db: Database,
  config: ResolvedConfig,
  also: readonly Also[] = [],
  hidesProducts: boolean = false,
): Promise<Diagnosed<Also> & { readonly report: DiagnosisReport }> {
  const diagnosed = await findCauses(db, config, also, hidesProducts)
  const { found, facts, unchecked } = diagnosed
  const host = facts && hostOf(facts)
  const report = {
    causes: found.map(
      ({ brief: _brief, explains: _explains, newestAt: _newestAt, ...shown }) => shown,
    ),
    unserved_sales: facts?.unservedSales?.count ?? 0,
    host: { kind: host?.kind ?? null, seen_at: isoOf(host?.seenAt ?? null) },
    takings: facts ? await readTakings(db, config) : null,
    never_run: unchecked.map(({ text }) => text),
  }
  const isUnchecked = unchecked.some(({ isNote }) => !isNote)
  const summary = summaryOf(
    { ...report, isUnchecked },
    found.length === 0 && (report.unserved_sales > 0 || (await hasUnserved(db, config, facts))),
  )
  return { ...diagnosed, report: { summary, ...report } }
}

/** It matters only to a verdict without causes, so it is not among their signals. */
async function hasUnserved(
  db: Database,
  config: ResolvedConfig,
  known: Partial<Snapshot<'unserved'>> = {},
): Promise<boolean> {
  const { orderCount, eventCount } =
    known.unserved ?? (await readSnapshot(db, ['unserved'], config)).unserved
  return orderCount + eventCount > 0
}

/** The counts are stored, so they can still show as unserved a buyer whom a fix has just served. */
async function readTakings(db: Database, config: ResolvedConfig): Promise<TakingsStanding | null> {
  const summary = await takingsSummary(db, config)
  const standing = takingsStanding(summary)
  const { waiting, reported } = summary.counts.payment
  if (standing === null || waiting + reported === 0) return standing
  return {
    ...standing,
    headline: `${standing.headline} A fix shows here after the next reconciliation.`,
  }
}
