/** The open findings, without those that are only a note on their customer. */
import { isHealedPaymentSql } from '../../../recovery/reconciliation/findings/healed-payment.ts'
import { errorGroupSql } from '../../../engine/inbox/event-failures.ts'
import type { Evidence } from '../../../engine/workflow/kinds/kind.ts'
import { caseSql, first, list, ms, paidSql, sums, type Amount, type SignalSql } from './signal.ts'
import { isAlarmSql } from '../../registry/finding-kinds.ts'

interface Counted {
  readonly class: string
  readonly kind: string
  readonly count: number
  readonly overdue: number
  readonly since: number
  readonly newestAt: number
}

/** Findings of one kind. Held payments are also grouped by their reason, because each has its own remedy. */
export interface FindingGroup extends Counted {
  readonly money: readonly Amount[]
  /** They only report the payments of events that fail. */
  readonly isSymptom: boolean
  /** This and what follows belong to the most urgent finding of the group. */
  readonly id: string
  readonly severity: string
  readonly order: string | null
  readonly subject: string | null
  readonly evidence: Evidence
}

export interface FindingSignals {
  /** By class, kind and the destination that the evidence names. */
  readonly findingCounts: readonly (Counted & {
    readonly destination: string | null
    readonly cases: number
    readonly overdueCases: number
    readonly lastOverdueAt: number | null
    /** The restores and failovers that are known to have lost commits. */
    readonly lostCommits: number
  })[]
  readonly findings: readonly FindingGroup[]
}

/** The key of the failing event that keeps the payment of the finding `t` from being recorded, if its own problem is open. */
export function failingPaymentSql(s: string, t: string): string {
  return `case when ${t}.kind = 'paid_there' then (select min(dead.event_key) from ${s}findings dead join ${s}event_failures failure using (event_key)
    where dead.order_id = ${t}.order_id and dead.kind = 'dead_event' and dead.state in ('open', 'repairing')
      and ${t}.evidence ->> 'payment' = any (failure.payment_id || failure.sale_ids)) end`
}

/** Whether the finding `t` only reports the payment of a failing event, or of one that has healed since the last reconciliation. */
export function isSymptomSql(s: string, t: string): string {
  return `(${t}.state = 'open' and ${failingPaymentSql(s, t)} is not null or ${isHealedPaymentSql(s, t)})`
}

const open = (s: string): string =>
  `${s}findings where state in ('open', 'repairing') and ${isAlarmSql('kind')}`
const isOverdue = 'due_at < now()'
const hasLostCommits = `kind = 'database_went_back' and evidence ->> 'commits' = 'lost'`
const counted = `kind, count(*), count(*) filter (where ${isOverdue}) as overdue,
  ${ms('min(first_seen_at)')} as since, ${ms('max(first_seen_at)')} as "newestAt"`

const mostUrgent = (column: string): string =>
  first(column, `(${hasLostCommits}) is true desc, severity = 'high' desc, due_at, finding_id`)

/** A few of the group's prices. An app that creates a price for each sale has too many to name. */
const unknownPrices = `jsonb_strip_nulls(jsonb_build_object('prices',
  array_to_string((array_agg(distinct evidence ->> 'prices') filter (where kind = 'unknown_price'))[1:3], ', ')))`

/** Evidence has money as `formatMoney` writes it, such as `49.00 USD`. */
const moneySql = sums(`(select replace(m[1], '.', '')::numeric as amount, m[2] as currency
  from regexp_matches(f.amounts, '([0-9]+(?:[.][0-9]+)?) ([A-Z]{3})', 'g') m) a`)

/** The sum that a finding is about, if that is not all that its order has paid. */
const namedMoney = (s: string): string => `case
  when kind in ('refund_failed', 'credit_unreturned') then evidence ->> 'reason'
  when kind in ('request_failed', 'request_overdue') then (
    select coalesce(r.amount, sum(p.amount)) || ' ' || min(p.currency) from ${s}order_requests r join ${s}ledger_payments p using (order_id)
    where r.order_id = findings.order_id and r.key = evidence ->> 'key' and p.payment_id = coalesce(r.payment, p.payment_id) group by r.amount)
  else coalesce(evidence ->> 'kept', evidence ->> 'paid', evidence ->> 'excess', evidence ->> 'amount') end`

export const findingSignals: SignalSql<FindingSignals> = {
  findingCounts: (s) =>
    list(`select class, evidence ->> 'destination' as destination, ${counted}, count(*) filter (where (is_first or kind <> 'dead_event') and not is_symptom) as cases,
        count(*) filter (where is_first and ${isOverdue}) as "overdueCases",
        ${ms(`max(due_at) filter (where is_first and ${isOverdue})`)} as "lastOverdueAt", count(*) filter (where ${hasLostCommits}) as "lostCommits"
      from (select *, row_number() over (partition by kind, ${caseSql('finding_id')} order by due_at) = 1 as is_first, ${isSymptomSql(s, 'findings')} as is_symptom from ${open(s)}) f
      group by 1, 2, kind order by class, kind`),
  findings: (s) =>
    list(`select kind, count, overdue, since, "newestAt", id, class, severity, "order", evidence, "isSymptom",
        case when f.amounts is null then ${paidSql(s, 'f.orders')} else ${moneySql} end as money,
        (select subject from ${s}orders where order_id = f."order") as subject
      from (select ${counted}, ${isSymptomSql(s, 'findings')} as "isSymptom", ${mostUrgent('finding_id')} as id, ${mostUrgent('class')} as class, ${mostUrgent('severity')} as severity,
          ${mostUrgent('order_id')} as "order", ${mostUrgent('evidence')} || ${unknownPrices} as evidence,
          string_agg(${namedMoney(s)}, ', ') as amounts,
          array_agg(order_id) filter (where class = 'contradiction') as orders
        from ${open(s)} group by kind, "isSymptom", case when kind = 'payment_held' then ${errorGroupSql(`evidence ->> 'reason'`)} end) f
      order by since`),
}
