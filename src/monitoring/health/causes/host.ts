/** What runs the background work, and whether it does. The host decides the wording of every other cause. */
import { classIn, optionIn } from '../stored-errors.ts'
import { minuteMs } from '../../../base/core/durations.ts'
import { are, cause, moment, quoting, type Advice, type FoundCause } from './cause.ts'
import type { Facts } from './facts.ts'
import { recoveryOfHandlers } from './webhooks.ts'

export interface Host {
  /** Null without any evidence. */
  readonly kind: 'worker' | 'cron' | null
  /** The last heartbeat, or the last completed call of the cron route. */
  readonly seenAt: number | null
  /** How long it may be silent, and how long work may wait for a scheduled call. */
  readonly patienceMs: number
}

export function hostOf({ invocations: { worker, cron, webhook }, roles }: Facts): Host {
  const workerAt = Math.max(worker?.completedAt ?? 0, roles['work']?.seenAt ?? 0)
  if (roles['work']?.aliveSince != null || workerAt > (cron?.calledAt ?? 0))
    return { kind: 'worker', seenAt: workerAt, patienceMs: 2 * minuteMs }
  if (cron === undefined && webhook === undefined)
    return { kind: null, seenAt: null, patienceMs: minuteMs }
  const patienceMs = Math.max(15 * minuteMs, 3 * (cron?.usualGapMs ?? 0))
  return { kind: 'cron', seenAt: cron?.completedAt ?? null, patienceMs }
}

const migrate: Advice = {
  reason: 'The database lacks the migrations of this release.',
  action: 'Run hookledger migrate.',
}

/** By the error's code. */
const startAdvice: Readonly<Record<string, Advice & { readonly title?: string }>> = {
  HKL_SCHEMA_MISSING: { ...migrate, reason: 'This database has no Hookledger schema.' },
  // The previous release may still be running.
  HKL_SCHEMA_OLDER: { ...migrate, title: 'This release processes nothing' },
  HKL_SCHEMA_NEWER: {
    reason: 'A newer release has migrated the database.',
    action: 'Deploy that release.',
  },
  HKL_SCHEMA_BROKEN: {
    reason: 'An index, constraint or trigger of Hookledger’s schema is missing or changed.',
    action: 'Restore what hookledger doctor names in the database.',
  },
  HKL_DATABASE_UNSAFE: {
    reason: 'A setting of the database is not safe for payments.',
    action: 'Change the setting that hookledger doctor names on the database server.',
  },
  HKL_CONFIG_ENVIRONMENT: {
    reason: 'The API key and the database are of different modes, test and live.',
    action: 'Set the key or the DATABASE_URL of the right mode, and deploy.',
  },
  HKL_CONFIG_UNSAFE: {
    reason: 'A setting could lose a sale or serve it twice.',
    action: 'Change the settings that hookledger doctor lists, and deploy.',
  },
  HKL_CONFIG_SECRET: {
    reason: 'A secret is missing or malformed.',
    action: 'Set its environment variable, and deploy.',
  },
  'SQLSTATE 42501': {
    reason: 'The app’s database role lacks a privilege.',
    action: 'Grant it the roles of hookledger migrate --roles.',
  },
}

export function cannotStart(
  error: string,
  since: number | null = null,
  errorCode: string = /HKL_\w+(?=\)$)/.exec(error)?.[0] ?? classIn(error) ?? '',
): FoundCause {
  // The list of unsafe settings has several lines, and a cause has one.
  return quoting(error.replaceAll('\n', ' '), {
    code: 'cannot_start',
    title: 'Nothing is processed',
    reason: `The startup check of ${optionIn(error) ?? 'the configuration'} fails.`,
    action: 'Correct what hookledger status quotes, and deploy.',
    ...startAdvice[errorCode],
    since,
    explains: ['reconciliation_stalled'],
  })
}

/** A failed start is over once anything has run since, such as the previous deploy's worker. */
export function startCause({ invocations, roles }: Facts): FoundCause | undefined {
  const calls = [invocations.worker, invocations.cron, invocations.webhook].filter(
    (each) => each !== undefined,
  )
  const ranAt = Math.max(roles['work']?.seenAt ?? 0, ...calls.map((each) => each.completedAt ?? 0))
  const failed = calls.find((each) => each.cannotStart && each.calledAt > ranAt)
  const isRunning = roles['work']?.aliveSince != null
  return failed?.result && !isRunning
    ? cannotStart(failed.result, ranAt || failed.firstAt)
    : undefined
}

const workerRoles = ['work', 'gather', 'dispatch', 'reconcile']

