/** Finds the sale that an owner names as delivered, with every id by which it could be delivered again. */
import { HookledgerError } from '../../core/errors.ts'
import { orderScope, scopeSql, type HandDelivery } from '../../ledger/hand-deliveries.ts'
import { ordersWorkflowName } from '../../orders/rules/options/options.ts'
import type { Database, Executor } from '../../postgres/executor.ts'
import { notFound } from '../shared/errors.ts'
import { listLines } from './lines.ts'

type Sql = Pick<Executor, 'query'>

export interface NamedOrder {
  readonly id: string
  readonly sourceId: number
  readonly state: string
  /** Null unless it is fulfilled. */
  readonly byHand: boolean | null
}

/** The app's orders of these deliveries. */
export function ordersOf(
  s: string,
  tx: Sql,
  deliveries: readonly HandDelivery[],
): Promise<NamedOrder[]> {
  const named = deliveries.flatMap(({ scope, sale, objects }) =>
    [sale, ...objects].map((id) => ({ scope, id })),
  )
  return tx.query<NamedOrder>({
    text: `with named as (select * from jsonb_to_recordset($1::text::jsonb) k(scope text, id text))
      select o.order_id as id, o.state, o.source_id as "sourceId",
        (select e.data ? 'byHand' from ${s}fulfillment_effects e where e.order_id = o.order_id and e.effect_type = 'fulfillment'
          and not exists (select from ${s}fulfillment_effects x
            where (x.order_id, x.effect_type, x.effect_reference) = (e.order_id, 'fulfillment:reversed', e.effect_reference))) as "byHand"
      from ${s}orders o where o.workflow = '${ordersWorkflowName}' and o.order_id = any (array(
        select id from named union select p.order_id from named k join ${s}sources n on n.provider = k.scope
        cross join lateral (select order_id from ${s}ledger_payments where source_id = n.source_id and payment_id = k.id offset 0) p))
      order by 1`,
    values: [JSON.stringify(named)],
  })
}

/** The recorded deliveries whose rows, taken together, meet this SQL condition. */
export function recordedDeliveries(
  s: string,
  tx: Sql,
  having: string,
  values: (string | string[])[],
): Promise<HandDelivery[]> {
  return tx.query<HandDelivery>({
    text: `select scope, sale, array_agg(object_id) as objects from ${s}hand_deliveries group by 1, 2 having ${having} order by 1, 2`,
    values,
  })
}

/** The skipped sales `k` that meet this SQL condition. */
export function skippedDeliveries(
  s: string,
  tx: Sql,
  where: string,
  value: string | string[],
): Promise<HandDelivery[]> {
  return tx.query<HandDelivery>({
    text: `select ${scopeSql(s, 'k.source_id')} as scope, sale, objects, to_jsonb(k) as question
      from ${s}skipped_sales k where ${where} order by occurred_at, sale`,
    values: [value],
  })
}

interface Found extends HandDelivery {
  /** Why it cannot be marked. */
  readonly refusal?: string | undefined
}

const served = 'Hookledger has delivered it'
const unpaid = 'none of its money is kept'

/** Accepts an order's id, or any id of a sale. @throws HookledgerError HKL_NOT_FOUND */
export async function findDelivery(db: Database, id: string): Promise<Found> {
  const s = db.schema
  const [own] = await ordersOf(s, db, [{ scope: orderScope, sale: id, objects: [] }])
  const sale = own ? undefined : ((await listedSale(db, id)) ?? (await unlistedSale(db, id)))
  const [order, other] = sale ? await ordersOf(s, db, [sale]) : [own]
  if (other !== undefined)
    throw new HookledgerError(
      'HKL_TAKINGS_INVALID',
      `${id} belongs to several orders, such as ${other.id}: name the order`,
    )
  const ids = [id, sale?.sale ?? id, order?.id ?? id]
  const [recorded] = await recordedDeliveries(s, db, 'bool_or(object_id = any ($1::text[]))', [ids])
  if (recorded !== undefined && order?.byHand !== false) return recorded
  if (order !== undefined)
    return { scope: orderScope, sale: order.id, objects: [], refusal: refusalOf(order) }
  if (sale === undefined)
    throw notFound(
      `there is no sale or order ${JSON.stringify(id.slice(0, 100))}, so nothing was changed: run "hookledger reconcile", with --from if it is older than 30 days`,
    )
  const [asked] = await skippedDeliveries(s, db, '(objects || sale) && $1::text[]', [
    sale.sale,
    ...sale.objects,
  ])
  return { ...sale, ...asked, objects: [sale.sale, ...sale.objects, ...(asked?.objects ?? [])] }
}

function refusalOf({ byHand, state }: NamedOrder): string | undefined {
  if (byHand !== null) return byHand ? undefined : served
  return ['held', 'partly_paid', 'disputed'].includes(state) ? undefined : `its order is ${state}`
}

async function listedSale(db: Database, id: string): Promise<Found | undefined> {
  const { items } = await listLines(db, { id, limit: 50 })
  const lines = items.filter(({ kind }) => kind === 'payment' || kind === 'sale')
  const line = lines.find((each) => each.id === id) ?? lines[0]
  if (line === undefined) return undefined
  const kept = lines.filter(({ outcome }) => outcome !== 'returned')
  const isServed = kept.every(({ outcome }) => outcome === 'served')
  return {
    scope: line.namespace.slice(0, line.namespace.indexOf(':')),
    sale: line.sale ?? line.payment ?? line.id,
    objects: lines.flatMap((each) => [each.id, each.payment ?? each.id]),
    refusal: kept.length === 0 ? unpaid : isServed ? served : undefined,
  }
}

/** Takings list a sale up to an hour after `creates` or the ledger has seen it, and never on some providers. */
async function unlistedSale(db: Database, id: string): Promise<Found | undefined> {
  const s = db.schema
  const [found] = await db.query<Found>({
    text: `select n.provider as scope, x.* from ${s}sources n cross join lateral (
        select 1 as rank, e.effect_reference as sale, array[]::text[] as objects, case when o.state in ('refunded', 'lost') then $3
            when (select count(distinct i.data -> 'line') from ${s}fulfillment_effects i where i.order_id = o.order_id and i.effect_type = 'item')
              >= jsonb_array_length(e.data -> 'lines') then $2 end as refusal
          from ${s}orders o join ${s}fulfillment_effects e using (order_id)
          where o.workflow = 'billing-' || n.provider || '-sale' and e.effect_type = 'sale' and o.order_id = any (array[$1, n.provider || ':sale:' || $1,
            (select order_id from ${s}ledger_payments where source_id = n.source_id and payment_id = $1)])
        -- A sale that waits for its subject is not recorded yet.
        union all select 1, split_part(o.order_id, ':sale:', 2), '{}', null from ${s}orders o
          where o.workflow = 'billing-' || n.provider || '-sale' and o.state = 'pending' and o.order_id in ($1, n.provider || ':sale:' || $1)
            and exists (select from ${s}inbox_waits w where w.kind = 'order' and w.source_id = 0 and w.name = o.order_id)
        union all select 2, a.sale, array(select object_id from ${s}creates_answers where source_id = n.source_id and sale = a.sale), null
          from ${s}creates_answers a where a.source_id = n.source_id and a.object_id = $1
        union all select 3, p.payment_id, '{}', null from ${s}ledger_payments p join ${s}orders o using (order_id)
          where p.source_id = n.source_id and p.payment_id = $1 and o.workflow = '${ordersWorkflowName}') x
      order by rank limit 1`,
    values: [id, served, unpaid],
  })
  return found
}
