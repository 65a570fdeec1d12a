/** Examples for the API reference. Each method has the name of a call, and its body is printed. */
import { createServer } from 'node:http'
import type { Express } from 'express'
import type { FastifyInstance } from 'fastify'
import { stripe, type Hookledger, type TransactionClient } from 'hookledger'
import { createBuyer, type Buyer } from 'hookledger/buyer'
import { createBillingClient, totalOf } from 'hookledger/client'
import { createWorker, perRequest, withHookledger } from 'hookledger/cloudflare'
import { createConsole, oidc, type Authorize } from 'hookledger/console'
import { kysely } from 'hookledger/kysely'
import { nats } from 'hookledger/nats'
import { buyerRoutes, consoleRoutes, cronRoute, startWorker, webhookRoute } from 'hookledger/next'
import { prisma } from 'hookledger/prisma'
import { type DataSourceLike, typeorm } from 'hookledger/typeorm'
import { createExpressHandler } from '../../src/web/webhooks/express.ts'
import { createFastifyPlugin } from '../../src/web/webhooks/fastify.ts'
import { createNodeHandler } from '../../src/web/webhooks/node.ts'

declare const hookledger: Hookledger
declare const app: Express
declare const fastify: FastifyInstance
declare const db: TransactionClient
declare const env: unknown
declare const PrismaClient: new () => {
  license: { create(row: object): Promise<unknown> }
  $disconnect(): Promise<void>
}
declare const dataSource: DataSourceLike<{ insert(entity: string, row: object): Promise<unknown> }>
declare const signedInBuyer: (request: Request) => Promise<Buyer | null>
declare const signedInStaff: Authorize

export const examples = {
  createNodeHandler() {
    createServer(createNodeHandler({ ...hookledger, source: 'stripe' })).listen(3000)
  },
  createExpressHandler() {
    app.post('/webhooks/:source', createExpressHandler(hookledger))
  },
  async createFastifyPlugin() {
    await fastify.register(createFastifyPlugin(hookledger))
  },
  async kysely() {
    type Tables = { licenses: { order_id: string } }
    await kysely<Tables>(db).insertInto('licenses').values({ order_id: '1001' }).execute()
  },
  async prisma() {
    await prisma(db, PrismaClient).license.create({ data: { orderId: '1001' } })
  },
  async typeorm() {
    await typeorm(db, dataSource).insert('License', { orderId: '1001' })
  },
  createConsole() {
    app.use(createConsole(hookledger, { prefix: '/ops', authorize: signedInStaff }).node)
  },
  oidc() {
    oidc({
      issuer: 'https://login.example.com',
      clientId: 'hookledger',
      clientSecret: process.env.OIDC_SECRET,
      roles: ({ groups }) => (Array.isArray(groups) && groups.includes('ops') ? ['operator'] : []),
    })
  },
  buyerRoutes() {
    // Export the result's GET and POST.
    buyerRoutes(hookledger, {
      prefix: '/api/billing',
      pageUrl: 'https://example.com/billing',
      authorize: (request) => signedInBuyer(request),
      offers: [{ product: 'pro' }],
    })
  },
  consoleRoutes() {
    // Export the result's GET and POST.
    consoleRoutes(hookledger, { prefix: '/ops', authorize: signedInStaff })
  },
  cronRoute() {
    cronRoute(hookledger, { secret: process.env.CRON_SECRET }) // Export it as GET.
  },
  async startWorker() {
    if (process.env.NEXT_RUNTIME === 'nodejs') await startWorker(hookledger)
  },
  webhookRoute() {
    webhookRoute(hookledger, { source: 'stripe' }) // Export it as POST.
  },
  createBuyer() {
    const buyer = createBuyer(hookledger, {
      prefix: '/api/billing',
      pageUrl: 'https://example.com/billing',
      authorize: (request) => signedInBuyer(request),
      offers: [{ product: 'pro' }],
    })
    app.use(buyer.node)
  },
  async createBillingClient() {
    const client = createBillingClient({ prefix: '/api/billing' })
    console.log(await client.account())
  },
  totalOf() {
    totalOf({ amount: 1500 }, 4) // 6000
  },
  createWorker() {
    // Make this the default export.
    createWorker(hookledger, { fetch: () => new Response('Your app') })
  },
  perRequest() {
    perRequest(
      (env: { HYPERDRIVE?: { connectionString: string }; SECRET: string; KEY: string }) => ({
        database: env.HYPERDRIVE?.connectionString,
        sources: { stripe: stripe({ signingSecrets: [env.SECRET], apiKey: env.KEY }) },
      }),
    )
  },
  async withHookledger() {
    await withHookledger(hookledger, env, () => hookledger.entitlements('user:42'))
  },
  nats() {
    nats({ connection: { servers: 'localhost:4222' }, stream: 'SALES', subject: 'sales.paid' })
  },
}
