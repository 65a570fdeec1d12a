/** One of the app's own orders: its present row, what is kept, and what is wrong. */
import { z } from 'zod'
import { inSnapshot } from '../../base/postgres/transactions.ts'
import type { Identity } from '../../library/config/console-options.ts'
import type { ResolvedOrders } from '../../library/config/orders.ts'
import { externalRowAdvice } from '../../orders/rules/finding-kinds.ts'
import { heldByApp, heldReasonOf } from '../../orders/rules/held-reasons.ts'
import { HookledgerError } from '../../base/core/errors.ts'
import { formatMoney } from '../../base/core/money.ts'
import { readOrders } from '../../engine/ledger/read-orders.ts'
import { authorizations } from '../../orders/rules/facts/attempts.ts'
import { OrderFacts, statusOf } from '../../orders/rules/facts/order-facts.ts'
import { inspectOrders, type InspectedOrder } from '../../orders/rules/rows/compare-with-ledger.ts'
import { ordersWorkflowName } from '../../orders/rules/options/options.ts'
import {
  balanceOf,
  flawOf,
  holdOn,
  isExternal,
  problemsOf,
  totalOf,
} from '../../orders/rules/decide/state.ts'
import { isOutdated } from '../../orders/rules/decide/changes-without-event.ts'
import { noRows } from '../../orders/rules/rows/app-rows.ts'
import { derivedHash } from '../../orders/rules/sales/row.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { describeDatabaseError, sqlstateOf } from '../../base/postgres/sqlstate.ts'
import { readSales, saleView } from '../orders/bought.ts'
import { failedEvents } from '../orders/failing.ts'
import { requestsSide, requestsView } from '../orders/requests.ts'
import { isErased } from '../orders/resend.ts'
import { flag, text, time, type View } from '../shared/columns.ts'

/** Amounts are formatted, such as `49.00 EUR`, because a row's total may not be a valid one. */
export const appOrderView = z.strictObject({
  fulfilled: flag,
  kept: text.nullable(),
  /** The authorizations that can still be captured. Absent if there are none. */
  authorized: text.optional(),
  /** Null if it is missing or cannot be read. */
  row: z
    .strictObject({
      state: text.nullable(),
      total: text,
      installments: flag,
      /** The order number that buyers quote, if `orders.columns` names it. */
      number: text.optional(),
      /** What was ordered, if `orders.columns` names it. */
      description: text.optional(),
      /** Its page in the app, if `orders.columns` names it and it is a web address. */
      link: text.optional(),
      /** What is left to pay after a deposit, or after the total has grown. */
      due: text.optional(),
      /** The account that may pay it, with `orders.accounts`. */
      account: text.optional(),
    })
    .nullable(),
  /** Why the row cannot be read, such as a missing privilege. */
  row_error: text.nullable(),
  /** Why a payment is held, and where the row and the ledger disagree. One sentence each. */
  problems: z.array(text),
  /** Not for viewers. It has the buyer while the payload is kept. */
  sale: saleView.optional(),
  /** Present if `orders.resend` can send its email again. */
  can_resend: flag.optional(),
  /** The earliest deadline for a response to an open dispute, if the provider gave one. */
  dispute_due_at: time.optional(),
  /** Present if the order follows from a sale, and needs no row in the app's table. */
  from_sale: flag.optional(),
  ...requestsView.shape,
})
export type AppOrderView = View<typeof appOrderView>

const leads: Readonly<Record<string, string>> = {
  overpaid: 'The order is overpaid',
  paid_twice: 'The order was paid twice',
  reversal_unreturned: 'Money may be missing',
  refund_excess: 'Too much went back',
  refund_failed: 'A refund has failed',
  credit_unreturned: 'The refund may be incomplete',
}

/** `readAppOrder` for each of these ids, from one snapshot of their rows. */
export async function readAppOrders(
  db: Database,
  orders: ResolvedOrders | null,
  ids: readonly string[],
  reader?: Identity,
): Promise<(AppOrderView | undefined)[]> {
  if (orders === null || ids.length === 0) return []
  // After an error each order is read alone, so that only those which cause it report it.
  const all = await inSnapshot(db, (tx) => inspectOrders(db, tx, orders.rows, ids)).catch(
    () => undefined,
  )
  if (all !== undefined)
    return Promise.all(ids.map((id) => readAppOrder(db, orders, id, reader, all)))
  const views: (AppOrderView | undefined)[] = []
  for (const id of ids) views.push(await readAppOrder(db, orders, id, reader))
  return views
}

