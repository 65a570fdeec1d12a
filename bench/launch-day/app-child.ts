/** The Express shop in a process of its own: Hookledger, or a route that retrieves each session itself. */
import type { AddressInfo } from 'node:net'
import { pathToFileURL } from 'node:url'
import express, { type RequestHandler } from 'express'
import pg from 'pg'
import type Stripe from 'stripe'
import type * as Mount from '../../src/web/webhooks/express.ts'
import type * as Package from '../../src/index.ts'

// The benchmarks' own bundle also holds the commands and the simulators, which would count as the shop's memory.
const built = (file: string): Promise<unknown> => import(pathToFileURL(`dist/${file}`).href)

const [name = '', url = '', schema = '', apiBase = ''] = process.argv.slice(2)
const pool = new pg.Pool({ connectionString: url, max: 10 }).on('error', () => {})
const benchSecret = process.env['BENCH_SECRET'] ?? ''
const apiKey = 'sk_live_bench'
const deliver = `insert into ${schema}.delivered values ($1, $2)`
const app = express()

async function ownRoute(): Promise<RequestHandler[]> {
  // Hookledger requires the SDK's CommonJS build, so a static import would load an unused second copy on its side.
  const { default: Sdk } = await import('stripe')
  const { hostname: host, port } = new URL(apiBase)
  const api = new Sdk(apiKey, { host, port, protocol: 'http', telemetry: false })
  const handle = async (event: Stripe.Event): Promise<void> => {
    if (event.type !== 'checkout.session.completed') return
    const { id, line_items: items } = await api.checkout.sessions.retrieve(event.data.object.id, {
      expand: ['line_items'],
    })
    await pool.query(`${deliver} on conflict do nothing`, [id, items?.data.length])
  }
  return [
    express.raw({ type: () => true }),
    ({ body, headers }, response) => {
      const signature = headers['stripe-signature'] ?? ''
      handle(Sdk.webhooks.constructEvent(body as Buffer, signature, benchSecret)).then(
        () => response.json({ received: true }),
        () => response.sendStatus(500),
      )
    },
  ]
}

if (name === 'baseline') app.post('/webhooks/stripe', ...(await ownRoute()))
else {
  const { createHookledger, stripe } = (await built('index.js')) as typeof Package
  const { createExpressHandler } = (await built('web/webhooks/express.js')) as typeof Mount
  const hookledger = createHookledger({
    database: pool,
    schema,
    environment: 'live',
    sources: { stripe: stripe({ signingSecrets: [benchSecret], apiKey, apiBase }) },
    orders: {
      app: 'shop',
      createsFrom: new Date(Date.now() - 3_600_000),
      creates: () => true,
      fulfill: ({ db, order, sale }) => db.query(deliver, [order.id, sale.items.length]),
    },
  })
  await hookledger.start()
  app.post('/webhooks/stripe', createExpressHandler({ ...hookledger, source: 'stripe' }))
  app.get('/thanks/:id', ({ params: { id } }, response, next) => {
    hookledger.orders
      .confirm({ id, source: 'stripe', payment: id })
      .then(({ outcome }) => response.send(outcome), next)
  })
}

const server = app.listen(0, '127.0.0.1', report)
process.on('message', report).on('disconnect', () => process.exit(0))

function report(): void {
  const { port } = server.address() as AddressInfo
  const { maxRSS, userCPUTime, systemCPUTime } = process.resourceUsage()
  process.send?.({ port, memoryMb: maxRSS / 1024, cpuMs: (userCPUTime + systemCPUTime) / 1000 })
}
