// @module-tag slow
/** The independent checks, with a provider that does other things than it was asked to. */
import { expect, it } from 'vitest'
import { requestOperationId } from '../../../src/orders/rules/requests/operations.ts'
import { paid, useOwnShop } from '../own-scene.ts'
import { eur } from '../own-shop.ts'
import { requestsOf } from './scene.ts'

const openShop = useOwnShop()

async function open() {
  const shop = requestsOf(await openShop())
  await shop.play('installments = true', paid(2450), paid(2450, 'p2'))
  await shop.ask('refund', { amount: 1500, payment: 'p1' })
  const findings = async () => {
    await shop.reconcile()
    return shop.column(`select concat_ws(' ', kind, coalesce(evidence ->> 'excess', evidence ->> 'reason'))
      from findings where state = 'open' and kind in ('refund_excess', 'request_failed')`)
  }
  const [installation] = await shop.column('select installation_id from installation')
  const report = (
    payment: string,
    key: string,
    cents: number,
    status: 'succeeded' | 'failed' = 'succeeded',
  ) => {
    const operationId = requestOperationId(installation, 'orders:pay:refunds', {
      order: '1',
      key,
      payment,
    })
    return shop.play({
      id: payment,
      refunds: [{ id: `${payment} ${key}`, amount: eur(cents), status, operationId }],
    })
  }
  await shop.send()
  return { ...shop, findings, report }
}

it("reports a second refund with a request's id on another payment, but none with another id", async () => {
  const shop = await open()
  await shop.report('p1', 'refund', 1500)
  await shop.report('p1', 'no request', 100)
  expect(await shop.findings()).toEqual([])
  await shop.report('p2', 'refund', 1500)
  await expect(shop.expectAudit()).rejects.toThrow()
  expect(await shop.findings()).toEqual(['refund_excess 15.00 EUR'])
  await shop.expectAudit()
  await shop.report('p2', 'refund', 1500, 'failed')
  expect(await shop.findings()).toEqual([])
})

it('reports a request that ended without its refund, until the money has gone back', async () => {
  const shop = await open()
  expect(await shop.findings()).toEqual([])
  await shop.rows('update order_requests set due_at = null')
  await expect(shop.expectAudit()).rejects.toThrow()
  await shop.report('p1', 'dashboard 1', 500)
  expect(await shop.findings()).toEqual([
    'request_failed 10.00 EUR was requested and has not gone back',
  ])
  await shop.report('p1', 'dashboard 2', 1000)
  expect(await shop.findings()).toEqual([])
})

it('reports a retry without an amount that returned more than the first request asked for', async () => {
  const shop = await open()
  await shop.report('p1', 'refund', 1500, 'failed')
  await shop.ask('refund', { key: 'again', retries: 'refund' }).then(shop.send)
  // Release 0.7.0 stored no amount, and its worker could choose a larger one.
  await shop.rows(`update order_requests set amount = null where key = 'again'`)
  await shop.report('p1', 'again', 2000)
  expect(await shop.findings()).toContain('refund_excess 5.00 EUR')
})
