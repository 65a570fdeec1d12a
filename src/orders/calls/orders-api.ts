/** `hookledger.orders`: the tag for a new payment, the confirmation on the success page, and an order's details. */
import { setTimeout as sleep } from 'node:timers/promises'
import { deadlines } from '../../base/core/deadlines.ts'
import { inSnapshot } from '../../base/postgres/transactions.ts'
import { appExecutor, type AppTransaction } from '../../base/orms/app-transaction.ts'
import { invalid } from '../../base/core/config-problem.ts'
import type { ResolvedOrders } from '../../library/config/orders.ts'
import { HookledgerError, RetryAfter } from '../../base/core/errors.ts'
import { checkAction, warnUnknown } from '../../base/core/unknown-options.ts'
import { storeMadeEvents } from '../../engine/inbox/made-events.ts'
import type { SourceNamespace } from '../../engine/inbox/source.ts'
import { readOrders } from '../../engine/ledger/read-orders.ts'
import { detailsOf, sourceNames } from '../rules/hooks/order-details.ts'
import { OrderFacts, statusOf } from '../rules/facts/order-facts.ts'
import {
  ordersWorkflowName,
  tagKey,
  type OrderDetails,
  type OrderStatus,
} from '../rules/options/options.ts'
import { idText } from '../rules/route/find-order.ts'
import { standingOf } from '../rules/decide/state.ts'
import type { CaptureParts } from '../requests/await-capture.ts'
import type { RequestKind } from '../rules/requests/facts.ts'
import { addUnseenRequests } from '../rules/requests/open.ts'
import { argument, storeRequest } from '../rules/requests/store.ts'
import type {
  OrderCancelRequest,
  OrderMoneyRequest,
  OrderRefundRequest,
} from '../rules/requests/types.ts'
import type { Database, Executor } from '../../base/postgres/executor.ts'
import { describeDatabaseError, sqlstateOf } from '../../base/postgres/sqlstate.ts'
import { within, withTimeout } from '../../base/runtime/timeout.ts'
import { keyText } from '../../engine/workflow/fold/checked-text.ts'
import { RecordsError, type MadeEvent } from '../../engine/workflow/provider-reads/records.ts'
import { unfinishedAmong } from '../../library/calls/confirm/confirm-reads.ts'
import type { ConfirmParts } from '../../library/calls/confirm/create-confirm.ts'
import { isAnnounced, unknownIdsOf } from './unknown-ids.ts'
import { rowOf } from '../rules/sales/row.ts'
import { load } from '../../base/runtime/load.ts'

/** The argument of `orders.confirm`. */
export interface OrderConfirmRequest {
  /** The row's id. Check first that the order belongs to the signed-in user. For `creates`, the same as `payment`. */
  readonly id: string | number | bigint
  /** The source's name in the configuration. */
  readonly source: string
  /** The provider's id of the payment. It is not trusted: a payment for another order gives `unknown`. */
  readonly payment: string
  /** For `creates`: the merchant's account that has the sale. Default: the source's own. */
  readonly account?: string | null | undefined
  /** Default: 5000. */
  readonly timeoutMs?: number | undefined
}

/** The result of `orders.confirm`. After `pending`, the webhook or a worker finishes the order. */
export type OrderConfirmation =
  | ({ readonly outcome: 'decided' } & OrderStatus)
  | { readonly outcome: 'pending' }
  | { readonly outcome: 'unknown' }

