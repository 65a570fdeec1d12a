// @module-tag slow
// @module-tag isolated
/** Receiving for merchants whose secrets are in the app's database. */
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { once } from 'node:events'
import express from 'express'
import fastify from 'fastify'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { createHookledger, handle, standardWebhooks, stripe, type Source } from 'hookledger'
import { createWorker, perRequest } from 'hookledger/cloudflare'
import { webhookRoute } from 'hookledger/next'
import * as providers from 'hookledger/providers'
import { signStripe } from '../../../src/testing/simulators/sign.ts'
import { partsOf } from '../../../src/hookledger.ts'
import { createExpressHandler } from '../../../src/web/webhooks/express.ts'
import { createFastifyPlugin } from '../../../src/web/webhooks/fastify.ts'
import { createNodeHandler } from '../../../src/web/webhooks/node.ts'
import { shopOrders } from '../../orders/own-shop.ts'
import { serve, stopServers } from '../../web/hosts/serve.ts'
import { createBench, type Bench } from '../../support/hookledger-database.ts'
import { emptyTables, probeWorkflow, workOff } from '../../support/probe.ts'

vi.mock('next/server.js', () => ({ after: () => {} }))

const { perAccount } = providers
const secretOf = (id: string) => `whsec_${id}_0123456789abcdef`
const keysOf = (id: string) => (/^m\d+$/.test(id) ? { signingSecrets: [secretOf(id)] } : null)

let bench: Bench
beforeAll(async () => void (bench = await createBench({ sources: {} })))
afterAll(() => bench.close())

function signed(signer: string, fields: object = {}) {
  const body = JSON.stringify({ id: 'evt_1', type: 'ping', ...fields })
  return { method: 'POST', body, headers: signStripe(body, secretOf(signer)) }
}

async function open(shops: Source, type = 'ping', more: Record<string, Source> = {}) {
  await emptyTables(bench.pool)
  await bench.pool.query('delete from workflow_versions; delete from sources')
  const seen: string[] = []
  const logged: unknown[] = []
  const note = (...line: unknown[]) => void logged.push(line)
  const options = {
    database: bench.pool,
    sources: { shops, ...more },
    handlers: [handle('shops', type, async ({ event }) => void seen.push(event.source.account))],
    log: { debug: note, info: note, warn: note, error: note },
    limits: { partitionsAheadDays: 3 },
  }
  const hookledger = createHookledger(options)
  onTestFinished(() => hookledger.stop())
  await partsOf(hookledger).register()
  const send = (account: string | undefined, { body, headers } = signed(account ?? '')) =>
    hookledger.ingest({ source: 'shops', account, headers, rawBody: Buffer.from(body) })
  const handled = async () => (await workOff(hookledger), seen.toSorted())
  return { hookledger, options, logged, send, handled }
}

