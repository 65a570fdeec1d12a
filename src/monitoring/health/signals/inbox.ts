/** The events that are not finished. */
import { codeSql } from '../../../base/core/failure-codes.ts'
import { isSettledEventSql } from '../../../base/core/finding-states.ts'
import { errorGroupSql, isRetriedWhenDeadSql } from '../../../engine/inbox/event-failures.ts'
import { isWaitSql, lastErrorSql } from '../stored-errors.ts'
import {
  caseSql,
  earliest,
  first,
  list,
  ms,
  one,
  paidSql,
  type Amount,
  type Failing,
  type SignalSql,
} from './signal.ts'

type Queue = 'ready' | 'delayed' | 'suspects' | 'gathers' | 'deferred' | 'overdue' | 'dead'

export interface InboxSignals {
  /** The length of each queue, and the arrival of the oldest event that waits for a worker, or for a fetch. */
  readonly inbox: Readonly<
    Record<Queue, number> & Record<'pendingAt' | 'gatherAt' | 'nextDeadlineAt', number | null>
  >
  readonly deferredAt: number | null
  /** Ready rows whose event is finished, and that only wait to be dropped. Counting them costs a lookup each. */
  readonly finishedReady: number
  /** Unlike `inbox.dead`, this leaves out the events whose finding an operator has dismissed. */
  readonly deadNeedingAction: {
    readonly count: number
    readonly cases: number
    readonly newestAt: number | null
  }
  readonly decidedAt: number | null
  /** The batches that have not ended, with the first unfinished event of the oldest. */
  readonly batch: {
    readonly count: number
    readonly since: number
    readonly id: string | null
  } | null
  /** Events that are ready for their first attempt, or that were in a batch that crashed. */
  readonly waiting: Omit<Failing, 'error' | 'errorCode'> | null
  readonly failingEvents: readonly (Failing & {
    readonly hook: string | null
    readonly dead: number
    /** Those of the dead that are retried slowly. */
    readonly retried: number
    readonly orders: number
    readonly cases: number
    readonly money: readonly Amount[]
    readonly order: string | null
    readonly newestAt: number
    /** The account of the oldest, as `replay --source` takes it. */
    readonly account: string
    readonly accounts: number
  })[]
  /** The dead events that `replay --failed` runs. `postponed` have a problem that is dismissed until a date. */
  readonly replayable: readonly {
    readonly account: string
    readonly dead: number
    readonly postponed: number
    /** The first few of those. */
    readonly ids: readonly string[] | null
  }[]
}

/** Where an event is while it waits for a worker, a retry or a fetch. */
export const pendingQueues = {
  ready: 'inbox_ready',
  delayed: 'inbox_delayed',
  suspects: 'inbox_suspects',
  gathers: 'inbox_gathers where waiting',
} as const

export const eventSql = (s: string, key: string): string => `lateral (
  select e.received_at, e.event_type, e.event_id, n.provider || ':' || n.provider_account as account,
    concat_ws(':', n.provider, n.provider_account, n.environment) || '/' || e.event_id as id
  from ${s}inbox_events e join ${s}sources n using (source_id) where e.event_key = ${key} offset 0) e`

/** Keys are given in order of arrival, so the least key is the oldest event. */
const arrival = (s: string, key: string): string =>
  `(select ${ms('received_at')} from ${s}inbox_events where event_key = ${key})`

/** One scan finds those with an open finding. The others are looked up, by their order if their finding names one. */
function deadNeedingAction(s: string): string {
  const ended = `select from ${s}findings f where f.event_key = x.event_key and f.kind = 'dead_event' and f.state in ('dismissed', 'closed')`
  return `${s}inbox_dead x where event_key = any (array(
      select event_key from ${s}findings where kind = 'dead_event' and state in ('open', 'repairing') limit 1000))
    or not exists (${ended} and f.order_id is null union all ${ended} and f.order_id = x.order_id offset 0)`
}

