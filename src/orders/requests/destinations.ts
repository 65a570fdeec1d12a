/**
 * Sends requests. Each source has a destination per kind, because providers remember their keys for
 * different times.
 *
 * They are named `orders:SOURCE:refunds`, `:captures` and `:cancels`, and call the account that has
 * the payment. The payment is fetched after each call, so a lost webhook delays nothing.
 *
 * An outage or a 401 is tried 30 times, over about three hours. The request then fails, unless an
 * attempt was uncertain. After a refusal, its operation is discarded in the same commit, so that
 * nobody can retry it. Mollie rejects a second refund of the same amount within an hour as a
 * duplicate, so that is retried until the hour has passed.
 *
 * After a lost response, the call is repeated with the same key while the provider remembers it,
 * and later only if a lookup proves that it did not happen. A refund without an idempotency key is
 * never repeated automatically, and `operation_uncertain` opens after ten minutes. That also opens
 * if no lookup can tell, or if too little is left to repeat an uncertain refund.
 *
 * If an operator resolves or discards a refund's operation, or a custom `refund.call` returns no
 * `id`, a new refund of that amount counts as the request's. Without one, discarding fails the
 * request.
 */
import { inSnapshot } from '../../base/postgres/transactions.ts'
import { invalid } from '../../base/core/config-problem.ts'
import type { ResolvedOrders } from '../../library/config/orders.ts'
import { PermanentError } from '../../base/core/errors.ts'
import { money } from '../../base/core/money.ts'
import { readOrders } from '../../engine/ledger/read-orders.ts'
import type { Destination } from '../../engine/outbox/destination.ts'
import { custom, type CustomCall } from '../../engine/outbox/destinations/custom.ts'
import type { Destinations } from '../../engine/outbox/record/outbox-port.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { OrderFacts } from '../rules/facts/order-facts.ts'
import type {
  CaptureRequest,
  PaymentCall,
  Payments,
  RefundRequest,
} from '../rules/options/payments.ts'
import { recordPayment } from '../rules/facts/record-payment.ts'
import { canceledFirst, rowChanged } from '../rules/requests/automatic.ts'
import { requestKinds, type RequestKind } from '../rules/requests/facts.ts'
import {
  requestContract,
  requestDestination,
  type RequestBody,
} from '../rules/requests/operations.ts'
import { whatIsLeft } from '../rules/requests/plan.ts'
import { fetchBeforeCall, findEarlierRefund, holderBeforeCall, unread } from './earlier-refund.ts'

interface Sender {
  readonly db: Database
  readonly orders: ResolvedOrders
  readonly payments: Payments
  readonly kind: RequestKind
  readonly provider: PaymentCall<RefundRequest>
}

type Receipt = Awaited<ReturnType<Sender['provider']['call']>>
type Found = Awaited<ReturnType<NonNullable<Sender['provider']['lookup']>>>

export function requestDestinations(db: Database, orders: ResolvedOrders): Destinations {
  const destinations = new Map<string, Destination>()
  for (const [name, { payments }] of orders.sources)
    for (const kind of requestKinds) {
      const provider = payments[kind]
      if (provider === undefined) continue
      const sender = { db, orders, payments, kind, provider }
      destinations.set(requestDestination(name, kind), destinationOf(sender))
    }
  return destinations
}

/** @throws HookledgerError HKL_CONFIG_INVALID */
export function requireCapture({ options, sources }: ResolvedOrders): void {
  if (
    options.autoCapture === true &&
    ![...sources.values()].some(({ payments }) => payments.capture)
  )
    throw invalid(
      'orders.autoCapture needs a source that can capture: set its API key, or payments.capture',
    )
}

function destinationOf(sender: Sender): Destination {
  const { kind, provider } = sender
  const contract = requestContract(kind, provider)
  const lookup = async (given: CustomCall<RequestBody>): Promise<Found> => {
    const [holder, call] = await atHolder(sender, given)
    if (holder.provider.lookup === undefined)
      throw new Error(`the source has no payments.${kind}.lookup`)
    return holder.provider.lookup(requestOf(call))
  }
  const calling = (isUncertain: boolean): Destination =>
    custom<RequestBody>({
      contract,
      call: async (call) => send(...(await atHolder(sender, call)), isUncertain),
      lookup: provider.lookup && lookup,
    })
  const [first, again] = [calling(false), calling(true)]
  const error = `the source has no payments.${kind}.lookup, so only its records can tell`
  return {
    // Without a lookup, the outbox would repeat an uncertain call that has no idempotency key.
    ...(contract.idempotency === 'none' && {
      lookup: () => Promise.resolve({ kind: 'no_answer', error, needsOperator: true }),
    }),
    ...first,
    isOnDemand: true,
    isUnrepeatable: kind === 'refund',
    call: (request, signal) => (request.isUncertain === true ? again : first).call(request, signal),
  }
}

