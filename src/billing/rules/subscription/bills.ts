/** Completes a subscription's bills from the recorded sales, which know their refunds and what was bought. */
import { readOrders } from '../../../engine/ledger/read-orders.ts'
import type { BuiltInSql, Lookup } from '../../../engine/workflow/define/built-in.ts'
import type { AnyEvent } from '../../../engine/workflow/workflow.ts'
import { unlessUnreadable, type BillingContext } from '../context.ts'
import type { Bill, Line } from '../facts.ts'
import { billingOrderId, type BillingSetup } from '../routing.ts'
import { isTrialLine, recordOf, standingOfSale, type SaleRecord } from '../sale/record.ts'
import type { PaidSubscription } from './payments.ts'

/** The `context` of a subscription's decision. */
export interface SubscriptionContext extends BillingContext {
  /** The completed bills, if any of them is paid. */
  readonly bills?: readonly Bill[] | undefined
  /** The subject's subscriptions with their sales, if a returned payment may end this one's access. */
  readonly payments?: readonly PaidSubscription[] | undefined
}

/** Adds `bills` to the context. A subscription without paid bills costs no statement. */
export function withRecordedBills(setup: BillingSetup, lookup: Lookup<AnyEvent>): Lookup<AnyEvent> {
  const orderOf = ({ id }: Bill): string => billingOrderId(setup.provider, 'sale', id)
  return async (sql, inputs, purpose) => {
    const contexts = await lookup(sql, inputs, purpose)
    const fetched = await withUnlistedChanges(
      sql,
      inputs.map(({ event, fetched, orderId }) => [orderId, billsIn(setup, fetched, event)]),
    )
    const paid = fetched.flat().filter(({ status }) => status === 'paid')
    const orders = await readOrders(sql.schema, sql, paid.map(orderOf))
    return contexts.map((context, index) => {
      if (typeof context !== 'object' || !fetched[index]?.length) return context
      const bills = fetched[index].map((bill) => {
        const record = recordOf(orders.get(orderOf(bill)))
        return record === undefined ? bill : completed(setup, bill, record)
      })
      return { ...context, bills }
    })
  }
}

/** Adds the recorded changes to the same periods that the provider does not list, such as those invoiced by hand. */
async function withUnlistedChanges(
  sql: BuiltInSql,
  subscriptions: readonly (readonly [orderId: string, bills: readonly Bill[]])[],
): Promise<(readonly Bill[])[]> {
  const s = sql.schema
  const ids = subscriptions.flatMap(([id, bills]) => (bills.length > 0 ? id : []))
  if (ids.length === 0) return subscriptions.map(() => [])
  const rows = await sql.query<{ owner: string; bill: Bill }>({
    text: `select k.id as owner, jsonb_build_object('id', f.data -> 'id', 'status', 'paid', 'reason', 'change',
        'createdAt', f.data -> 'paidAt', 'lines', f.data -> 'lines') as bill
      from unnest($1::text[]) k(id)
      cross join lateral (select subject from ${s}orders where order_id = k.id collate "C" offset 0) p
      cross join lateral (select order_id from ${s}orders where subject = p.subject and workflow like 'billing-%-sale' offset 0) o
      cross join lateral (select data from ${s}fulfillment_effects where order_id = o.order_id and effect_type = 'sale' offset 0) f
      where f.data ->> 'reason' = 'change' and k.id = split_part(o.order_id, ':', 1) || ':subscription:' || (f.data ->> 'subscription')`,
    values: [[...new Set(ids)]],
  })
  return subscriptions.map(([id, bills]) => {
    const ends = new Set(
      bills.flatMap(({ lines }) => lines.flatMap(({ period }) => period?.end ?? [])),
    )
    const isListedPeriod = ({ period }: Line): boolean => ends.has(period?.end ?? '')
    const unlisted = rows.filter(
      ({ owner, bill }) =>
        owner === id &&
        bills.every((each) => each.id !== bill.id) &&
        bill.lines.some(isListedPeriod),
    )
    return [...bills, ...unlisted.map(({ bill }) => bill)]
  })
}

function billsIn({ adapter }: BillingSetup, current: unknown, event: AnyEvent): readonly Bill[] {
  if (current === undefined) return []
  return unlessUnreadable(() => adapter.subscriptions.read(current, event).bills) ?? []
}

function completed({ catalogue }: BillingSetup, bill: Bill, record: SaleRecord): Bill {
  const { sale, total } = record
  const isReturned = total > 0n && standingOfSale(catalogue, record).returned >= total
  const lines = sale.lines.map((line) => ({ ...line, trial: isTrialLine(sale, line) }))
  return {
    ...bill,
    ...(isReturned && { isReturned }),
    ...(bill.isEstimate === true && { isEstimate: false, lines }),
  }
}
