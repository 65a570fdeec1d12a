/** What each order entitles a subject to, sorted by subject. */
import { z } from 'zod'
import { digits, flag, text, time } from '../shared/columns.ts'
import { flagFilter, textFilter } from '../shared/inputs.ts'
import { defineList } from '../shared/list.ts'
import { readPage, startsWith } from '../shared/pager.ts'

const listedEntitlement = z.strictObject({
  subject: text,
  entitlement: text,
  order_id: text,
  quantity: digits.nullable(),
  valid_until: time.nullable(),
  /** It is active and has not expired. */
  in_force: flag,
  granted_by: digits.nullable(),
  changed_by: digits,
})

export const entitlementFilters = {
  /** The beginning of a subject. */
  subject: textFilter,
  entitlement: textFilter,
  order_id: textFilter,
  in_force: flagFilter,
}

const inForce = (s: string): string =>
  `t.active and (t.valid_until is null or t.valid_until > ${s}billing_time())`

export const entitlementList = defineList({
  name: 'entitlements',
  summary: 'List entitlements and their orders, by subject.',
  filters: entitlementFilters,
  item: listedEntitlement,
  hasOwnExport: true,
  page: (db, filter) =>
    readPage(db, listedEntitlement, filter, {
      table: `${db.schema}entitlements`,
      keys: { subject: 'text', entitlement: 'text', order_id: 'text' },
      lookup: { 't.order_id = ?': filter.order_id },
      indexed: startsWith('t.subject', filter.subject),
      scanned: {
        't.entitlement = ?': filter.entitlement,
        [inForce(db.schema)]: filter.in_force || undefined,
      },
      columns: `t.*, ${inForce(db.schema)} as in_force`,
      // Otherwise a scan that covers most of the table would be planned as a sort.
      setup: 'set local enable_sort = off; set local jit = off',
    }),
})
