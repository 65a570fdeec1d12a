/** The released types of notification: their conditions and links. Their words are those of a cause. */
import type { Notification } from '../../../library/config/notification-options.ts'
import type { ResolvedConfig } from '../../../library/config/options.ts'
import { wordsOf } from '../../../base/core/labels.ts'
import { capitalized, titleWith, type FoundCause } from '../causes/cause.ts'
import type { Facts } from '../causes/facts.ts'
import { findingCauses } from '../causes/findings.ts'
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
  /** What must grow for another announcement. */
  readonly cases: number
  readonly newestAt: number | null
}

/** @param patienceMs - How long the host may be silent. */
export function problemsOf(
  facts: ProblemFacts,
  { notifications, reconcile }: ResolvedConfig,
  patienceMs: number,
): Problem[] {
  const problems: Problem[] = []
  const add = (
    kind: ProblemType,
    name: string,
    count = 1,
    times: (number | null)[] = [],
    cases = count,
  ): void =>
    void problems.push({
      kind,
      name,
      count,
      cases,
      newestAt: Math.max(0, ...times.map(Number)) || null,
    })
  // A failed notification must not cause another one.
  const isChannel = (name: string | null): boolean =>
    Object.hasOwn(notifications.channels, name ?? '')
  const open = facts.findingCounts.filter(({ destination }) => !isChannel(destination))
  const kinds = Map.groupBy(open, ({ kind }) => kind)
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
      total(open, (each) => each.overdueCases),
    )
  // A replayed event has not recovered until its finding is closed.
  const dead = facts.deadNeedingAction
  if (dead.count > 0 || kinds.has('dead_event'))
    add('dead_events', '', dead.count, [dead.newestAt], dead.cases)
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

/** The console's page for a problem. */
export function pathOf({ kind, name }: Problem): string {
  const query = encodeURIComponent(name)
  return {
    findings: `/findings?state=unfinished&kind=${query}`,
    findings_overdue: '/findings?overdue=true',
    dead_events: '/inbox/failures',
    circuit_breaker: `/outbox?destination=${query}`,
    provider_circuit_breaker: '/',
    reconciliation_stalled: '/reconciliation',
  }[kind]
}

export function explains(
  { explains: keys }: FoundCause,
  { kind, name }: Pick<Problem, 'kind' | 'name'>,
): boolean {
  return keys.includes(kind) || keys.includes(`${kind} ${name}`)
}

/** The type and name in words, which tell apart the messages about one cause. */
export function conditionOf({ kind, name }: Pick<Problem, 'kind' | 'name'>): string {
  if (kind === 'findings') return wordsFor({ kind: name, evidence: {} }).label
  return kind === 'findings_overdue' ? 'Overdue' : titleWith(capitalized(wordsOf(kind)), [name])
}

export const mostReasons = 3

/** The text of a type that is not the first message about its cause: its condition, and then the causes behind it. */
export function textOf(problem: Problem, found: readonly FoundCause[], facts: Facts): string {
  const overdue = facts.findings
    .filter((each) => each.overdue > 0)
    .map(
      ({ kind }) =>
        ({ kind: kind === 'dead_event' ? 'dead_events' : 'findings', name: kind }) as const,
    )
  const texts = (problem.kind === 'findings_overdue' ? overdue : [problem]).flatMap((each) => {
    // A finding that needs nobody is not among the causes, but has the same words.
    const own = facts.findings.filter(({ kind }) => kind === each.name)
    const cause = [...found, ...findingCauses(own)].find((one) => explains(one, each))
    // The reason of a cause without a notification can quote an error.
    return cause === undefined ? [] : (cause.brief ?? `${cause.title}. ${cause.action}`)
  })
  const text = [...new Set(texts)].slice(0, mostReasons).join(' Also: ') || 'See hookledger status.'
  const condition = conditionOf(problem)
  return text.startsWith(condition) ? text : `${condition}: ${text}`
}
