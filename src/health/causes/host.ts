/** What runs the background work, and whether it does. The host decides the wording of every other cause. */
import { are, cause, minuteMs, moment, quoting, type FoundCause } from './cause.ts'
import type { Facts } from '../snapshot.ts'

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

export function cannotStart(error: string, since: number | null = null): FoundCause {
  const isOlder = error.includes('run "hookledger migrate"')
  return quoting('Nothing is processed', error, {
    code: 'cannot_start',
    todoCode: isOlder ? 'schema_older' : 'cannot_start',
    since,
    action: isOlder ? 'Run hookledger migrate.' : 'Correct this, and deploy again.',
    ...(!isOlder && { safeAction: 'Run hookledger doctor, or read the log.' }),
    explains: ['reconciliation_stalled'],
  })
}

/** A failed start is over once anything has run since, such as the previous deploy's worker. */
export function startCause({ invocations, roles }: Facts): FoundCause | undefined {
  const calls = Object.values(invocations)
  const ranAt = Math.max(roles['work']?.seenAt ?? 0, ...calls.map((each) => each.completedAt ?? 0))
  const failed = calls.find((each) => each.cannotStart && each.calledAt > ranAt)
  const isRunning = roles['work']?.aliveSince != null
  return failed?.result && !isRunning
    ? cannotStart(failed.result, ranAt || failed.firstAt)
    : undefined
}

export function notRunning(facts: Facts, host: Host): FoundCause | undefined {
  if (host.kind === 'cron') return noCron(facts, host)
  const { now, waiting, batch, roles, decidedAt } = facts
  const { seenAt, patienceMs } = host
  const isWaiting =
    waiting !== null && now - waiting.since > minuteMs && now - (decidedAt ?? 0) > minuteMs
  const isSilent = seenAt !== null && now - seenAt > patienceMs
  if (roles['work']?.aliveSince != null || !(isSilent || isWaiting)) return undefined
  const about = { code: 'no_worker', explains: ['reconciliation_stalled'] }
  const start = 'hookledger start --roles work, or hookledger.start() in your app'
  if (seenAt === null)
    return cause({
      ...about,
      since: waiting?.since ?? null,
      text: `${are(waiting?.count ?? 0, 'event')} waiting, and nothing processes events.`,
      action: `Start a worker (${start}), or call the cron route every minute.`,
    })
  // A function that blocks the process also stops its heartbeat.
  const isFrozen = batch !== null && Math.abs(batch.since - seenAt) < patienceMs
  return cause({
    ...about,
    since: seenAt,
    text: `The worker stopped at ${moment(seenAt)}${isFrozen ? ', while it was processing an event' : ''}.`,
    action: `Restart the worker (${start}).`,
    ...(isFrozen && { kind: 'event', id: batch.id }),
  })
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
    return quoting(
      `The cron route’s last call, at ${moment(failed.calledAt)}, failed`,
      failed.result,
      {
        ...about,
        action: 'Correct what that result names.',
        safeAction: 'Check the scheduler’s log and its secret.',
      },
    )
  return cause({
    ...about,
    text: `The cron route ${seenAt === null ? 'was never called' : `last ran at ${moment(seenAt)}`}, so nothing is retried and no lost webhook is recovered.`,
    action: 'Have a scheduler call the cron route, or runOnce(), every minute.',
  })
}

/** The checks that have never run, so that the absence of findings is not mistaken for health. They are no causes. */
export function neverRun(
  { sources, reconcileMs, hasRestoreCheck }: Facts,
  { kind }: Host,
): string[] {
  const fix =
    kind === 'cron'
      ? 'call the cron route every minute'
      : 'start a worker, or call runOnce() on a schedule'
  const scheduled = reconcileMs === null ? 'run hookledger reconcile' : fix
  return [
    ...sources
      .filter(({ completedAt }) => completedAt === null)
      .map(
        ({ name, hasRecords }) =>
          `${name} has never been reconciled, so a lost webhook goes unnoticed: ${hasRecords ? scheduled : 'give the source an API key or `records`'}`,
      ),
    ...(hasRestoreCheck
      ? []
      : [`the restore check has never run, so lost commits go unnoticed: ${fix}`]),
  ]
}
