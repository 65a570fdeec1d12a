/** Looks at the providers for a refund that a request made under another plan, or that the request it retries made. */
import type { ResolvedOrders } from '../../config/orders.ts'
import { PermanentError } from '../../core/errors.ts'
import { readOrders } from '../../ledger/read-orders.ts'
import type { Receipt } from '../../outbox/destination.ts'
import { NotDone } from '../../outbox/destinations/not-done.ts'
import type { Database } from '../../postgres/executor.ts'
import { describeDatabaseError } from '../../postgres/sqlstate.ts'
import { KeyRefused, type RecordsError } from '../../workflow/records.ts'
import { sourceNames } from '../rules/hooks/order-details.ts'
import { OrderFacts } from '../rules/facts/order-facts.ts'
import type {
  PaymentRequest,
  Payments,
  ProviderPayment,
  ProviderRefund,
  RefundRequest,
} from '../rules/options/payments.ts'
import { fetchPayment } from '../rules/options/payment-records.ts'
import { requestsOf } from '../rules/requests/facts.ts'
import { checkMs, requestDestination, requestOperationId } from '../rules/requests/operations.ts'
import { claimantsOf, fulfills } from '../rules/requests/recognize.ts'

/** An order with one payment needs no provider request, unless this is a retry. */
export async function findEarlierRefund(
  db: Database,
  { sources, nameOf }: ResolvedOrders,
  order: string,
  call: RefundRequest,
): Promise<Receipt | null> {
  const s = db.schema
  const [stored] = await db
    .query<{ key: string; installation: string }>({
      text: `select key, installation_id::text as installation from ${s}order_requests r, ${s}installation
      where order_id = $1 and $2::uuid = any (operations)
        and (retries is not null or (select count(*) from ${s}ledger_payments where order_id = r.order_id) > 1)`,
      values: [order, call.operationId ?? null],
    })
    .catch(unread)
  if (stored === undefined) return null
  const facts = OrderFacts.of((await readOrders(s, db, [order]).catch(unread)).get(order))
  const names = await sourceNames(db, nameOf, facts).catch(unread)
  const request = requestsOf(facts).find(({ key }) => key === stored.key)
  for (const claimant of request === undefined ? [] : claimantsOf(facts, request))
    for (const { source, payment } of facts.captures) {
      const name = names.get(source) ?? ''
      const payments = sources.get(name)?.payments
      const operationId = requestOperationId(
        stored.installation,
        requestDestination(name, 'refund'),
        { order, key: claimant.key, payment },
      )
      if (payments?.refund === undefined || operationId === call.operationId) continue
      const account = facts.accountOf({ source, payment })
      const refund = await refundOf(payments, { ...call, id: payment, account, operationId })
      if (refund !== undefined && (claimant === request || fulfills(refund, claimant)))
        return { id: refund.id, foundOn: payment, foundAs: operationId }
    }
  return null
}

async function refundOf(
  payments: Payments,
  request: RefundRequest,
): Promise<ProviderRefund | undefined> {
  const { refunds = [] } = (await fetchBeforeCall(payments, request)) ?? {}
  const own = refunds.find(({ operationId }) => operationId === request.operationId)
  if (own !== undefined || refunds.every(({ operationId }) => operationId)) return own
  // A payment's list of refunds need not show their metadata, as at PayPal.
  const found = await payments.refund?.lookup?.(request)
  if (found?.kind === 'no_answer') throw new NotDone(found.error)
  return refunds.find(({ id }) => found?.kind === 'present' && found.receipt?.['id'] === id)
}

/** Its errors tell the outbox that nothing was sent. */
export function fetchBeforeCall(
  payments: Payments,
  { id, account, signal }: PaymentRequest,
): Promise<ProviderPayment | null> {
  const limited = AbortSignal.any([signal, AbortSignal.timeout(checkMs)])
  return fetchPayment(payments, id, limited, account).catch((error: RecordsError) => {
    if (error.trouble === 'refused' && !(error instanceof KeyRefused && account === undefined))
      throw new PermanentError(error.message)
    throw new NotDone(error.message, error.retryAfterMs ? { retryAfterMs: error.retryAfterMs } : {})
  })
}

export function unread(error: unknown): never {
  throw new NotDone(`the order cannot be read: ${describeDatabaseError(error)}`)
}
