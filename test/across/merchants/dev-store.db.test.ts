/** The simulated Stripe of `dev`, for an app whose merchants have keys of their own. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { custom, stripe } from 'hookledger'
import { perAccount } from 'hookledger/providers'
import { Closing } from '../../../src/cli/closing.ts'
import { openProvider } from '../../../src/cli/dev/provider.ts'
import { Relay } from '../../../src/cli/dev/relay.ts'
import { runAction } from '../../../src/testing/simulators/stripe/checkout/checkout-actions.ts'
import { partsOf } from '../../../src/hookledger.ts'
import { rowsQuery, shopOrders, shopTables } from '../../orders/own-shop.ts'
import { serve, stopServers } from '../../web/hosts/serve.ts'
import { createBench } from '../../support/hookledger-database.ts'

it("pays and refunds a row with its merchant's secret and key", async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'hookledger-dev-'))
  const closing = new Closing(() => {})
  const relay = new Relay()
  closing.add('relay', () => relay.close())
  const provider = await openProvider(
    { dataDir, value: () => undefined } as never,
    closing,
    () => {},
    { providerUrl: await relay.listen('127.0.0.1', 0), aheadMs: 0, drain: () => relay.drain() },
  )
  relay.passTo(provider.ownUrl)
  const { double, url: apiBase } = provider
  const keysOf = (id: string, apiKey = `sk_test_${id}`) => ({
    signingSecrets: [`whsec_${id}_0123456789abcdef`],
    apiKey,
    apiBase,
  })
  const keys = { a: keysOf('a'), b: keysOf('b'), copy: keysOf('copy', 'sk_test_a') }
  const { hookledger, pool, rows, close } = await createBench({
    sources: { shops: perAccount(stripe, { find: (id) => keys[id], list: () => ['a', 'b'] }) },
    orders: { ...shopOrders, accounts: true, rows: rowsQuery.replace('select', 'select account,') },
    destinations: { warehouse: custom({ contract: { idempotency: 'key' }, call: async () => {} }) },
  })
  onTestFinished(async () => {
    await closing.close()
    await stopServers()
    await close()
    rmSync(dataDir, { recursive: true })
  })
  await rows(`${shopTables}; alter table shop.carts add account text;
    insert into shop.carts (id, account) values (1, 'a'), (2, 'copy'), (3, 'nobody'), (4, null)`)
  const parts = partsOf(hookledger)
  await parts.register()
  expect(await provider.openStore({ parts, loaded: { hookledger } } as never)).toBe(true)
  const receiver = await serve({
    ingest: hookledger.ingest,
    hasSource: () => true,
    hasAccounts: () => true,
  })
  const sender = provider.deliverTo(`${receiver.url}/webhooks/shops`, receiver.url)
  const post = (path: string, fields: Record<string, string>, headers = {}) =>
    fetch(apiBase + path, {
      method: 'POST',
      body: new URLSearchParams(fields),
      headers,
      redirect: 'manual',
    })
  const state = async () => {
    await sender.idle()
    await hookledger.runOnce({ budgetMs: 60_000, checks: false })
    return (await hookledger.orders.get(1))?.state
  }

  const id = (await post('/orders', { id: '1' })).headers.get('location').split('/').at(-1)
  runAction(double.ownerOf(id), id, 'pay')
  await expect.poll(state).toBe('paid')
  await pool.query(`select hookledger.request_refund('1', 'returned')`)
  await expect.poll(state).toBe('refunded')
  expect(sender.counts().failed).toBe(0)

  // The app creates a payment with the key of a merchant that the store has never paid.
  const fields = { amount: '100', currency: 'eur' }
  const made = await post('/v1/payment_intents', fields, { authorization: 'Bearer sk_test_b' })
  expect(double.ownerOf((await made.json()).id).account).toBe('acct_merchant_b')

  const refusal = async (id: string) => (await post('/orders', { id })).text()
  expect(await refusal('2')).toContain('an apiKey that no other account has')
  expect(await refusal('3')).toContain('nor a merchant that find knows')
  expect(await refusal('4')).toContain('names no merchant')
})
