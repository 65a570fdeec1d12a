/** What would have gone wrong with a plain webhook handler. A webhook counts as a duplicate or as lost, never as both. */
import { z } from 'zod'
import type { Database } from '../../base/postgres/executor.ts'
import { withKeyedPlans } from '../../base/postgres/transactions.ts'
import type { ResolvedConfig } from '../../library/config/options.ts'
import { count, queryOne, time, type View } from '../shared/columns.ts'
import { totalOf, type ActivityBucket } from './activity.ts'

export const preventedView = z.strictObject({
  /** The start of the period, which ends now. It is the first quarter of an hour within the last 24 hours. */
  since: time,
  /** Deliveries that changed nothing, because their event was already stored. */
  duplicates: count,
  /** Events of the types that the app uses, which reconciliation has fetched and no webhook has brought since. */
  recovered: count,
})

export async function preventedIn(
  db: Database,
  config: ResolvedConfig,
  day: readonly ActivityBucket[],
): Promise<View<typeof preventedView>> {
  const since = day[0]?.at ?? new Date().toISOString()
  const recovered = await countRecovered(db, config, since)
  return { since, duplicates: totalOf(day).duplicates, recovered }
}

/**
 * Reconciliation also stores types that no endpoint sends, so this counts the findings and not the events. It costs one
 * lookup for each of them.
 *
 * @param sources - Default: all.
 */
export async function countRecovered(
  db: Database,
  config: ResolvedConfig,
  since: string,
  sources: readonly string[] | null = null,
): Promise<number> {
  const s = db.schema
  // A listed object can show the same change before the list of events does, which would count one webhook twice.
  const listingEvents = [...config.sources.values()]
    .filter(({ source }) => source.records?.kinds.some(({ holds }) => holds === 'events'))
    .map(({ name }) => name)
  const statement = {
    text: `select count(*) as recovered from ${s}findings f
      where first_seen_at >= $1::timestamptz and kind = 'event_missing'
        and coalesce(evidence ->> 'source' = any ($2::text[]), true)
        and not (evidence ->> 'event' like 'object:%' and evidence ->> 'source' = any ($3::text[]))
        and not exists (select from ${s}deliveries d
          where d.source_id = f.source_id and d.event_id = (f.evidence ->> 'event') collate "C" offset 0)`,
    values: [since, sources, listingEvents],
  }
  const view = preventedView.pick({ recovered: true })
  const { recovered } = await withKeyedPlans(db, (tx) => queryOne(tx, view, statement))
  return recovered
}
