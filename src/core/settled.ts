/**
 * A settled problem is dismissed for 100 years. The date is never null, because several guards read it. Dates that
 * people type for "a long time", such as 2100 or 9999, are outside the range below and stay ordinary dates.
 */
const [earliest, latest] = ['2120-01-01T00:00:00Z', '2300-01-01T00:00:00Z']

export function settledUntil(): Date {
  return new Date(Date.now() + 36_525 * 86_400_000)
}

export function isSettled(dismissedUntil: Date | string | null): boolean {
  const ms = new Date(dismissedUntil ?? 0).getTime()
  return ms >= Date.parse(earliest) && ms <= Date.parse(latest)
}

/** SQL for whether the event with this key has a settled `dead_event`. The statement reads those once. */
export function isSettledEventSql(s: string, key: string): string {
  return `(${key} in (select event_key from ${s}findings where state = 'dismissed'
    and dismissed_until between '${earliest}' and '${latest}' and kind = 'dead_event' and event_key is not null))`
}
