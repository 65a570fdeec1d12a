/** What a buyer is still owed after a refund that no request made, as from the provider's dashboard, has failed. */
import { largest } from './amounts.ts'
import type { OrderFacts } from './order-facts.ts'
import { beganMs, refundsOf } from './refunds.ts'

export interface Owed {
  /** As of the last failure. If a later refund changed it, that would reopen a dismissed finding. */
  readonly amount: bigint
  readonly currency: string
  readonly refunds: readonly string[]
}

/**
 * Only a refund that begins after a failure makes up for it, because an earlier one was for something else.
 * A failed request is left out, because `request_failed` reports it.
 */
export function owedRefunds(facts: OrderFacts): Owed | undefined {
  const currency = facts.last('failedRefund')?.currency
  if (currency === undefined) return undefined
  const captures = facts.captures.filter((each) => each.currency === currency)
  const changes: { atMs: number; by: bigint }[] = []
  const refunds: string[] = []
  for (const capture of captures)
    for (const { id, status, key, amount } of refundsOf(facts, capture)) {
      const atMs = beganMs(facts, capture, id)
      const failure = facts.all('failedRefund', capture).find(({ data }) => data.refund === id)
      if (status !== 'failed') changes.push({ atMs, by: -amount.amount })
      if (failure === undefined || key !== null) continue
      refunds.push(id)
      // It may itself have been the second try, which must not double the debt.
      changes.push(
        { atMs: Math.min(atMs, failure.data.atMs - 1), by: -amount.amount },
        { atMs: failure.data.atMs, by: amount.amount },
      )
    }
  let [owed, amount] = [0n, 0n]
  for (const { by } of changes.sort((a, b) => a.atMs - b.atMs || Number(b.by - a.by))) {
    owed = largest([owed + by])
    if (by > 0n) amount = owed
  }
  // Nothing is left to refund during a dispute, or after its loss.
  const isOwed = owed > 0n && captures.some(({ left }) => left > 0n)
  return isOwed ? { amount, currency, refunds: refunds.sort() } : undefined
}
