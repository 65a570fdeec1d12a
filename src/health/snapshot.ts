/** What the diagnosis reads. One statement reads it from small tables and partial indexes, whatever the history. */
import type { ResolvedConfig } from '../config/options.ts'
import type { Database } from '../postgres/executor.ts'
import { newerMessage, newestMigration, readVersions } from '../postgres/schema/migrate.ts'
import { describeSchema } from '../postgres/schema-name.ts'
import { errorGroupSql } from '../repair/replay/replay-lookup.ts'
import type { Evidence } from '../workflow/kinds/kind.ts'
import { webhookFactsSql, type WebhookFacts } from './causes/webhooks.ts'

/** A row of `invocations`. Like every time in the facts, its times are milliseconds by the database's clock. */
export interface Invocation {
  readonly firstAt: number
  readonly calledAt: number
  readonly completedAt: number | null
  /** Null if the last call succeeded. */
  readonly result: string | null
  readonly cannotStart: boolean
  readonly usualGapMs: number | null
}

/** Things that fail alike. `error` and `id` are those of the oldest. */
export interface Failing {
  readonly count: number
  readonly since: number
  readonly error: string
  readonly id: string
}

export interface FindingFacts {
  readonly kind: string
  readonly count: number
  readonly overdue: number
  readonly since: number
  readonly newestAt: number
  /** This and what follows belong to the most urgent finding of the kind. */
  readonly id: string
  readonly class: string
  readonly severity: string
  readonly order: string | null
  readonly subject: string | null
  readonly evidence: Evidence
}

export interface SourceFacts extends WebhookFacts {
  readonly name: string
  readonly hasRecords: boolean
  readonly completedAt: number | null
  /** The newest run. Its `since` is the start of the first run after the last complete one. */
  readonly run: {
    readonly state: string
    readonly error: string | null
    readonly startedAt: number
    readonly seenAt: number
    readonly since: number | null
  } | null
}

export interface Facts {
  readonly now: number
  /** Null if reconciliation is not scheduled. */
  readonly reconcileMs: number | null
  readonly invocations: Readonly<
    Partial<Record<'worker' | 'cron' | 'cron_refused' | 'webhook', Invocation>>
  >
  /** By role, the last heartbeat, and the earliest start of a process that is alive. */
  readonly roles: Readonly<
    Partial<Record<string, { readonly seenAt: number; readonly aliveSince: number | null }>>
  >
  readonly decidedAt: number | null
  /** The event of the oldest batch that has not ended. */
  readonly batch: { readonly since: number; readonly id: string } | null
  /** Events that are ready for their first attempt, or that were in a batch that crashed. */
  readonly waiting: Omit<Failing, 'error'> | null
  readonly events: readonly (Failing & {
    readonly hook: string | null
    readonly dead: number
    readonly orders: number
    readonly newestAt: number
  })[]
  readonly fetches: readonly (Failing & {
    readonly source: string
    readonly merchant: string | null
    readonly isTold: boolean
  })[]
  readonly fetchDueAt: number | null
  readonly operations: readonly (Failing & {
    readonly destination: string
    readonly dead: number
    readonly unknown: number
    readonly newestAt: number
  })[]
  readonly destinations: readonly {
    readonly name: string
    readonly queued: number
    readonly dueAt: number | null
    readonly pausedAt: number | null
    readonly closedUntil: number | null
    readonly failures: number
  }[]
  readonly findings: readonly FindingFacts[]
  readonly sources: readonly SourceFacts[]
  /** `dueAt` and `id` are those of the next deadline. `isPast` says that every deadline has passed. */
  readonly disputes:
    | (Omit<Failing, 'error'> & {
        readonly newestAt: number
        readonly dueAt: number | null
        readonly isPast: boolean
      })
    | null
  readonly repairs: { readonly count: number; readonly since: number } | null
  readonly retentionError: string | null
  readonly hasRestoreCheck: boolean
}

/** Why this release cannot run on the schema, whose other facts may then be unreadable. */
export interface SchemaProblem {
  readonly schemaError: string
}

export async function readFacts(
  db: Database,
  config: ResolvedConfig,
): Promise<Facts | SchemaProblem> {
  const { version, runsFrom } = await readVersions(db)
  if (runsFrom > newestMigration) return { schemaError: newerMessage(db, version) }
  if (version < newestMigration)
    return {
      schemaError: `${describeSchema(db)} is at migration ${version}, this code needs ${newestMigration}: run "hookledger migrate"`,
    }
  const all = [...config.sources.values()]
  const sources = all.map(({ name, source: { provider, records }, account }) => ({
    name,
    provider,
    // A source also receives for connected accounts, so the account counts only between two sources of one provider.
    account: all.filter(({ source }) => source.provider === provider).length > 1 ? account : null,
    own: account,
    hasRecords: records !== undefined,
  }))
  const [row] = await db.query<{ facts: string }>({
    text: factsSql(db.schema),
    values: [JSON.stringify(sources)],
  })
  return {
    ...(JSON.parse(row?.facts ?? '{}') as Facts),
    reconcileMs: config.reconcile?.everyMs ?? null,
  }
}

