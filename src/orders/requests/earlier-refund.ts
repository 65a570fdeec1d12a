/** Looks at the providers for a refund that another try of a request has already made. */
import { deadlines } from '../../base/core/deadlines.ts'
import type { ResolvedOrders } from '../../library/config/orders.ts'
import { PermanentError } from '../../base/core/errors.ts'
import { formatMoney } from '../../base/core/money.ts'
import { withTimeout } from '../../base/core/with-timeout.ts'
import { readOrders } from '../../engine/ledger/read-orders.ts'
import type { Receipt } from '../../engine/outbox/destination.ts'
import { NotDone } from '../../engine/outbox/destinations/not-done.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { describeDatabaseError } from '../../base/postgres/sqlstate.ts'
import { KeyRefused, RecordsError } from '../../engine/workflow/provider-reads/records.ts'
import { readSources, type StoredSource } from '../rules/hooks/order-details.ts'
import { isSame, OrderFacts } from '../rules/facts/order-facts.ts'
import type {
  PaymentRequest,
  Payments,
  ProviderPayment,
  ProviderRefund,
  RefundRequest,
} from '../rules/options/payments.ts'
import { failure, fetchPayment } from '../rules/options/payment-records.ts'
import { firstKeyOf, requestsOf, type Request } from '../rules/requests/facts.ts'
import {
  refundIdsOf,
  requestDestination,
  requestOperationId,
  retryOperationId,
  type RefundIds,
} from '../rules/requests/operations.ts'
import { equivalentTries, fulfills, isOfLostRetry } from '../rules/requests/recognize.ts'
import { holderOf } from '../rules/route/former-names.ts'

/** A refund at the provider, with the id of the payment that has it. */
type Listed = ProviderRefund & { readonly payment: string }

/**
 * The receipt of a refund that makes the call unnecessary, on any of the order's payments: the request's own from
 * before a restore, that of an earlier try which was reported as failed, or that of a retry which a restore has lost.
 *
 * @param own the call's payment, as it was just fetched
 * @throws PermanentError if a lost retry has returned another amount, because only a person can tell what is owed
 */
export async function findEarlierRefund(
  db: Database,
  { sources, nameOf }: ResolvedOrders,
  order: string,
  call: RefundRequest,
  own: ProviderPayment | null,
): Promise<Receipt | null> {
  const s = db.schema
  const [stored] = await db
    .query<{ key: string; installation: string }>({
      text: `select key, installation_id::text as installation from ${s}order_requests, ${s}installation
      where order_id = $1 and $2::uuid = any (operations)`,
      values: [order, call.operationId ?? null],
    })
    .catch(unread)
  if (stored === undefined) return null
  const { key, installation } = stored
  const facts = OrderFacts.of((await readOrders(s, db, [order]).catch(unread)).get(order))
  const request = requestsOf(facts).find((each) => each.key === key)
  if (request === undefined) return null
  const origins = await readSources(
    db,
    facts.captures.map(({ source }) => source),
  ).catch(unread)
  const claimants = equivalentTries(facts, request)
  const firstKey = firstKeyOf(requestsOf(facts), key)
  const refunds: Listed[] = []
  for (const capture of facts.captures) {
    const origin = origins.get(capture.source) as StoredSource
    const holder = await holderBeforeCall({ sources, nameOf }, origin, capture.payment, call.signal)
    const payments = sources.get(holder)?.payments
    if (payments?.refund === undefined) continue
    const { payment } = capture
    const asked = { ...call, id: payment, account: facts.accountOf(capture) }
    // A retry that an earlier release sent has the id of a first request.
    const wanted = claimants.flatMap((each) => {
      const to = requestDestination(nameOf(origin), 'refund')
      const id = requestOperationId(installation, to, { order, key: each.key, payment })
      return each.key === firstKey
        ? id
        : [id, retryOperationId(installation, { order, firstKey }, id)]
    })
    const isTarget = request.plan?.targets.some((target) => isSame(target, capture))
    const { refunds: listed = [] } = (isTarget ? own : await fetchBeforeCall(payments, asked)) ?? {}
    const recorded = facts.all('refundOperation', capture).map(({ data }) => data)
    const known = listed.map((each) => ({
      ...each,
      payment,
      operationId:
        each.operationId ?? recorded.find(({ refund }) => refund === each.id)?.operationId,
    }))
    const others = wanted.filter((id) => id !== call.operationId)
    refunds.push(...(await withOperationIds(payments, asked, known, others)))
  }
  const ids = refundIdsOf(installation, sources.keys(), order)
  return chooseRefund(facts, claimants, ids, refunds, call)
}

