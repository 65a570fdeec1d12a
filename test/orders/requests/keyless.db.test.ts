// @module-tag slow
/** A refund at a provider that has no idempotency keys. */
import { expect, it } from 'vitest'
import { paid, refund, useOwnShop } from '../own-scene.ts'
import { Provider } from '../own-shop.ts'
import { requestsOf } from './scene.ts'

const openShop = useOwnShop()

it('replaces the repeat of an uncertain refund with lookups, until one finds it', async () => {
  const provider = new Provider()
  const source = provider.source()
  let calls = 0
  let found: object = { kind: 'absent' }
  const call = () => (calls++, Promise.reject(new Error('504')))
  const contract = { idempotency: 'none', maxAttempts: 2, firstRetryMs: 100_000 }
  source.payments = { ...source.payments, refund: { contract, call, lookup: async () => found } }
  const shop = requestsOf(await openShop({ provider, sources: { pay: source } }))
  const next = async () => {
    await shop.hurry().then(shop.send)
    return [calls, ...(await shop.statuses()), await shop.summary()]
  }
  await shop.play(paid())
  await shop.ask('refund', { amount: 700 })
  for (let round = 0; round < 4; round++)
    expect(await next()).toEqual([1, 'pending', 'paid fulfilled'])
  await shop.rows(
    `update outbox_operations set first_attempt_at = now() - interval '10 minutes' where finished_at is null`,
  )
  expect(await next()).toEqual([1, 'pending', 'paid fulfilled operation_uncertain'])
  provider.change(refund(700))
  found = { kind: 'present', receipt: { id: 'r700' } }
  expect(await next()).toEqual([1, 'done', 'paid fulfilled'])
  await shop.expectAudit()
})
