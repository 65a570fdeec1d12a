/** Derives what hooks and `orders.get` are told about an order. */
import type { Money } from '../../../core/money.ts'
import type { BuiltInSql } from '../../../workflow/built-in.ts'
import type { SourceIdentity } from '../../../workflow/event.ts'
import { requestsFor, requestsOf } from '../requests/facts.ts'
import { authorizations, isRenewed, paymentStatus, replacedBy } from '../facts/attempts.ts'
import {
  isSame,
  refundId,
  statusOf,
  type OrderFacts,
  type PaymentKey,
  type Snapshot,
  type Standing,
} from '../facts/order-facts.ts'
import { isRelease } from '../facts/record-limits.ts'
import type { OrderDetails, OrderPayment, OrderRefund } from '../options/options.ts'

/** A row of the table `sources`. */
export type StoredSource = Omit<SourceIdentity, 'name'>

/** The configured names of the order's sources, by id. It reads only those that `known` lacks. */
export async function sourceNames(
  sql: BuiltInSql,
  nameOf: (source: StoredSource) => string,
  facts: OrderFacts,
  known: ReadonlyMap<number, string> = new Map(),
): Promise<ReadonlyMap<number, string>> {
  const missing = paymentKeys(facts).flatMap(({ source }) => (known.has(source) ? [] : source))
  if (missing.length === 0) return known
  const rows = await sql.query<StoredSource & { id: number }>({
    text: `select source_id as id, provider, provider_account as account, environment
      from ${sql.schema}sources where source_id = any ($1::integer[])`,
    values: [missing],
  })
  return new Map([...known, ...rows.map(({ id, ...row }) => [id, nameOf(row)] as const)])
}

export function detailsOf(
  id: string,
  facts: OrderFacts,
  snapshot: Snapshot,
  { total, due, authorized, currency: own, reason }: Standing,
  names: ReadonlyMap<number, string>,
): OrderDetails {
  const status = statusOf(id, snapshot)
  const { checkout, invoice = null, subscription = null } = facts.last('sale') ?? {}
  return Object.freeze({
    ...status,
    ...(checkout !== undefined && { checkout, invoice, subscription }),
    total: total === null ? null : moneyOf(total, own),
    due: moneyOf(due, own),
    authorized: moneyOf(authorized, own),
    reason: status.state === 'held' ? reason : null,
    payments: paymentKeys(facts).map((key) => paymentOf(facts, key, names.get(key.source) ?? '')),
    requests: requestsOf(facts).map(({ key, kind, status, reason }) => ({
      key,
      kind,
      status,
      reason,
    })),
  })
}

/** An attempt that another has replaced is left out, because both are one payment to the buyer. */
function paymentKeys(facts: OrderFacts): PaymentKey[] {
  const keys: PaymentKey[] = facts.payments.map(({ sourceId, id }) => ({
    source: sourceId,
    payment: id,
  }))
  for (const { data } of facts.all('attempt'))
    if (
      !keys.some((key) => isSame(key, data)) &&
      !replacedBy(facts, data) &&
      !isRenewed(facts, data)
    )
      keys.push(data)
  return keys
}

function paymentOf(facts: OrderFacts, key: PaymentKey, source: string): OrderPayment {
  const captured = facts.payment(key)
  const known = captured ?? authorizations(facts).find((each) => isSame(each, key))
  const amount = known === undefined ? null : moneyOf(known.amount, known.currency)
  return {
    source,
    account: facts.accountOf(key) ?? null,
    id: key.payment,
    status: paymentStatus(facts, key),
    amount,
    refunds: refundsOf(facts, key, amount?.currency ?? 'XXX'),
    disputes: facts.disputes(key).map(({ dispute, status, amount: part, currency = 'XXX' }) => ({
      id: dispute,
      status,
      amount: part == null ? amount : moneyOf(part, currency),
    })),
  }
}

/** A later fact about a refund replaces the earlier one. */
export function refundsOf(facts: OrderFacts, key: PaymentKey, currency = 'XXX'): OrderRefund[] {
  const requests = requestsFor(requestsOf(facts), 'refund', key)
  const refunds = new Map<string, OrderRefund>()
  const set = (id: string, status: OrderRefund['status'], amount: Money | undefined): void =>
    void refunds.set(id, {
      id,
      amount: amount ?? refunds.get(id)?.amount ?? moneyOf(0n, currency),
      status,
      key: requests.find(({ receipt }) => receipt === id)?.key ?? null,
    })
  for (const { data } of facts.all('pendingRefund', key))
    set(data.refund, 'pending', moneyOf(data.amount, data.currency ?? currency))
  for (const { reference, data } of facts.all('earlyRefund', key))
    set(refundId(key, reference), 'succeeded', moneyOf(data.amount, data.currency))
  for (const { reference, data, amount, reversed } of facts.all('refund', key)) {
    const reported = data.amount ?? amount
    set(
      refundId(key, reference),
      reversed ? 'failed' : 'succeeded',
      reported === null ? undefined : moneyOf(reported, data.currency ?? currency),
    )
  }
  return [...refunds.values()].filter(({ id }) => !isRelease(facts, key, id))
}

function moneyOf(amount: bigint | string, currency: string): Money {
  return Object.freeze({ amount: BigInt(amount), currency })
}
