import { expect, it } from 'vitest'
import { money } from '../../../src/base/core/money.ts'
import { OrderFacts, refundSuffix } from '../../../src/orders/rules/facts/order-facts.ts'
import { recordPayment } from '../../../src/orders/rules/facts/record-payment.ts'

it('records a refund once although another account has taken each form of its id', () => {
  const facts = new OrderFacts([], [])
  const own = { source: 1, payment: 'pi_own' }
  const event = { receivedAt: new Date(), occurredAt: null }
  const report = (sourceId: number, payment) =>
    recordPayment(facts, payment, { event, sourceId, isFetched: false })
  const refund = (id: string, status: string) => ({ id, status, amount: money(1000, 'eur') })

  report(1, { id: own.payment, amount: money(4900, 'eur') })
  const taken = [0, 1, 2].map((times) => `re_1${refundSuffix(own).repeat(times)}`)
  report(2, { id: 'pi_other', refunds: taken.map((id) => refund(id, 'failed')) })
  for (let copy = 0; copy < 2; copy++)
    report(1, { id: own.payment, refunds: [refund('re_1', 'succeeded')] })

  expect(facts.captures.map(({ kept }) => kept)).toEqual([3900n])
  expect(facts.hasEnded(own, 're_1')).toBe(true)
})
