/** Who has run the background work, and when. */
import { ms, type SignalSql } from './signal.ts'

/** A row of `invocations`. */
interface Invocation {
  readonly firstAt: number
  readonly calledAt: number
  readonly completedAt: number | null
  /** Null if the last call succeeded. */
  readonly result: string | null
  readonly cannotStart: boolean
  readonly usualGapMs: number | null
}

interface Role {
  /** The last heartbeat. */
  readonly seenAt: number
  /** The number of live processes, and the earliest start among them. */
  readonly alive: number
  readonly aliveSince: number | null
}

export interface HostSignals {
  /** `endpoints` is the host's last check of the endpoints for connected accounts. The result of `audit` says what it left unchecked. */
  readonly invocations: Readonly<
    Partial<
      Record<'worker' | 'cron' | 'cron_refused' | 'webhook' | 'endpoints' | 'audit', Invocation>
    >
  >
  readonly roles: Readonly<Partial<Record<string, Role>>>
}

/** Whether a row of `processes` has a recent heartbeat. */
export const isAliveSql = `seen_at > clock_timestamp() - interval '30 seconds'`

export const hostSignals: SignalSql<HostSignals> = {
  invocations: (s) => `(select coalesce(json_object_agg(caller, x), '{}') from (
    select caller, ${ms('first_at')} as "firstAt", ${ms('called_at')} as "calledAt", ${ms('completed_at')} as "completedAt",
      result, cannot_start as "cannotStart",
      (select percentile_disc(0.5) within group (order by gap desc) from unnest(gaps_ms) gap) as "usualGapMs"
    from ${s}invocations where caller in ('worker', 'cron', 'cron_refused', 'webhook', 'endpoints', 'audit')) x)`,
  roles: (s) => `(select coalesce(json_object_agg(role, x order by role), '{}') from (
    select role, ${ms('max(seen_at)')} as "seenAt", count(*) filter (where ${isAliveSql}) as alive,
      ${ms(`min(started_at) filter (where ${isAliveSql})`)} as "aliveSince"
    from ${s}processes, unnest(roles) role group by role) x)`,
}
