/** Refunds a sale, and never more than is left of it. */
import type { Ending } from '../rules/action-endings.ts'
import { checkedName } from '../rules/credits/input.ts'
import { recordOf, standingOfSale, type SaleRecord } from '../rules/sale/record.ts'
import { readOrders } from '../../engine/ledger/read-orders.ts'
import type { Executor } from '../../base/postgres/executor.ts'
import {
  actionsOf,
  invalid,
  perform,
  refuseUnsupported,
  sellerOfOrder,
} from './action-operations.ts'
import type { Action, Prepared } from './action-operations.ts'
import type { RefundOperation } from './refund-attempt.ts'
import { checkFields } from './request-fields.ts'
import { billingOf, type BillingParts } from './sellers.ts'

/** The argument of `billing.refund`. */
export interface RefundRequest {
  /** The sale's order, as in `overview` and in hooks. */
  readonly order: string
  /** Identifies this request permanently. Use a request id. */
  readonly key: string
  readonly reason: string
  readonly actor: string
  /** Minor units with tax. Default: all that is left. */
  readonly amount?: number | undefined
}

type Parts = Pick<BillingParts, 'config' | 'database'>

/** An earlier refund action that was not refused or discarded. */
interface Earlier {
  readonly operation: string
  readonly amount: number
  readonly isOpen: boolean
  readonly receipt: (Ending & { readonly status: 'done' }) | null
}

/** `billing.refund`. */
export async function refund(parts: BillingParts, request: RefundRequest): Promise<Action> {
  checkFields(parts, 'refund', request, ['order', 'key', 'reason', 'actor', 'amount'])
  const order = checkedName(request?.order, 'order', 'HKL_BILLING_INVALID')
  const { key, reason, actor, amount } = request
  if (amount !== undefined && !(Number.isSafeInteger(amount) && amount >= 1))
    throw invalid('amount must be a positive integer in minor units, or omitted to refund the rest')
  return perform(parts, {
    name: 'refund',
    key,
    arguments: [order, amount],
    by: { reason, actor },
    prepare: () => prepare(parts, order, request),
  })
}

/** What is left to refund according to the database. The provider may know of more refunds. */
export async function refundableOf(
  parts: Parts,
  order: string,
): Promise<{ readonly amount: number; readonly currency: string; readonly isDisputed: boolean }> {
  const db = parts.database()
  const { record, rest, isDisputed } = await recordedSale(parts, db, order)
  const unrecorded = (await earlierRefunds(db.schema, db, order)).filter(
    ({ isOpen, receipt }) =>
      isOpen ||
      (receipt?.id !== undefined &&
        receipt.id !== record.sale.id &&
        !record.refunds.has(receipt.id)),
  )
  return { amount: Math.max(0, rest - sum(unrecorded)), currency: record.currency, isDisputed }
}

async function prepare(
  parts: BillingParts,
  order: string,
  asked: RefundRequest,
): Promise<Prepared> {
  const db = parts.database()
  const { id, record } = (await recordedSale(parts, db, order)).record.sale
  const sale = { id, record }
  const seller = await sellerOfOrder(parts, order)
  const actions = actionsOf(seller)
  const ended = (await earlierRefunds(db.schema, db, order)).filter(({ isOpen }) => !isOpen)
  const current = await seller.call((api) => actions.sale(api, sale))
  const fetched = new Set([...ended, ...(current.refunds ?? [])].map((each) => each.operation))
  return {
    seller,
    order,
    async decide(tx) {
      const { record, rest: recordedRest, isDisputed } = await recordedSale(parts, tx, order)
      const { currency } = record
      if (isDisputed || current.isDisputed)
        throw invalid(
          'the sale is in dispute, so a refund could pay the buyer twice: answer the dispute',
        )
      const earlier = await earlierRefunds(db.schema, tx, order)
      const underWay = sum(earlier.filter(({ operation }) => !fetched.has(operation)))
      const rest = Math.min(recordedRest, current.rest - underWay)
      if (rest <= 0)
        throw invalid('nothing of the sale is left to refund, counting refunds in progress')
      const amount = asked.amount ?? rest
      if (amount > rest)
        throw invalid(
          `only ${rest} minor units of ${currency} are left to refund, counting refunds in progress: lower amount`,
        )
      refuseUnsupported(seller, actions.cannotRefund?.(current, amount))
      const request: RefundOperation = { sale, amount, isFull: amount === current.rest }
      return { request, details: { amount, currency } }
    },
  }
}

async function recordedSale(
  parts: Parts,
  q: Pick<Executor, 'query'>,
  order: string,
): Promise<{ readonly record: SaleRecord; readonly rest: number; readonly isDisputed: boolean }> {
  const { catalogue } = billingOf(parts.config)
  const found = (await readOrders(parts.database().schema, q, [order])).get(order)
  const isSale = /^billing-.+-sale$/.test(found?.workflow ?? '') && found?.state !== 'foreign'
  const record = isSale ? recordOf(found) : undefined
  if (record === undefined)
    throw invalid(
      'the order is no paid sale of the catalogue: pass an order from the purchases or invoices of billing.overview, such as stripe:sale:in_1',
    )
  return {
    record,
    rest: Number(record.total - standingOfSale(catalogue, record).returned),
    isDisputed: [...record.disputes.values()].some(({ status }) => status === 'open'),
  }
}

function earlierRefunds(s: string, q: Pick<Executor, 'query'>, order: string): Promise<Earlier[]> {
  return q.query<Earlier>({
    text: `select p.operation_id::text as operation, (a.details ->> 'amount')::float8 as amount,
        p.state <> 'sent' as "isOpen", p.receipt
      from ${s}operator_acts a join ${s}outbox_operations p on p.operation_id = (a.details ->> 'operation')::uuid
      where a.target = 'order:' || $1::text and a.act = 'billing refund' and p.state <> 'discarded'
        and p.receipt ->> 'status' is distinct from 'refused'`,
    values: [order],
  })
}

function sum(refunds: readonly Earlier[]): number {
  return refunds.reduce((all, { amount }) => all + amount, 0)
}
