/**
 * The database writes that go with the facts of a *request*, which is a refund, capture or cancellation that
 * Hookledger was asked to make. The pure rules only add facts to an order. When the engine stores one of them,
 * it calls the matching function here, in the same transaction:
 *
 * - `request` (it was asked for): make sure that the table `order_requests` has it.
 * - `requestPlan` (its payment and amount are chosen): put the call to the provider into the outbox.
 * - `requestEnd` (it has succeeded or failed): clean up.
 */
import { appExecutor } from '../../../base/orms/app-transaction.ts'
import { discardDead } from '../../../engine/outbox/discard-dead.ts'
import { addOperation } from '../../../engine/outbox/record/operations-part.ts'
import { windowMsOf } from '../../../engine/outbox/promise.ts'
import type { Executor } from '../../../base/postgres/executor.ts'
import type { OrderLedger } from '../../../engine/workflow/order.ts'
import type { BuiltInApplyInput, EffectOptions } from '../../../engine/workflow/workflow.ts'
import type { StoredSource } from '../hooks/order-details.ts'
import type { OrdersSetup } from '../options/setup.ts'
import { OrderFacts } from '../facts/order-facts.ts'
import { successorsOf } from '../route/former-names.ts'
import { firstKeyOf, requestsOf, type RequestFacts, type Target } from './facts.ts'
import {
  requestContract,
  requestDestination,
  requestOperationId,
  retryOperationId,
  type RequestBody,
} from './operations.ts'
import { insertRequest } from './store.ts'

/** A fact that a decision has added, and the transaction that writes it. */
interface Added<Type extends keyof RequestFacts> {
  readonly tx: Executor
  /** The order's id. */
  readonly order: string
  readonly data: RequestFacts[Type]
  /** The order, with all of its payments and facts. */
  readonly ledger: OrderLedger | undefined
  readonly eventKey: bigint
}

export function requestEffects(setup: OrdersSetup): Record<keyof RequestFacts, EffectOptions> {
  // Adapts one of the functions below to the engine's interface.
  const asEffect = (write: (setup: OrdersSetup, added: never) => Promise<void>): EffectOptions => ({
    apply(input) {
      const { db, order, effect: fact, ledger, event } = input as BuiltInApplyInput
      return write(setup, {
        eventKey: event.key,
        tx: appExecutor(db),
        order: order.id,
        data: fact.data,
        ledger,
      } as never)
    },
  })
  return {
    request: asEffect(storeOwnRequest),
    requestPlan: asEffect(addOperations),
    requestReceipt: {},
    requestOverdue: {},
    requestEnd: asEffect(closeRequest),
  }
}

/** Inserts a request that the decision has made itself. Those of the app and of operators are inserted already. */
async function storeOwnRequest(
  setup: OrdersSetup,
  { tx, order, data }: Added<'request'>,
): Promise<void> {
  const isMadeByDecision = data.origin === 'auto' || data.origin === 'repair'
  if (isMadeByDecision) await insertRequest(setup.schema, tx, order, { ...data, key: data.name })
}

/** Adds an outbox operation for each payment (*target*) of the plan, and stores their ids with the request. */
async function addOperations(setup: OrdersSetup, added: Added<'requestPlan'>): Promise<void> {
  const { tx, order, data: plan } = added
  // The refund already exists at the provider.
  if (plan.isFound) return
  const operations: (string | null)[] = []
  for (const target of plan.targets) operations.push(await addOperationFor(setup, added, target))

  // `due_at` and `looks` restart the periodic check of the request's progress.
  await tx.query({
    text: `update ${setup.schema}order_requests
      set operations = $3::uuid[], due_at = now(), looks = 0
      where order_id = $1 and key = $2`,
    values: [order, plan.name, operations],
  })
}

/** Adds the operation for one payment, and returns its id. Null if the payment's source cannot make such a call. */
async function addOperationFor(
  { schema: s, sources, nameOf }: OrdersSetup,
  { tx, order, data: { name: key, kind, rowHash }, ledger, eventKey }: Added<'requestPlan'>,
  { source, ...target }: Target,
): Promise<string | null> {
  // 1. Find the payment's source in the configuration, and its function for this kind of request.
  const [storedSource] = await tx.query<StoredSource & { installation: string }>({
    text: `select provider, provider_account as account, s.environment, installation_id::text as installation
      from ${s}sources s, ${s}installation
      where source_id = $1`,
    values: [source],
  })
  const name = storedSource === undefined ? '' : nameOf(storedSource)
  const payments = sources.get(name)?.payments
  const call = payments?.[kind]
  if (storedSource === undefined || call === undefined) return null

  // 2. Derive the operation's id from the request, so that the provider recognizes a repetition. A retried
  //    refund's id also identifies the first request (`retryOperationId` says why).
  const destination = requestDestination(name, kind)
  const windowMs = windowMsOf(requestContract(kind, call))
  const ownId = requestOperationId(storedSource.installation, destination, {
    ...target,
    order,
    key,
  })
  const firstKey = firstKeyOf(requestsOf(OrderFacts.of(ledger)), key)
  const isRetriedRefund = kind === 'refund' && firstKey !== key
  const operationId = isRetriedRefund
    ? retryOperationId(storedSource.installation, { order, firstKey }, ownId)
    : ownId

  // 3. Build the body. The payment may be from a source that has since been replaced in the configuration. If
  //    several sources could be its successor, the body names the former one, and the dispatcher chooses.
  const params = kind === 'refund' ? payments?.refund?.params : undefined
  const { installation: _, ...former } = storedSource
  const hasSeveralSuccessors = successorsOf(sources, former).length > 1
  const body: RequestBody = {
    ...target,
    order,
    params,
    rowHash,
    ...(hasSeveralSuccessors && { former }),
  }

  // 4. Register the destination at its first use, and add the operation. `window_ms` is how long the provider
  //    remembers an idempotency key.
  await tx.query({
    text: `insert into ${s}outbox_destinations (destination, promise, window_ms)
      select $1::text, 'once', $2::bigint
      where not exists (select from ${s}outbox_destinations where destination = $1::text)
      on conflict (destination) do nothing`,
    values: [destination, windowMs],
  })
  await addOperation(s, tx, {
    operationId,
    destination,
    name: kind,
    orderId: order,
    request: Buffer.from(JSON.stringify(body)),
    promise: 'once',
    windowMs,
    trace: null,
    eventKey,
  })
  return operationId
}

/** Discards the ended request's dead operations, and stops the periodic check of its progress. */
async function closeRequest({ schema: s }: OrdersSetup, added: Added<'requestEnd'>): Promise<void> {
  const { tx, order, data } = added
  const isDiscarded = await discardDead(s, tx, data.discards)
  // An operator has retried an operation since the decision read it, so the end is out of date. This query
  // always raises a serialization failure, after which the order is decided again.
  if (!isDiscarded) await tx.query({ text: `select from ${s}require_same_row(false)` })
  await tx.query({
    text: `update ${s}order_requests
      set due_at = null
      where order_id = $1 and key = $2`,
    values: [order, data.name],
  })
}
