/** Finds negative balances: credits were spent and then taken back. */
import { finding } from '../rules/finding-kinds.ts'
import { discrepancy } from '../../reconciliation/findings/discrepancy.ts'
import {
  resolveOthers,
  type CheckDeps,
  type CheckResult,
} from '../../reconciliation/checks/check.ts'

export async function checkCreditDebt(deps: CheckDeps): Promise<CheckResult> {
  const s = deps.db.schema
  const rows = await deps.db.query<
    Record<'account_id' | 'subject' | 'credit' | 'order_id' | 'balance', string>
  >({
    text: `select a.account_id, a.subject, l.credit, l.order_id, b.balance
      from (select distinct on (account_id, credit) account_id, credit, order_id from ${s}credit_lots
        where revoked > 0 and live and remaining < 0 order by account_id, credit, lot_id desc) l
      join ${s}credit_accounts a using (account_id)
      cross join lateral ${s}credit_balance_after_refunds(a.subject, l.credit) b(balance)
      where b.balance < 0`,
  })
  const found = rows.map(({ account_id: account, subject, credit, order_id: orderId, balance }) => {
    const figures = { subject, credit, balance: Number(balance) }
    return discrepancy(finding('credit_debt', `credits:${account}:${credit}`, figures), { orderId })
  })
  const because = 'the balance is no longer negative'
  return resolveOthers(deps, found, { kinds: ['credit_debt'], because })
}
