/** Whether a refund is a return. That follows from its request, so it does not depend on when a worker looks. Pure. */
import { countedCaptures, totalOf } from '../decide/state.ts'
import { largest } from '../facts/amounts.ts'
import type { OrderFacts } from '../facts/order-facts.ts'
import { settledOf } from '../facts/settled.ts'
import type { Asked } from './facts.ts'

/**
 * Lowers what is settled if the request says that it is a return, or was made when the total had already fallen.
 * Returns its purpose. Without one, `loweredTo` judges the refund by the totals that later decisions see.
 */
export function recordPurpose(facts: OrderFacts, asked: Asked): Asked['purpose'] {
  const { fulfillment } = facts
  const { kind, purpose, retries, amount, rowTotal = null } = asked
  // Before the fulfillment, any refund makes its amount due.
  if (kind !== 'refund' || fulfillment === undefined) return undefined
  const total = totalOf({ total: rowTotal })
  if (purpose === 'compensation' || retries || total === null) return purpose
  // The request was stored before a payment that this decision has just recorded.
  const after =
    facts.all('latePayment').length -
    facts.added.filter(({ type }) => type === 'latePayment').length
  const own = countedCaptures(facts, undefined).filter(
    ({ currency }) => currency === fulfillment.currency,
  )
  const settled = settledOf(facts, own, total, after)
  const hasFallen = total < settled
  if (!hasFallen && purpose !== 'return') return undefined
  // A stated amount counts in full, because the total may fall by the rest while no worker looks.
  const isStated = purpose === 'return' && amount != null
  const left = largest([hasFallen && !isStated ? total : 0n, settled - BigInt(amount ?? settled)])
  facts.append('lowered', { amount: String(left), after })
  return 'return'
}
