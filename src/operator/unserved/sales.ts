/** A paid sale that is not served, as the list, the buyer's page, the payment's page and `explain` show it. */
import { z } from 'zod'
import { unlinkedCustomer } from '../../engine/workflow/kinds/operation.ts'
import { failedWorkOf } from '../../monitoring/manual-deliveries/failed-work.ts'
import { saleIdOf } from '../../monitoring/manual-deliveries/id-forms.ts'
import { unservedCauses } from '../../monitoring/manual-deliveries/unserved-sql.ts'
import {
  causeWords,
  orderOf,
  ordersIn,
  type UnservedSale,
} from '../../monitoring/manual-deliveries/unserved.ts'
import type { Identity } from '../../library/config/console-options.ts'
import type { ResolvedOrders } from '../../library/config/orders.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { purchaseView, readPurchases } from '../orders/purchases.ts'
import { digits, text, time, type View } from '../shared/columns.ts'
import { eventReference, reference } from '../shared/reference.ts'
import { requiredTime } from '../shared/row-values.ts'

export const unservedCause = z.enum(unservedCauses)
const action = z.enum(['delivered', 'work_done', 'refunded', 'remind', 'repair', 'replay', 'link'])

export const unservedSaleView = z.strictObject({
  /** The id of its order, or `event:KEY`. */
  id: text,
  order_id: text.nullable(),
  /** The id that `payments delivered` takes. */
  sale: text.nullable(),
  subject: text.nullable(),
  ...purchaseView.shape,
  /** In minor units. */
  amount: digits.nullable(),
  currency: text.nullable(),
  since: time,
  /** `failing` is retried, and `stopped` needs a replay. */
  cause: unservedCause,
  why: text,
  /** The error of its oldest failing event, without numbers and ids. */
  error: text.nullable(),
  /** Set if all its problems are put off. */
  remind_at: time.nullable(),
  problems: z.array(text),
  /** The problem that takes a reminder, a settlement as refunded, or a repair. */
  finding_id: text.nullable(),
  /** Its oldest event that fails or waits. */
  event: reference.nullable(),
  /** The provider's customer, if the cause is `no_user`. */
  customer_id: text.nullable(),
  actions: z.array(action),
})
export type UnservedSaleView = View<typeof unservedSaleView>

interface FirstEvent extends Record<'key' | 'source' | 'event_id' | 'provider' | 'type', string> {
  readonly object: string | null
  readonly waits_for: string | null
  readonly amount: string | null
  readonly currency: string | null
}

/** A sale that is not recorded has its amount only in the provider's list. */
function firstEvents(db: Database, sales: readonly UnservedSale[]): Promise<FirstEvent[]> {
  const s = db.schema
  return db.query({
    text: `select k.id as key, concat_ws(':', n.provider, n.provider_account, n.environment) as source, e.event_id, n.provider,
        e.event_type as type, f.sale_ids[1] as object, w.waits_for, taken.amount::text, taken.currency
      from unnest($1::text[], $2::bigint[]) k(id, event_key)
      cross join lateral (select * from ${s}inbox_events where event_key = k.event_key offset 0) e join ${s}sources n using (source_id)
      left join ${s}event_failures f on f.event_key = k.event_key left join ${s}inbox_deferred w on w.event_key = k.event_key
      left join lateral (select amount, currency from ${s}takings_lines l
        where l.source_id = e.source_id and l.id = any (split_part(k.id, ':sale:', 2) || f.sale_ids) limit 1) taken on true`,
    values: [sales.map(({ id }) => id), sales.map(({ events }) => events[0] ?? null)],
  })
}

/** Without a `reader`, it shows what a viewer may see. */
export async function describeUnserved(
  db: Database,
  orders: ResolvedOrders | null,
  sales: readonly UnservedSale[],
  reader: Identity = { actor: 'viewer', roles: ['viewer'] },
): Promise<UnservedSaleView[]> {
  if (sales.length === 0) return []
  const ids = sales.flatMap((sale) => orderOf(sale) ?? [])
  const purchaseOf = await readPurchases(db, orders, ids, reader)
  const events = new Map((await firstEvents(db, sales)).map((each) => [each.key, each]))
  const work = await failedWorkOf(
    db,
    sales.flatMap((sale) => sale.events[0] ?? []),
  )
  return sales.map((row) => {
    const { id, cause, subject, error, problems, remindAt } = row
    const [event, purchase] = [events.get(id), purchaseOf(orderOf(row))]
    const ownId = event?.object && saleIdOf(event.provider, event.type, event.object)
    const sale = orderOf(row) === null ? (ownId ?? null) : (ordersIn([row])[0] ?? null)
    const findingId = problems[0] ?? null
    const customer = unlinkedCustomer({ waits_for: event?.waits_for }) ?? null
    const offered: Record<View<typeof action>, boolean> = {
      delivered: sale !== null,
      work_done: work.get(row.events[0] ?? '')?.canSkip === true || (orderOf(row) ?? sale) === null,
      refunded: sale !== null && findingId !== null,
      remind: findingId !== null,
      repair: cause === 'held',
      replay: (cause === 'failing' || cause === 'stopped') && event !== undefined,
      link: customer !== null,
    }
    return {
      id,
      order_id: orderOf(row),
      sale,
      subject,
      ...purchase,
      buyer: purchase.buyer ?? subject,
      amount: row.amount ?? event?.amount ?? null,
      currency: row.currency ?? event?.currency ?? null,
      since: requiredTime(row.since),
      cause,
      why: causeWords[cause],
      error,
      remind_at: remindAt === null ? null : requiredTime(remindAt),
      problems,
      finding_id: findingId,
      event: event === undefined ? null : eventReference(event),
      customer_id: customer,
      actions: action.options.filter((each) => offered[each]),
    }
  })
}