export function notRunning(facts: Facts, host: Host): FoundCause | undefined {
  if (host.kind === 'cron') return noCron(facts, host)
  const { now, waiting, batch, roles, decidedAt } = facts
  const { seenAt, patienceMs } = host
  const isWaiting =
    waiting !== null && now - waiting.since > minuteMs && now - (decidedAt ?? 0) > minuteMs
  const isSilent = seenAt !== null && now - seenAt > patienceMs
  if (roles['work']?.aliveSince != null || !(isSilent || isWaiting)) return undefined
  const about = { code: 'no_worker', explains: ['reconciliation_stalled'] }
  // With `work` alone, a sale would wait for its fetch and an email for its dispatcher.
  const missing = workerRoles.filter((role) => roles[role]?.aliveSince == null)
  const start = `hookledger start --roles ${missing.join()}, or hookledger.start() in your app`
  if (seenAt === null)
    return cause({
      ...about,
      since: waiting?.since ?? null,
      title: 'No worker is running',
      reason: `${are(waiting?.count ?? 0, 'event')} waiting, and nothing processes events.`,
      action: `Start a worker (${start}), or call the cron route every minute.`,
    })
  // A function that blocks the process also stops its heartbeat.
  const isFrozen = batch !== null && Math.abs(batch.since - seenAt) < patienceMs
  return cause({
    ...about,
    since: seenAt,
    title: 'No worker is running',
    reason: `The worker stopped at ${moment(seenAt)}${isFrozen ? ', while it was processing an event' : ''}.`,
    action: `Restart the worker (${start}).`,
    ...(isFrozen && { kind: 'event', id: batch.id }),
  })
}

const wrongSecret: Advice = {
  reason: 'The route refuses the scheduler, because the secret is wrong or not set.',
  action: 'Give the route and the scheduler the same secret.',
}

const unfinishedCall: Advice = {
  reason: 'The scheduler calls it, but the call fails or is cut off.',
  action: 'Read the route’s log, and keep budgetMs below the platform’s time limit.',
}

function noCron({ now, invocations }: Facts, { seenAt, patienceMs }: Host): FoundCause | undefined {
  const { cron, cron_refused: refused, webhook } = invocations
  const since = seenAt ?? Math.min(cron?.firstAt ?? now, webhook?.firstAt ?? now)
  if (now - since <= patienceMs) return undefined
  const about = { code: 'no_cron', since, explains: ['reconciliation_stalled'] }
  // Anybody can call the route without its secret, so a refusal only explains a silence that exists anyway.
  const failed = [cron, refused].find(
    (each) =>
      each?.result != null && each.calledAt > (seenAt ?? 0) && now - each.calledAt <= patienceMs,
  )
  if (failed?.result != null)
    return quoting(failed.result, {
      ...about,
      title: 'The cron route’s last call failed',
      ...(failed === refused ? wrongSecret : unfinishedCall),
    })
  return cause({
    ...about,
    title: 'The cron route is not called',
    reason: `It ${seenAt === null ? 'was never called' : `last ran at ${moment(seenAt)}`}, so nothing is retried and no lost webhook is recovered.`,
    action: 'Have a scheduler call the cron route, or runOnce(), every minute.',
  })
}

export interface NeverRun {
  readonly code: 'never_reconciled' | 'never_checked' | 'not_recovered' | 'not_audited'
  readonly text: string
  /** Set if no run can change it, as for a source without an API. It then does not color the verdict. */
  readonly isNote?: boolean
}

/** The checks that have never run, so that the absence of findings is not mistaken for health. They are no causes. */
export function neverRun(facts: Facts, { kind }: Host): NeverRun[] {
  const { sources, config, hasRestoreCheck, roles } = facts
  const unaudited = facts.invocations.audit?.result
  const isRunning = (role: string): boolean => roles[role]?.aliveSince != null
  const fix =
    kind === 'cron'
      ? 'call the cron route every minute'
      : 'start a worker, or call runOnce() on a schedule'
  const firstRun = 'wait for the worker’s first run'
  const scheduled =
    config.reconcile === null
      ? 'run hookledger reconcile'
      : isRunning('reconcile')
        ? firstRun
        : isRunning('work')
          ? 'run hookledger reconcile, because no running worker has the role reconcile'
          : fix
  return [
    ...sources
      .filter(({ completedAt }) => completedAt === null)
      .map(({ name, hasRecords }): NeverRun => ({
        code: 'never_reconciled',
        isNote: !hasRecords,
        text: `${name} has never been reconciled, so a lost webhook goes unnoticed: ${hasRecords ? scheduled : 'give the source an API key or `records`'}`,
      })),
    ...sources.flatMap(({ name, hasRecords }): NeverRun[] => {
      const recovery = hasRecords && recoveryOfHandlers(facts, name)
      if (recovery !== 'reported' && recovery !== 'lost') return []
      const instead = recovery === 'reported' ? '; a payment without its webhook is reported' : ''
      const text = `${name} lists no events, so the lost webhooks of its handlers are not recovered${instead}`
      return [{ code: 'not_recovered', text, isNote: true }]
    }),
    ...(hasRestoreCheck
      ? []
      : [
          {
            code: 'never_checked',
            text: `the restore check has never run, so lost commits go unnoticed: ${isRunning('work') ? firstRun : fix}`,
          } as const,
        ]),
    ...(unaudited ? [{ code: 'not_audited', text: unaudited, isNote: true } as const] : []),
  ]
}
