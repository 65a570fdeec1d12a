/** The causes of last resort: work that is late for no known reason, and upkeep. Pure. */
import { hourMs, minuteMs } from '../../../base/core/durations.ts'
import { hookDestinationName } from '../../../billing/rules/hooks.ts'
import { lateAfterMs } from '../signals/reconciliation.ts'
import { runFailureOf } from '../stored-errors.ts'
import { are, cause, moment, plural, quoting, type FoundCause } from './cause.ts'
import type { Facts } from './facts.ts'
import type { Host } from './host.ts'

/** A pause is deliberate, so it is announced only when its work has waited this long. */
const forgottenMs = 3 * hourMs

/** What is late although the host runs. `known` are the causes that explain some of it. */
export function lateWork(facts: Facts, host: Host, known: readonly FoundCause[]): FoundCause[] {
  const { now, waiting, decidedAt, fetches, roles, rollback } = facts
  const isCron = host.kind === 'cron'
  // A worker that has just started needs a moment for what piled up without it.
  const from = isCron ? 0 : (roles['work']?.aliveSince ?? 0)
  const isLate = (at: number | null): at is number =>
    at !== null && now - Math.max(at, from) > (isCron ? host.patienceMs : minuteMs)
  const check = isCron
    ? 'Check the log of the cron route, and its budgetMs.'
    : 'Check the worker’s log.'
  const start = (role: string, what: string): string =>
    isCron || roles[role]?.aliveSince != null
      ? check
      : `Start a ${what} (hookledger start --roles ${role}).`
  const isExplained = (code: string, name?: string): boolean =>
    known.some((each) => each.code === code && each.name === (name ?? each.name))
  const late = [
    waiting !== null &&
      rollback === undefined &&
      !facts.findings.some(({ kind }) => kind === 'event_stuck') &&
      isLate(Math.max(waiting.since, decidedAt ?? 0)) &&
      cause({
        ...waiting,
        code: 'worker_stuck',
        kind: 'event',
        title: 'Events are not being processed',
        reason: `${are(waiting.count, 'event')} waiting, and nothing was processed lately, as when another transaction locks their rows.`,
        action: `End any long transaction that locks an order’s row. ${check}`,
      }),
    isLate(fetches.dueAt) &&
      !isExplained('provider_fails') &&
      !isExplained('api_key_refused') &&
      cause({
        code: 'no_gatherer',
        since: fetches.dueAt,
        title: 'Fetches from providers are late',
        reason: 'Events wait for data that nothing is fetching.',
        action: start('gather', 'gatherer'),
      }),
    ...facts.destinations.map(
      ({ name, queued, dueAt, pausedAt, closedUntil }) =>
        isLate(dueAt) &&
        (pausedAt ?? closedUntil) === null &&
        !isExplained('destination_fails', name) &&
        cause({
          code: 'dispatch_late',
          name,
          count: queued,
          since: dueAt,
          title: `Messages to ${name} are late`,
          reason: `${are(queued, 'message')} queued, and none has failed.`,
          action: `${start('dispatch', 'dispatcher')} The destination’s rate limit must suffice.`,
          ...(isUnconfigured(facts, name) && unconfigured),
          link: `/outbox?destination=${encodeURIComponent(name)}`,
        }),
    ),
  ].filter((each) => each !== false)
  // A burst also makes work late, which is no reason to wake anybody at once.
  const quiet = (each: FoundCause): FoundCause =>
    now - Date.parse(each.since ?? '') > 10 * minuteMs ? each : { ...each, brief: null }
  const isFailing = known.some(({ code }) => code !== 'destination_fails')
  return [
    ...late.map(quiet),
    ...(isFailing ? [] : lateRuns(facts, host, start('reconcile', 'reconciler'))),
  ]
}

const unconfigured = {
  reason: 'The configuration has no destination of that name.',
  action: 'Add the destination again, and deploy.',
}

/** The features add their own destinations at the start. */
function isUnconfigured({ config }: Facts, name: string): boolean {
  return !config.destinations.has(name) && !name.includes(':') && name !== hookDestinationName
}

