/** The causes of last resort: work that is late for no known reason, and upkeep. Pure. */
import { outOfTime } from '../../reconciliation/provider/client.ts'
import { are, cause, minuteMs, moment, plural, quoting, type FoundCause } from './cause.ts'
import type { Facts } from '../snapshot.ts'
import type { Host } from './host.ts'

const hourMs = 60 * minuteMs

/** What is late although the host runs. `known` are the causes that explain some of it. */
export function lateWork(facts: Facts, host: Host, known: readonly FoundCause[]): FoundCause[] {
  const { now, waiting, decidedAt, fetchDueAt, roles } = facts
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
      isLate(Math.max(waiting.since, decidedAt ?? 0)) &&
      cause({
        ...waiting,
        code: 'worker_stuck',
        kind: 'event',
        text: `${are(waiting.count, 'event')} waiting, and nothing was processed lately.`,
        action: check,
      }),
    isLate(fetchDueAt) &&
      !isExplained('provider_fails') &&
      !isExplained('api_key_refused') &&
      cause({
        code: 'no_gatherer',
        since: fetchDueAt,
        text: 'Fetches from providers are late.',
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
          text: `Operations to ${name} are late, with ${queued} queued.`,
          action: `${start('dispatch', 'dispatcher')} The destination must be configured, and its rate limit must suffice.`,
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

/** `reconciliation_stalled` is their notification. */
function lateRuns({ sources, now, reconcileMs }: Facts, host: Host, action: string): FoundCause[] {
  const lateMs = Math.max(hourMs, 3 * (reconcileMs ?? Infinity), host.patienceMs)
  return sources.flatMap(({ name, run, completedAt }) => {
    const about = { name, brief: null, since: completedAt }
    if (run?.error && run.error !== outOfTime)
      return quoting(
        `The last reconciliation of ${name} ${run.state === 'failed' ? 'failed' : 'is incomplete'}`,
        run.error,
        {
          ...about,
          code: 'pass_failed',
          action: 'Correct the error if it lasts. The next run tries again.',
        },
      )
    if (run?.state === 'running')
      return cause({
        ...about,
        code: 'pass_left',
        text: `A reconciliation of ${name} was interrupted at ${moment(run.seenAt)}.`,
        action: 'The next one resumes it, or run hookledger reconcile.',
      })
    if (completedAt === null || now - completedAt <= lateMs) return []
    const text = `Reconciliation of ${name} last completed at ${moment(completedAt)}.`
    return cause({ ...about, code: 'reconcile_late', text, action })
  })
}

/** A background job that failed in the last scheduled call. A worker only logs those. */
export function failedJob({ invocations: { cron } }: Facts, host: Host): FoundCause[] {
  if (host.kind !== 'cron' || !cron?.result || cron.completedAt !== cron.calledAt) return []
  const head = 'A step of the last cron call failed'
  const action = 'Correct the error if it lasts. The next call tries again.'
  return [
    quoting(head, cron.result, { code: 'job_fails', since: cron.calledAt, action, brief: null }),
  ]
}

export function otherCauses({
  destinations,
  operations,
  repairs,
  retentionError,
  now,
}: Facts): FoundCause[] {
  return [
    ...destinations.map(({ name, queued, pausedAt, closedUntil, failures }) => {
      const about = { code: 'destination_paused', name, count: queued, brief: null }
      if (pausedAt !== null)
        return cause({
          ...about,
          since: pausedAt,
          text: `${name} is paused with ${queued} queued.`,
          action: `Run hookledger outbox resume ${name}.`,
        })
      return (
        (closedUntil ?? 0) > now &&
        !operations.some(({ destination }) => destination === name) &&
        cause({
          ...about,
          text: `${name} failed ${plural(failures, 'time')} in a row, so its circuit breaker is open.`,
          action: 'Check that service. It is retried.',
        })
      )
    }),
    repairs !== null &&
      now - repairs.since > hourMs &&
      cause({
        ...repairs,
        code: 'repairs_unverified',
        text: `${are(repairs.count, 'repair')} not verified.`,
        action: 'Run hookledger reconcile.',
        brief: null,
      }),
    retentionError !== null &&
      quoting('Retention failed', retentionError, {
        code: 'retention_fails',
        action: 'Fix the cause, and then run hookledger prune.',
      }),
  ].filter((each) => each !== false)
}
