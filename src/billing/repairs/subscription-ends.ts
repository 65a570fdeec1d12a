/** Which subscriptions each repair ends, and when. */
import type { Database, Executor } from '../../base/postgres/executor.ts'
import type { ResolvedBilling } from '../../library/config/billing.ts'
import { readClock } from '../checks/money/read.ts'
import { refundedTimes } from '../rules/subscription/refunded-time.ts'
import type { Unfinished } from '../import/commands.ts'
import { lacksEndSql, leftBehindSql } from '../rules/subscription/left-behind.ts'
import type { EndingProblem, Memo } from '../rules/subscription/memo.ts'
import { periodSlackMs } from '../rules/subscription/paid-time.ts'
import { keptUnits, paidUntilMs, readPaidSubscriptions } from '../rules/subscription/payments.ts'

/** A subscription with its present memo, and its new end. */
export interface End {
  readonly order: string
  readonly subject: string
  readonly memo: Memo
  readonly until: string
}

export interface Plan {
  readonly ends: readonly End[]
  readonly unfinished: readonly Unfinished[]
}

/** The subscriptions of one source. */
type Group = Record<'provider' | 'account' | 'name', string> & { readonly orders: string[] }

interface Rule {
  select(db: Database, billing: ResolvedBilling): Promise<Group[]>
  /** Judges them again, because they may have changed since. */
  plan(s: string, tx: Executor, billing: ResolvedBilling, ids: readonly string[]): Promise<Plan>
}

const groupsSql = (rows: string): string =>
  `select provider, account, name, json_agg(distinct order_id order by order_id) as orders from ${rows} group by 1, 2, 3 order by 1, 2`

const removedSource: Rule = {
  select: (db, { selling }) =>
    db.query({
      text: groupsSql(`(${leftBehindSql(db.schema, selling)}) b where ${lacksEndSql(db.schema)}`),
    }),
  async plan(s, tx, { catalogue, selling }, ids) {
    const rows = await tx.query<Omit<End, 'until'> & { state: string; accessMs: number | null }>({
      text: `select order_id as "order", subject, state, memo, (select extract(epoch from max(e.valid_until))::float8 * 1000
          from ${s}entitlements e where e.order_id = b.order_id and e.active) as "accessMs"
        from (${leftBehindSql(s, selling, '$1::text[]')}) b where ${lacksEndSql(s)} order by 1`,
      values: [ids],
    })
    const nowMs = await readClock(s, tx)
    const subjects = rows.map(({ subject }) => subject)
    const bySubject = await readPaidSubscriptions(s, tx, catalogue, subjects)
    const ends = rows.map(({ state, accessMs, ...row }) => {
      const { sales = [] } = bySubject.get(row.subject)?.find((o) => o.order === row.order) ?? {}
      const paidMs = paidUntilMs(keptUnits(sales))
      const periodMs = Date.parse(row.memo.periodEnd ?? '') || 0
      // A sale can show a later period than the last fetch did, or the year of a plan with monthly usage.
      const currentMs = paidMs > periodMs + periodSlackMs ? paidMs : periodMs
      // The access of an unpaid or paused subscription already ends with its paid time or grace.
      const lastMs = state === 'active' || state === 'trialing' ? currentMs : (accessMs ?? paidMs)
      const untilMs = Math.min(lastMs || nowMs, Date.parse(row.memo.endsAt ?? '') || Infinity)
      return { ...row, until: new Date(Math.round(untilMs)).toISOString() }
    })
    return { ends, unfinished: [] }
  },
}

const renews =
  'it still renews, and its buyer would pay again: cancel it first, and run this command again'

const refundedPeriod: Rule = {
  select: (db) =>
    db.query({
      text: groupsSql(`(select o.order_id, split_part(o.order_id, ':', 1) as provider, o.provider_account as account,
          coalesce((select min(name) from ${db.schema}source_accounts a
            where (a.provider, a.account) = (split_part(o.order_id, ':', 1), o.provider_account)), o.provider_account) as name
        from ${db.schema}findings f join ${db.schema}orders o on o.order_id = (f.evidence ->> 'subscription') collate "C"
        where f.kind = 'refunded_but_running' and f.state = 'open' and f.evidence ->> 'ends_by' = 'repair') b`),
    }),
  async plan(s, tx, { catalogue, selling }, ids) {
    const rows = await tx.query<{ order: string; subject: string; isLeftBehind: boolean }>({
      text: `select order_id as "order", subject,
          order_id in (select order_id from (${leftBehindSql(s, selling, '$1::text[]')}) b) as "isLeftBehind"
        from ${s}orders where order_id = any ($1::text[]) order by 1`,
      values: [ids],
    })
    const nowMs = await readClock(s, tx)
    const subjects = rows.map(({ subject }) => subject)
    const bySubject = await readPaidSubscriptions(s, tx, catalogue, subjects)
    const [ends, unfinished]: [End[], Unfinished[]] = [[], []]
    for (const { order, subject, isLeftBehind } of rows) {
      const memo = refundedTimes(bySubject.get(subject) ?? [], nowMs).find(
        ({ subscription, paidUntil }) => subscription.order === order && paidUntil === undefined,
      )?.subscription.memo
      if (memo == null) continue
      if (memo.endsAt === undefined && !isLeftBehind) unfinished.push({ id: order, reason: renews })
      else ends.push({ order, subject, memo, until: new Date(nowMs).toISOString() })
    }
    return { ends, unfinished }
  },
}

export const endingRules: Readonly<Record<EndingProblem, Rule>> = {
  source_removed: removedSource,
  refunded_but_running: refundedPeriod,
}