/** Undefined if the id is neither a row's nor that of an order of `orders`. Without a `reader`, it has no sale. */
export async function readAppOrder(
  db: Database,
  orders: ResolvedOrders | null,
  id: string,
  reader?: Identity,
  inspected?: readonly InspectedOrder[],
): Promise<AppOrderView | undefined> {
  if (orders === null) return undefined
  const isFailing = (await failedEvents(db, id)).length > 0
  const found = await readRowAndLedger(db, orders, id, isFailing, inspected)
  if (found === undefined) return undefined
  const { can_resend: isServed, ...view } = found
  const canResend = isServed && orders.options.resend && !(await isErased(db.schema, db, id))
  const sale = reader && (await readSales(db, [id], reader, true)).get(id)
  const failure =
    "Your fulfill or changed hook fails, so the buyer's payment or its latest change is not recorded. Fix the error of its event, and replay the event if it is dead."
  return {
    ...view,
    ...(sale && { sale }),
    ...(canResend && { can_resend: true }),
    ...(orders.options.rows === noRows && { from_sale: true }),
    problems: [...(isFailing ? [failure] : []), ...view.problems],
  }
}

async function readRowAndLedger(
  db: Database,
  orders: ResolvedOrders,
  id: string,
  isFailing: boolean,
  inspected: readonly InspectedOrder[] | undefined,
): Promise<AppOrderView | undefined> {
  try {
    const all =
      inspected ?? (await inSnapshot(db, (tx) => inspectOrders(db, tx, orders.rows, [id])))
    const found = all.find((each) => each.id === id)
    return found === undefined || ((found.order ?? found.row) === undefined && !isFailing)
      ? undefined
      : { ...viewOf(found), ...requestsSide(orders, found.facts) }
  } catch (error) {
    // The console's role may have no right on the app's table. The ledger's side is still worth showing.
    if (sqlstateOf(error) === undefined && !(error instanceof HookledgerError)) throw error
    const order = (await readOrders(db.schema, db, [id])).get(id)
    if (order?.workflow !== ordersWorkflowName) return undefined
    return {
      ...ledgerSide(id, OrderFacts.of(order)),
      ...requestsSide(orders, OrderFacts.of(order)),
      row: null,
      row_error: describeDatabaseError(error),
      problems: [],
    }
  }
}

function viewOf({
  id,
  row,
  facts,
  difference,
  uncaptured,
}: InspectedOrder): Omit<AppOrderView, 'requests' | 'refundable'> {
  const problems = problemsOf(facts, row).map(
    ({ kind, figures }) => `${leads[kind] ?? 'The payment is held'}: ${figures?.['reason']}.`,
  )
  const hold =
    facts.lastChange?.state === 'held' && row?.state === 'open' ? holdOn(facts, row) : null
  // After Hookledger's own holds, as for a restore, accepting can serve the buyer twice.
  if (row && hold !== null && heldReasonOf(hold) === heldByApp)
    problems.push(
      `Your fulfill hook holds the order. It runs again ${row.hash === derivedHash ? '' : 'when the row changes, or '}with the repair accept.`,
    )
  if (difference !== null) problems.push(`The row and the ledger disagree: ${difference}.`)
  if (difference !== null && row?.state === 'paid' && facts.lastChange === undefined)
    problems.push(externalRowAdvice)
  if (uncaptured.length > 0)
    problems.push(`The buyer approved ${uncaptured.join(' and ')}, but nobody has captured it.`)
  if (isOutdated(facts, row))
    problems.push('The row has changed, so the next reconciliation decides the order again.')
  const due = facts.payments.length === 0 || row?.state !== 'open' ? 0n : balanceOf(facts, row)
  const shown = row && {
    state: isExternal(facts, row) ? 'external' : row.state,
    total:
      flawOf(row) === null
        ? formatMoney({ amount: totalOf(row) ?? 0n, currency: row.currency ?? '' })
        : `${row.total} minor units of ${row.currency}`,
    installments: row.installments,
    ...(row.account != null && { account: row.account }),
    ...(row.number !== null && { number: row.number }),
    ...(row.description != null && { description: row.description }),
    ...(row.link != null && /^https?:\/\/\S+$/i.test(row.link) && { link: row.link }),
    ...(due > 0n && { due: formatMoney({ amount: due, currency: row.currency ?? '' }) }),
  }
  const own = row?.hash === derivedHash ? { row: null, from_sale: true } : { row: shown ?? null }
  return { ...ledgerSide(id, facts), ...own, row_error: null, problems }
}

function ledgerSide(
  id: string,
  facts: OrderFacts,
): Pick<AppOrderView, 'fulfilled' | 'kept' | 'authorized' | 'can_resend' | 'dispute_due_at'> {
  const { lastChange, fulfillment } = facts
  const authorized = authorizations(facts).map(formatMoney).join(' and ')
  const deadlines = facts.captures
    .flatMap((payment) => facts.disputes(payment))
    .flatMap(({ status, dueMs }) => (status === 'open' ? (dueMs ?? []) : []))
  return {
    fulfilled: fulfillment !== undefined,
    can_resend: fulfillment !== undefined && lastChange?.state === 'paid',
    ...(deadlines.length > 0 && { dispute_due_at: new Date(Math.min(...deadlines)).toISOString() }),
    kept: lastChange ? formatMoney(statusOf(id, lastChange).kept) : null,
    ...(authorized !== '' && { authorized }),
  }
}