const ms = (time: string): string => `(extract(epoch from ${time}) * 1000)::bigint`
const list = (query: string): string => `(select coalesce(json_agg(x), '[]') from (${query}) x)`
const one = (query: string): string => `(select to_json(x) from (${query}) x)`
const first = (value: string, order: string): string => `(array_agg(${value} order by ${order}))[1]`

/** `offset 0` keeps a lookup by key from becoming a scan of a table that grows. */
function factsSql(s: string): string {
  const event = (key: string): string => `cross join lateral (
    select e.received_at, concat_ws(':', n.provider, n.provider_account, n.environment) || '/' || e.event_id as id
    from ${s}inbox_events e join ${s}sources n using (source_id) where e.event_key = ${key} offset 0) e`
  return `with configured as (
    select * from json_to_recordset($1::json) as c(name text, provider text, account text, own text, "hasRecords" boolean))
  select to_json(facts)::text as facts from (select ${ms('clock_timestamp()')} as now,
    (select coalesce(json_object_agg(caller, x), '{}') from (
      select caller, ${ms('first_at')} as "firstAt", ${ms('called_at')} as "calledAt", ${ms('completed_at')} as "completedAt",
        result, cannot_start as "cannotStart",
        (select percentile_disc(0.5) within group (order by gap desc) from unnest(gaps_ms) gap) as "usualGapMs"
      from ${s}invocations where caller in ('worker', 'cron', 'cron_refused', 'webhook')) x) as invocations,
    (select coalesce(json_object_agg(role, x), '{}') from (
      select role, ${ms('max(seen_at)')} as "seenAt",
        ${ms(`min(started_at) filter (where seen_at > clock_timestamp() - interval '30 seconds')`)} as "aliveSince"
      from ${s}processes, unnest(roles) role group by role) x) as roles,
    (select ${ms('decided_at')} from ${s}ledger_decisions order by decision_id desc limit 1) as "decidedAt",
    ${one(`select ${ms('started_at')} as since, e.id from ${s}inbox_batches b ${event('b.event_keys[1]')} order by started_at limit 1`)} as batch,
    ${one(`select w.count, ${ms('e.received_at')} as since, e.id from (
        select count(*), min(event_key) as key from (
          select event_key from ${s}inbox_ready where attempts = 0
          union all select event_key from ${s}inbox_suspects) w) w ${event('w.key')}`)} as waiting,
    ${list(`select hook, count(*), count(*) filter (where is_dead) as dead, count(distinct order_id) as orders,
        ${ms('min(e.received_at)')} as since, ${ms('max(e.received_at)')} as "newestAt",
        ${first('error', 'event_key')} as error, ${first('e.id', 'event_key')} as id
      from (select event_key, hook, order_id, regexp_replace(reason, '^failed \\d+ times, last: ', '') as error, attempts, true as is_dead
          from ${s}inbox_dead x where not exists (select from ${s}findings f
            where f.event_key = x.event_key and f.order_id is null and f.kind = 'dead_event' and f.state in ('dismissed', 'closed') offset 0)
        union all select event_key, hook, order_id, last_error, attempts, false from ${s}inbox_delayed
          -- A broken rows query uses no attempt. Neither does a short wait for a row, which is no failure.
          where attempts > 0 or last_error not like 'waits for %') f
      ${event('f.event_key')} where is_dead or attempts > 1 or e.received_at < now() - interval '5 minutes'
      group by hook, ${errorGroupSql('error')} order by count(*) desc, since`)} as events,
    ${list(`select coalesce(c.name, n.provider) as source, nullif(n.provider_account, c.own) as merchant, count(*), bool_or(told) as "isTold",
        ${ms('min(asked_at)')} as since, ${first('last_error', 'asked_at')} as error, ${first('order_id', 'asked_at')} as id
      from ${s}fetches join ${s}sources n using (source_id)
      left join configured c on c.provider = n.provider and n.provider_account = coalesce(c.account, n.provider_account)
      where attempts > 0 and last_error is not null
      group by 1, 2, ${errorGroupSql('last_error')} order by merchant nulls first, count(*) desc limit 20`)} as fetches,
    (select ${ms('min(due_at)')} from ${s}fetches where attempts = 0) as "fetchDueAt",
    ${outboxSql(s)},
    ${list(`select f.*, (select subject from ${s}orders where order_id = f."order") as subject from (
        select distinct on (kind) kind, count(*) over kinds, count(*) filter (where due_at < now()) over kinds as overdue,
          ${ms('min(first_seen_at) over kinds')} as since, ${ms('max(first_seen_at) over kinds')} as "newestAt",
          finding_id as id, class, severity, order_id as "order", evidence
        from ${s}findings where state in ('open', 'repairing') window kinds as (partition by kind)
        order by kind, evidence ->> 'commits' = 'lost' desc nulls last, severity = 'high' desc, due_at, finding_id) f order by since`)} as findings,
    ${list(`select c.name, c."hasRecords", ${ms('done.finished_at')} as "completedAt", ${webhookFactsSql(s)},
        ${one(`select state, error, ${ms('started_at')} as "startedAt", ${ms('seen_at')} as "seenAt",
            (select ${ms('min(started_at)')} from ${s}reconciliation_runs
              where source = c.name and started_at > coalesce(done.started_at, '-infinity')) as since
          from ${s}reconciliation_runs where source = c.name and (state <> 'running' or seen_at < now() - interval '5 minutes')
          order by started_at desc limit 1`)} as run
      from configured c left join lateral (select started_at, finished_at from ${s}reconciliation_runs
        where source = c.name and state = 'complete' and how <> 'range' order by started_at desc limit 1) done on true`)} as sources,
    ${one(disputesSql(s))} as disputes,
    ${one(`select count(*), ${ms('min(applied_at)')} as since from ${s}repairs where verified_at is null having count(*) > 0`)} as repairs,
    (select last_error from ${s}retention) as "retentionError",
    exists (select from ${s}incarnations) as "hasRestoreCheck") facts`
}

