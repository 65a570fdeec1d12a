/** Settles an unserved sale whose money has gone back. Its payment and its refund are recorded, so no later event delivers it. */
import { readAnsweredSale } from '../../billing/calls/answered-sale.ts'
import { HookledgerError } from '../../base/core/errors.ts'
import type { ActReason } from '../../base/core/recorded-text.ts'
import { createOrders } from '../../orders/calls/orders-api.ts'
import { isSaleId } from '../../orders/rules/finding-kinds.ts'
import type { AnswerParts } from './answer-parts.ts'
import { eventsOfSales, readEvents, requeueEvents, type SaleEvent } from './sale-events.ts'
import { setDelivered } from './delivered.ts'
import { findDelivery } from './find-delivery.ts'
import { answerHandlers, eventContext } from './handler-answers.ts'
import { decisionMs, processNow } from './process-now.ts'
import { featureOf, refundedPayments } from './question.ts'
import { fetchIds, saleOfEvent } from './trace.ts'
import { orderOf, ordersIn, unservedOf, type SaleProblem, type UnservedSale } from './unserved.ts'
import { ordersWorkflowName } from '../../orders/rules/options/options.ts'

/** @throws HookledgerError HKL_TAKINGS_INVALID unless the provider shows a full refund of each of these orders */
export async function settleRefunded(
  parts: AnswerParts,
  problem: SaleProblem,
  by: ActReason,
): Promise<void> {
  const db = parts.database()
  const sales = await unservedOf(db, [problem])
  // An order has left the list once it shows its refund, although its failed event is still dead.
  const refunded = await db.query<{ id: string }>({
    text: `select order_id as id from ${db.schema}orders where order_id = $1 and workflow = $2 and state = 'refunded'`,
    values: [problem.kind === 'dead_event' ? problem.order_id : null, ordersWorkflowName],
  })
  const orders = ordersIn([...sales, ...refunded])
  const handled = sales.filter((sale) => orderOf(sale) === null)
  if (orders.length + handled.length === 0)
    throw invalid(
      'this problem is not about an unserved sale: if its sale has a problem of its own, use --refunded on that, which also covers its handlers, and otherwise leave out --refunded',
    )
  const steps: (() => Promise<unknown>)[] = []
  for (const order of orders) {
    const { deliveries } = await findDelivery(parts.config, parts.database(), order)
    const events = await eventsOfSales(parts.config, await eventContext(parts), deliveries)
    const isBilled = (await featureOf(parts, deliveries, events)) === 'billing'
    const payments = isBilled ? [] : await refundedPayments(parts, deliveries)
    if (
      isBilled
        ? !(await readAnsweredSale(parts, deliveries, true)).isRefunded
        : payments.length === 0
    )
      throw invalid(`the provider shows no full refund of ${order}, so nothing was changed`)
    // Billing would run `paid` for a sale that is recorded together with its refund, so it needs an answer.
    const answer = { given: null, stopsHandlers: true, refundedOrder: order }
    steps.push(() =>
      isBilled
        ? setDelivered(parts, deliveries, true, by, answer)
        : recordRefund(parts, order, payments, events, by),
    )
  }
  for (const sale of handled) {
    const events = await refundedEvents(parts, sale)
    steps.push(async () => {
      // A worker watches such a payment, and reopens the problem if the refund fails.
      await db.query({
        text: `update ${db.schema}event_failures set is_returned = true where event_key = any ($1::bigint[])`,
        values: [events.map(({ key }) => key)],
      })
      await answerHandlers(parts, events, by, `refund:${sale.id}`)
    })
  }
  for (const step of steps) await step()
}

/** The events of a sale that has no order. */
async function refundedEvents(parts: AnswerParts, sale: UnservedSale): Promise<SaleEvent[]> {
  const events = await readEvents(await eventContext(parts), sale.events, [], true)
  const [first] = events
  if (first === undefined) throw invalid('this sale no longer fails, so nothing was changed')
  const { provider } = first
  const id = await saleOfEvent(parts.database(), first)
  const fetched = id && (await fetchIds(parts.config, { scope: provider, sale: id, objects: [] }))
  if (fetched && fetched.isRefunded) return events
  throw invalid(
    'the provider shows no full refund of this sale, or cannot be read, so nothing was changed: if its handler must not run, use --done',
  )
}

function invalid(message: string): HookledgerError {
  return new HookledgerError('HKL_TAKINGS_INVALID', message)
}

/** The failed events run again only once the order shows the refund, and then find nothing to fulfill. */
async function recordRefund(
  parts: AnswerParts,
  id: string,
  payments: readonly string[],
  events: readonly SaleEvent[],
  by: ActReason,
): Promise<void> {
  const { source, account } = events.find(({ order }) => order === id) ?? {}
  let state = 'pending'
  for (const payment of isSaleId(id) ? [id] : payments) {
    const request = { id, payment, source: source ?? '', account, timeoutMs: decisionMs }
    const found = await createOrders(parts, true).confirm(request)
    state = found.outcome === 'decided' ? found.state : found.outcome
  }
  if (state !== 'refunded')
    throw invalid(
      `order ${id} does not show its refund yet: run "hookledger explain ${id}", correct the cause, and answer again`,
    )
  const db = parts.database()
  await answerHandlers(
    parts,
    events.filter(({ hasHandler }) => hasHandler),
    by,
    `refund:${id}`,
  )
  const failed = events.filter(({ hasHandler, order }) => !hasHandler && order !== null)
  await processNow(parts, await db.transaction((tx) => requeueEvents(db, tx, failed, by)))
}