describe('a merchant', () => {
  it('speaks only for the account in the route, with event ids of its own', async () => {
    const own = stripe({ account: 'm1', signingSecrets: [secretOf('platform')] })
    const shop = await open(perAccount(stripe, { find: keysOf }), 'ping', { own })
    expect((await shop.send('m1', signed('m2'))).status).toBe(400)
    await shop.send('m2', signed('m2', { account: 'm1', source: { account: 'm1' } }))
    await shop.send('m1')
    await shop.send('m1')
    expect(await shop.handled()).toEqual(['m1', 'm2'])
    expect(await bench.rows('select distinct provider from webhook_inbox')).toEqual([
      { provider: 'stripe@shops' },
    ])
  })

  it('can join, change its secret and leave while the app runs', async () => {
    let now = performance.now()
    vi.spyOn(performance, 'now').mockImplementation(() => now)
    onTestFinished(() => void vi.restoreAllMocks())
    let keys = null
    const find = vi.fn(() => keys)
    const shop = await open(perAccount(stripe, { find }))
    const after = async (ms: number, signer: string) => {
      now += ms
      return (await shop.send('m1', signed(signer))).status
    }
    expect([await after(0, 'm1'), await after(1, 'm1')]).toEqual([400, 400])
    keys = keysOf('m1')
    expect([await after(2001, 'm1'), await after(20_000, 'm1')]).toEqual([200, 200])
    expect(find).toHaveBeenCalledTimes(2)
    keys = keysOf('m2')
    expect([await after(0, 'm2'), await after(0, 'm1')]).toEqual([200, 400])
    keys = null
    expect(await after(30_001, 'm2')).toBe(400)
    keys = { signingSecrets: [null] }
    expect(await after(2001, 'm1')).toBe(503)
    keys = keysOf('m1')
    expect(await after(2001, 'm1')).toBe(200)
  })

  it('is told to retry if the app stops during its lookup', async () => {
    let release
    const stuck = new Promise<void>((resolve) => (release = resolve))
    const shop = await open(perAccount(stripe, { find: (id) => stuck.then(() => keysOf(id)) }))
    const sending = shop.send('m1')
    await shop.hookledger.stop()
    release()
    expect(await sending).toMatchObject({ status: 503, retryAfterSeconds: 5 })
    expect(await bench.rows('select from webhook_inbox')).toEqual([])
  })

  const hex = (id: string) => id.repeat(32).replaceAll('m', 'a')
  it.each([
    ...['adyen', 'clerk', 'github', 'gocardless', 'lemonSqueezy', 'paddle', 'paystack', 'polar'],
    ...['razorpay', 'resend', 'revenueCat', 'shopify', 'square', 'hmac', 'standardWebhooks'],
  ])('has its own secret on %s', async (name) => {
    const make = providers[name] ?? standardWebhooks
    const extra = {
      hmac: { header: 'x-signature', describe: () => ({ type: 'ping' }) },
      square: { url: 'https://shop.example/' },
    }
    const find = (id: string) => ({
      signingSecrets: [hex(id)],
      ...extra[name],
    })
    const shop = await open(perAccount(make, { find }))
    const item = { eventCode: 'ping', pspReference: '1', amount: {} }
    const body = JSON.stringify({ notificationItems: [{ NotificationRequestItem: item }] })
    const request = make(find('m1')).sign({ id: '1', type: 'ping', body }, Date.now())
    expect((await shop.send('m1', request)).status).toBe(200)
    const refused = await shop.send('m2', request)
    expect(refused.status).toBe(name === 'shopify' ? 401 : 400)
    expect(await shop.send('../m1', request)).toEqual(refused)
    expect(await bench.rows('select provider_account from webhook_inbox')).toEqual([
      { provider_account: 'm1' },
    ])
  })
})

describe('bad input', () => {
  it('gets the response to a wrong signature, and stores no source', async () => {
    const find = vi.fn(keysOf)
    const shop = await open(perAccount(stripe, { find }))
    const wrong = await shop.send('m1', signed('m2'))
    const malformed = [undefined, '', '*', 'm1\n', 'm 1', 'm1\0', 'é', 'm'.repeat(101), {}, 7]
    for (const id of [...malformed, 'nobody', 'nobody'])
      expect(await shop.send(id as string, signed('m1'))).toEqual(wrong)
    expect(find.mock.calls).toEqual([['m1'], ['nobody']])
    expect(await bench.rows('select from sources')).toEqual([])
  })

  it('cannot evict a merchant or pile up lookups', async () => {
    let release
    const stuck = new Promise<null>((resolve) => (release = resolve))
    const find = vi.fn((id: string) => (id.startsWith('slow') ? stuck : keysOf(id)))
    const shop = await open(perAccount(stripe, { find }))
    const request = signed('m1')
    await shop.send('m1')
    for (let n = 0; n < 11_000; n++) await shop.send(`x${n}`, request)
    find.mockClear()
    const flood = Array.from({ length: 1100 }, (_, n) => shop.send(`slow${n}`, request))
    expect((await flood.at(-1)).status).toBe(503)
    const known = shop.send('m1')
    release(null)
    expect((await known).status).toBe(200)
    expect(find).toHaveBeenCalledTimes(1000)
  })

  it('gets 503 if the lookup fails or its result is invalid, and no secret is shown', async () => {
    const find = async (id: string) => {
      if (id === 'm1') throw new Error(`cannot decrypt ${secretOf('m1')}`)
      return { signingSecrets: [`${secretOf('m2')} `] }
    }
    const shop = await open(perAccount(stripe, { find }))
    const outcomes = [await shop.send('m1'), await shop.send('m2')]
    expect(outcomes.map(({ status }) => status)).toEqual([503, 503])
    const shown = JSON.stringify([outcomes, shop.logged])
    expect(shown).toContain('perAccount.find threw Error')
    expect(shown).not.toContain('0123456789abcdef')
  })

  const shops = perAccount(stripe, { find: keysOf })
  it.each([
    ['set orders.accounts', { orders: shopOrders }],
    ['grant itself', { billing: { products: { pro: { ids: { probe: 'pro' } } } } }],
    ['in workflow "probe"', { workflows: [probeWorkflow()] }],
    ['use find', { sources: { probe: perAccount(stripe, { fnd: keysOf } as never) } }],
    ['not its result', { sources: { probe: perAccount(shops as never, { find: keysOf }) } }],
    ['cacheMs', { sources: { probe: perAccount(stripe, { find: keysOf, cacheMs: 1e6 }) } }],
  ])('stops the start: %s', async (message, options) => {
    const hookledger = createHookledger({
      database: bench.pool,
      sources: { probe: shops },
      ...options,
    })
    await expect(async () => hookledger.start()).rejects.toThrow(message)
  })
})

