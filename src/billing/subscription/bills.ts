/** Completes a subscription's bills from the recorded sales, which know their refunds and what was bought. */
import { readOrders } from '../../ledger/read-orders.ts'
import type { Lookup } from '../../workflow/built-in.ts'
import { viewEffects } from '../../workflow/fold-context.ts'
import type { AnyEvent } from '../../workflow/workflow.ts'
import type { BillingContext } from '../context.ts'
import type { Bill } from '../facts.ts'
import { billingOrderId, type BillingSetup } from '../routing.ts'
import { isTrialLine, readRecord, standingOfSale, type SaleRecord } from '../sale/record.ts'

/** The `context` of a subscription's decision. */
export interface SubscriptionContext extends BillingContext {
  /** The completed bills, if any of them is paid. */
  readonly bills?: readonly Bill[] | undefined
}

/** Adds `bills` to the context. A subscription without paid bills costs no statement. */
export function withRecordedBills(setup: BillingSetup, lookup: Lookup<AnyEvent>): Lookup<AnyEvent> {
  const orderOf = ({ id }: Bill): string => billingOrderId(setup.provider, 'sale', id)
  return async (sql, inputs) => {
    const contexts = await lookup(sql, inputs)
    const fetched = inputs.map(({ event, fetched }) => billsIn(setup, fetched, event))
    const paid = fetched.flat().filter(({ status }) => status === 'paid')
    const orders = await readOrders(sql.schema, sql, paid.map(orderOf))
    return contexts.map((context, index) => {
      if (typeof context !== 'object' || !fetched[index]?.length) return context
      const bills = fetched[index].map((bill) => {
        const record = readRecord(viewEffects(orders.get(orderOf(bill))?.effects ?? [], []))
        return record === undefined ? bill : completed(setup, bill, record)
      })
      return { ...context, bills }
    })
  }
}

function billsIn({ adapter }: BillingSetup, current: unknown, event: AnyEvent): readonly Bill[] {
  if (current === undefined) return []
  try {
    return adapter.subscriptions.read(current, event).bills ?? []
  } catch {
    // `decide` meets the same error, where it fails only this event.
    return []
  }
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
