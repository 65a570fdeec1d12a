/** The released types of notification: their conditions, and their words where no cause explains them. */
import type { Notification } from '../../config/notification-options.ts'
import type { ResolvedConfig } from '../../config/options.ts'
import { groupBy } from '../../core/group-by.ts'
import { plural } from '../causes/cause.ts'
import { wordsFor } from '../causes/finding-words.ts'
import { lateAfterMs } from '../signals/reconciliation.ts'
import { total } from '../signals/signal.ts'
import type { Snapshot } from '../snapshot.ts'

/** A type of problem. */
type ProblemType = Exclude<Notification['type'], 'test' | 'problem'>

export const problemSignals = [
  'findingCounts',
  'deadNeedingAction',
  'destinations',
  'fetchBreakers',
  'sources',
] as const

export type ProblemFacts = Snapshot<(typeof problemSignals)[number]>

export interface Problem {
  readonly kind: ProblemType
  readonly name: string
  /** Zero only delays the recovery. */
  readonly count: number
  readonly newestAt: number | null
}

/** @param patienceMs - How long the host may be silent. */
export function problemsOf(
  facts: ProblemFacts,
  { notifications, reconcile }: ResolvedConfig,
  patienceMs: number,
): Problem[] {
  const problems: Problem[] = []
  const add = (kind: ProblemType, name: string, count = 1, times: (number | null)[] = []): void =>
    void problems.push({ kind, name, count, newestAt: Math.max(0, ...times.map(Number)) || null })
  // A failed notification must not cause another one.
  const isChannel = (name: string | null): boolean =>
    Object.hasOwn(notifications.channels, name ?? '')
  const open = facts.findingCounts.filter(({ destination }) => !isChannel(destination))
  const kinds = groupBy(open, ({ kind }) => kind)
  for (const [kind, rows] of kinds)
    if (kind !== 'dead_event')
      add(
        'findings',
        kind,
        total(rows, ({ count }) => count),
        rows.map(({ newestAt }) => newestAt),
      )
  const overdue = total(open, (each) => each.overdue)
  if (overdue > 0)
    add(
      'findings_overdue',
      '',
      overdue,
      open.map((each) => each.lastOverdueAt),
    )
  // A replayed event has not recovered until its finding is closed.
  const dead = facts.deadNeedingAction
  if (dead.count > 0 || kinds.has('dead_event')) add('dead_events', '', dead.count, [dead.newestAt])
  for (const { name, closedUntil, pausedAt } of facts.destinations)
    if (closedUntil !== null && !isChannel(name))
      add('circuit_breaker', name, Number(pausedAt === null))
  for (const { budget } of facts.fetchBreakers)
    if (budget.startsWith('source:')) add('provider_circuit_breaker', budget)
  for (const { name, hasRecords, uncheckedSince } of facts.sources)
    if (hasRecords && facts.now - uncheckedSince > lateAfterMs(reconcile?.everyMs, patienceMs))
      add('reconciliation_stalled', name)
  return problems
}

/** The sentences and the console path for a problem. */
export function describeProblem(
  type: ProblemType,
  name: string,
  count: number,
): Readonly<Record<Notification['status'] | 'path', string>> {
  const query = encodeURIComponent(name)
  return {
    findings: {
      firing: `${plural(count, 'open finding')} of kind ${name}. ${wordsFor({ kind: name, evidence: {} }).reason}`,
      resolved: `Resolved: no open findings of kind ${name}.`,
      path: `/findings?state=unfinished&kind=${query}`,
    },
    findings_overdue: {
      firing: `${plural(count, 'overdue finding')}.`,
      resolved: 'Resolved: no overdue findings.',
      path: '/findings?overdue=true',
    },
    dead_events: {
      firing: `${plural(count, 'dead event')}. Fix the cause, then replay.`,
      resolved: 'Resolved: no dead events.',
      path: '/inbox/failures',
    },
    circuit_breaker: {
      firing: `The circuit breaker of destination ${name} is open. Messages are queued.`,
      resolved: `Resolved: the circuit breaker of destination ${name} is closed.`,
      path: `/outbox?destination=${query}`,
    },
    provider_circuit_breaker: {
      firing: `The circuit breaker for the API of ${name} is open. Events that need it are waiting.`,
      resolved: `Resolved: the API of ${name} responds again.`,
      path: '/',
    },
    reconciliation_stalled: {
      firing: `Reconciliation of ${name} has stalled. Missed webhooks are not being recovered.`,
      resolved: `Resolved: reconciliation of ${name} is no longer stalled.`,
      path: '/reconciliation',
    },
  }[type]
}
