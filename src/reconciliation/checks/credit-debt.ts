/** Finds negative balances: credits were spent and then taken back. */
import type { Database } from '../../postgres/executor.ts'
import { finding } from '../../workflow/finding-kinds.ts'
import { openFindings } from '../findings/read.ts'
import type { CompareContext } from '../id-set.ts'
import type { Rechecked } from '../findings/write.ts'
import type { Discrepancy } from '../ports.ts'
import { local } from './local-discrepancy.ts'

/** The present debts, and the open findings whose debt is gone. */
export async function checkCreditDebt({
  db,
  findings,
}: CompareContext): Promise<{ found: Discrepancy[]; settled: Rechecked['agreed'] }> {
  const found = await debts(db)
  const owing = new Set(
    found.map(({ draft, source }) => findings.id(draft.kind, source, draft.about)),
  )
  const settled = []
  for await (const page of openFindings(db, ['credit_debt']))
    for (const { id } of page)
      if (!owing.has(id)) settled.push({ id, because: 'the balance is no longer negative' })
  return { found, settled }
}

async function debts(db: Database): Promise<Discrepancy[]> {
  const s = db.schema
  const rows = await db.query<
    Record<'account_id' | 'subject' | 'credit' | 'order_id' | 'balance', string>
  >({
    text: `select a.account_id, a.subject, l.credit, l.order_id, b.balance
      from (select distinct on (account_id, credit) account_id, credit, order_id from ${s}credit_lots
        where revoked > 0 and live and remaining < 0 order by account_id, credit, lot_id desc) l
      join ${s}credit_accounts a using (account_id)
      cross join lateral ${s}credit_balance(a.subject, l.credit) b(balance)
      where b.balance < 0`,
  })
  return rows.map(({ account_id: account, subject, credit, order_id: orderId, balance }) =>
    local(
      finding('credit_debt', `credits:${account}:${credit}`, {
        subject,
        credit,
        balance: Number(balance),
      }),
      orderId,
    ),
  )
}