function chooseRefund(
  facts: OrderFacts,
  claimants: readonly Request[],
  ids: RefundIds,
  refunds: readonly Listed[],
  call: RefundRequest,
): Receipt | null {
  const request = claimants[0] as Request
  const receiptOf = ({ id, payment, operationId = '' }: Listed): Receipt =>
    operationId === call.operationId ? { id } : { id, foundOn: payment, foundAs: operationId }
  for (const claimant of claimants) {
    const found = refunds.find(
      (each) =>
        ids.isOwn(each.operationId ?? '', claimant.key, each.payment) &&
        (claimant === request || fulfills(each, claimant)),
    )
    if (found !== undefined) return receiptOf(found)
  }
  const lost = refunds.filter((each) => isOfLostRetry(facts, request, ids, each))
  const equal = lost.find(({ amount }) => amount.amount === call.amount.amount)
  if (equal !== undefined) return receiptOf(equal)
  if (lost.length === 0) return null
  const listed = lost
    .map(({ id, amount }) => `${formatMoney(amount)} in refund ${id}`)
    .join(' and ')
  throw new PermanentError(
    `retries that a restore has lost already returned ${listed}: repeat them with their keys, or refund the rest without retries`,
  )
}

/** A payment's list of refunds need not show their metadata. Without `operationOf`, only `wanted` ids can be found. */
async function withOperationIds(
  payments: Payments,
  request: RefundRequest,
  refunds: readonly Listed[],
  wanted: readonly string[],
): Promise<Listed[]> {
  const unnamed = refunds.filter(({ operationId, reversal }) => !operationId && !reversal)
  const found = new Map<unknown, string | undefined>()
  if (payments.operationOf !== undefined)
    for (const { id } of unnamed)
      found.set(
        id,
        await payments.operationOf(id, request.signal, request.account).catch(unfetched),
      )
  else
    for (const operationId of unnamed.length > 0 ? wanted : []) {
      const outcome = await payments.refund?.lookup?.({ ...request, operationId })
      if (outcome?.kind === 'no_answer') throw new NotDone(outcome.error)
      if (outcome?.kind === 'present') found.set(outcome.receipt?.['id'], operationId)
    }
  return refunds.map((each) => ({ ...each, operationId: each.operationId ?? found.get(each.id) }))
}

/** A refund that the key may not read is not one that Hookledger made with it. */
function unfetched(error: unknown): undefined {
  if (
    error instanceof RecordsError &&
    error.trouble === 'refused' &&
    !(error instanceof KeyRefused)
  )
    return undefined
  throw new NotDone(failure('operationOf', error).message)
}

/** Its errors tell the outbox that nothing was sent. */
export function fetchBeforeCall(
  payments: Payments,
  { id, account, signal }: PaymentRequest,
): Promise<ProviderPayment | null> {
  const limited = withTimeout(signal, deadlines.promptRead)
  return fetchPayment(payments, id, limited, account).catch((error: RecordsError) => {
    if (error.trouble === 'refused' && !(error instanceof KeyRefused && account === undefined))
      throw new PermanentError(error.message)
    throw new NotDone(error.message, error.retryAfterMs ? { retryAfterMs: error.retryAfterMs } : {})
  })
}

/** Its errors tell the outbox that nothing was sent. */
export function holderBeforeCall(...asked: Parameters<typeof holderOf>): Promise<string> {
  return holderOf(...asked).catch((error: RecordsError) => {
    throw new NotDone(error.message)
  })
}

export function unread(error: unknown): never {
  throw new NotDone(`the order cannot be read: ${describeDatabaseError(error)}`)
}