export const inboxSignals: SignalSql<InboxSignals> = {
  inbox(s) {
    const queue = (from: string): string =>
      `(select count(*), min(event_key) as key from ${s}${from})`
    return one(`select r.count as ready, d.count as delayed, u.count as suspects, g.count as gathers, w.*,
        (select count(*) from ${s}inbox_dead) as dead,
        least(${arrival(s, 'r.key')}, ${arrival(s, 'd.key')}, ${arrival(s, 'u.key')}) as "pendingAt",
        ${arrival(s, 'g.key')} as "gatherAt"
      from ${queue(pendingQueues.ready)} r, ${queue(pendingQueues.delayed)} d, ${queue(pendingQueues.suspects)} u, ${queue(pendingQueues.gathers)} g,
        (select count(*) as deferred, count(*) filter (where overdue) as overdue,
          ${ms('min(deadline_at) filter (where not overdue)')} as "nextDeadlineAt" from ${s}inbox_deferred) w`)
  },
  deferredAt: (s) => arrival(s, `(select min(event_key) from ${s}inbox_deferred)`),
  finishedReady: (s) => `(select count(*) from ${s}inbox_ready r
    where exists (select from ${s}ledger_decisions d where d.event_key = r.event_key and d.final offset 0))`,
  deadNeedingAction: (s) =>
    one(`select coalesce(sum(events), 0) as count, count(*) as cases, ${ms('max(died_at)')} as "newestAt"
      from (select count(*) as events, min(died_at) as died_at from ${deadNeedingAction(s)} group by ${caseSql('event_key')}) c`),
  decidedAt: (s) =>
    `(select ${ms('decided_at')} from ${s}ledger_decisions order by decision_id desc limit 1)`,
  batch: (s) =>
    one(`select count(*) over (), ${ms('started_at')} as since, e.id
      from ${s}inbox_batches b, lateral (select min(event_key) as key from ${s}inbox_ready where event_key = any (b.event_keys)) r
      left join ${eventSql(s, 'coalesce(r.key, b.event_keys[1])')} on true order by started_at limit 1`),
  waiting: (s) =>
    one(`select w.count, ${ms('e.received_at')} as since, e.id from (
      select count(*), min(event_key) as key from (
        select event_key from ${s}inbox_ready where attempts = 0
        union all select event_key from ${s}inbox_suspects) w) w, ${eventSql(s, 'w.key')}`),
  failingEvents: (s) =>
    list(`select hook, count, dead, retried, orders, cases, since, "newestAt", error, "errorCode", id, "order", account, accounts,
        ${paidSql(s, 'g.ids', 'g.amounts', 'g.currencies')} as money
      from (select hook, count(*), count(*) filter (where is_dead) as dead, count(distinct order_id) as orders,
        count(*) filter (where event_key in (select event_key from ${s}event_failures slow where ${isRetriedWhenDeadSql(s, 'slow')})) as retried,
        ${ms('min(e.received_at)')} as since, count(*) filter (where is_first) as cases,
        coalesce(${ms('max(e.received_at) filter (where is_first)')}, 0) as "newestAt",
        ${first('error', 'event_key')} as error, ${first('code', 'event_key')} as "errorCode",
        ${first('e.id', 'event_key')} as id, ${first('order_id', 'event_key')} as "order",
        ${first('e.account', 'event_key')} as account, count(distinct e.account) as accounts,
        array_agg(order_id) as ids, array_agg(amount) as amounts, array_agg(currency) as currencies
      from (select *, row_number() over (partition by ${caseSql('event_key')} order by event_key) = 1 as is_first from (
        select event_key, hook, order_id, amount, currency, ${lastErrorSql('reason')} as error, ${codeSql('reason')} as code, attempts, true as is_dead from ${deadNeedingAction(s)}
        union all select event_key, hook, order_id, amount, currency, last_error, ${codeSql('last_error')}, attempts, false from ${s}inbox_delayed
          -- A broken rows query uses no attempt. Neither does a short wait for a row, which is no failure.
          where attempts > 0 or not ${isWaitSql('last_error')}) x) f,
        ${eventSql(s, 'f.event_key')}
      where is_dead or attempts > 1 or e.received_at < now() - interval '5 minutes'
      group by hook, ${errorGroupSql('error')}) g order by count desc, since`),
  replayable: (s) =>
    list(`select e.account, count(*) as dead, count(*) filter (where is_postponed) as postponed,
        (array_agg(e.event_id order by event_key) filter (where is_postponed))[1:5] as ids
      from (select event_key, event_key in (select event_key from ${s}findings where state = 'dismissed' and kind = 'dead_event') as is_postponed
        from ${s}inbox_dead x where not ${isSettledEventSql(s, 'x.event_key')}) d, ${eventSql(s, 'd.event_key')}
      where exists (select from ${s}inbox_delayed
        union all select from ${s}findings where kind = 'dead_event' and state in ('open', 'repairing'))
      group by e.account`),
}

/** The arrival of the oldest event that is neither decided nor deferred. */
export function unprocessedAt({ pendingAt, gatherAt }: InboxSignals['inbox']): number | null {
  return earliest([pendingAt, gatherAt])
}
