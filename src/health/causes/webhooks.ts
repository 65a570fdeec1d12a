/**
 * Whether a source's webhooks get through. Anybody can send a request that is refused, and any webhook can be lost
 * once. So both count only since the last stored webhook, and neither is a cause alone.
 */
import { rejectionReasons } from '../../inbox/rejection-reasons.ts'
import { capitalized, cause, type FoundCause } from './cause.ts'

export interface WebhookFacts {
  readonly webhooks: {
    /** The events that occurred since then, and that reconciliation has recovered. */
    readonly recovered: number
    readonly since: number | null
    /** `burst` is the most that came within ten minutes. */
    readonly rejections: readonly (Record<'times' | 'burst' | 'since', number> & {
      readonly reason: string
    })[]
  }
}

/** The column `webhooks`, for the configured source `c`. It reads at most the newest events, findings and rejections. */
export function webhookFactsSql(s: string): string {
  return `(with newest as not materialized (
      select source_id, via, received_at from ${s}inbox_events order by event_key desc limit 2000),
    stored as materialized (select coalesce(
      (select received_at from newest e where via = 'webhook' and e.source_id = any (array(select source_id from ${s}sources n
        where n.provider = c.provider and n.provider_account = coalesce(c.account, n.provider_account))) limit 1),
      (select min(received_at) from newest having count(*) = 2000), '-infinity') as at),
    recovered as materialized (
      select e.occurred_at, (select max(received_at) from ${s}deliveries d where d.source_id = e.source_id and d.event_id = e.event_id) as delivered_at
      from (select kind, event_key, evidence from ${s}findings where first_seen_at > (select at from stored) order by first_seen_at desc limit 200) f
      cross join lateral (select source_id, event_id, occurred_at from ${s}inbox_events where event_key = f.event_key offset 0) e
      where f.kind = 'event_missing' and f.evidence ->> 'source' = c.name),
    -- After a fix, the provider's retries are duplicates of recovered events. They too show that webhooks get through.
    latest as materialized (select greatest((select at from stored), (select max(delivered_at) from recovered)) as at)
    select json_build_object('recovered', count(*), 'since', extract(epoch from min(occurred_at)) * 1000, 'rejections', (
      select coalesce(json_agg(x), '[]') from (
        select reason, sum(times) as times, max(burst) as burst, extract(epoch from min(first_at)) * 1000 as since from (
          select reason, times, first_at, sum(times) over (partition by reason order by minute range interval '9 minutes' preceding) as burst
          from (select * from ${s}rejections order by rejection_id desc limit 200) r
          where source in (c.name, '(unknown)') and first_at > (select at from latest)) r
        group by reason order by times desc, reason) x))
    from recovered where occurred_at > (select at from latest)) as webhooks`
}

/** Scanners and health checks cause these all day, so they count only in numbers, and only beside a recovered event. */
const usualReasons = [
  'missing',
  'unknown_source',
  'unknown_account',
  'unknown_object',
  'event_not_ready',
]

export function webhookCause(
  { name, webhooks: { recovered, since, rejections } }: WebhookFacts & { readonly name: string },
  isReconciled: boolean,
): FoundCause | undefined {
  const refusal = rejections.find(({ reason, times, burst }) => {
    if (reason === 'method') return false
    if (usualReasons.includes(reason)) return recovered > 0 && times >= 5
    return isReconciled ? recovered > 0 : burst >= 5
  })
  const about = {
    name,
    count: Math.max(1, recovered),
    explains: ['findings event_missing', 'findings source_silent'],
  }
  const head = `${capitalized(name)}’s webhooks`
  if (refusal !== undefined) {
    const { means, next } = rejectionReasons(refusal.reason)
    return cause({
      ...about,
      code: 'webhooks_refused',
      since: refusal.since,
      text: `${head} are refused. ${means} ${isReconciled ? 'Sales are served late.' : 'Nothing recovers their events.'}`,
      action: next,
    })
  }
  if (recovered < 2) return undefined
  return cause({
    ...about,
    code: 'webhooks_missing',
    since,
    text: `${head} do not arrive. Sales are served late.`,
    action: 'Check the endpoint’s URL at the provider for a mistake, a redirect or a login.',
  })
}
