/** Reads the paid sales that are not served. Every page and command that shows one gets it from here. */
import type { Database, Value } from '../../base/postgres/executor.ts'
import { presentSubject } from '../../base/postgres/present-subject.ts'
import { unservedKinds, unservedSql, type UnservedCause } from './unserved-sql.ts'

export interface UnservedSale {
  /** The id of its order, or `event:KEY` if only an event knows the sale. */
  readonly id: string
  readonly cause: UnservedCause
  readonly since: Date | string
  readonly subject: string | null
  readonly amount: string | null
  readonly currency: string | null
  /** The error of its oldest failing event, without numbers and ids. */
  readonly error: string | null
  /** The keys of the events that fail or wait for it, oldest first. */
  readonly events: readonly string[]
  /** The ids of its problems that are not closed, the main one first. */
  readonly problems: readonly string[]
  readonly hasOpenProblem: boolean
  /** Set if all its problems are put off. */
  readonly remindAt: Date | string | null
}

/** What the sales must be about. A sale matches if it has any of these. */
export interface SaleFilter {
  readonly orderIds?: readonly string[] | undefined
  readonly eventKeys?: readonly string[] | undefined
  readonly subjects?: readonly string[] | undefined
}

/** The cause in words that need no knowledge of the app's code. */
export const causeWords: Readonly<Record<UnservedCause, string>> = {
  held: 'The payment is held until somebody decides about it.',
  unknown_price: 'Its price is not in the catalogue.',
  no_user: 'The purchase names no user.',
  failing: 'The app fails to deliver it, and keeps trying.',
  stopped: 'The app failed to deliver it, and tries again only after a replay.',
}

/** Compiling the query would take longer than running it. */
export function queryUnserved<Row extends object>(
  db: Database,
  text: string,
  values: Value[],
): Promise<Row[]> {
  return db.transaction((tx) => tx.query<Row>({ text, values }), { setup: 'set local jit = off' })
}

/** Oldest first. The result also has the other unserved sales of their subscriptions. */
export async function unservedSales(db: Database, filter: SaleFilter): Promise<UnservedSale[]> {
  const among = { orders: '$1::text[]', keys: '$2::bigint[]' }
  const text = `${unservedSql(db.schema, among)} order by since, id`
  return queryUnserved(db, text, await withRelated(db, filter))
}

/** The sale of an order of the app's own workflow is listed under its event. */
export async function unservedSale(db: Database, id: string): Promise<UnservedSale | undefined> {
  const sales = await unservedSales(db, { orderIds: [id] })
  return sales.find((sale) => sale.id === id) ?? sales.find((sale) => orderOf(sale) === null)
}

/** A row of the list can have a subscription's events and problems, and several events that share only a payment. */
async function withRelated(
  db: Database,
  { orderIds = [], eventKeys = [], subjects = [] }: SaleFilter,
): Promise<[orderIds: string[], eventKeys: string[]]> {
  const s = db.schema
  const related = await db.query<Record<'order' | 'parent' | 'key', string | null>>({
    text: `with known as materialized (
        select order_id, parent_id, event_key, sale_ids, subject from ${s}event_failures
        union all select order_id, null, event_key, null, null from ${s}inbox_dead
        union all select order_id, split_part(order_id, ':', 1) || ':subscription:' || (select data ->> 'subscription' from ${s}fulfillment_effects e
            where e.order_id = f.order_id and effect_type = 'sale' limit 1), null, null, (select subject from ${s}orders o where o.order_id = f.order_id)
          from (select order_id, kind from ${s}findings where state in ('open', 'repairing')
            union all select order_id, kind from ${s}findings where state = 'dismissed') f where kind = 'unknown_price'),
      own as materialized (select * from known where order_id = any ($1::text[]) or parent_id = any ($1::text[]) or event_key = any ($2::bigint[])
        or cardinality($3::text[]) > 0 and ${presentSubject(s, 'subject')} = any ($3::text[]))
      select order_id as "order", parent_id as parent, event_key::text as key from known
      where event_key in (select event_key from own) or coalesce(parent_id, order_id) in (select coalesce(parent_id, order_id) from own)
        or exists (select from unnest(sale_ids) id where id in (select unnest(sale_ids) from own))`,
    values: [orderIds, eventKeys, subjects],
  })
  const orders = related.flatMap(({ order, parent }) => [order, parent]).filter((id) => id !== null)
  const keys = related.flatMap(({ key }) => key ?? [])
  return [[...new Set([...orderIds, ...orders])], [...new Set([...eventKeys, ...keys])]]
}

export interface SaleProblem {
  readonly finding_id: string
  readonly kind: string
  readonly order_id: string | null
  readonly event_key: string | null
}

/** The sales that these problems are about. */
export async function unservedOf(
  db: Database,
  problems: readonly SaleProblem[],
): Promise<UnservedSale[]> {
  const own = problems.filter(({ kind }) => unservedKinds.includes(kind))
  if (own.length === 0) return []
  const ids = new Set(own.map(({ finding_id: id }) => id))
  const sales = await unservedSales(db, {
    orderIds: own.flatMap(({ order_id: id }) => id ?? []),
    eventKeys: own.flatMap(({ event_key: key }) => key ?? []),
  })
  return sales.filter((sale) => sale.problems.some((id) => ids.has(id)))
}

export function orderOf({ id }: Pick<UnservedSale, 'id'>): string | null {
  return id.startsWith('event:') ? null : id
}

/** The ids that an answer accepts. A subscription is no sale. */
export function ordersIn(sales: readonly Pick<UnservedSale, 'id'>[]): string[] {
  return sales.flatMap((sale) => (sale.id.includes(':subscription:') ? [] : (orderOf(sale) ?? [])))
}
