/** P3 for credits: the lots that balances are read from agree with the append-only entries. */
import type { AuditCheck } from '../../app/audit-check.ts'

/** The checks of the credit store. */
export const creditChecks: readonly AuditCheck[] = [
  {
    promise: 'P3',
    name: 'credit_balance_differs',
    holds: 'every credit balance equals its entries, lot by lot',
    sql: (s) => `select 'lot:' || lot_id as key,
        format('%s of %s: the lot has %s (granted, revoked, spent, repaid, frozen), its entries have %s%s',
          credit, coalesce(a.subject, 'no account'), stored, booked, case when misplaced then ' in another account' end) as detail
      from (select * from ${s}credit_lots where granted > 0 or order_id is null) l
      full join (
        select lot_id, credit, array_agg(distinct account_id) as accounts, array[
            coalesce(sum(amount) filter (where kind = 'grant'), 0),
            coalesce(-sum(amount) filter (where kind in ('revoke', 'restore')), 0),
            coalesce(-sum(amount) filter (where kind in ('spend', 'unspend')), 0),
            coalesce(-sum(amount) filter (where kind = 'debt'), 0),
            count(*) filter (where kind = 'freeze') - count(*) filter (where kind = 'unfreeze')] as booked
        from ${s}credit_entries group by lot_id, credit) e using (lot_id, credit)
      left join ${s}credit_accounts a on a.account_id = l.account_id
      cross join lateral (select array[l.granted, l.revoked, l.spent, l.repaid, l.frozen::integer]::numeric[] as stored,
        not e.accounts <@ (a.merged_ids || a.account_id) as misplaced) c
      where stored is distinct from booked or misplaced`,
  },
  {
    promise: 'P3',
    name: 'credit_hold_differs',
    holds: 'every hold is charged exactly what was settled',
    sql: (s) => `select concat_ws(':', 'hold', h.account_id, h.credit, h.key) as key,
        format('%s were settled, and its entries charge %s', coalesce(h.settled, 0), e.charged) as detail
      from ${s}credit_holds h cross join lateral (select coalesce(-sum(amount), 0) as charged from ${s}credit_entries
        where account_id = h.account_id and credit = h.credit and key = h.key and kind = 'spend') e
      where coalesce(h.settled, 0) <> e.charged`,
  },
  {
    promise: 'P3',
    name: 'allowance_twice',
    holds: 'no account has two free allowances for one period',
    sql: (
      s,
    ) => `select 'lot:' || max(l.lot_id) as key, format('%s allowances of %s end at %s', count(*), l.credit, l.expires_at) as detail
      from ${s}credit_lots l join ${s}credit_entries e on e.lot_id = l.lot_id and e.kind = 'grant'
      where l.free group by e.account_id, l.credit, l.expires_at having count(*) > 1`,
  },
]
