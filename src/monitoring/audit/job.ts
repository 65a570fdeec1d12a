/** Says when the audit runs by itself. Its checks are loaded only then. */
import { hourMs } from '../../base/core/durations.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { literal } from '../../base/postgres/literal.ts'
import { storedValues } from '../../base/postgres/stored-values.ts'
import type { Job } from '../../base/runtime/jobs.ts'
import { load } from '../../base/runtime/load.ts'
import type { ResolvedConfig } from '../../library/config/options.ts'
import { hasEndedSql } from '../../recovery/reconciliation/schedule/due.ts'
import type { AuditParts, Due } from './scheduled.ts'

/** A deep run starts a round only after this time, because an app can ask for several of them a day. */
const shortestGapMs = 20 * hourMs
/** After this time a round starts without one, as in an app whose sources have no API. */
const longestGapMs = 25 * hourMs

/** The first round is due a day after the installation. */
function dueSql({ schema: s }: Database, { sources }: ResolvedConfig): Due {
  const stored = (field: 'startedMs' | 'nextMs'): string =>
    `to_timestamp((${storedValues.auditRound.sql(s)}::json ->> '${field}')::float8 / 1000)`
  const after = (gapMs: number): string =>
    `coalesce(${stored('startedMs')}, (select created_at from ${s}installation)) + interval '${gapMs} milliseconds'`
  const names = [...sources.keys()].map(literal).join(', ')
  const round = `(${after(longestGapMs)} <= now() or exists (select from ${s}reconciliation_runs
    where source = any (array[${names}]::text[]) and started_at > ${after(shortestGapMs)} and how = 'deep' and ${hasEndedSql}))`
  return { round, check: `coalesce(${stored('nextMs')} <= now(), false)` }
}

/**
 * An invocation runs checks until its time ends. A worker runs one in each turn, so that it can stop between them. It
 * has a loop for them, because a slow check among its periodic jobs would hold up its notifications and its heartbeat.
 */
export function auditJob(parts: AuditParts, of: 'worker' | 'invocation'): Job {
  const due = dueSql(parts.database(), parts.config)
  const job = { name: 'audit', condition: `${due.check} or ${due.round}` }
  const runNext = async (until: number): Promise<boolean> =>
    (await load(import('./scheduled.ts'))).runNextCheck(parts, due, until)
  if (of === 'worker') return { ...job, turn: runNext }
  return {
    ...job,
    phase: 'periodic',
    async turn(until) {
      for (let hasRun = true; hasRun;) hasRun = await runNext(until)
      return false
    },
  }
}