/** Calls for the orders in your own table. */
export interface Orders {
  /** The metadata that ties a payment to this order. With Stripe Checkout, put it in `payment_intent_data.metadata`. */
  tag(id: string | number | bigint): { hookledger_order: string }
  /**
   * Fetches the payment and decides its order now, for a success page that is faster than the webhook.
   * With `autoCapture`, it also waits for the capture.
   *
   * It runs your hooks, so it needs the worker's database rights. The outcome is `decided` with the order's
   * state, `pending` if the provider failed or `timeoutMs` has passed, or `unknown` if the provider has no
   * such payment for this order. A row's state `unpaid` is not final: its payment may have failed, or may
   * still be open. Call again for some seconds before you ask the buyer to retry.
   *
   * With `creates`, a sale that has expired, or whose debit has failed, is `decided` with the state
   * `unpaid`, and has no order. It is `pending` if it may still be paid, or the fetch or `creates`
   * fails. It is `unknown` if it is paid and makes no order, or does not exist.
   *
   * Each id that the ledger does not know costs one or two requests. Fetches that find no payment
   * are therefore limited to five a second per process, after a burst of 16. Beyond that, the
   * result is `pending` at once, unless the sale's webhook has arrived.
   *
   * @throws HookledgerError HKL_CONFIRM_INVALID, or HKL_RECONCILE_NO_RECORDS if the source cannot fetch payments
   */
  confirm(request: OrderConfirmRequest): Promise<OrderConfirmation>
  /**
   * The order as hooks see it, without a provider request. Null if nothing is recorded about it.
   * With `tx`, it reads in your transaction.
   *
   * `total` and `due` follow the present row. It needs the worker's or the console's database rights.
   */
  get(
    id: string | number | bigint,
    options?: { readonly tx?: AppTransaction | undefined },
  ): Promise<OrderDetails | null>
  /**
   * Refunds all or part of one payment, once per key, after `tx` commits. `changed` and `get` show
   * the outcome.
   *
   * It locks the order's row, and returns `added` or `existed`. `tx` is a transaction of any
   * supported library, or a handler's `db`. A pool throws, because a rollback could not undo the
   * request. The same key with other arguments throws too, except in a hook. Hooks may add at most
   * 20 requests to an order. With separate roles, the call needs the worker's rights.
   *
   * A worker plans an order's requests in the order of their arrival. Until a refund or
   * cancellation is planned, the order is neither fulfilled nor accepted. What is left to refund
   * excludes pending refunds, earlier requests and disputed payments. A provider may also refuse to
   * refund the rest of a payment whose dispute was partly lost.
   *
   * A request that names a failed one in `retries` first looks for that one's refund, and sends
   * nothing if it was made after all. A refund can be made up in parts: after a retry of 5.00 out
   * of 15.00, the next may ask for up to 10.00, which is also its default. Once everything is made
   * up, a further retry throws.
   *
   * `request_failed` closes when retries that are `done` cover each failure, or its payment has
   * gone back in full. A dismissal covers only the failures so far, and when a temporary one ends,
   * the problem opens again for any that is still owed. `request_overdue` opens for a request
   * without a result after a day, or after 14 days if the provider reports the money as under way.
   *
   * If a restore has lost the request, make it again with the same key. Its refund is looked for on all of
   * the order's payments and is not repeated, and the request fails if that refund has another amount. If a
   * failed refund and its retry were lost, make the first request again. It takes the retry's refund and is
   * `done`, so repeating the retry throws. If the retries returned other amounts, it fails and names their
   * refunds, and you repeat those retries with their keys.
   *
   * A refund is `done` when the refund with its own id has succeeded, or when it has no `amount` and
   * nothing is left. If an open dispute withholds the money, it is `failed` instead. A failed request
   * becomes `done` if a refund with its id and amount is reported later, and `changed` then runs
   * again.
   *
   * Mollie cannot refund what a voucher paid. A refund without `amount` returns the rest, and
   * `request_failed` names what you must return in another way.
   *
   * @throws HookledgerError HKL_ORDER_UNKNOWN, or HKL_ORDER_REQUEST_INVALID, _CHANGED or _UNSUPPORTED
   */
  refund(
    tx: AppTransaction,
    request: OrderRefundRequest & { readonly id: string | number | bigint },
  ): Promise<'added' | 'existed'>
  /**
   * Captures one authorization and releases its rest. It is stored and reported like `refund`.
   *
   * By default it takes what is due, from the newest authorization that covers it. A PayPal
   * approval must match the amount exactly.
   *
   * If someone has already captured or canceled the payment in the provider's dashboard, the
   * matching request counts as done.
   *
   * The request is `done` when the captured payment is recorded, or nothing is due. If the row closes
   * while the capture is being sent, the buyer is charged, and `payment_held` opens.
   */
  capture(
    tx: AppTransaction,
    request: OrderMoneyRequest & { readonly id: string | number | bigint },
  ): Promise<'added' | 'existed'>
  /**
   * Releases the order's authorizations. It is stored and reported like `refund`.
   *
   * A PayPal approval cannot be canceled.
   */
  cancel(
    tx: AppTransaction,
    request: OrderCancelRequest & { readonly id: string | number | bigint },
  ): Promise<'added' | 'existed'>
}

