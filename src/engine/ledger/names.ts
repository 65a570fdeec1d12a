/**
 * The names of orders. A deferral upserts a placeholder, and learning a name upserts the order's id. Both write
 * the same row, so a waiting event cannot miss the name that it waits for: whichever comes second waits for the
 * first commit and sees it. The waiter then decides again, or the other side wakes it in a later statement.
 *
 * A sweep looks for missed wake-ups and logs a warning. Tests require it to find none.
 */
import { columnsOf } from '../../base/postgres/columns.ts'
import type { Database, Executor } from '../../base/postgres/executor.ts'
import { checkedWrite } from '../../base/postgres/write-parts.ts'
import { nameKey, type SourceName } from '../workflow/order.ts'
import type { BoundNames } from '../workflow/route/plan-batch.ts'
import type { NamedOrder } from '../workflow/route/resolve-event.ts'
import { byteOrder } from './byte-order.ts'
import type { SharedNames } from '../workflow/define/built-in.ts'

/** The kind of name that is an order's own id. */
export const orderKind = 'order'

/** Looks up names without locking them. Placeholders are left out. */
export async function lookupNames(
  db: Database,
  tx: Pick<Executor, 'query'>,
  names: readonly SourceName[],
  shared: readonly SharedNames[] = [],
): Promise<BoundNames> {
  const distinct = [...new Map(names.map((name) => [nameKey(name), name])).values()]
  if (distinct.length === 0) return new Map()
  const twins = shared
    .map(
      ({ kinds, groupsSql }) =>
        `select ids, ${kinds ? `'{${kinds.join()}}'` : 'null'}::text[] as kinds from (${groupsSql}) g`,
    )
    .join(' union all ')
  const ofTwins =
    twins &&
    `and n.order_id is not null union all select n.* from twins t cross join lateral (select * from ${db.schema}order_names
        where source_id = any (t.ids) and kind = k.kind and name = k.name and order_id is not null offset 0) n
      where k.source_id = any (t.ids) and (t.kinds is null or k.kind = any (t.kinds)) limit 1`
  const rows = await tx.query<SourceName & NamedOrder>({
    text: `${twins && `with twins as materialized (${twins}) `}select k.source_id as "sourceId", n.kind, n.name as value, n.order_id as "orderId", o.workflow
      from unnest($1::integer[], $2::text[], $3::text[]) as k(source_id, kind, name)
      cross join lateral (select * from ${db.schema}order_names n
        where n.source_id = k.source_id and n.kind = k.kind and n.name = k.name ${ofTwins || 'offset 0'}) n
      cross join lateral (select o.workflow from ${db.schema}orders o where o.order_id = n.order_id offset 0) o`,
    repeated: true,
    values: columnsOf(distinct, 'sourceId', 'kind', 'value'),
  })
  return new Map(
    rows.map((row) => [nameKey(row), { orderId: row.orderId, workflow: row.workflow }]),
  )
}

/** Locks the order's own name, so that opening the order and deferring an event for it take turns. */
export async function writeOwnName(s: string, tx: Executor, orderId: string): Promise<void> {
  await tx.query({
    text: `insert into ${s}order_names as n (source_id, kind, name, order_id) values (0, '${orderKind}', $1, $1)
      on conflict (source_id, kind, name) do update set order_id = excluded.order_id`,
    values: [orderId],
  })
}

/** A name to write. Its `orderId` is null for the placeholder of a wait. */
export interface NameWrite extends SourceName {
  readonly orderId: string | null
}

/**
 * Upserts names, sorted by their full key. Returns those that belong to another order, or to any order if only a
 * placeholder was wanted. A name never changes its order. With `isLater`, it returns none, and such a name fails
 * the transaction.
 */
export async function writeNames(
  db: Database,
  tx: Executor,
  writes: readonly NameWrite[],
  isLater = false,
): Promise<readonly (SourceName & { readonly orderId: string })[]> {
  const wanted = new Map<string, NameWrite>()
  for (const write of writes) {
    const known = wanted.get(nameKey(write))
    if (known === undefined || known.orderId === null) wanted.set(nameKey(write), write)
  }
  const sorted = [...wanted.values()].sort(
    (a, b) => a.sourceId - b.sourceId || byteOrder(a.kind, b.kind) || byteOrder(a.value, b.value),
  )
  if (sorted.length === 0) return []
  const asked =
    'unnest(:1::integer[], :2::text[], :3::text[], :4::text[]) as w(source_id, kind, name, order_id)'
  const sql = `named as (insert into ${db.schema}order_names as n (source_id, kind, name, order_id)
      select * from ${asked} order by source_id, kind collate "C", name collate "C"
      on conflict (source_id, kind, name) do update set order_id = coalesce(n.order_id, excluded.order_id)
      returning source_id, kind, name, order_id),
    elsewhere as (select * from named where order_id is not null
      except all select source_id, kind collate "C", name collate "C", order_id collate "C" from ${asked})`
  const values = columnsOf(sorted, 'sourceId', 'kind', 'value', 'orderId')
  return tx.query<SourceName & { readonly orderId: string }>(
    isLater
      ? checkedWrite(db.schema, [{ name: 'elsewhere', sql, values, expected: 0 }])
      : {
          text: `with ${sql.replace(/:(?=\d)/g, '$')}
            select source_id as "sourceId", kind, name as value, order_id as "orderId" from elsewhere`,
          values,
          repeated: true,
        },
  )
}
