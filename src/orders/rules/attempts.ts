/** The payments of an order that are not captured: attempts, authorizations and approvals. */
import { isSame, type FactData, type OrderFacts, type PaymentKey } from './facts.ts'
import type { OrderPaymentStatus } from './options.ts'

type Attempt = FactData['attempt']

/** Money that a payment has reserved. */
export interface Authorization extends PaymentKey {
  readonly amount: bigint
  readonly currency: string
}

/** The buyer has agreed to pay, and the seller must capture. It reserves nothing. */
export interface Approval extends PaymentKey {
  readonly approvedMs: number
  /** Null unless a capture request can take it. */
  readonly amount: bigint | null
  readonly currency: string
}

/** The payment that has ended this one. Of a chain, it is any of the later ones. */
export function replacedBy(facts: OrderFacts, key: PaymentKey): PaymentKey | undefined {
  return successors(facts, key)[0]
}

/** Attempts that are authorized or under way. */
export function underWay(facts: OrderFacts): Attempt[] {
  return unended(facts).filter((each) => each.status === 'processing' && !replacedBy(facts, each))
}

/** The payments that will succeed or fail by themselves, such as bank debits. */
export function debits(facts: OrderFacts): PaymentKey[] {
  const reserved = authorizations(facts)
  return underWay(facts).filter((each) => !reserved.some((one) => isSame(one, each)))
}

/** The authorizations that can still be captured, oldest first. */
export function authorizations(facts: OrderFacts): Authorization[] {
  return authorizationsAmong(underWay(facts))
}

/** The same, and those whose capture is under way as a payment of its own. */
export function reservations(facts: OrderFacts): Authorization[] {
  const running = underWay(facts)
  const isRunning = (key: PaymentKey): boolean => running.some((each) => isSame(each, key))
  return authorizationsAmong(
    unended(facts).filter((each) => successors(facts, each).every(isRunning)),
  )
}

/** The approvals that are neither captured nor withdrawn, oldest first. */
export function approvals(facts: OrderFacts): Approval[] {
  const open = unended(facts).filter((each) => each.approved && !replacedBy(facts, each))
  return groups(open).map((reports) => {
    const { source, payment, capturable, currency } =
      reports.find((each) => each.capturable !== undefined) ?? reports[0]
    return {
      source,
      payment,
      approvedMs: Math.min(...reports.map(({ madeMs = 0 }) => madeMs)),
      amount: capturable === undefined ? null : BigInt(capturable),
      currency: currency ?? 'XXX',
    }
  })
}

/** Whether the payment was authorized first, under its own id or one that it replaces. */
export function wasAuthorized(facts: OrderFacts, key: PaymentKey): boolean {
  return facts
    .lineage(key)
    .some((each) => facts.all('attempt', each).some(({ data }) => data.authorized !== undefined))
}

export function paymentStatus(facts: OrderFacts, key: PaymentKey): OrderPaymentStatus {
  if (facts.payment(key) !== undefined) return 'paid'
  const running = underWay(facts).filter((each) => isSame(each, key))
  if (running.length > 0)
    return running.some(({ authorized }) => authorized !== undefined) ? 'authorized' : 'processing'
  const reports = facts.all('attempt', key).map(({ data }) => data)
  if (reports.some(({ canceled }) => canceled)) return 'canceled'
  return reports.some(({ status }) => status === 'failed') ? 'failed' : 'open'
}

function successors(facts: OrderFacts, key: PaymentKey): PaymentKey[] {
  return facts
    .all('replacement', key)
    .map(({ data }) => ({ source: data.source, payment: data.by }))
}

/** A failure ends its own attempt. A cancellation or a capture ends every attempt of its payment. */
function unended(facts: OrderFacts): Attempt[] {
  const hasEnded = (of: Attempt): boolean =>
    facts
      .all('attempt', of)
      .some(
        ({ data }) => data.status === 'failed' && (data.canceled ?? data.attempt === of.attempt),
      )
  return facts
    .all('attempt')
    .map(({ data }) => data)
    .filter((each) => !facts.payment(each) && !hasEnded(each))
}

/** An authorization can only be raised, so its largest report is its newest. */
function authorizationsAmong(attempts: readonly Attempt[]): Authorization[] {
  return groups(attempts.filter(({ authorized }) => authorized !== undefined)).map((reports) =>
    reports
      .map(({ source, payment, authorized = '0', currency = 'XXX' }) => ({
        source,
        payment,
        amount: BigInt(authorized),
        currency,
      }))
      .reduce((most, each) => (each.amount > most.amount ? each : most)),
  )
}

/** The reports of each payment. */
function groups(attempts: readonly Attempt[]): [Attempt, ...Attempt[]][] {
  const found: [Attempt, ...Attempt[]][] = []
  for (const each of attempts) {
    const group = found.find(([first]) => isSame(first, each))
    if (group === undefined) found.push([each])
    else group.push(each)
  }
  return found
}