type Checked = Required<Omit<OrderConfirmRequest, 'id' | 'timeoutMs'>> & {
  readonly id: string
  readonly timeoutMs: number
}

const pollMs = 50

/** A sale that has expired or failed has no order. XXX is the ISO code for no currency. */
const neverPaid = { state: 'unpaid', fulfilled: false, kept: '0', currency: 'XXX' } as const

/** @param isOperator - A person has checked that nothing else has served the sales that are confirmed. */
export function createOrders(parts: CaptureParts, isOperator: boolean = false): Orders {
  const configured = (): ResolvedOrders => {
    if (parts.config.orders === null) throw invalid('hookledger.orders needs the orders option')
    return parts.config.orders
  }
  const requesting =
    (kind: RequestKind): Orders['refund'] =>
    async (tx, request) => {
      // A pool would commit the request at once, even if the app's own work is rolled back.
      if ('idleCount' in Object(tx))
        throw new HookledgerError(
          'HKL_CLIENT_UNSUPPORTED',
          `orders.${kind}: a pool is not a transaction: pass a client from pool.connect() after "begin", or db inside a handler`,
        )
      return storeRequest(configured(), appExecutor(tx), { kind, origin: 'app' }, request)
    }
  return Object.freeze<Orders>({
    refund: requesting('refund'),
    capture: requesting('capture'),
    cancel: requesting('cancel'),
    tag(id) {
      const { app } = configured().options
      return { [tagKey]: `${app}:${argument('HKL_CONFIG_INVALID', 'tag', () => idText(id))}` }
    },
    async get(given, options) {
      warnUnknown('orders.get()', options, ['tx'])
      const orders = configured()
      const id = argument('HKL_CONFIG_INVALID', 'get', () => idText(given))
      const tx = options?.tx
      return readDetails(orders, tx === undefined ? parts.database() : appExecutor(tx), id)
    },
    async confirm(request) {
      checkAction('orders.confirm()', request, ['id', 'source', 'payment', 'account', 'timeoutMs'])
      const orders = configured()
      return confirm(
        parts,
        orders,
        argument('HKL_CONFIRM_INVALID', 'confirm', () => checked(orders, request)),
        isOperator,
      ).catch((error: unknown) => {
        if (!isFetchFailure(error) && sqlstateOf(error) !== '55P03') throw error
        // A sale whose objects are still appearing is no failure.
        if (!(error instanceof RetryAfter)) report(parts, error)
        return { outcome: 'pending' }
      })
    },
  })
}

/** The state is that of the last decision, and the total that of the present row. */
export async function readDetails(
  setup: ResolvedOrders,
  on: Database | Executor,
  given: string,
): Promise<OrderDetails | null> {
  if ('transaction' in on) return inSnapshot(on, (tx) => readDetails(setup, tx, given))
  const { rows, schema, nameOf } = setup
  await rows.shape(on)
  const id = rows.canonical(given)
  const order = (await readOrders(schema, on, [id])).get(id)
  const facts = OrderFacts.of(order)
  const last = order?.workflow === ordersWorkflowName ? facts.lastChange : undefined
  if (last === undefined) return null
  await addUnseenRequests(schema, on, new Map([[id, facts]]))
  const standing = standingOf(facts, rowOf(rows, id, facts, (await rows.read(on, [id])).get(id)))
  const names = await sourceNames({ schema, query: on.query.bind(on) }, nameOf, facts)
  const reason = last.standing?.reason ?? standing.reason
  return detailsOf(id, facts, last, { ...standing, reason }, names)
}

