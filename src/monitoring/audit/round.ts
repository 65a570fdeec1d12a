/** How the scheduled audit moves through its checks. Pure. */
import { hourMs } from '../../base/core/durations.ts'
import type { AuditRound } from '../../base/postgres/stored-values.ts'

/** A first attempt may have had only the rest of a budget, or have met a deploy. */
export const mostAttempts: number = 2

/** How long a violation must last to be reported. Failing checks are repeated at this interval. */
const recheckMs = hourMs

export type Unchecked = AuditRound['unchecked'][string]

/** `keys` are hashes of the first violations, and empty if the check passed. */
export type Outcome = { readonly keys: readonly string[] } | { readonly unchecked: Unchecked }

/**
 * Queues the checks that are due. A new round goes behind what the last one has left, so that a host with little time
 * still reaches every check. Names that this configuration lacks are dropped.
 */
export function withDueChecks(
  stored: AuditRound | undefined,
  names: readonly string[],
  isNewRound: boolean,
  nowMs: number,
): AuditRound {
  const known = <T>(byName: Readonly<Record<string, T>> = {}): Record<string, T> =>
    Object.fromEntries(Object.entries(byName).filter(([name]) => names.includes(name)))
  const failing = known(stored?.failing)
  const rest = (stored?.left ?? []).filter((name) => names.includes(name))
  const repeated = rest.length === 0 ? Object.keys(failing) : []
  const left = [...new Set([...rest, ...(isNewRound ? names : repeated)])]
  return {
    startedMs: isNewRound || stored === undefined ? nowMs : stored.startedMs,
    nextMs: null,
    left,
    attempts: stored !== undefined && left[0] === stored.left[0] ? stored.attempts : 0,
    failing,
    unchecked: known(stored?.unchecked),
  }
}

/** Whether one of these violations was already there a while ago. Work in progress can cause one for a moment. */
export function hasLasted(
  round: AuditRound,
  name: string,
  keys: readonly string[],
  nowMs: number,
): boolean {
  return keys.some((key) => (round.failing[name]?.[key] ?? Infinity) <= nowMs - recheckMs)
}

/** The round after an attempt at its first check, which began at `nowMs`. */
export function afterAttempt(round: AuditRound, outcome: Outcome, nowMs: number): AuditRound {
  const [name = '', ...left] = round.left
  const isLate = 'unchecked' in outcome && outcome.unchecked === 'time'
  if (isLate && round.attempts < mostAttempts) return { ...round, nextMs: nowMs }
  const seen = round.failing[name]
  const [failing, unchecked] = [{ ...round.failing }, { ...round.unchecked }]
  delete failing[name]
  delete unchecked[name]
  if ('unchecked' in outcome) unchecked[name] = outcome.unchecked
  else if (outcome.keys.length > 0)
    failing[name] = Object.fromEntries(outcome.keys.map((key) => [key, seen?.[key] ?? nowMs]))
  const recheckAtMs = Object.keys(failing).length > 0 ? nowMs + recheckMs : null
  const nextMs = left.length > 0 ? nowMs : recheckAtMs
  return { ...round, left, attempts: 0, failing, unchecked, nextMs }
}

const reasons: Readonly<Record<Unchecked, string>> = {
  time: 'ran out of time for',
  rights: 'lacks the database privileges for',
  error: 'met an error in',
}

const mostNamed = 3

/** What `status` and `doctor` print, or null if every check could run. */
export function uncheckedText({ unchecked }: AuditRound): string | null {
  const groups = Map.groupBy(Object.entries(unchecked), ([, reason]) => reason)
  const parts = [...groups].map(([reason, entries]) => {
    const names = entries.slice(0, mostNamed).map(([name]) => name)
    const more = entries.length - names.length
    return `${reasons[reason]} ${names.join(', ')}${more > 0 ? ` and ${more} more` : ''}`
  })
  return parts.length === 0 ? null : `the daily audit ${parts.join(', and ')}: run hookledger audit`
}
