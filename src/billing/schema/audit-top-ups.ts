/** The checks of top-up. They read only the tables, and share nothing with the rules. */
import type { AuditCheck } from '../../app/audit-check.ts'

/** The checks. */
export const topUpChecks: readonly AuditCheck[] = [
  {
    promise: 'P6',
    name: 'top_up_twice',
    holds: 'no top-up started before the credits of the last charged one had arrived',
    sql: (
      s,
    ) => `select 'operation:' || later as key, format('it started while the top-up %s was open', operation_id) as detail
      from (select c.*, lead(c.operation_id) over own as later, o.state
        from ${s}card_purchases c join ${s}outbox_operations o using (operation_id) where c.credit is not null
        window own as (partition by c.account_id, c.credit order by o.sequence)) p
      where later is not null and state <> 'discarded' and coalesce(outcome, 'paid') = 'paid'
        and not exists (select from ${s}credit_lots l where l.order_id = p.order_id and l.credit = p.credit)`,
  },
  {
    promise: 'P6',
    name: 'purchase_unrecorded',
    holds: 'every purchase with a saved card has an audit entry of its request or its rule',
    sql: (
      s,
    ) => `select 'operation:' || c.operation_id as key, 'no audit entry records who asked for it' as detail
      from ${s}card_purchases c left join ${s}credit_accounts a using (account_id)
      where not exists (select from ${s}operator_acts p where p.target = 'subject:' || a.subject and case p.act
        when 'billing buy' then p.details ->> 'operation' = c.operation_id::text
        when 'top-up set' then p.details ->> 'credit' = c.credit end)`,
  },
  {
    promise: 'P5',
    name: 'top_up_unwatched',
    holds: 'spends consult every top-up rule',
    sql: (
      s,
    ) => `select concat_ws(':', 'top-up', r.account_id, r.credit) as key, 'its account is not marked as having a rule' as detail
      from ${s}top_up_rules r left join ${s}credit_accounts a using (account_id) where a.has_top_ups is not true`,
  },
]