async function confirm(
  parts: CaptureParts,
  orders: ResolvedOrders,
  request: Checked,
  isOperator: boolean,
): Promise<OrderConfirmation> {
  const { source: name, timeoutMs } = request
  const until = performance.now() + timeoutMs
  const configured = parts.config.sources.get(name)
  if (configured?.source.payments?.fetch === undefined)
    throw new HookledgerError(
      'HKL_RECONCILE_NO_RECORDS',
      `source "${name}" cannot fetch payments: set its API key, or payments.fetch`,
    )
  const { db, ledger } = (await parts.contexts()).work
  await orders.rows.shape(db)
  const id = orders.rows.canonical(request.id)
  const read = async (): Promise<OrderFacts> => {
    const order = (await db.transaction((tx) => ledger.readOrders(tx, [id]))).get(id)
    return OrderFacts.of(order?.workflow === ordersWorkflowName ? order : undefined)
  }
  const known = await read()
  // The webhook came first, or the page was reloaded.
  if (
    known.lastChange?.state === 'paid' &&
    (known.payments.some((each) => each.id === request.payment) ||
      (id === request.payment && known.last('sale') !== undefined))
  )
    return resultOf(id, known)
  const namespaceOf = (account = configured.account): SourceNamespace => ({
    provider: configured.source.provider,
    account,
    environment: configured.environment,
  })
  const { fetchConfirmed } = await load(import('./fetch-confirmed.ts'))
  const fetched = await unknownIdsOf(parts.config).within({
    until,
    isKnown: () => isAnnounced(db, namespaceOf(request.account ?? undefined), request.payment),
    fetch(leftMs) {
      const signal = AbortSignal.timeout(leftMs)
      const fetching = fetchConfirmed(
        db,
        orders,
        { ...request, id, namespaceOf, isOperator },
        signal,
      )
      return withTimeout(leftMs, fetching, () => {
        throw new RecordsError('unavailable', 'the provider timed out')
      })
    },
  })
  if (fetched === 'failed') return { outcome: 'decided', ...statusOf(id, neverPaid) }
  if (typeof fetched === 'string') return { outcome: fetched }
  const { account, events } = fetched
  if (events.length === 0) return resultOf(id, known)
  const onError = (error: unknown): void => report(parts, error)
  const decide = async (...made: MadeEvent[]): Promise<OrderFacts | null> => {
    const keys = await storeMadeEvents(db, 'confirm', namespaceOf(account), made)
    for (;;) {
      const working = parts.workOff(keys).catch(onError)
      await within(Math.max(0, until - performance.now()), working)
      if ((await unfinishedAmong(db, keys)).length === 0) return read()
      if (performance.now() + pollMs >= until) return null
      await sleep(pollMs)
    }
  }
  let facts = await decide(...events)
  const { awaitCapture, isCapturing, retryEvent } = await load(
    import('../requests/await-capture.ts'),
  )
  const retry = facts && orders.options.autoCapture === true && retryEvent(id, known, facts)
  if (retry) facts = await decide(retry)
  if (facts !== null && isCapturing(facts))
    facts = await awaitCapture(parts, orders, { id, until, read, report: onError })
  return facts === null ? { outcome: 'pending' } : resultOf(id, facts)
}

function resultOf(id: string, { lastChange }: OrderFacts): OrderConfirmation {
  if (lastChange?.awaitsSale) return { outcome: 'pending' }
  return lastChange === undefined
    ? { outcome: 'unknown' }
    : { outcome: 'decided', ...statusOf(id, lastChange) }
}

/** After such an error, the webhook still finishes the order. */
function isFetchFailure(error: unknown): error is Error {
  const isOfCreates = error instanceof HookledgerError && error.code === 'HKL_ORDER_CREATES_FAILED'
  return isOfCreates || error instanceof RecordsError || error instanceof RetryAfter
}

function report({ signals }: ConfirmParts, error: unknown): void {
  const message = isFetchFailure(error) ? error.message : describeDatabaseError(error)
  signals.emit('worker.loop.failed', { loop: 'confirm', message })
}

function checked(
  { sources }: ResolvedOrders,
  { id, source, payment, account, timeoutMs = deadlines.confirm }: OrderConfirmRequest,
): Checked {
  if (!sources.has(source))
    throw new Error(`source must be one of ${[...sources.keys()].join(', ')}`)
  if (!Number.isSafeInteger(timeoutMs) || timeoutMs < 1 || timeoutMs > 60_000)
    throw new Error('timeoutMs must be a whole number from 1 to 60000')
  return {
    id: idText(id),
    source,
    payment: keyText(payment, 'payment'),
    account: account == null ? null : keyText(account, 'account'),
    timeoutMs,
  }
}
