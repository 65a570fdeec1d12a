/**
 * Runs the audit's checks one at a time, and reports a lasting violation as a problem. An attempt is stored before it
 * begins, by an update that requires the value that was read. So only one process makes it, and it counts even if that
 * process dies.
 */
import { createHash } from 'node:crypto'
import type { Database } from '../../base/postgres/executor.ts'
import type { Installation } from '../../base/postgres/schema/migrate.ts'
import { sqlstateOf } from '../../base/postgres/sqlstate.ts'
import { storedValues, type AuditRound } from '../../base/postgres/stored-values.ts'
import { Ledger } from '../../engine/ledger/ledger.ts'
import { finding } from '../../engine/workflow/finding-kinds.ts'
import type { AuditCheck } from '../../library/calls/audit-check.ts'
import type { ResolvedConfig } from '../../library/config/options.ts'
import { discrepancy } from '../../recovery/reconciliation/findings/discrepancy.ts'
import { FindingsWriter } from '../../recovery/reconciliation/findings/write.ts'
import { ms } from '../health/signals/signal.ts'
import { auditChecks, auditLimitsOf, configuredChecks } from './checks.ts'
import { afterAttempt, hasLasted, mostAttempts, uncheckedText, withDueChecks } from './round.ts'
import type { Outcome, Unchecked } from './round.ts'
import { findViolations } from './violations.ts'

export interface AuditParts {
  readonly config: ResolvedConfig
  database(): Database
  installation(): Promise<Installation>
}

/** SQL for whether a new round is due, and whether a check of the last one is. */
export type Due = Readonly<Record<'round' | 'check', string>>

interface State {
  readonly stored: string | null
  readonly nowMs: number
  readonly isRoundDue: boolean
  readonly isCheckDue: boolean
  /** The checks that have an open problem. */
  readonly reported: readonly string[]
}

/** A worker has no budget, but a running check delays its stop, and any migration of the tables that it reads. */
const workerMs = 30_000
/** The end of a budget is kept for storing the outcome. */
const storingMs = 50
/** No host needs longer, and PostgreSQL's timeouts have a limit. */
const longestMs = 600_000
/** So long after its timeout, an attempt counts as dead. */
const silentMs = 30_000

/** Returns false if no check is due, or if no time is left before `until` (of `performance.now()`). */
export async function runNextCheck(parts: AuditParts, due: Due, until: number): Promise<boolean> {
  const timeLeft = (): number =>
    until === Infinity
      ? workerMs
      : Math.min(longestMs, Math.floor(until - performance.now() - storingMs))
  if (timeLeft() < storingMs) return false
  const db = parts.database()
  const state = await readState(db, due)
  const { stored, nowMs, isRoundDue, isCheckDue } = state
  if (!isRoundDue && !isCheckDue) return false

  const checks = checksFor(parts.config)
  const last = stored === null ? undefined : (JSON.parse(stored) as AuditRound)
  const names = checks.map(({ name }) => name)
  const round = withDueChecks(last, names, isRoundDue, nowMs)
  const check = checks.find(({ name }) => name === round.left[0])
  if (check === undefined) return replace(db, stored, round)
  if (round.attempts >= mostAttempts)
    return replace(db, stored, afterAttempt(round, { unchecked: 'time' }, nowMs))

  const begun = { ...round, attempts: round.attempts + 1, nextMs: nowMs + timeLeft() + silentMs }
  if (!(await replace(db, stored, begun))) return false
  // A timeout of 0 would turn it off.
  const outcome = await attempt(parts, check, begun, state, Math.max(1, timeLeft()))
  return replace(db, JSON.stringify(begun), afterAttempt(begun, outcome, nowMs))
}

function checksFor(config: ResolvedConfig): AuditCheck[] {
  return [...auditChecks, ...configuredChecks(config)].filter(({ hasOwnAlarm }) => !hasOwnAlarm)
}

async function attempt(
  parts: AuditParts,
  check: AuditCheck,
  round: AuditRound,
  { nowMs, reported }: State,
  timeoutMs: number,
): Promise<Outcome> {
  const { config } = parts
  const db = parts.database()
  const limits = { ...auditLimitsOf(config), isScheduled: true }
  const found = await findViolations(db, check, limits, timeoutMs).catch(whyUnchecked)
  if (typeof found === 'string') return { unchecked: found }
  // A key can name a subject, which an erasure would not find here.
  const keys = found.examples.map(({ key }) =>
    createHash('sha256').update(String(key)).digest('hex').slice(0, 8),
  )
  const ledger = new Ledger(db, await parts.installation(), config.findings)
  const findings = new FindingsWriter(db, ledger, config.limits.lockTimeoutMs)
  const figures = { check: check.name, violations: found.count }
  const problem = discrepancy(finding('audit_failed', check.name, figures))
  // A check that the configuration no longer has cannot fail either.
  const ended = reported.filter((name) =>
    name === check.name ? found.count === 0 : !checksFor(config).some((each) => each.name === name),
  )
  await findings.write({
    found: hasLasted(round, check.name, keys, nowMs) ? [problem] : [],
    resolved: ended.map((name) => ({
      id: findings.id('audit_failed', problem.source, name),
      because: 'the check no longer fails',
    })),
  })
  return { keys }
}

/** The error's text is not kept, because one from the app's `rows` query can quote its data. */
function whyUnchecked(error: unknown): Unchecked {
  const sqlstate = sqlstateOf(error)
  if (sqlstate === '42501') return 'rights'
  return sqlstate === '57014' || sqlstate === '55P03' ? 'time' : 'error'
}

async function readState(db: Database, due: Due): Promise<State> {
  const [row] = await db.query<{ state: string }>({
    text: `select to_json(x)::text as state from (select ${storedValues.auditRound.sql(db.schema)} as stored,
        ${ms('now()')} as "nowMs", ${due.round} as "isRoundDue", ${due.check} as "isCheckDue",
        array(select evidence ->> 'check' from ${db.schema}findings
          where kind = 'audit_failed' and state in ('open', 'repairing')) as reported) x`,
  })
  return JSON.parse(String(row?.state)) as State
}

/**
 * Stores the round unless another process has changed it, and returns whether it did. What was not checked also goes
 * to `invocations`, because the console's role may not read `check_rotations`.
 */
async function replace(db: Database, stored: string | null, round: AuditRound): Promise<boolean> {
  const rows = await db.query({
    text: `with saved as (insert into ${db.schema}check_rotations as c values ($1, $3)
        on conflict (name) do update set after_order = excluded.after_order where c.after_order = $2 returning 1)
      insert into ${db.schema}invocations (caller, result) select 'audit', $4 from saved
      on conflict (caller) do update set called_at = now(), result = excluded.result returning 1`,
    values: [storedValues.auditRound.name, stored, JSON.stringify(round), uncheckedText(round)],
  })
  return rows.length > 0
}
