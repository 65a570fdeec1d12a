/** Finds the sale that an owner names as delivered, with every id by which it could be delivered again. */
import { lacksCredits } from '../../billing/import/credit-gaps.ts'
import { hasAdvance } from '../../billing/recovery/answered-sales.ts'
import { HookledgerError } from '../../base/core/errors.ts'
import {
  isCheckoutId,
  orderScope,
  scopeSql,
  type HandDelivery,
} from '../../engine/ledger/hand-deliveries.ts'
import { ordersWorkflowName } from '../../orders/rules/options/options.ts'
import type { Database, Executor } from '../../base/postgres/executor.ts'
import { databaseNow } from '../../recovery/reconciliation/provider/sources.ts'
import { expectedIds, isRandomId, saleIdOf, scopesOf } from './id-forms.ts'
import { ordersOf, recordedDeliveries, wasAlsoDelivered, type NamedOrder } from './ledger.ts'
import { eventsNaming, fetchIds, linkedIds } from './trace.ts'
import type { TakingsConfig } from '../payments/coverage.ts'
import { numberedOrders } from '../../orders/calls/numbered-orders.ts'
import { paidLinesOf } from '../payments/sale-lines.ts'
import { wasHandled } from './handled.ts'

type Sql = Pick<Executor, 'query'>

