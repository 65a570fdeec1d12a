/** Whether the finding `t` reports an unrecorded payment that a failing event has recorded since. */
export function isHealedPaymentSql(s: string, t: string): string {
  return `case when ${t}.kind = 'paid_there' and ${t}.state = 'open' then
      exists (select from ${s}findings dead where dead.order_id = ${t}.order_id and dead.kind = 'dead_event' offset 0)
      and exists (select from ${s}ledger_payments p where p.order_id = ${t}.order_id and p.payment_id = ${t}.evidence ->> 'payment'
        and p.applied and p.recorded_at > ${t}.last_seen_at offset 0) else false end`
}
