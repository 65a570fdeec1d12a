/** Every known subject once, with its address, plan, access and balances. */
import { z } from 'zod'
import { combineHoldings, type AccessRow } from '../../billing/credits/access.ts'
import { mergedSubjectsSql } from '../../billing/overview.ts'
import { keyedPlans } from '../../postgres/keyed-plans.ts'
import { isRunningSql, planSql } from '../ledger/products.ts'
import { digits, flag, text } from '../shared/columns.ts'
import { textFilter } from '../shared/inputs.ts'
import { defineList } from '../shared/list.ts'
import { cursorForms, pageOf, pastPrefix, readCursor } from '../shared/pager.ts'
import { addressesOf } from './addresses.ts'

const listedCustomer = z.strictObject({
  subject: text,
  address: text.nullable(),
  /** The products of the subscriptions that have not ended. */
  plan: text.nullable(),
  /** Whether the free plan applies. */
  is_free: flag,
  entitlements: z.array(text),
  balances: z.array(z.strictObject({ credit: text, balance: digits })),
})

/** Where a subject can be known. Each column has an index. */
const places = [
  ['orders', 'subject'],
  ['entitlements', 'subject'],
  ['credit_accounts', 'subject'],
  ['customer_links', 'subject'],
  ['subject_merges', 'into_subject'],
] as const

function pageSql(s: string): string {
  const firsts = places.map(
    ([table, column]) => `(select distinct t.${column} as subject from ${s}${table} t
      where t.${column} > $1 and t.${column} >= $2 and t.${column} < $3
        and not exists (select from ${s}subject_merges m where m.from_subject = t.${column} offset 0) order by 1 limit $4)`,
  )
  return `select k.subject,
      (select string_agg(distinct ${planSql(s, 'o.order_id')}, ' + ') from ${s}orders o
        where o.subject = any (${mergedSubjectsSql(s, 'k.subject')}) and ${isRunningSql}) as plan,
      (select coalesce(json_agg(json_build_object('kind', kind, 'name', name, 'amount', amount::text)), '[]')
        from ${s}subject_access(k.subject, true, true)) as held
    from (${firsts.join(' union ')} order by 1 limit $4) k order by 1`
}

export const customerList = defineList({
  name: 'customers',
  summary: 'List customers with their address, plan and balances, by subject.',
  filters: {
    /** The beginning of a subject. */
    subject: textFilter.refine((id) => !id?.includes('\0'), 'must not contain NUL'),
  },
  item: listedCustomer,
  async page(db, { subject: prefix = '', cursor, limit }, { config }, identity) {
    const [after = ''] = readCursor(cursor, [cursorForms.text]) ?? []
    const rows = await db.transaction(
      (tx) =>
        tx.query<{ subject: string; plan: string | null; held: AccessRow[] }>({
          text: pageSql(db.schema),
          values: [after, prefix, pastPrefix(prefix), limit + 1],
        }),
      { setup: keyedPlans },
    )
    const addresses = await addressesOf(
      { db, identity },
      rows.map((row) => row.subject),
    )
    const catalogue = config.billing?.catalogue ?? { products: new Map(), free: undefined }
    const customers = rows.map(({ subject, plan, held }, at) => {
      const { isFree, entitlements, balances } = combineHoldings(catalogue, held, true)
      return {
        subject,
        address: addresses[at] ?? null,
        plan,
        is_free: isFree,
        entitlements: [...entitlements.keys()].sort(),
        balances: [...balances].map(([credit, balance]) => ({ credit, balance: String(balance) })),
      }
    })
    return pageOf(
      customers,
      limit,
      (last) => [last.subject],
      (row) => row,
    )
  },
})