/** The skipped sales `k` that meet this SQL condition. */
function skippedDeliveries(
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
const withoutPayment = 'that checkout has no payment, so name your row instead'
const firstInvoice = 'it only repeats the first order of a subscription, so name that order'

export interface Named {
  /** What to store or to remove. An id of unknown origin has one for each scope that it could be from. */
  readonly deliveries: readonly HandDelivery[]
  readonly refusal?: string | undefined
  /** Neither the ledger, a stored event, a row nor a provider knows the id. */
  readonly isUnknown?: boolean
  /** Billing had granted its lines before this answer, which is about what a problem says that it lacks. */
  readonly wasGranted?: boolean
}

/**
 * Accepts the id of an order or a row, an order's number, or any of a sale's own ids.
 *
 * @param purpose `undo` finds an answer although its sale is fulfilled. `stored` does that too, and asks no provider.
 * @throws HookledgerError HKL_NOT_FOUND or HKL_TAKINGS_INVALID
 */
export async function findDelivery(
  config: TakingsConfig,
  db: Database,
  typed: string,
  purpose: 'mark' | 'undo' | 'stored' = 'mark',
): Promise<Named> {
  const s = db.schema
  const given = await printedId(config, db, typed)
  const row = await findRow(config, db, given)
  const id = row.exists ? row.id : given
  const ofOrder = (sale: string): HandDelivery => ({ scope: orderScope, sale, objects: [] })
  const [own] = await ordersOf(s, db, [ofOrder(id)])
  const known = own ? undefined : await recordedSale(db, id)
  const traced =
    own || known || row.exists ? undefined : await tracedSale(config, db, id, purpose !== 'stored')
  const sale = known ?? traced
  const [order, other] = sale ? await ordersOf(s, db, [sale]) : [own]
  if (other !== undefined)
    throw new HookledgerError(
      'HKL_TAKINGS_INVALID',
      `${id} belongs to several orders, such as ${other.id}: name the order`,
    )
  const ids = [
    id,
    row.id,
    sale?.sale ?? id,
    order?.id ?? id,
    ...(order?.names ?? []),
    ...(traced?.objects ?? []),
  ]
  const recorded = await recordedDeliveries(s, db, 'bool_or(object_id = any ($1::text[]))', [ids])
  // The advice for an untraced checkout is to name its payment and take the checkout back, so that needs its own answer.
  const isBesideUntraced =
    purpose === 'mark' && recorded.every((each) => each.isUntraced === true && each.sale !== id)
  if (recorded.length > 0 && !isBesideUntraced && (purpose !== 'mark' || order?.byHand !== false)) {
    // The owner has now seen the payment, so the answer covers it whenever it was made.
    const isSeen = order?.isPaid ?? known !== undefined
    const isOwn = ({ scope }: HandDelivery): boolean => scope === sale?.scope
    return {
      deliveries: recorded.map((each) => ({
        ...each,
        objects: [...each.objects, ...(isOwn(each) ? (traced?.objects ?? []) : [])],
        isUntraced: false,
        ...(isSeen && { untilMs: null }),
      })),
    }
  }
  if (order?.isPaid) return { deliveries: [ofOrder(order.id)], refusal: refusalOf(order) }
  if (sale === undefined) {
    const isUnknown = own === undefined && !row.exists
    const scopes = isUnknown ? scopesOf(config, row.id) : [orderScope]
    if (scopes.length === 0)
      throw new HookledgerError(
        'HKL_NOT_FOUND',
        `${JSON.stringify(id.slice(0, 100))} cannot be the id of one of your sales, so nothing was changed: give ${expectedIds(config)}`,
      )
    const early = scopes.map((scope) => ({
      scope,
      sale: scope === orderScope ? row.id : id,
      objects: [],
    }))
    return {
      isUnknown,
      deliveries: await Promise.all(early.map((each) => unrecorded(config, db, each))),
    }
  }
  return withoutOrder(config, db, sale, purpose === 'mark')
}

/** A sale that has no paid order of `orders`. */
async function withoutOrder(
  config: TakingsConfig,
  db: Database,
  sale: Found,
  isMarking: boolean,
): Promise<Named> {
  const s = db.schema
  const [asked] = await skippedDeliveries(s, db, '(objects || sale) && $1::text[]', [
    sale.sale,
    ...sale.objects,
  ])
  const { refusal, ...found } = { ...sale, ...asked }
  const objects = [sale.sale, ...sale.objects, ...(asked?.objects ?? [])]
  const deliveries = [{ ...found, objects }]
  const saleOrders = objects.map((each) => `${sale.scope}:sale:${each}`)
  // An answer for a sale that billing has granted can be about a credit that it lacks, or stop an undo that still fails.
  const isOwed =
    refusal === served &&
    ((await lacksCredits(db, config.billing?.catalogue, saleOrders)) ||
      (await hasAdvance(db, deliveries)))
  const wasGranted = sale.isUnmatched !== true && (await wasAlsoDelivered(s, db, deliveries))
  if (
    refusal === undefined &&
    isMarking &&
    (await wasServedByHandler(config, db, { ...found, objects }))
  )
    return { deliveries, refusal: 'your handler has already run for it' }
  return { deliveries, refusal: isOwed ? undefined : refusal, wasGranted }
}

/** Beside `orders` or billing, a handler serves only the skipped sales that the owner has left to it. */
export async function wasServedByHandler(
  config: TakingsConfig,
  db: Database,
  delivery: HandDelivery,
): Promise<boolean> {
  const { sources, orders, billing } = config
  const isTaken = [...sources.values()].some(
    ({ name, source }) =>
      source.provider === delivery.scope &&
      (orders?.sources.has(name) || billing?.catalogue.byId.has(name)),
  )
  const state: unknown = Reflect.get(delivery.question ?? {}, 'state')
  const isLeftToHandlers =
    state === undefined ? !isTaken && delivery.scope !== orderScope : state === 'processed'
  return isLeftToHandlers && wasHandled(config, db, delivery)
}

/** The id behind another one that Hookledger prints for a sale. The id of a row or an order always means itself. */
async function printedId(config: TakingsConfig, db: Database, typed: string): Promise<string> {
  const s = db.schema
  const [, provider, billed] = /^([^:]+):sale:(.+)$/.exec(typed) ?? []
  if (billed !== undefined && scopesOf(config, billed).includes(String(provider))) return billed
  const numbered = await numberedOrders(db, config.orders, typed)
  // `sale_unhandled` has the number that the provider's events have.
  const reported = await db.query<Record<'provider' | 'type', string>>({
    text: `select provider, evidence ->> 'type' as type from ${s}findings join ${s}sources using (source_id)
      where $1 ~ '^\\d+$' and kind = 'sale_unhandled' and evidence ->> 'sale' = $1`,
    values: [typed],
  })
  const [id = typed, other] = new Set([
    ...numbered,
    ...reported.map((each) => saleIdOf(each.provider, each.type, typed)),
  ])
  if (id === typed && other === undefined) return id
  const orders = await ordersOf(s, db, [{ scope: orderScope, sale: typed, objects: [] }])
  if (orders.length > 0 || (await findRow(config, db, typed)).exists) return typed
  if (other === undefined) return id
  throw new HookledgerError(
    'HKL_TAKINGS_INVALID',
    `${typed} is the number of several sales, such as ${id} and ${other}: name one by its id`,
  )
}

function refusalOf({ byHand, state }: NamedOrder): string | undefined {
  if (byHand !== null) return byHand ? undefined : served
  return ['refunded', 'lost'].includes(state) ? `its order is ${state}` : undefined
}

/** A broken `rows` query may be why the sale fails, so its error only leaves the row unknown. */
async function findRow(
  { orders }: TakingsConfig,
  db: Database,
  given: string,
): Promise<{ id: string; exists: boolean }> {
  if (!orders?.rows.hasTable) return { id: given, exists: false }
  const { rows } = orders
  return db
    .transaction(async (tx) => {
      await rows.shape(tx)
      const id = rows.canonical(given)
      return { id, exists: (await rows.read(tx, [id])).has(id) }
    })
    .catch(() => ({ id: given, exists: false }))
}

/** Providers give whole seconds, so the limit is the next one. */
async function unrecorded(
  config: TakingsConfig,
  db: Database,
  delivery: HandDelivery,
  isUnpaid: boolean = false,
): Promise<HandDelivery> {
  const { scope, sale, objects } = delivery
  const untilMs = Math.ceil(Number(await databaseNow(db)) / 1000) * 1000
  return {
    ...delivery,
    isUnmatched: true,
    isUntraced: !isUnpaid && isCheckoutId(sale) && objects.every((id) => id === sale),
    ...((isUnpaid || !isRandomId(config, scope, sale)) && { untilMs }),
  }
}

async function recordedSale(db: Database, id: string): Promise<Found | undefined> {
  return (await listedSale(db, id)) ?? (await unlistedSale(db, id))
}

/** A sale that only its events or its provider know by this id. The ledger may have it under another one. */
async function tracedSale(
  config: TakingsConfig,
  db: Database,
  id: string,
  mayFetch: boolean,
): Promise<Found | undefined> {
  for (const scope of scopesOf(config, id).filter((each) => each !== orderScope)) {
    const given = { scope, sale: id, objects: [] }
    const events = await eventsNaming(config, db, given)
    const fetched = mayFetch ? await fetchIds(config, given) : undefined
    if (events.length === 0 && !fetched) continue
    if (billingSellsAt(config, scope) && events.some(({ ids }) => ids.includes('initial')))
      return { ...given, refusal: firstInvoice }
    const objects = linkedIds({ ...given, objects: fetched?.ids ?? [] }, events)
    const others = objects.filter((each) => each !== id)
    for (const other of others) {
      const known = await recordedSale(db, other)
      if (known !== undefined) return { ...known, objects: [...known.objects, id, ...objects] }
    }
    const isUnpaid = isCheckoutId(id) && fetched?.ids.length === 0 && others.length === 0
    // The event of a later payment would not name this checkout, and could fulfill its row.
    const isRefused = isUnpaid && config.orders?.rows.hasTable === true
    const refusal = fetched?.isRefunded ? unpaid : isRefused ? withoutPayment : undefined
    return { ...(await unrecorded(config, db, { ...given, objects }, isUnpaid)), refusal }
  }
  return undefined
}

function billingSellsAt({ sources, billing }: TakingsConfig, provider: string): boolean {
  return [...sources.values()].some(
    ({ name, source }) => source.provider === provider && billing?.catalogue.byId.has(name),
  )
}

async function listedSale(db: Database, id: string): Promise<Found | undefined> {
  const lines = await paidLinesOf(db, id)
  const line = lines.find((each) => each.id === id) ?? lines[0]
  if (line === undefined) return undefined
  const kept = lines.filter(({ outcome }) => outcome !== 'returned')
  const isServed = kept.every(({ outcome }) => outcome === 'served')
  return {
    scope: line.provider,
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
