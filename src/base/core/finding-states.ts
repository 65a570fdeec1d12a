/**
 * Every change of a problem's state, and the two special dates that are stored for a dismissal. A function that ends in
 * `Sql` and changes a state returns an update of the finding `f`, to which its caller adds the condition. Its arguments are SQL.
 */

/**
 * A settled problem is dismissed until this time. The date is never null, because several guards read it. Nobody types
 * this one, so every date that a person gives stays an ordinary dismissal, however distant it is.
 */
const settledTime = '2222-02-22T02:22:22.222Z'

/** How long a difference that a repair has accepted stays dismissed, if its evidence does not change. */
const acceptedYears = 10

export function settledUntil(): Date {
  return new Date(settledTime)
}

export function isSettled(dismissedUntil: Date | string | null): boolean {
  return new Date(dismissedUntil ?? 0).getTime() === Date.parse(settledTime)
}

/** SQL for whether the event with this key has a settled `dead_event`. The statement reads those once. */
export function isSettledEventSql(s: string, key: string): string {
  return `(${key} in (select event_key from ${s}findings where state = 'dismissed'
    and dismissed_until = '${settledTime}' and kind = 'dead_event' and event_key is not null))`
}

/** SQL for whether the finding `f` is settled. */
export function isSettledSql(f: string): string {
  return `(${f}.state = 'dismissed' and ${f}.dismissed_until = '${settledTime}')`
}

/** SQL for whether the repair `keep` has ended the finding `f`. A reminder has no `closed_at`. */
export function isKeptSql(s: string, f: string): string {
  return `((${f}.state = 'dismissed' and ${f}.dismissed_until > ${f}.closed_at + interval '${acceptedYears - 1} years') is true
    and exists (select from ${s}repairs r where r.finding_id = ${f}.finding_id and r.plan ->> 'choice' = 'keep' offset 0))`
}

export function closeSql(s: string, because: string = `'the condition has cleared'`): string {
  return `update ${s}findings f set state = 'closed', closed_at = now(), closed_because = ${because}`
}

/** Where the condition is false, the finding gets the state `otherwise`. */
export function closeIfSql(
  s: string,
  condition: string,
  because: string,
  otherwise: string,
): string {
  return `update ${s}findings f set state = case when ${condition} then 'closed' else ${otherwise} end,
    closed_at = case when ${condition} then now() else closed_at end,
    closed_because = case when ${condition} then ${because} else closed_because end`
}

/** It keeps its due date. */
export function reopenSql(s: string): string {
  return `update ${s}findings f set state = 'open', closed_at = null, closed_because = null`
}

/** It is announced again at once. */
export function reopenDueSql(s: string): string {
  return `${reopenSql(s)}, escalations = 0, due_at = now()`
}

/** The assignments for a finding that is found again, in `on conflict`. It reopens unless a dismissal still covers it. */
export function foundAgainSql(hasNewEvidence: string): string {
  const opens = `(f.state = 'closed' or f.state = 'dismissed' and (f.dismissed_until <= now() or ${hasNewEvidence}))`
  return `state = case when ${opens} then 'open' else f.state end,
    due_at = case when ${opens} then excluded.due_at else f.due_at end,
    escalations = case when ${opens} then 0 else f.escalations end,
    closed_at = case when ${opens} then null else f.closed_at end,
    closed_because = case when ${opens} then null else f.closed_because end`
}

/** Without `until`, the finding is settled. */
export function dismissSql(s: string, until: string = `'${settledTime}'`): string {
  return `update ${s}findings f set state = 'dismissed', dismissed_until = ${until}, dismissed_evidence = evidence`
}

/** Returns a closed finding to its earlier dismissal. */
export function resumeDismissalSql(s: string): string {
  return `update ${s}findings f set state = 'dismissed', evidence = dismissed_evidence, closed_at = null, closed_because = null`
}

export function startRepairSql(s: string): string {
  return `update ${s}findings f set state = 'repairing'`
}

/** Ends a finding whose difference a repair leaves in place. */
export function acceptSql(s: string, because: string): string {
  return `${dismissSql(s, `now() + interval '${acceptedYears} years'`)}, closed_at = now(), closed_because = ${because}`
}
