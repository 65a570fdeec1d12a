/** The time whose writes a recent restore may have lost. What was sent to a provider then is no longer recorded. */

/** Jobs are repeated, and bank debits end, within this time after a restore. */
const recent = `interval '35 days'`

/**
 * SQL for one row with the start of that time as `since`, and its end as `noticed_at`. It has no row without a
 * restore. A dismissal changes nothing, because work that was repeated before it may still be queued.
 */
export function lastRestoresSql(s: string): string {
  return `select min(coalesce(known_until, noticed_at - ${recent})) as since, max(noticed_at) as noticed_at
    from ${s}incarnations where lost is not null and noticed_at > now() - ${recent} having count(*) > 0`
}
