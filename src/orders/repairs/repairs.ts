/** Connects the repairs of the app's orders to the generic steps: fetching, planning and verifying. */
import { orderScope, storeDeliveries } from '../../engine/ledger/hand-deliveries.ts'
import { factText } from '../../recovery/repair/findings/ask.ts'
import { impossible } from '../../recovery/repair/findings/draft.ts'
import { standingOf } from '../../recovery/repair/findings/make-draft.ts'
import { plannedDraft } from '../../recovery/repair/findings/planned-draft.ts'
import type { FeatureRepairs } from '../../recovery/repair/findings/ports.ts'
import { inspectNow, inspectOrders, stillHolds } from '../rules/rows/compare-with-ledger.ts'
import { ordersWorkflowName } from '../rules/options/options.ts'
import { factOf } from '../rules/options/payment-records.ts'
import { isPending, requestsOf } from '../rules/requests/facts.ts'
import { replayDeadPayments } from './dead-payments.ts'
import { fetchOrderPayments } from './fetch-payments.ts'
import { chooseOrderRepair, requireRestored } from './order-draft.ts'
import { fetchRepairSale } from './fetch-sale.ts'
import type { ResolvedOrders } from '../../library/config/orders.ts'

export const orderRepairs = (orders: ResolvedOrders): FeatureRepairs => ({
  async ask(context, finding) {
    const { installationId } = context
    const payments = await fetchOrderPayments({ ...context, orders }, finding)
    if (payments === null) return null
    const sale = await fetchRepairSale(context, orders, finding.orderId ?? '', payments)
    return {
      asked: payments.flatMap(({ id, source: { account }, fetched }) =>
        fetched === undefined
          ? []
          : {
              reference: { kind: 'payment', id, account },
              says: fetched ? factText(factOf(fetched)) : 'gone',
            },
      ),
      async draft(tx, input) {
        const chosen = await chooseOrderRepair({ ...input, context, orders, tx, payments, sale })
        const standing = await standingOf(context, tx, chosen.change)
        return plannedDraft(installationId, { ...input, ...chosen, standing, isRestore: false })
      },
    }
  },
  async outsideState(tx, { workflow, before: { id } }) {
    if (workflow.name !== ordersWorkflowName) return null
    const row = (await orders.rows.read(tx, [id])).get(id)
    return row === undefined ? null : { row: row.state }
  },
  async afterWrite(context, tx, finding, choice) {
    if (choice === 'restore') await requireRestored({ ...context, orders }, tx, finding)
    if (choice !== 'delivered' || finding.orderId === null) return
    const [order] = await inspectOrders(context.db, tx, orders.rows, [finding.orderId])
    if (order?.facts.fulfillment?.byHand)
      await storeDeliveries(context.db.schema, tx, [
        { scope: orderScope, sale: order.id, objects: [] },
      ])
  },
  beforeVerifying: replayDeadPayments,
  async hasRefundEnded({ db }, { kind, orderId }) {
    if (orderId === null) return false
    const [inspected] = await inspectNow(db, orders.rows, [orderId])
    if (kind === 'request_failed' && inspected !== undefined)
      return !requestsOf(inspected.facts).some((each) => isPending(each) && each.retries)
    const captures = inspected?.facts.captures ?? []
    return stillHolds(kind, inspected) === true && captures.every(({ leaving }) => leaving === 0n)
  },
  async isSettled({ db }, { kind, orderId }) {
    if (orderId === null) return null
    // The decision that ends the last failure closes this finding.
    if (kind === 'request_failed') return false
    const [inspected] = await inspectNow(db, orders.rows, [orderId])
    const holds = stillHolds(kind, inspected)
    const isAccepted = kind !== 'row_differs' && inspected?.facts.all('acceptance').length
    if (holds === false && isAccepted && inspected?.difference)
      throw impossible(
        `the payment is accepted, but your hooks have not finished the order: ${inspected.difference}`,
      )
    return holds === null ? null : !holds
  },
})