function outboxSql(s: string): string {
  const columns =
    'operation_id, sequence, destination, state, next_attempt_at, created_at, last_error'
  const unfinished = `(select ${columns}, false as is_asking from ${s}outbox_operations where next_attempt_at is not null
    union all select ${columns}, false from ${s}outbox_operations where state = 'sending'
    union all select ${columns}, true from ${s}outbox_operations where state in ('dead', 'uncertain') and next_attempt_at is null)`
  return `${list(`select destination, count(*), count(*) filter (where state = 'dead') as dead,
      count(*) filter (where is_asking and state = 'uncertain') as unknown, ${ms('min(created_at)')} as since, ${ms('max(created_at)')} as "newestAt",
      coalesce(${first('last_error', 'is_asking desc, sequence')}, 'no error was recorded') as error,
      ${first('operation_id', 'is_asking desc, sequence')} as id
    from ${unfinished} o left join ${s}outbox_destinations d using (destination)
    -- A purchase is retried for as long as the buyer's bank takes, which is no failure.
    where is_asking or d.paused_at is null and last_error not like '% is still being processed'
    group by destination having bool_or(is_asking) or min(created_at) < now() - interval '5 minutes' order by since`)} as operations,
  ${list(`select destination as name, count(o.state) filter (where not is_asking) as queued, ${ms('min(next_attempt_at)')} as "dueAt",
      ${ms('min(paused_at)')} as "pausedAt", ${ms('min(closed_until)')} as "closedUntil", min(failures) as failures
    from ${s}outbox_destinations full join ${unfinished} o using (destination) group by destination order by destination`)} as destinations`
}

/** Orders and billing record each status of a dispute as an effect. A card network decides within half a year. */
function disputesSql(s: string): string {
  const isPast = `(due <= ${ms('now()')}) is true`
  return `select count(*), ${ms('min(recorded_at)')} as since, ${ms('max(recorded_at)')} as "newestAt", bool_and(${isPast}) as "isPast",
      min(due) filter (where not ${isPast}) as "dueAt", ${first('order_id', `${isPast}, due, recorded_at`)} as id
    from (select distinct on (order_id, coalesce(data ->> 'dispute', data ->> 'id')) order_id, recorded_at, data ->> 'status' as status,
        case when jsonb_typeof(data -> 'dueMs') = 'number' then (data ->> 'dueMs')::numeric end as due
      from ${s}fulfillment_effects where effect_type = 'dispute' and recorded_at > now() - interval '180 days'
      order by order_id, coalesce(data ->> 'dispute', data ->> 'id'), decision_id desc, effect_reference desc) d
    cross join lateral (select state, workflow from ${s}orders where order_id = d.order_id offset 0) o
    where case when o.workflow = 'app-orders' or o.workflow like 'billing-%' then status = 'open' else o.state = 'disputed' end
    having count(*) > 0`
}
