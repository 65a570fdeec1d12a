/** The reads from providers that decisions wait for. */
import { codeSql } from '../../../base/core/failure-codes.ts'
import { errorGroupSql } from '../../../engine/inbox/event-failures.ts'
import { first, list, ms, one, type Failing, type SignalSql } from './signal.ts'

export interface FetchSignals {
  readonly fetches: {
    readonly count: number
    readonly failing: number
    readonly since: number | null
    /** When the earliest first attempt became due. */
    readonly dueAt: number | null
    readonly error: string | null
  }
  readonly failingFetches: readonly (Failing & {
    readonly source: string
    readonly merchant: string | null
    /** A finding reports it. */
    readonly isTold: boolean
  })[]
  /** The circuit breakers that no success has closed. After `until`, one lets a trial through. */
  readonly fetchBreakers: readonly {
    readonly budget: string
    readonly until: number
    readonly failures: number
  }[]
}

export const fetchSignals: SignalSql<FetchSignals> = {
  fetches: (s) =>
    one(`select count(*), count(*) filter (where attempts > 0) as failing, ${ms('min(asked_at)')} as since,
        ${ms('min(due_at) filter (where attempts = 0)')} as "dueAt",
        (array_agg(last_error order by asked_at) filter (where last_error is not null))[1] as error
      from ${s}fetches`),
  failingFetches: (s) =>
    list(`select coalesce(c.name, n.provider) as source, nullif(n.provider_account, c.own) as merchant, count(*), bool_or(told) as "isTold",
        ${ms('min(asked_at)')} as since, ${first('last_error', 'asked_at')} as error,
        ${first(codeSql('last_error'), 'asked_at')} as "errorCode", ${first('order_id', 'asked_at')} as id
      from ${s}fetches join ${s}sources n using (source_id)
      left join configured c on c.provider = n.provider and n.provider_account = coalesce(c.account, n.provider_account)
      where attempts > 0 and last_error is not null
      group by 1, 2, ${errorGroupSql('last_error')} order by merchant nulls first, count(*) desc limit 20`),
  fetchBreakers: (s) =>
    list(
      `select budget, ${ms('closed_until')} as until, failures from ${s}fetch_budgets where closed_until is not null order by budget`,
    ),
}