/** A decision cannot fetch, so it sends a renamed source's request to the provider's first source. This corrects that. */
async function atHolder(
  sender: Sender,
  call: CustomCall<RequestBody>,
): Promise<[Sender, CustomCall<RequestBody>]> {
  const { orders, kind } = sender
  const { body, signal } = call
  if (body.former === undefined) return [sender, call]
  const name = await holderBeforeCall(orders, body.former, body.payment, signal)
  const payments = orders.sources.get(name)?.payments
  const provider = payments?.[kind]
  if (payments === undefined || provider === undefined)
    throw new PermanentError(`source "${name}" cannot ${kind}`)
  const params = kind === 'refund' ? payments.refund?.params : undefined
  return [
    { ...sender, payments, provider },
    { ...call, body: { ...body, params } },
  ]
}

async function send(
  sender: Sender,
  call: CustomCall<RequestBody>,
  isUncertain: boolean,
): Promise<Receipt> {
  const request = requestOf(call)
  const { kind, provider } = sender
  const made =
    kind === 'refund' ? await checkRefund(sender, call.body.order, request, isUncertain) : null
  if (made !== null) return made
  // Stripe answers a repeat with the stored 500 for a day, even if that call had its effect.
  if (isUncertain && kind !== 'refund' && provider.contract.replaysFailures === true) {
    const found = await provider.lookup?.(request)
    if (found?.kind === 'present') return found.receipt
  }
  if (call.body.rowHash !== undefined && !isUncertain) await requireStillWanted(sender, call.body)
  return provider.call(request)
}

function requestOf({
  body,
  key,
  operationId,
  signal,
}: CustomCall<RequestBody>): RefundRequest & CaptureRequest {
  const { payment: id, account, params } = body
  const amount = money(body.amount, body.currency)
  const captured = body.captured && { captured: money(body.captured, body.currency) }
  return { id, account, amount, ...captured, params, key, operationId, signal }
}

/**
 * Compares the refund with what the provider has now. The webhook of a dashboard refund or a dispute may be
 * late, and Mollie would refund more than was paid. Returns the receipt if the refund exists.
 */
async function checkRefund(
  { db, orders, payments, provider }: Sender,
  order: string,
  request: RefundRequest,
  isUncertain: boolean,
): Promise<Receipt | null> {
  const { operationId, amount } = request
  const payment = await fetchBeforeCall(payments, request)
  const own = payment?.refunds?.find((each) => each.operationId === operationId)
  if (own !== undefined) return { id: own.id }
  const earlier = await findEarlierRefund(db, orders, order, request, payment)
  if (earlier !== null) return earlier
  const facts = new OrderFacts([], [])
  const event = { receivedAt: new Date(), occurredAt: null }
  if (payment !== null) recordPayment(facts, payment, { event, sourceId: 0, isFetched: true })
  const [capture] = facts.captures
  // The provider itself refuses a payment that it does not know as captured.
  if (capture === undefined || capture.left >= amount.amount) return null
  // A fetch cannot tell a released rest from a refund, so the provider decides what is left of such a payment.
  const recorded = OrderFacts.of(
    (await readOrders(db.schema, db, [order]).catch(unread)).get(order),
  )
  const hasRelease = recorded.all('release').some(({ data }) => data.payment === request.id)
  if (hasRelease && !capture.isDisputed) return null
  if (isUncertain) {
    // The missing money may be this refund's. Without a lookup, only the same call again can tell.
    if (provider.lookup === undefined) return null
    const found = await provider.lookup(request)
    if (found.kind === 'present') return found.receipt
  }
  throw new PermanentError(`at the provider, ${whatIsLeft(capture)}`)
}

async function requireStillWanted(
  { db, orders: { rows } }: Sender,
  { order, rowHash }: RequestBody,
): Promise<void> {
  const found = await inSnapshot(db, (tx) => rows.read(tx, [order])).catch(unread)
  const cancellations = await db
    .query({
      text: `select from ${db.schema}order_requests where order_id = $1 and kind = 'cancel' and due_at is not null and operations = '{}'`,
      values: [order],
    })
    .catch(unread)
  if (cancellations.length > 0) throw new PermanentError(canceledFirst)
  if (found.get(order)?.hash !== rowHash) throw new PermanentError(rowChanged)
}
