/** Presents a source's `payments.fetch` and `payments.list` as records, which reconciliation scans and compares. */
import { isPermanent } from '../../../base/core/errors.ts'
import {
  noRecords,
  MalformedRecord,
  RecordsError,
  type Fact,
  type ProviderRecord,
  type RecordPage,
  type RecordQuery,
  type Records,
} from '../../../engine/workflow/provider-reads/records.ts'
import { checkedPayment, fetchedEvent, paymentJson } from '../route/read-report.ts'
import { largestOrZero, least, sum } from '../facts/amounts.ts'
import type { Payments, ProviderPayment } from './payments.ts'
import { capturedName as kind } from '../route/find-order.ts'

/** Only for `payments` that can list. A source without `payments.list`, such as Stripe, is reconciled through its own records. */
export function withPaymentRecords(
  payments: Payments,
  given: Records | undefined,
  ownAccount?: string,
): Records {
  const own = given ?? noRecords
  const other = (account: string): string | undefined =>
    account === (ownAccount ?? account) ? undefined : account
  const endpoints = payments.endpoints?.bind(payments)
  return {
    ...own,
    ...(endpoints && { endpoints: (_, signal) => endpoints(signal) }),
    kinds: [...own.kinds, { kind, holds: 'objects', reachMs: null, isNewestFirst: true }],
    list: (query) =>
      query.kind === kind ? listPayments(payments, query, other(query.account)) : own.list(query),
    async fetch(reference, signal, priority) {
      if (reference.kind !== kind) return own.fetch(reference, signal, priority)
      const payment = await fetchPayment(payments, reference.id, signal, other(reference.account))
      return payment && recordOf(payment, reference.account, new Date(0))
    },
    eventsOf: (record) =>
      record.kind === kind ? [fetchedEvent(paymentOf(record))] : own.eventsOf(record),
    factsOf: (record) => (record.kind === kind ? [factOf(paymentOf(record))] : own.factsOf(record)),
    referenceOf: (fact, id, account) =>
      own.referenceOf(fact, id, account) ?? (fact === 'payment' ? { kind, id, account } : null),
    namedBy: (name, account) =>
      name.kind === kind ? { kind, id: name.value, account } : own.namedBy(name, account),
  }
}

/** @throws RecordsError */
export async function fetchPayment(
  payments: Payments,
  id: string,
  signal: AbortSignal,
  account?: string,
): Promise<ProviderPayment | null> {
  try {
    const payment = await payments.fetch?.(id, signal, account)
    return payment == null ? null : checkedPayment(payment)
  } catch (error) {
    throw isPermanent(error) ? malformed(id, error) : failure('fetch', error)
  }
}

async function listPayments(
  payments: Payments,
  { from, to, cursor, signal, account }: RecordQuery,
  other: string | undefined,
): Promise<RecordPage> {
  const records = new Map<string, ProviderRecord>()
  const unusable: MalformedRecord[] = []
  try {
    const page = await payments.list?.({
      from,
      to,
      cursor,
      signal,
      ...(other && { account: other }),
    })
    if (!Array.isArray(page?.payments) || (page.next !== null && typeof page.next !== 'string'))
      throw new RecordsError(
        'garbage',
        'payments.list must return { payments, next }, and next must be a string or null',
      )
    for (const payment of page.payments as readonly ProviderPayment[]) {
      try {
        // A payment is also listed for a later refund, so the window gives its time.
        records.set(payment.id, recordOf(checkedPayment(payment), account, from))
      } catch (error) {
        unusable.push(malformed(String(payment.id), error))
      }
    }
    for (const { id, reason } of page.unreadable ?? [])
      unusable.push(new MalformedRecord(kind, id, reason))
    return { records: [...records.values()], next: page.next, malformed: unusable }
  } catch (error) {
    throw failure('list', error)
  }
}

function recordOf(payment: ProviderPayment, account: string, createdAt: Date): ProviderRecord {
  return { kind, id: payment.id, account, createdAt, object: paymentJson(payment) }
}

function paymentOf({ object }: ProviderRecord): ProviderPayment {
  return checkedPayment(object as unknown as ProviderPayment)
}

/** Its event also carries the refunds and disputes, so they need no facts of their own. */
export function factOf(payment: ProviderPayment): Fact {
  const { id, status, amount = { amount: 0n, currency: 'XXX' } } = payment
  const standing = status === 'paid' || status === 'failed' ? status : 'unpaid'
  // The ledger counts neither a reversal that was returned, nor what a refund exceeds its payment by.
  const won = (payment.disputes ?? []).filter((each) => each.status === 'won')
  const restored = sum(won.map((each) => each.restored?.amount ?? 0n))
  const refunded = least(
    largestOrZero([refundedOf(payment, 'succeeded') - restored]),
    amount.amount,
  )
  return { fact: 'payment', id, standing, ...amount, refunded }
}

export function refundedOf(
  { refunds = [] }: ProviderPayment,
  status: 'pending' | 'succeeded',
): bigint {
  return sum(refunds.map((each) => (each.status === status ? each.amount.amount : 0n)))
}

function malformed(id: string, error: unknown): MalformedRecord {
  return new MalformedRecord(kind, id, (error as Error).message)
}

/** Only the name of the user's error is passed on, because its message may quote a response. */
export function failure(call: string, error: unknown): RecordsError {
  if (error instanceof RecordsError) return error
  if (isPermanent(error))
    return new RecordsError('garbage', `payments.${call}: ${(error as Error).message}`)
  const name = error instanceof Error ? error.name : typeof error
  return new RecordsError('unavailable', `payments.${call} failed (${name})`, { cause: error })
}
