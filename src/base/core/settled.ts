/**
 * A settled problem is dismissed until this time. The date is never null, because several guards read it. Nobody types
 * this one, so every date that a person gives stays an ordinary dismissal, however distant it is.
 */
const settledTime = '2222-02-22T02:22:22.222Z'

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

/** SQL for whether the repair `keep` has ended the finding `f`. That is stored as a dismissal for ten years. */
export function isKeptSql(s: string, f: string): string {
  return `((${f}.state = 'dismissed' and ${f}.dismissed_until > ${f}.closed_at + interval '9 years') is true
    and exists (select from ${s}repairs r where r.finding_id = ${f}.finding_id and r.plan ->> 'choice' = 'keep' offset 0))`
}