describe('every mount', () => {
  async function listen(listener: RequestListener) {
    const server = createServer(listener)
    await once(server.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => server.close().closeAllConnections())
    return over(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  }
  const over = (url: string) => (id: string, init: RequestInit) =>
    fetch(`${url}/webhooks/shops/${id}`, init)
  const requestTo = (id: string, init: RequestInit) =>
    new Request(`http://localhost/webhooks/shops/${id}`, init)

  const mounts = {
    node: ({ hookledger }) =>
      listen(
        createNodeHandler({
          ...hookledger,
          source: 'shops',
          account: ({ url }) => url.split('/')[3],
        }),
      ),
    express: ({ hookledger }) =>
      listen(express().post('/webhooks/:source/:account', createExpressHandler(hookledger))),
    async fastify({ hookledger }) {
      const app = fastify()
      onTestFinished(() => app.close())
      await app.register(
        createFastifyPlugin({ ...hookledger, path: '/webhooks/:source/:account?' }),
      )
      return over(await app.listen({ host: '127.0.0.1', port: 0 }))
    },
    async standalone({ hookledger }) {
      const receiver = partsOf(hookledger).receiver()
      const { url } = await serve({
        ingest: hookledger.ingest,
        hasSource: (name) => receiver.hasSource(name),
        hasAccounts: (name) => receiver.hasAccounts(name),
      })
      onTestFinished(stopServers)
      return over(url)
    },
    next({ hookledger }) {
      const POST = webhookRoute(hookledger, { source: 'shops' }) as (...given: unknown[]) => unknown
      return (account, init) =>
        POST(requestTo(account, init), { params: Promise.resolve({ account }) })
    },
    workers({ options }) {
      const hookledger = perRequest(() => options)
      const worker = createWorker(hookledger)
      return async (id, init) => {
        const work: unknown[] = []
        const response = await worker.fetch(
          requestTo(id, init),
          {},
          { waitUntil: (each) => work.push(each) },
        )
        await Promise.all(work)
        return response
      }
    },
  }

  it.each(Object.entries(mounts))('takes the account from the URL: %s', async (_, mount) => {
    const shop = await open(perAccount(stripe, { find: keysOf }))
    const post = await mount(shop)
    const statuses = []
    for (const id of ['m1', 'm2', 'nobody', 'm1%20'])
      statuses.push((await post(id, signed('m1'))).status)
    expect(statuses).toEqual([200, 400, 400, 400])
    await partsOf(shop.hookledger).background()
    await expect.poll(shop.handled).toEqual(['m1'])
  })
})