export function rollbackCause({ rollback, waiting }: Facts): FoundCause | undefined {
  if (rollback === undefined) return undefined
  return quoting(rollback, {
    ...waiting,
    code: 'rolled_back',
    kind: 'event',
    title: 'Events wait for a newer configuration',
    reason: 'A newer deploy has run on this database, and the present one leaves its events alone.',
    action: 'Deploy it again, or retire it with the command that hookledger status quotes.',
  })
}

/** `reconciliation_stalled` is their notification. */
function lateRuns({ sources, now, config }: Facts, host: Host, action: string): FoundCause[] {
  const lateMs = lateAfterMs(config.reconcile?.everyMs, host.patienceMs)
  return sources.flatMap(({ name, run, completedAt }) => {
    const about = {
      name,
      brief: null,
      since: completedAt,
      severity: 'warn',
      link: '/reconciliation',
      explains: [`reconciliation_stalled ${name}`],
    } as const
    if (run?.error && runFailureOf({ ...run, error: run.error }) !== 'out_of_time')
      return quoting(run.error, {
        ...about,
        code: 'pass_failed',
        title: `The last reconciliation of ${name} ${run.state === 'failed' ? 'failed' : 'is incomplete'}`,
        reason: 'A lost webhook may not have been recovered.',
        action: 'Correct the error if it lasts. The next run tries again.',
      })
    if (run?.state === 'running')
      return cause({
        ...about,
        code: 'pass_left',
        title: `A reconciliation of ${name} was interrupted`,
        reason: `Its process was last seen at ${moment(run.seenAt)}.`,
        action: 'The next one resumes it, or run hookledger reconcile.',
      })
    if (completedAt === null || now - completedAt <= lateMs) return []
    const title = `Reconciliation of ${name} is late`
    const reason = `It last completed at ${moment(completedAt)}.`
    return cause({ ...about, code: 'reconcile_late', title, reason, action })
  })
}

/** A background job that failed in the last scheduled call. A worker only logs those. */
export function failedJob({ invocations: { cron } }: Facts, host: Host): FoundCause[] {
  if (host.kind !== 'cron' || !cron?.result || cron.completedAt !== cron.calledAt) return []
  return [
    quoting(cron.result, {
      code: 'job_fails',
      severity: 'warn',
      title: 'A step of the last cron call failed',
      reason: 'Its other steps have run.',
      action: 'Correct the error if it lasts. The next call tries again.',
      since: cron.calledAt,
      brief: null,
    }),
  ]
}

export function otherCauses({
  destinations,
  failingOperations: operations,
  unverifiedRepairs: repairs,
  retention,
  now,
}: Facts): FoundCause[] {
  return [
    ...destinations.map(({ name, queued, queuedAt, pausedAt, isBreakerOpen, failures }) => {
      const link = `/outbox?destination=${encodeURIComponent(name)}`
      const about = {
        code: 'destination_paused',
        name,
        count: queued,
        severity: 'warn',
        link,
      } as const
      const quiet = { brief: null, explains: [`circuit_breaker ${name}`] }
      if (pausedAt !== null)
        return cause({
          ...about,
          // It is one case, so a growing queue is not announced again.
          ...(now - Math.max(pausedAt, queuedAt ?? now) > forgottenMs ? { cases: 1 } : quiet),
          since: pausedAt,
          title: `${name} is paused with ${queued} queued`,
          reason: 'An operator has paused this destination.',
          action: `Run hookledger outbox resume ${name}.`,
        })
      return (
        isBreakerOpen &&
        !operations.some(({ destination }) => destination === name) &&
        cause({
          ...about,
          ...quiet,
          title: `${name} failed ${plural(failures, 'time')} in a row`,
          reason: 'Its circuit breaker is open, so messages are queued.',
          action: 'Check that service. It is retried.',
        })
      )
    }),
    repairs !== null &&
      now - repairs.since > hourMs &&
      cause({
        ...repairs,
        code: 'repairs_unverified',
        severity: 'warn',
        title: `${are(repairs.count, 'repair')} not verified`,
        reason: 'No reconciliation has compared the result with the provider.',
        action: 'Run hookledger reconcile.',
        brief: null,
      }),
    retention?.error != null &&
      quoting(retention.error, {
        severity: 'warn',
        title: 'Retention failed',
        reason: 'Expired payloads are not being deleted.',
        code: 'retention_fails',
        action: 'Fix the cause, and then run hookledger prune.',
      }),
  ].filter((each) => each !== false)
}
