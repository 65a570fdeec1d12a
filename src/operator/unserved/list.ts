/** The list of paid sales that are not served, oldest first. */
import { presentSubject } from '../../base/postgres/present-subject.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { unservedSql } from '../../monitoring/manual-deliveries/unserved-sql.ts'
import { queryUnserved, type UnservedSale } from '../../monitoring/manual-deliveries/unserved.ts'
import { z } from 'zod'
import { textFilter } from '../shared/inputs.ts'
import { defineList, type ListRequest } from '../shared/list.ts'
import { cursorForms, pageOf, readCursor, type Page } from '../shared/pager.ts'
import type { ApiRoute } from '../shared/route.ts'
import { describeUnserved, unservedCause, unservedSaleView } from './sales.ts'

const filters = {
  cause: unservedCause.optional(),
  /** As a row or the list of failures has it. */
  error: z.string().max(2000).optional(),
  subject: textFilter,
  order_id: textFilter,
}

export async function listUnserved(
  db: Database,
  { cause, error, subject, order_id: order, cursor, limit }: ListRequest<typeof filters>,
): Promise<Page<UnservedSale>> {
  const [since, id] = readCursor(cursor, [cursorForms.timestamptz, cursorForms.text]) ?? []
  const rows = await queryUnserved<UnservedSale & { at: string }>(
    db,
    `select *, since::text as at from (${unservedSql(db.schema)}) x
      where ($1::text is null or cause = $1) and ($2::text is null or error = $2)
        and ($3::text is null or subject = ${presentSubject(db.schema, '$3')}) and ($4::text is null or id = $4)
        and ($5::timestamptz is null or (since, id) > ($5, $6::text))
      order by since, id limit $7`,
    [cause, error, subject, order, since, id, limit + 1].map((value) => value ?? null),
  )
  return pageOf(rows, limit, (last) => [last.at, last.id])
}

export const unservedList: readonly ApiRoute[] = defineList({
  name: 'unserved',
  summary: 'List the paid sales that are not served, refunded or answered, oldest first.',
  filters,
  item: unservedSaleView,
  async page(db, request, { config }, identity) {
    const { items, next } = await listUnserved(db, request)
    return { items: await describeUnserved(db, config.orders, items, identity), next }
  },
})
